"""Finds the expired certificates of etcd and its clients, and writes the stages that renew them.

A certificate keeps its key and names, so no private key leaves its node.
"""

from __future__ import annotations

import hashlib
import posixpath
import time
from collections import defaultdict
from collections.abc import Container, Sequence
from dataclasses import dataclass, field
from itertools import pairwise

from cryptography import x509
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

from labtool.clients.nodes.services import API, ETCD
from labtool.diagnosis.plans.effects import Effect, Target, Verb
from labtool.errors import LabtoolError
from labtool.etcd.runbook import effects, shell
from labtool.etcd.runbook.model import (
    WORKSTATION,
    Procedure,
    Stage,
    on_each,
    over_ssh,
    start_clients_as_before,
    start_member_as_before,
    start_steps,
    stop_steps,
)
from labtool.etcd.runbook.nodes import Node
from labtool.model.pki import rules, x509_info
from labtool.model.pki.certificates import LEAF_LIFE

_MAX_CLOCK_DIFFERENCE = 3600
_COPIED_EXTENSIONS = {
    x509.KeyUsage.oid: "keyUsage",
    x509.ExtendedKeyUsage.oid: "extendedKeyUsage",
    x509.SubjectAlternativeName.oid: "subjectAltName",
}


@dataclass(frozen=True, slots=True)
class Issuer:
    """A CA that must be renewed, or that signed an expired certificate.

    Attributes:
        node: the node that has its key or, if none has, gets a new one.
        key: the path of that key, or "" if it was not found.
        leaves: the node and path of each expired certificate.
    """

    certificate: x509.Certificate
    node: Node
    key: str
    leaves: list[tuple[Node, str]] = field(default_factory=list)

    @property
    def has_expired(self) -> bool:
        return _has_expired(self.certificate, self.node)

    @property
    def is_renewed(self) -> bool:
        """Whether the CA files change."""
        return self.has_expired or not self.key

    def files(self, node: Node) -> dict[str, int]:
        """Return the files in which a node trusts this CA, and its position in each."""
        return _positions(self.certificate, node)


def _positions(authority: x509.Certificate, node: Node) -> dict[str, int]:
    bundles = {path: node.certificates[path] for path in node.authority_files}
    return {path: cas.index(authority) + 1 for path, cas in bundles.items() if authority in cas}


def _has_expired(certificate: x509.Certificate, node: Node) -> bool:
    return rules.has_expired(certificate, node.facts["time"])


def expired(nodes: Sequence[Node]) -> list[Issuer]:
    """Return the CAs that have expired, or whose certificates have.

    Raises:
        LabtoolError: the clocks differ, an issuer is unknown, or its files must not change.
    """
    issuers: dict[x509.Certificate, Issuer] = {}
    for node in nodes:
        trusted = [ca for path in node.authority_files for ca in node.certificates[path]]
        for path in filter(node.certificates.get, node.key_pairs):
            leaf = node.certificates[path][0]
            # Only a direct issuer can renew it.
            authority = rules.issuer([leaf], trusted)
            if not any(_has_expired(item, node) for item in (leaf, authority or leaf)):
                continue
            _require_same_time(nodes)
            if authority is None:
                raise LabtoolError(
                    f"{node.name}: {path} has expired, and its issuer is not in etcd's CA files",
                    next_step="renew it with the CA that issued it, and run this command again",
                )
            issuer = issuers.setdefault(authority, _issuer(authority, nodes))
            if _has_expired(leaf, node):
                issuer.leaves.append((node, path))
    for issuer in (issuer for issuer in issuers.values() if issuer.is_renewed):
        _require_only_authority(issuer, nodes)
    return list(issuers.values())


def has_expired_for_peers(node: Node) -> bool:
    """Return whether a member's peer certificate, or the CA that signed it, has expired."""
    trusted = [ca for path in node.authority_files for ca in node.certificates[path]]
    chains = filter(None, map(node.certificates.get, node.peer_certificates))
    items = (item for chain in chains for item in (chain[0], rules.issuer(chain, trusted)))
    return any(_has_expired(item, node) for item in items if item)


def _require_only_authority(issuer: Issuer, nodes: Sequence[Node]) -> None:
    """Renew or replace a CA only if it is etcd's alone, and no other is taking its place."""
    problem = "has expired" if issuer.key else "has no key on any node"
    if issuer.certificate.issuer != issuer.certificate.subject:
        raise LabtoolError(
            f"etcd's CA {problem}, and is an intermediate CA, which must not become a root",
            cause=f"Its issuer is {issuer.certificate.issuer.rfc4514_string()}.",
            next_step="renew the expired certificates with their own issuers, and run this "
            "command again",
        )
    paths = {path for node in nodes for path in issuer.files(node)}
    key = issuer.certificate.public_key()
    for node in nodes:
        for path in node.other_authority_files:
            if issuer.certificate in node.certificates.get(path, ()):
                raise LabtoolError(
                    f"etcd's CA {problem}, and is trusted for more than etcd",
                    cause=f"{node.name}: another setting names {path}, which contains that CA",
                    next_step="decide how to renew it for all of its users, or put its key next "
                    "to it as ca.key; then run this command again",
                )
        for path in sorted(paths):
            if any(ca.public_key() != key for ca in node.certificates.get(path, ())):
                raise LabtoolError(
                    f"etcd's CA {problem}, and a rotation of that CA may be in progress",
                    cause=f"{node.name}: {path} contains another CA",
                    next_step="decide which CA to keep, issue the expired certificates with it, "
                    "and run this command again",
                )


def _require_same_time(nodes: Sequence[Node]) -> None:
    """Compare with this computer too, because all nodes can have the same wrong time."""
    latest = max(nodes, key=lambda node: node.facts["time"])
    times = {node.name: node.facts["time"] for node in nodes} | {"this computer": time.time()}
    earliest = min(times, key=times.__getitem__)
    if latest.facts["time"] - times[earliest] > _MAX_CLOCK_DIFFERENCE:
        raise LabtoolError(
            f"certificates appear expired, but the clock of {latest.name} is more than an hour "
            f"ahead of that of {earliest}",
            next_step="correct the clocks, and run this command again",
        )


def _key_file(authority: x509.Certificate, node: Node) -> str:
    public = authority.public_key().public_bytes(Encoding.PEM, PublicFormat.SubjectPublicKeyInfo)
    return node.ca_keys.get(public.decode().strip(), "")


def _issuer(authority: x509.Certificate, nodes: Sequence[Node]) -> Issuer:
    trusting = [node for node in nodes if _positions(authority, node)]
    # A new key belongs on a member. A node with only an API server does not hold etcd's CA.
    node = max(trusting, key=lambda n: (bool(_key_file(authority, n)), bool(n.running(ETCD))))
    return Issuer(authority, node, _key_file(authority, node))


def with_lost_keys(nodes: Sequence[Node]) -> list[str]:
    """Return a warning for each CA that has to be replaced."""
    return [
        f"No node has the key of {next(iter(issuer.files(issuer.node)))}. This runbook creates "
        f"another CA on {issuer.node.name}, which the nodes trust in addition. Any other client of "
        "etcd then needs that file too. If you keep the key elsewhere, put it next to that file as "
        "ca.key, and write a new runbook instead."
        for issuer in expired(nodes)
        if not issuer.key
    ]


class _Commands:
    """Collects the commands of each stage, by node."""

    def __init__(self, nodes: Sequence[Node], directory: str) -> None:
        self._nodes = nodes
        self._directory = directory
        self.issue: dict[str, list[str]] = defaultdict(list)
        self.transfer: dict[str, list[str]] = defaultdict(list)
        self.install: dict[str, list[str]] = defaultdict(list)
        self.files: dict[str, list[str]] = defaultdict(list)
        self.new_keys: list[Effect] = []
        self.sent: list[Effect] = []

    def add(self, issuer: Issuer, name: str) -> None:
        """Renew a CA if necessary, and then its certificates."""
        old, new = f"old-{name}.crt", f"{name}.crt"
        path = next(iter(issuer.files(issuer.node)))
        runbook = posixpath.basename(self._directory)
        key = issuer.key or f"{posixpath.dirname(path)}/{name}-{runbook}.key"
        self._extract(issuer, issuer.node, old)
        if issuer.is_renewed:
            step = "renew_authority" if issuer.key else "create_authority"
            renewal = shell.step(step, old=old, new=new, key=key)
            self.issue[issuer.node.name].append(renewal)
            self._distribute(issuer, new)
        if not issuer.key:
            self.new_keys.append(Effect(Verb.CREATE, Target.CREDENTIAL, key, issuer.node.name))
        for node, leaf in self._leaves(issuer):
            own_key = "" if issuer.is_renewed else _key_file(issuer.certificate, node)
            certificate = node.certificates[leaf][0]
            days = str(rules.lifetime(certificate).days or LEAF_LIFE.days)
            authority = (new if issuer.is_renewed else old, own_key or key)
            sign = ("sign", *authority, days, *_extensions(certificate))
            result = f"{len(self.files[node.name]) + 1}-{posixpath.basename(leaf)}"
            if own_key:
                self._extract(issuer, node, old)
            self._pipe(
                (node, ("signing_request", leaf, node.key_pairs[leaf])),
                (node if own_key else issuer.node, sign),
                (node, ("receive", result)),
            )
            self._install(node, leaf, result, 1)

    def _leaves(self, issuer: Issuer) -> list[tuple[Node, str]]:
        if issuer.key or not issuer.has_expired:
            return issuer.leaves
        # No valid CA has the key that signed the other certificates.
        return [
            (node, path)
            for node in self._nodes
            for path in filter(node.certificates.get, node.key_pairs)
            if x509_info.signed_by(node.certificates[path][0], issuer.certificate)
        ]

    def _extract(self, issuer: Issuer, node: Node, file: str) -> None:
        path, position = next(iter(issuer.files(node).items()))
        self._pipe((node, ("nth_certificate", path, str(position))), (node, ("receive", file)))

    def _distribute(self, issuer: Issuer, file: str) -> None:
        for node in self._nodes:
            for path, position in issuer.files(node).items():
                if node is not issuer.node:
                    self._pipe((issuer.node, ("cat", file)), (node, ("receive", file)))
                self._install(node, path, file, position if issuer.has_expired else 0)

    def _pipe(self, *commands: tuple[Node, Sequence[str]]) -> None:
        first = commands[0][0]
        if all(node is first for node, _ in commands):
            line = " | ".join(shell.command(*words) for _, words in commands)
            self.issue[first.name].append(line)
            return
        for (source, words), (target, _) in pairwise(commands):
            # `cat` sends a file. The other commands print a request or a certificate.
            name = words[1] if words[0] == "cat" else f"the output of {words[0]}"
            self.sent.append(Effect(Verb.SEND, Target.FILE, name, source.name, to=target.name))
        remote = (over_ssh(node, self._directory, *words) for node, words in commands)
        self.transfer[WORKSTATION].append(" |\n    ".join(remote))

    def _install(self, node: Node, path: str, file: str, position: int) -> None:
        line = shell.command("install_certificate", path, file, str(position))
        pem = b"".join(item.public_bytes(Encoding.PEM) for item in node.certificates[path])
        digest = hashlib.sha256(b"".join(pem.split())).hexdigest()[:16]
        self.install[node.name].insert(0, shell.command("require_certificates", path, digest))
        self.install[node.name].append(line)
        self.files[node.name].append(path)


def _extensions(certificate: x509.Certificate) -> list[str]:
    """Return a certificate's names and uses, in a form that OpenSSL does not interpret."""
    return [
        f"{name}={'critical,' if item.critical else ''}DER:{item.value.public_bytes().hex()}"
        for item in certificate.extensions
        if (name := _COPIED_EXTENSIONS.get(item.oid))
    ]


def _joined(lines: dict[str, list[str]]) -> dict[str, str]:
    return {name: "\n".join(dict.fromkeys(own)) for name, own in lines.items()}


def _restart(node: Node, awaited: Container[str]) -> str:
    steps = ("require_files", "keep_quorum", "note_quorum", *stop_steps(node), *start_steps(node))
    return shell.step(*steps, *(["await_quorum"] if node.name in awaited else []))


def procedure(nodes: Sequence[Node], directory: str, awaited: Container[str]) -> Procedure:
    """Return the stages that renew all expired certificates. `awaited` members must vote again."""
    commands = _Commands(nodes, directory)
    issuers = expired(nodes)
    for number, issuer in enumerate(issuers, 1):
        commands.add(issuer, f"ca{number}")
    broken = {node.name for issuer in issuers for node, _ in issuer.leaves}
    changed = [node for node in nodes if node.name in commands.install]
    changed.sort(key=lambda node: node.name not in broken)  # the others may be the quorum
    members = [node for node in nodes if node.running(ETCD)]
    restarted = [node for node in changed if node.uses(ETCD, commands.files[node.name])]
    clients = [
        node
        for node in changed
        if node.should_serve_api
        and (node in restarted or node.uses(API, commands.files[node.name]))
    ]
    edits = [
        Effect(Verb.REPLACE, Target.FILE, path, node.name)
        for node in changed
        for path in commands.files[node.name]
    ]
    stages = [
        Stage(
            "Issue certificates",
            "They keep the old keys, lifetimes, names and uses (the DER values).",
            _joined(commands.issue),
            commands.new_keys,
        ),
        Stage(
            "Issue certificates for the nodes without the CA's key",
            "Only requests and certificates pass through your computer, and no key.",
            _joined(commands.transfer),
            commands.sent,
        ),
        Stage(
            "Install the certificates", "The old files are kept.", _joined(commands.install), edits
        ),
        Stage(
            "Preserve the data, and restart etcd",
            "Each member keeps its data.",
            {node.name: _restart(node, awaited) for node in restarted},
            effects.restart(restarted, awaited),
        ),
        Stage(
            "Check etcd",
            "If this fails, the certificates hid another fault. A new runbook then covers it.",
            on_each(members, "check_cluster", voters=len(members)),
            (),
        ),
        Stage(
            "Restart the control plane",
            "Its own certificates often expire on the same day. After this stage, `labtool status "
            "--inventory` finds those, and prints the commands that renew them. Do not use "
            "`kubeadm certs renew` while the API is down: it cannot read the cluster's "
            "configuration then, and falls back to RSA-2048 keys that last a year.",
            on_each(clients, "stop_clients", "start_clients"),
            effects.on_components(Verb.RESTART, API, clients),
        ),
    ]
    undo = {node.name: _undo(node, commands.files[node.name]) for node in changed}
    for node in (node for node in changed if node not in (*restarted, *clients)):
        undo[node.name] = shell.step("put_back_files", files=commands.files[node.name])
    undone = [
        *edits,
        *effects.stop_forcing(restarted),
        *effects.on_components(Verb.START, ETCD, (n for n in restarted if not n.etcd.is_stopped)),
        *effects.on_components(Verb.START, API, clients),
    ]
    way_back = [
        Stage("Put the old certificates back", "Whatever was stopped starts again.", undo, undone)
    ]
    return Procedure(stages, way_back, "The old certificates remain expired. No data changes.")


def _undo(node: Node, files: Sequence[str]) -> str:
    lines = [shell.step("put_back_files", files=files)]
    if node.running(ETCD) and not node.etcd.is_stopped:
        lines.append(start_member_as_before(node))
    if node.should_serve_api:
        lines.append(start_clients_as_before(node))
    return "\n".join(lines)
