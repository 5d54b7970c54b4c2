"""Saves key material from the nodes in the lab's PKI store, before the roles rewrite it."""

from __future__ import annotations

import base64
import re
from contextlib import suppress
from typing import Any

from cryptography.hazmat.primitives.serialization import load_pem_public_key

from labtool.ansible import inventory
from labtool.console import Console
from labtool.drift import merge
from labtool.drift.reports import Report, probe
from labtool.errors import LabtoolError
from labtool.machines import Provider
from labtool.pki import CertSpec, Pair, Store, encryption
from labtool.pki.cert_specs import PKI, leaves_of
from labtool.plan.node import Node
from labtool.plan.topology import Topology

_PUBLIC_KEY = re.compile(rb"-----BEGIN PUBLIC KEY-----.+?-----END PUBLIC KEY-----", re.DOTALL)


def collect(topology: Topology, provider: Provider, store: Store, console: Console) -> None:
    """Adopt the keys of the running nodes, so that a new API server can read all stored data."""
    adopt(topology, store, probe(topology, provider), console)


def adopt(topology: Topology, store: Store, reports: dict[Node, Report], console: Console) -> None:
    """Adopt added encryption keys, service account public keys and renewed certificates.

    Raises:
        LabtoolError: a KMS provider was configured by hand.
    """
    if topology.blank:
        return
    for key in _encryption_keys(topology, store, reports):
        console.say(f"Keeping the manually added encryption key {key.name} ({key.provider}).")
    lab = inventory.lab_variable(topology, store.folder.parent)
    for node, report in reports.items():
        edited = {row["path"]: row for row in report["files"] if "current" in row}
        if row := edited.get(f"{PKI}/sa.pub"):
            for pem in _PUBLIC_KEY.findall(base64.b64decode(row["current"])):
                with suppress(ValueError):
                    load_pem_public_key(pem)
                    store.adopt(store.secrets["encryption_key"], pem + b"\n")
        for name, leaf in leaves_of(lab, inventory.node_variable(node)).items():
            pair = _renewed(edited, name, leaf)
            if pair and store.adopt_leaf(node.name, leaf, pair):
                console.say(f"Keeping the manually renewed certificate {name} on {node.name}.")


def _encryption_keys(
    topology: Topology, store: Store, reports: dict[Node, Report]
) -> list[encryption.Key]:
    found, writers = [], set()
    for node, report in reports.items():
        for file in report["encryption"]:
            config = encryption.parse(base64.b64decode(file["content"]))
            if file["active"]:
                writers.add(config.writer)
            if file["deployed"]:
                continue
            if file["active"] and config.kms and not topology.spec["overrides"]:
                raise LabtoolError(
                    f"{file['path']} on {node.name} uses a KMS provider; without it, encrypted "
                    "data would become unreadable",
                    next_step="add the configuration and the API server manifest to the lab's "
                    "overrides (docs/overrides.md), then run labtool create again",
                )
            found.append(config)
    writer = writers.pop() if len(writers) == 1 else None
    return encryption.retain(store.folder, store.secrets["encryption_key"], found, writer)


def _renewed(edited: dict[str, dict[str, Any]], name: str, leaf: CertSpec) -> Pair | None:
    """The certificate and key in an edited file pair or kubeconfig."""
    if row := edited.get(f"{leaf.path}.crt"):
        return Pair(base64.b64decode(row["current"]), base64.b64decode(row["key"]))
    with suppress(LookupError, TypeError, ValueError):
        (config,) = merge.documents(base64.b64decode(edited[f"/etc/kubernetes/{name}"]["current"]))
        user = merge.by_name(config["users"])[leaf.common_name]["user"]
        return Pair(*(base64.b64decode(user[f"client-{k}-data"]) for k in ("certificate", "key")))
    return None
