"""Defines the container images of a release: their upstream names and their content.

Upstream's images are a binary on a minimal Debian or Alpine. These have the same binary on layers
made from the node's own Debian packages (`labtool.provision.artifacts.node.debian`), so that the
node image stores each file once. The field names of `Layer` and `Image` are hashed into cache keys.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field

from labtool.model.spec.versions import Versions
from labtool.provision.artifacts.container_images import agnhost_cert

_NETPOL = "registry.k8s.io/networking/kube-network-policies"
ROOT_PATH = "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"


@dataclass(frozen=True, slots=True)
class Layer:
    """A layer that images share, made from files of the node's root file system.

    Args:
        packages: Debian packages, which are included with their dependencies.
        paths: additional files from the root file system.
        texts: the content of generated files, by path.
        links: symlink targets, by path.
        folders: the modes of empty directories, by path.
    """

    name: str
    packages: tuple[str, ...] = ()
    paths: tuple[str, ...] = ()
    texts: Mapping[str, str] = field(default_factory=dict)
    links: Mapping[str, str] = field(default_factory=dict)
    folders: Mapping[str, int] = field(default_factory=dict)


_USER_ENTRIES = (
    "root:x:0:0:root:/root:/bin/sh\n"
    "nobody:x:65534:65534:nobody:/nonexistent:/usr/sbin/nologin\n"
    "nonroot:x:65532:65532:nonroot:/home/nonroot:/usr/sbin/nologin\n"
)
_GROUP_ENTRIES = "root:x:0:\ntty:x:5:\nnogroup:x:65534:\nnonroot:x:65532:\n"

STATIC = Layer(
    "static",
    # Static binaries need user names, a temporary directory and the public CA certificates.
    paths=("etc/ssl/certs/ca-certificates.crt",),
    texts={
        "etc/passwd": _USER_ENTRIES,
        "etc/group": _GROUP_ENTRIES,
        "etc/nsswitch.conf": "hosts: files dns\n",
    },
    folders={"tmp": 0o1777, "root": 0o700, "home/nonroot": 0o755},
)
_BUSYBOX_COMMANDS = (
    "cat",
    "chmod",
    "cp",
    "echo",
    "env",
    "grep",
    "ls",
    "mkdir",
    "mv",
    "rm",
    "sed",
    "sh",
)
BUSYBOX = Layer(
    "busybox",
    paths=("usr/bin/busybox",),
    links={
        "bin": "usr/bin",
        "sbin": "usr/sbin",
        **{f"usr/bin/{name}": "busybox" for name in _BUSYBOX_COMMANDS},
    },
    folders={"usr/sbin": 0o755},
)
NET = Layer(
    "net",
    packages=(
        "bash",
        "coreutils",
        "dash",
        "iptables",
        "nftables",
        "conntrack",
        "ipset",
        "iproute2",
        "kmod",
        "libc-bin",
        "netbase",
    ),
)
TOOLS = Layer(
    "tools",
    # Conformance tests and users rely on the tools in upstream's agnhost.
    packages=(
        "bind9-dnsutils",
        "curl",
        "ca-certificates",
        "netcat-openbsd",
        "socat",
        "procps",
        "jq",
        "grep",
        "sed",
        "mawk",
        "tar",
        "gzip",
        "findutils",
        "util-linux",
    ),
    paths=("usr/bin/busybox",),
    links={
        f"usr/local/bin/{name}": "/usr/bin/busybox"
        for name in ("ping", "ping6", "wget", "vi", "telnet", "traceroute", "ifconfig", "route")
    },
)
AGNHOST = Layer(
    "agnhost",
    # The SupplementalGroups conformance test expects this user and group.
    texts={
        "etc/passwd": _USER_ENTRIES + "user-defined-in-image:x:1000:1000::/home/user:/bin/sh\n",
        "etc/group": _GROUP_ENTRIES
        + "user-defined-in-image:x:1000:\n"
        + "group-defined-in-image:x:50000:user-defined-in-image\n",
        **agnhost_cert.files(),
    },
    # The entrypoint tests run agnhost under this second name.
    links={"agnhost-2": "agnhost"},
    folders={"uploads": 0o755},
)


@dataclass(frozen=True, slots=True)
class Image:
    """An image's names, layers and binaries. The first name is canonical.

    Args:
        files: maps each path in the image to the names of a part and of its binary.
    """

    names: tuple[str, ...]
    files: Mapping[str, tuple[str, str]]
    layers: tuple[Layer, ...] = (STATIC,)
    entrypoint: tuple[str, ...] = ()
    cmd: tuple[str, ...] = ()
    user: str = ""


def _control_plane(versions: Versions) -> list[Image]:
    names = ("kube-apiserver", "kube-controller-manager", "kube-scheduler", "kube-proxy")
    return [
        Image(
            names=(f"registry.k8s.io/{name}:{versions.kubernetes}",),
            files={f"usr/local/bin/{name}": ("kubernetes", name)},
            layers=(STATIC, NET) if name == "kube-proxy" else (STATIC,),
        )
        for name in names
    ]


def images(versions: Versions) -> tuple[Image, ...]:
    """Return every image that a lab runs."""
    etcd = versions.etcd.removeprefix("v")
    return (
        *_control_plane(versions),
        Image(
            # The tag that kubeadm looks for is an alias of the same image.
            names=(
                f"registry.k8s.io/etcd:{etcd}-0",
                f"registry.k8s.io/etcd:{versions.etcd_kubeadm_tag}",
            ),
            files={f"usr/local/bin/{n}": ("etcd", n) for n in ("etcd", "etcdctl", "etcdutl")},
        ),
        Image(
            # Upstream runs as `nonroot` with a file capability for port 53. Copying often loses
            # file capabilities, so this image runs as root. That grants no other capability,
            # because kubeadm's manifest drops all except NET_BIND_SERVICE.
            names=(f"registry.k8s.io/coredns/coredns:{versions.coredns}",),
            files={"coredns": ("coredns", "coredns")},
            entrypoint=("/coredns",),
        ),
        Image(
            names=(f"registry.k8s.io/pause:{versions.pause}",),
            files={"pause": ("pause", "pause")},
            layers=(),
            entrypoint=("/pause",),
            user="65535:65535",
        ),
        Image(
            names=(f"ghcr.io/flannel-io/flannel:{versions.flannel}",),
            files={
                "opt/bin/flanneld": ("flannel", "flanneld"),
                "opt/bin/install-conf": ("flannel", "install-conf"),
            },
            layers=(STATIC, NET),
            entrypoint=("/opt/bin/flanneld",),
        ),
        Image(
            names=(f"ghcr.io/flannel-io/flannel-cni-plugin:{versions.flannel_cni_plugin}",),
            files={"flannel": ("flannel-cni-plugin", "flannel")},
            layers=(STATIC, BUSYBOX),
        ),
        Image(
            names=(f"{_NETPOL}:{versions.kube_network_policies}",),
            files={"bin/netpol": ("kube-network-policies", "netpol")},
            cmd=("/bin/netpol",),
        ),
        Image(
            names=(f"registry.k8s.io/e2e-test-images/agnhost:{versions.agnhost}",),
            files={"agnhost": ("agnhost", "agnhost")},
            layers=(STATIC, NET, TOOLS, AGNHOST),
            entrypoint=("/agnhost",),
            cmd=("pause",),
        ),
    )
