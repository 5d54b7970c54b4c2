"""Runs a VM node's entrypoint in its own namespaces. Only QEMU and the SSH tools are replaced."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from labtool.provision.providers import guests
from tests.helpers.plans import plan

pytestmark = pytest.mark.skipif(
    os.geteuid() != 0 or not shutil.which("ip") or not Path("/dev/net/tun").exists(),
    reason="requires root, iproute2 and tun",
)
# Docker assigns random MAC addresses that are unicast and locally administered.
FIRST_OCTETS = [f"{octet:02x}" for octet in range(2, 256, 4)]
# Prints the guest's settings after a frame for its MAC address has arrived from the network.
GUEST = f"""#!{sys.executable} -IS
import fcntl, os, select, _socket, struct, sys
mac = next(a for a in sys.argv if ",mac=" in a).split("mac=")[1][:17]
tap = os.open("/dev/net/tun", os.O_RDWR)
TUNSETIFF, IFF_TAP_NO_PI = 0x400454CA, 0x1002
fcntl.ioctl(tap, TUNSETIFF, struct.pack("16sH22x", b"tap0", IFF_TAP_NO_PI))
frame = bytes.fromhex(mac.replace(":", "") + "020000000001" + "88b5").ljust(60, b".")
network = _socket.socket(_socket.AF_PACKET, _socket.SOCK_RAW)
for _ in range(500):
    network.sendto(frame, ("network", 0))
    if select.select([tap], [], [], 0.01)[0] and os.read(tap, 2000) == frame:
        print(mac, open("/run/labtool-vm/seed/network").read().splitlines())
        break
"""
COMMANDS = {
    f"qemu-system-{os.uname().machine}": GUEST,
    "qemu-img": "#!/bin/sh\n: >/var/lib/labtool-vm/root.qcow2.new",
    "ssh-keygen": '#!/bin/sh\nfor file; do :; done; : >"$file.pub"',
    "ssh": "#!/bin/sh",
}
CONTAINER = """
for path in /dev /var/lib; do mount -t tmpfs tmpfs $path; done
mknod /dev/null c 1 3
mount -t sysfs sysfs /sys
connect() {
  ip link add eth0 address "$1" type veth peer name network
  ip link set network up
  ip link set eth0 up
  ip address add 192.0.2.2/24 dev eth0
  ip route add default via 192.0.2.1
}
start() {
  unshare --mount --pid --fork sh -c 'mount -t tmpfs tmpfs /run && exec "$@"' sh "$@"
}
"""


@pytest.fixture
def boot(tmp_path):
    """Run a script that connects and starts a container, and return a line for each boot."""
    for name, text in COMMANDS.items():
        (tmp_path / name).write_text(text)
        (tmp_path / name).chmod(0o755)
    lab = plan("1-node", vm={"roles": ["control-plane"]})
    process = guests.process(lab, lab.nodes[0])
    env = process["environment"] | {
        "PATH": f"{tmp_path}:/usr/sbin:/usr/bin:/sbin:/bin",
        "LABTOOL_VM_KVM": "0",
    }

    def run(script):
        argv = ["unshare", "--net", "--mount", "sh", "-ec", CONTAINER + script, "sh"]
        result = subprocess.run(
            [*argv, *process["entrypoint"]], env=env, capture_output=True, text=True, check=False
        )
        assert (result.returncode, result.stderr) == (0, "")
        return result.stdout.splitlines()

    return run


def test_guest_receives_frames_with_any_first_octet_of_the_mac_address(boot):
    macs = [f"{octet}:42:ac:1e:00:0b" for octet in FIRST_OCTETS]
    script = f'for mac in {" ".join(macs)}; do connect $mac; start "$@"; ip link del eth0; done'
    assert [line.split()[0] for line in boot(script)] == macs


def test_guest_keeps_its_addresses_if_a_restart_reuses_the_network_namespace(boot):
    first, second = boot('connect 06:42:ac:1e:00:0b; start "$@"; start "$@"')
    assert "address add 192.0.2.2/24" in first
    assert "default via 192.0.2.1" in first
    assert second == first
