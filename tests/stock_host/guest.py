"""A disposable QEMU guest: stock Debian 13 with cgroup v2, AppArmor, swap and a watchdog.

Its disks are built once and cached, and every boot discards its writes. It has no route out.
"""

from __future__ import annotations

import os
import shlex
import shutil
import subprocess
import sys
import tempfile
from contextlib import contextmanager
from pathlib import Path

import second_engine

from labtool import paths
from labtool.preflight import host_setup
from labtool.provision.artifacts import digests
from labtool.provision.artifacts.node import debian
from labtool.provision.host.host_facts import free_port
from labtool.wait import poll

ROOT = Path(__file__).resolve().parents[2]
CLONE = "/home/user/labtool"
SITE = "usr/local/lib/python3.13/dist-packages"
PACKAGES = (
    "linux-image-amd64", "systemd-sysv", "udev", "dbus", "systemd-resolved", "openssh-server",
    "sudo", "python3", "docker.io", "docker-cli", "apparmor", "kmod", "procps", "iproute2",
    "iputils-ping", "btrfs-progs",
)  # fmt: skip
FILES = {
    "etc/hostname": "stock\n",
    # Only systemd-resolved's stub on 127.0.0.53 serves the second name.
    "etc/hosts": "127.0.0.1 localhost stock\n192.0.2.77 intranet.example\n",
    "etc/sudoers.d/user": "user ALL=(ALL) NOPASSWD: ALL\n",
    "etc/systemd/network/20-wired.network": "[Match]\nName=en*\n[Network]\nDHCP=yes\n",
    "etc/systemd/system.conf.d/slow.conf": "[Manager]\nDefaultDeviceTimeoutSec=900\n"
    "DefaultTimeoutStartSec=900\n",
    "etc/docker/daemon.json": '{"init": true, "mtu": 1400}\n',
    "etc/fstab": "/dev/vdb /var/lib/docker ext4 defaults\n"
    "/dev/vdc /var/lib/docker/volumes btrfs nodatacow,x-systemd.makefs\n"
    "/dev/vdd none swap x-systemd.makefs\n",
    f"{SITE}/labtool.pth": f"{CLONE}\n",
}
INITRAMFS = (
    'mkdir -p "$1/etc/initramfs-tools/conf.d" "$1/usr/share/initramfs-tools/modules.d"; '
    'echo MODULES=list >"$1/etc/initramfs-tools/conf.d/small"; '
    'printf "virtio_pci\\nvirtio_blk\\next4\\n" >"$1/usr/share/initramfs-tools/modules.d/disk"'
)
KERNEL = (
    "root=/dev/vda rw console=ttyS0 quiet mitigations=off tsc=reliable no_timer_check "
    "modprobe.blacklist=iTCO_wdt"
)


def _run(*argv, **options):
    return subprocess.run(list(map(str, argv)), check=True, **options)


def _write(path, text):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)


def _cached(name, inputs, build):
    home = paths.private_dir(paths.cache_dir() / "stock-host")
    directory = home / f"{name}-{digests.digest(inputs)[:12]}"
    if not directory.exists():
        for outdated in home.glob(f"{name}-*"):
            shutil.rmtree(outdated)
        partial = Path(tempfile.mkdtemp(prefix=f"{name}-", dir=home))
        build(partial)
        partial.rename(directory)
    return directory


def _build_system(directory):
    root = directory / "root"
    _run(
        "sh", "-ec", debian.MMDEBSTRAP, "sh", f"--setup-hook={INITRAMFS}",
        *debian.arguments(root, "trixie", PACKAGES), env=os.environ | debian.environment("trixie"),
    )  # fmt: skip
    _run("useradd", "--root", root, "-m", "-s", "/bin/bash", "user")
    _run("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", directory / "key")
    _write(root / "home/user/.ssh/authorized_keys", (directory / "key.pub").read_text())
    _run("systemctl", f"--root={root}", "-q", "enable", "systemd-networkd")
    _run("ln", "-sf", "/run/systemd/resolve/stub-resolv.conf", root / "etc/resolv.conf")


def _build_root_disk(system, directory):
    root = directory / "root"
    _run("cp", "-a", system / "root", root)
    _run(
        sys.executable, "-m", "pip", "install", "-q", "--no-deps", "--no-compile",
        "--python-version=3.13", f"--target={root / SITE}", "-r", ROOT / "requirements.lock",
    )  # fmt: skip
    for path, text in FILES.items():
        _write(root / path, text)
    imported = ("ansible", "cryptography", "docker", "jinja2", "lightkube", "pydantic", "rich")
    _run(
        "chroot",
        root,
        "/usr/bin/python3",
        "-m",
        "compileall",
        "-q",
        *(f"/{SITE}/{p}" for p in imported),
    )
    _run("chroot", root, "chown", "-R", "user:", f"/{SITE}")  # so that Python can cache bytecode
    _pack(root, directory)


def _build_docker_disk(image, directory):
    """Load the image natively: under emulation that takes a quarter of an hour."""
    with tempfile.TemporaryDirectory(prefix="labtool-") as short:
        url, options = second_engine.daemon_arguments(Path(short), "e")
        argv = ["unshare", "--net", "--mount", "dockerd", *options, "--storage-driver=overlay2"]
        with subprocess.Popen(argv) as daemon:
            try:
                host_setup.wait_for_engine(url, hint="see the captured output")
                _run("sh", "-ec", f"docker save {image} | docker -H {url} load -q")
            finally:
                daemon.terminate()
        _pack(Path(short, "e-data-root"), directory)


def _pack(tree, directory):
    _run("mke2fs", "-q", "-t", "ext4", "-d", tree, directory / "disk", "12G")
    shutil.rmtree(tree)


class Guest:
    """An SSH client for the guest."""

    def __init__(self, key, port, directory):
        self._ssh = [
            "ssh", "-F/dev/null", f"-i{key}", f"-p{port}", "-oBatchMode=yes", "-oLogLevel=ERROR",
            "-oStrictHostKeyChecking=accept-new", f"-oUserKnownHostsFile={directory}/known_hosts",
            "-oConnectTimeout=120", "-oServerAliveInterval=60", "user@127.0.0.1",
        ]  # fmt: skip

    def run(self, script, *, code=0, stdin=b""):
        """Run a script as the unprivileged user, and return its output and errors."""
        line = f"exec 2>&1; set -e; export LABTOOL_SOURCE=build; {script}"
        result = subprocess.run(
            [*self._ssh, line], input=stdin, capture_output=True, check=False, timeout=5400
        )
        output = (result.stdout + result.stderr).decode(errors="replace").strip()
        assert code in {None, result.returncode}, (
            f"{script}: exit code {result.returncode}\n{output}"
        )
        return output

    def in_node(self, container, script, *, code=0):
        """Run a script in a node container."""
        return self.run(f"docker exec {container} sh -ec {shlex.quote(script)}", code=code)

    def labtool(self, arguments, *, code=0):
        """Run a labtool command."""
        return self.run(f"python3 -Pm labtool {arguments}", code=code)

    def wait_for(self, condition):
        """Wait until a shell command succeeds."""
        for _ in poll(1200, every=10):
            if (output := self.run(f"{condition} && echo met", code=None)).endswith("met"):
                return
        raise AssertionError(f"timed out waiting for {condition}: {output}")

    def copy_source(self):
        """Copy labtool from this checkout."""
        names = ("labtool", "artifacts", "playbooks", "roles", "templates", "tests/bare_lab.py")
        tar = _run("tar", "-cC", ROOT, "--exclude=__pycache__", *names, capture_output=True)
        self.run(f"mkdir -p {CLONE}; tar -xC {CLONE}", stdin=tar.stdout)


@contextmanager
def booted(image, directory):
    """Boot a guest whose Docker daemon has this node image, and yield a client for it."""
    system = _cached("system", [PACKAGES, INITRAMFS], _build_system)
    inputs = [system.name, FILES, (ROOT / "requirements.lock").read_text()]
    disks = [
        _cached("root", inputs, lambda target: _build_root_disk(system, target)) / "disk",
        _cached("docker", image, lambda target: _build_docker_disk(image, target)) / "disk",
        directory / "volumes",
        directory / "swap",
    ]
    _run("truncate", "-s", "4G", *disks[2:])
    port, boot = free_port(), system / "root/boot"
    # molecule/vm/machine.py explains the CPU and kernel options.
    argv = [
        "qemu-system-x86_64", "-machine", "q35", "-accel", "tcg,tb-size=1024", "-m", "3072",
        "-cpu", "max,erms=off,fsrm=off,la57=off", "-nodefaults", "-display", "none", "-snapshot",
        # Guest time advances by 1 ns per instruction, so slow emulation triggers no timeouts.
        "-icount", "shift=0",
        "-kernel", *boot.glob("vmlinuz-*"), "-initrd", *boot.glob("initrd.img-*"),
        "-append", KERNEL, "-serial", f"file:{directory}/console.log", "-device", "i6300esb",
        "-nic", f"user,model=virtio-net-pci,restrict=on,hostfwd=tcp:127.0.0.1:{port}-:22",
    ]  # fmt: skip
    for disk in disks:
        argv += ["-drive", f"file={disk},format=raw,if=virtio"]
    with subprocess.Popen(argv, stdin=subprocess.DEVNULL) as qemu:
        try:
            guest = Guest(system / "key", port, directory)
            guest.wait_for("systemctl is-active docker")
            guest.copy_source()
            yield guest
        finally:
            qemu.terminate()
