"""Generates the SSH keys and `~/.kube/config` that root gets on each container node.

With them, a user who has opened a shell on one node can run kubectl and log in to the others.
"""

from __future__ import annotations

from typing import Any

from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from filelock import FileLock

from labtool.model.pki.cert_specs import ADMINS, PKI, CertSpec
from labtool.model.pki.kubeconfigs import compose_kubeconfig
from labtool.model.pki.store import Store
from labtool.model.plan.node import ROLE_LAYOUT
from labtool.model.render import NodeFile
from labtool.model.spec import networks
from labtool.paths import private_dir, write_private

_SSH = "/etc/ssh/labtool"
SHELL_ADMIN = CertSpec("/var/lib/labtool/shell-admin", "ca", "kubernetes-admin", ADMINS)
# Setting any IdentityFile disables ssh's default key files, so those are listed again.
_SSH_CONFIG = f"""\
Host {{hosts}}
    IdentityFile {_SSH}/id_ed25519
    IdentityFile ~/.ssh/id_ed25519
    IdentityFile ~/.ssh/id_rsa
    GlobalKnownHostsFile {_SSH}/known_hosts
"""


def ssh_files(store: Store, lab: dict[str, Any]) -> list[NodeFile]:
    """Return the keys and client settings that let root log in to every node of the lab."""
    # Use patterns such as `m?` instead of names, so that adding a node changes no existing node.
    names = [f"{prefix}{number}" for prefix, _ in ROLE_LAYOUT.values() for number in ("?", "??")]
    names += sorted(lab["spec"].get("node_names", {}).values())
    subnets = [cidr.partition("/")[0].removesuffix("0") for cidr in networks.parts(lab["subnet"])]
    hosts = [*names, f"{lab['name']}-*", "localhost", *(f"{subnet}*" for subnet in subnets)]
    user_key, user_public = _ssh_key(store, "id_ed25519")
    host_key, host_public = _ssh_key(store, "host_key")
    config = _SSH_CONFIG.format(hosts=" ".join(hosts))
    return [
        NodeFile(f"{_SSH}/id_ed25519", user_key, 0o600),
        NodeFile(f"{_SSH}/host_key", host_key, 0o600),
        NodeFile(f"{_SSH}/authorized_keys/root", user_public),
        NodeFile(f"{_SSH}/known_hosts", f"{','.join(hosts)} ".encode() + host_public),
        NodeFile("/etc/ssh/ssh_config.d/labtool.conf", config.encode()),
    ]


def _ssh_key(store: Store, name: str) -> tuple[bytes, bytes]:
    """Return a private and a public key in OpenSSH format, generating them on first use."""
    private = private_dir(store.directory / "ssh") / name
    public = private.with_suffix(".pub")
    with FileLock(store.directory / ".lock", timeout=60):
        if not (private.exists() and public.exists()):
            key = Ed25519PrivateKey.generate()
            pem = key.private_bytes(
                serialization.Encoding.PEM,
                serialization.PrivateFormat.OpenSSH,
                serialization.NoEncryption(),
            )
            line = key.public_key().public_bytes(
                serialization.Encoding.OpenSSH, serialization.PublicFormat.OpenSSH
            )
            write_private(private, pem, durable=True)
            write_private(public, line + b"\n", durable=True)
    return private.read_bytes(), public.read_bytes()


def kubeconfig_files(store: Store, lab: dict[str, Any], node: str) -> list[NodeFile]:
    """Return `~/.kube/config` and its client certificate.

    The kubeconfig is written once and then belongs to the user. It refers to the certificates
    by path, so it keeps working when labtool renews them or rotates the CA.
    """
    pair = store.leaf(node, SHELL_ADMIN)
    pem = f"{SHELL_ADMIN.path}.pem"
    user = {"client-certificate": pem, "client-key": pem}
    server = f"https://{lab['endpoint']}"
    config = compose_kubeconfig(f"{PKI}/ca.crt", server, user, SHELL_ADMIN.common_name)
    return [
        NodeFile(pem, pair.certificate + pair.key, 0o600),
        NodeFile("/root/.kube/config", config, 0o600, once=True),
    ]
