"""Generates the SSH keys and `~/.kube/config` that root gets on each container node.

With them, a user who has opened a shell on one node can run kubectl and log in to the others.
"""

from __future__ import annotations

from contextlib import suppress
from typing import Any
from urllib.parse import urlsplit

from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey, Ed25519PublicKey
from filelock import FileLock

from labtool.model.pki.cert_specs import ADMINS, PKI, CertSpec
from labtool.model.pki.kubeconfigs import compose_kubeconfig
from labtool.model.pki.store import Store
from labtool.model.plan.node import ROLE_LAYOUT
from labtool.model.render import NodeFile
from labtool.model.spec import networks
from labtool.paths import private_dir, write_private

_SSH = "/etc/ssh/labtool"
_HOST_KEY = "/etc/ssh/ssh_host_ed25519_key"
_HOST_CERTIFICATE = f"{_HOST_KEY}-cert.pub"
_SSHD_CONFIG = "/etc/ssh/sshd_config.d/labtool-certificate.conf"
# The names of keys in the store.
_HOST_CA, _SHARED_HOST_KEY = "host_ca", "host_key"
_FOREVER = 2**64 - 1
SHELL_ADMIN = CertSpec("/var/lib/labtool/shell-admin", "ca", "kubernetes-admin", ADMINS)
# Setting any IdentityFile disables ssh's default key files, so those are listed again.
_SSH_CONFIG = f"""\
Host {{hosts}}
    IdentityFile {_SSH}/id_ed25519
    IdentityFile ~/.ssh/id_ed25519
    IdentityFile ~/.ssh/id_rsa
    GlobalKnownHostsFile {_SSH}/known_hosts
"""


def ssh_files(store: Store, lab: dict[str, Any], node: dict[str, Any]) -> list[NodeFile]:
    """Return a node's host key, and what lets root log in from it to every node of the lab."""
    # Use patterns such as `m?` instead of names, so that adding a node changes no existing node.
    names = [f"{prefix}{number}" for prefix, _ in ROLE_LAYOUT.values() for number in ("?", "??")]
    names += sorted(lab["spec"].get("node_names", {}).values())
    subnets = [cidr.partition("/")[0].removesuffix("0") for cidr in networks.parts(lab["subnet"])]
    hosts = [*names, f"{lab['name']}-*", "localhost", *(f"{subnet}*" for subnet in subnets)]
    user_key, user_public = _ssh_key(store, "id_ed25519")
    config = _SSH_CONFIG.format(hosts=" ".join(hosts))
    return [
        NodeFile(f"{_SSH}/id_ed25519", user_key, 0o600),
        NodeFile(f"{_SSH}/authorized_keys/root", user_public),
        NodeFile("/etc/ssh/ssh_config.d/labtool.conf", config.encode()),
        *_host_key_files(store, lab, node, ",".join(hosts)),
    ]


def _host_key_files(
    store: Store, lab: dict[str, Any], node: dict[str, Any], hosts: str
) -> list[NodeFile]:
    """Return a node's host key, and a known_hosts file that accepts the keys of these hosts.

    Nodes trust the lab's SSH CA, so they accept a node that is added later. A lab from labtool 0.6
    or earlier keeps the one key of all its nodes, which its users have already accepted.
    """
    if (store.directory / "ssh" / _SHARED_HOST_KEY).exists():
        key, public = _ssh_key(store, _SHARED_HOST_KEY)
        files = [NodeFile(f"{_SSH}/known_hosts", f"{hosts} ".encode() + public)]
    else:
        name = f"host_key_{node['name']}"
        key, public = _ssh_key(store, name)
        authority = f"@cert-authority {hosts} ".encode() + _ssh_key(store, _HOST_CA)[1]
        files = [
            NodeFile(f"{_SSH}/known_hosts", authority),
            NodeFile(_HOST_CERTIFICATE, _host_certificate(store, name, _principals(lab, node))),
            NodeFile(_SSHD_CONFIG, f"HostCertificate {_HOST_CERTIFICATE}\n".encode()),
        ]
    return [
        NodeFile(_HOST_KEY, key, 0o600),
        NodeFile(f"{_HOST_KEY}.pub", public),
        NodeFile(f"{_SSH}/host_key", link=_HOST_KEY),  # the path in the node image's sshd_config
        *files,
    ]


def _principals(lab: dict[str, Any], node: dict[str, Any]) -> list[bytes]:
    """Return the names and addresses under which other nodes reach a node."""
    names = {node["name"], f"{lab['name']}-{node['name']}", "localhost", *node["addresses"]}
    if node["role"] == "load_balancer":  # two load balancers share a virtual IP
        names.add(str(urlsplit(f"//{lab['endpoint']}").hostname))
    return sorted(name.encode() for name in names)


def _host_certificate(store: Store, name: str, principals: list[bytes]) -> bytes:
    """Return the certificate of a host key. It is reissued only if its contents would differ."""
    authority = serialization.load_ssh_private_key(_ssh_key(store, _HOST_CA)[0], password=None)
    public = serialization.load_ssh_public_key(_ssh_key(store, name)[1])
    assert isinstance(authority, Ed25519PrivateKey)  # noqa: S101 - for mypy
    assert isinstance(public, Ed25519PublicKey)  # noqa: S101
    file = store.directory / "ssh" / f"{name}-cert.pub"
    with suppress(FileNotFoundError, ValueError):
        stored = serialization.load_ssh_public_identity(file.read_bytes())
        if isinstance(stored, serialization.SSHCertificate):
            contents = stored.public_key(), stored.signature_key(), stored.valid_principals
            if contents == (public, authority.public_key(), principals):
                return file.read_bytes()
    certificate = (
        serialization.SSHCertificateBuilder()
        .public_key(public)
        .type(serialization.SSHCertificateType.HOST)
        .key_id(name.encode())
        .valid_principals(principals)
        .valid_after(0)
        .valid_before(_FOREVER)
        .sign(authority)
    )
    write_private(file, certificate.public_bytes() + b"\n", durable=True)
    return file.read_bytes()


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
