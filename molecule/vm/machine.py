"""Starts a stock Debian virtual machine in QEMU, for testing the SSH provider.

Its disk has a kernel, systemd, sshd, sudo, Python and the packages of the `machine` role. Each boot
starts from a clean disk. The guest cannot connect to anything outside; SSH and the API are
forwarded from 127.0.0.1. The CPU is emulated, which is ten to twenty times slower.

    python molecule/vm/machine.py up DIRECTORY      writes hosts.yml and lab.yaml there
    python molecule/vm/machine.py down DIRECTORY
"""

from __future__ import annotations

import contextlib
import os
import shutil
import signal
import socket
import subprocess
import sys
import time
from pathlib import Path

import yaml

from labtool import paths
from labtool.provision.artifacts.node import debian
from labtool.provision.host.host_facts import free_port

PACKAGES = (
    *("systemd-sysv", "udev", "dbus"),
    *("openssh-server", "sudo", "python3", "linux-image-cloud-amd64"),
)
USER = "ops"
HOSTNAME = "VM1.Lab.Example"
ADDRESS = "10.0.2.15"  # the target of QEMU's port forwarding
DISK_SIZE = "16G"
MEMORY_MIB = 6144
CORES = 2
BOOT_SECONDS = 600
PATIENCE = 10  # the lab's timeout multiplier, for the emulated CPU
# These are the settings of an emulated VM node, which templates/vm_image explains. Without them, an
# idle control plane can saturate the guest.
PROCESSOR = "Westmere,rdrand=on"
KERNEL_ARGS = (
    "root=/dev/nvme0n1 rw console=ttyS0 quiet tsc=reliable no_timer_check norandmaps "
    "mitigations=off init_on_alloc=0 cryptomgr.notests highres=off"
)
_SCHEDULER = """\
w /sys/kernel/debug/sched/features - - - - NO_WAKEUP_PREEMPTION
w /sys/kernel/debug/sched/latency_ns - - - - 100000000
w /sys/kernel/debug/sched/min_granularity_ns - - - - 24000000
"""
_NETWORK = f"[Match]\nName=en* eth*\n[Network]\nAddress={ADDRESS}/24\nGateway=10.0.2.2\n"
_NAMESERVER = "nameserver 10.0.2.3\n"


def build_disk(directory: Path) -> None:
    """Build the disk image, and copy its kernel and initrd next to it."""
    root = directory / "root"
    key = directory / "key"
    shutil.rmtree(root, ignore_errors=True)  # left by an interrupted build
    key.unlink(missing_ok=True)
    subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", key], check=True)
    role = yaml.safe_load((paths.asset("roles") / "machine/defaults/main.yml").read_bytes())
    packages = ",".join([*PACKAGES, *role["machine_node_packages"]])
    argv = ["mmdebstrap", "--variant=minbase", f"--include={packages}"]
    argv += ['--aptopt=APT::Install-Recommends "false"']
    sources = debian.debian_sources()
    subprocess.run([*argv, debian.SUITE, root, *sources], check=True)
    subprocess.run(["useradd", "--root", root, "-m", "-s", "/bin/bash", USER], check=True)
    write(root / "etc/hostname", f"{HOSTNAME}\n")
    # This matches the Debian installer's file. Without it, each sudo waits 40 s for DNS.
    write(root / "etc/hosts", f"127.0.0.1 localhost\n127.0.1.1 {HOSTNAME}\n")
    write(root / "etc/sudoers.d/ops", f"{USER} ALL=(ALL) NOPASSWD: ALL\n")
    write(root / "etc/systemd/network/20-any.network", _NETWORK)
    write(root / "etc/resolv.conf", _NAMESERVER)
    write(root / "etc/fstab", "/dev/nvme0n1 / ext4 defaults 0 1\n")
    write(root / "etc/tmpfiles.d/scheduler.conf", _SCHEDULER)
    keys = root / f"home/{USER}/.ssh/authorized_keys"
    write(keys, key.with_suffix(".pub").read_text(encoding="ascii"))
    subprocess.run(["chroot", root, "chown", "-R", f"{USER}:", f"/home/{USER}"], check=True)
    subprocess.run(["systemctl", f"--root={root}", "-q", "enable", "systemd-networkd"], check=True)
    for name in ("vmlinuz", "initrd.img"):
        shutil.copy(next((root / "boot").glob(f"{name}-*")), directory / name)
    raw = directory / "disk.partial"
    subprocess.run(["mke2fs", "-q", "-t", "ext4", "-d", root, raw, DISK_SIZE], check=True)
    raw.rename(directory / "disk.raw")
    shutil.rmtree(root)


def write(path: Path, text: str) -> None:
    """Write a file, creating its parent directories."""
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text, encoding="utf-8")


def start(directory: Path, ssh: int, api: int) -> None:
    """Start QEMU as a daemon."""
    forwards = f"hostfwd=tcp:127.0.0.1:{ssh}-:22,hostfwd=tcp:127.0.0.1:{api}-:6443"
    argv = ["qemu-system-x86_64", "-name", "labtool-vm", "-machine", "q35"]
    argv += ["-accel", "tcg,thread=multi,tb-size=512", "-cpu", PROCESSOR]
    argv += ["-smp", str(CORES), "-m", str(MEMORY_MIB)]
    argv += ["-kernel", str(directory / "vmlinuz"), "-initrd", str(directory / "initrd.img")]
    argv += ["-append", KERNEL_ARGS]
    argv += ["-drive", f"file={directory / 'disk.raw'},format=raw,if=none,id=disk,snapshot=on"]
    argv += ["-device", "nvme,drive=disk,serial=lab"]
    argv += ["-netdev", f"user,id=net,restrict=on,{forwards}"]
    argv += ["-device", "virtio-net-pci,netdev=net"]
    argv += ["-display", "none", "-serial", f"file:{directory / 'console.log'}", "-monitor", "none"]
    argv += ["-daemonize", "-pidfile", str(directory / "pid")]
    subprocess.run(argv, check=True)


def wait_for_ssh(port: int) -> None:
    """Wait until the guest's sshd sends its banner."""
    deadline = time.monotonic() + BOOT_SECONDS
    while time.monotonic() < deadline:
        with (
            contextlib.suppress(OSError),
            socket.create_connection(("127.0.0.1", port), timeout=10) as connection,
        ):
            if connection.recv(4) == b"SSH-":
                return
        time.sleep(1)
    sys.exit(f"sshd did not respond within {BOOT_SECONDS} s; see console.log")


def up(directory: Path) -> None:
    """Build and start the guest, then write its inventory and lab.yaml."""
    directory.mkdir(parents=True, exist_ok=True)
    started = time.monotonic()
    if not (directory / "disk.raw").exists():
        build_disk(directory)
    built = time.monotonic()
    ssh, api = free_port(), free_port()
    start(directory, ssh, api)
    wait_for_ssh(ssh)
    host = {"ansible_host": "127.0.0.1", "ansible_port": ssh, "node_address": ADDRESS}
    connection = {"ansible_user": USER, "ansible_ssh_private_key_file": str(directory / "key")}
    tree = {"all": {"vars": connection, "children": {"masters": {"hosts": {"vm1": host}}}}}
    lab = {
        "name": "vm",
        "provider": "ssh",
        "patience": PATIENCE,
        "ssh": {"inventory": "hosts.yml", "accept_new": True, "api": f"127.0.0.1:{api}"},
    }
    for name, content in (("hosts.yml", tree), ("lab.yaml", lab)):
        text = yaml.safe_dump(content, sort_keys=False)
        (directory / name).write_text(text, encoding="utf-8")
    sys.stdout.write(
        f"disk {built - started:.0f} s, boot {time.monotonic() - built:.0f} s\n"
        f"next: ./lab create -f {directory / 'lab.yaml'}\n"
    )


def stop(directory: Path) -> None:
    """Power off the guest and keep its disk for the next `up`."""
    with contextlib.suppress(FileNotFoundError, ProcessLookupError):
        os.kill(int((directory / "pid").read_text(encoding="ascii")), signal.SIGTERM)


def down(directory: Path) -> None:
    """Power off the guest and remove its directory."""
    stop(directory)
    shutil.rmtree(directory, ignore_errors=True)


def main(args: list[str]) -> None:
    """Run `up` or `down`."""
    {"up": up, "down": down}[args[0]](Path(args[1]).absolute())


if __name__ == "__main__":
    main(sys.argv[1:])
