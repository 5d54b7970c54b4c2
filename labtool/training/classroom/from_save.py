"""Starts a student's lab with the data of a save.

A save can be loaded only once on a host, because its name and subnet are in its certificates. Its
copies would also share every key. So each student gets a new lab of the same configuration, into
which the save's files, images and etcd data are copied.
"""

from __future__ import annotations

import hashlib
import io
import json
import os
import platform
import shutil
import tarfile
import tempfile
from contextlib import closing
from dataclasses import replace
from pathlib import Path, PurePosixPath
from typing import Any

from labtool import paths
from labtool.clients.kube import json_client
from labtool.clients.kube.json_client import message_of, resource_path
from labtool.console import Console
from labtool.errors import ProviderError, UsageError
from labtool.model.pki import encryption
from labtool.model.plan.node import Node
from labtool.model.plan.planning import plan
from labtool.model.plan.topology import Topology
from labtool.model.spec import lab_yaml
from labtool.model.spec.lab_spec import LabSpec
from labtool.model.state import lab
from labtool.operations.etcd.backup import restore, snapshot_keys
from labtool.operations.saves import catalog, outdated_image
from labtool.operations.saves.archive import header, read_member
from labtool.operations.saves.catalog import Save
from labtool.provision.host import host_facts
from labtool.provision.providers import Provider, files
from labtool.training.classroom import record

_DATABASE = "var/lib/etcd/member/snap/db"
_SECRETS = "pki/secrets.json"
_ADDED_KEYS = "pki/added-encryption-keys.json"
_RECORDS = PurePosixPath("var/lib/labtool")
# These hold a node's keys, addresses or running state, so the new node keeps its own.
_NODE_IDENTITY = (
    "etc/cni", "etc/kubernetes/pki", "etc/kubernetes/tmp", "etc/machine-id", "etc/ssh", "opt/cni",
    "root/.kube", "root/.ssh", "var/lib/dbus", "var/lib/etcd",
    "var/lib/kubelet", "var/lib/systemd", "var/log", str(_RECORDS),
)  # fmt: skip
# The unit imports the images that `outdated_image.tar_options` unpacked beside containerd's own.
_IMPORT_IMAGES = ("systemctl", "start", "labtool-earlier-images")


def lab_spec(save: Save) -> LabSpec:
    """Return the configuration of a new lab that can take the save's data.

    Raises:
        UsageError: the save cannot be copied into another lab.
    """
    topology = save.topology
    roles = {"master": topology.masters, "worker": topology.workers, "etcd": topology.etcd_nodes}
    shape = "-".join(f"{len(nodes)}-{role}" for role, nodes in roles.items() if nodes)
    # `labtool node` changes the nodes, but not the stored topology name.
    changed = {"topology": shape} if len(topology.nodes) > 1 else {"topology": "1-node"}
    values = topology.spec.as_dict() | changed | {"images": topology.images}
    spec = lab_yaml.build(values, f"the configuration in save {save.name}")
    _require_copyable(save, spec, shape)
    return spec


def _require_copyable(save: Save, spec: LabSpec, shape: str) -> None:
    topology = save.topology
    planned = plan(spec, host_facts.gather(), used_subnets=(), api_port=0)
    with tarfile.open(catalog.save_dir(save.lab, save.name) / catalog.STATE_ARCHIVE) as state:
        state_files = state.getnames()
    nodes_differ = {n.name for n in topology.nodes} != {n.name for n in planned.nodes}
    problems = {
        "kubeadm configured the lab (--blank or --stock)": topology.by_kubeadm,
        "images cannot be copied between CRI-O nodes": topology.cri_o_nodes,
        f"the lab was not ready: {'; '.join(save.lacks)}": save.lacks,
        "a scenario was running": "scenario.json" in state_files,
        f"it was saved on {save.machine}": save.machine != platform.machine(),
        f"its nodes differ from those of a new {shape} lab": nodes_differ,
    }
    if reasons := [reason for reason, applies in problems.items() if applies]:
        raise UsageError(
            f"a class cannot start from save {save.name} of lab {save.lab}",
            cause="\n".join(reasons),
            next_step="save a healthy lab that labtool manages, and let scenarios add the faults",
        )


def _directory(name: str) -> Path:
    return record.directory(name) / "save"


def keep(save: Save, name: str, console: Console) -> None:
    """Link a save into a class's directory, so that resets work after the save is deleted."""
    with console.step("Check the save"):
        catalog.verify_checksums(save)
        shutil.rmtree(_directory(name), ignore_errors=True)
        source = catalog.save_dir(save.lab, save.name)
        shutil.copytree(source, _directory(name), copy_function=_link_or_copy)
    edited = [
        f"{node.name}:/{path}"
        for node in save.topology.nodes
        for path, changed in _managed_files(source / catalog.archive_name(node)).items()
        if changed
    ]
    if edited:
        console.warn(
            f"manual changes to these managed files are not copied: {', '.join(edited)}. "
            "next: make them in lab.yaml or in template overrides (docs/reference/overrides.md)"
        )
    console.warn(
        "each lab has its own CAs and service account key, but all get the save's Secrets and "
        "the key that encrypts them in etcd"
    )


def _link_or_copy(source: str, target: str) -> None:
    try:
        os.link(source, target)
    except OSError:
        shutil.copy2(source, target)


def _managed_files(archive: Path) -> dict[str, bool]:
    """Return the files that the roles deployed on a saved node, and whether each was edited."""
    with tarfile.open(archive, ignore_zeros=True) as tar:
        members = {member.name: member for member in tar if member.isfile()}

        def read(name: str) -> bytes:
            stream = tar.extractfile(members[name])
            return stream.read() if stream else b""

        def is_edited(row: dict[str, Any]) -> bool:
            path = row["path"].lstrip("/")
            if row["once"] or row["link"] or path not in members:
                return False
            return bool(hashlib.sha256(read(path)).hexdigest() != row["sha256"])

        records = [name for name in members if PurePosixPath(name).match(f"{_RECORDS}/*.json")]
        rows = [row for name in records for row in json.loads(read(name))["files"]]
        return {row["path"].lstrip("/"): is_edited(row) for row in rows}


def required_state(state: Path) -> bytes:
    """Return a save's state archive with only the files that `copy_into` reads."""
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w") as tar:
        for name in (_SECRETS, _ADDED_KEYS):
            content = read_member(state, name)
            tar.addfile(header(name, len(content)), io.BytesIO(content))
    return buffer.getvalue()


def copy_into(name: str, topology: Topology, provider: Provider, console: Console) -> None:
    """Copy the save of a class into a new lab."""
    directory = _directory(name)
    with console.step("Copy the save's files and images") as step:
        for node in topology.nodes:
            step.update(node.name)
            _copy_files(directory / catalog.archive_name(node), topology, provider, node)
    with tempfile.TemporaryDirectory(dir=record.directory(name)) as scratch:
        database = Path(scratch, "db")
        _extract_database(directory, topology, database)
        restore.restore(topology, provider, console, database, keep=False)
    with console.step("Delete the save's bootstrap tokens"):
        _delete_foreign_tokens(topology)


def _copy_files(archive: Path, topology: Topology, provider: Provider, node: Node) -> None:
    own = provider.execute(topology, node, ["find", "/etc/kubernetes", "!", "-type", "d"])
    excluded = {*_NODE_IDENTITY, *_managed_files(archive)}
    cni_state = topology.cni.leftovers.get("folders", ())
    excluded |= {path.lstrip("/") for path in (*own.output.splitlines(), *cni_state)}
    unpack = [
        *("tar", "--extract", "--file=-", "--directory=/", "--ignore-zeros", "--numeric-owner"),
        *outdated_image.tar_options(archive),
        *(f"--exclude={path}" for path in sorted(excluded)),
    ]
    result = files.run_with_input(provider, topology, node, unpack, archive)
    if not result.code and node in topology.cluster_nodes:
        result = provider.execute(topology, node, _IMPORT_IMAGES)
    result.require(f"{node.machine}: failed to copy the save", kind=ProviderError)


def _extract_database(directory: Path, topology: Topology, target: Path) -> None:
    """Write the save's etcd database, and the key file that a restore needs to decrypt it."""
    archive = directory / catalog.archive_name(topology.etcd_members[0])
    paths.write_private(target, read_member(archive, _DATABASE))
    if not target.stat().st_size:
        raise UsageError(f"the save has no etcd database in /{_DATABASE}")
    state = directory / catalog.STATE_ARCHIVE
    # The service account key is left out, so that the tokens of the saved lab are not accepted.
    keys = snapshot_keys.Keys(json.loads(read_member(state, _SECRETS))["encryption_key"])
    if added := read_member(state, _ADDED_KEYS):
        keys = replace(keys, added=encryption.from_json(json.loads(added)))
    snapshot_keys.save(target, keys)


def _delete_foreign_tokens(topology: Topology) -> None:
    """Delete the saved lab's bootstrap tokens, which would authenticate in every student's lab."""
    own = f"bootstrap-token-{lab.pki_store(topology).secrets['bootstrap_token_id']}"
    with closing(json_client.connect(topology)) as api:
        for secret in api.objects("v1", "secrets", "kube-system"):
            name = secret["metadata"]["name"]
            if secret["type"] == "bootstrap.kubernetes.io/token" and name != own:
                response = api.send("DELETE", resource_path("v1", "secrets", "kube-system", name))
                if not response.is_success:
                    raise ProviderError(f"failed to delete {name}", cause=message_of(response))
