"""Debian containers with sshd, and the traces that a lab leaves on them."""

from __future__ import annotations

import sys
from pathlib import Path

import docker

from tests.helpers.checkout import ROOT

sys.path.insert(0, str(ROOT / "molecule" / "ssh"))
import machines

# Paths that a host changes by itself, such as logs and caches. `TRACES` lists everything else that
# a lab could leave behind.
_VOLATILE_PATHS = (
    *("/proc", "/sys", "/run", "/tmp", "/var/log", "/var/cache", "/var/lib/apt", "/var/lib/dpkg"),
    *(
        "/var/lib/systemd",
        "/root/.ansible",
        "/home/*/.ansible",
        "*/__pycache__",
        "/etc/ld.so.cache",
    ),
)
_PRUNED = " -o ".join(f"-path '{path}'" for path in _VOLATILE_PATHS)
TRACES = f"""
find / -xdev \\( {_PRUNED} \\) -prune -o -print
find /var/lib/containerd /var/lib/kubelet /var/lib/etcd -mindepth 1
dpkg-query -W -f '${{Package}} ${{db:Status-Status}}\\n' | sed '/not-installed/d; /config-files/d'
ls /sys/class/net
systemctl list-unit-files --no-legend --no-pager | awk '{{print $1, $2}}'
cat /etc/hosts
"""


class SshHosts:
    """The containers that act as SSH hosts in one test, by container name."""

    def __init__(self, name: str, inventory: Path) -> None:
        self.name = name
        self.inventory = inventory
        client = docker.from_env()
        containers = client.containers.list(filters={"label": f"{machines.LABEL}={name}"})
        self.containers = {c.name: c for c in containers}

    def on(self, machine: str, script: str) -> str:
        """Run a shell script on a host, and return its output."""
        output: bytes = self.containers[machine].exec_run(["sh", "-c", script]).output
        return output.decode(errors="replace")

    def traces(self) -> dict[str, list[str]]:
        """Return each host's files, packages, interfaces, units and /etc/hosts entries."""
        return {name: self.on(name, TRACES).splitlines() for name in self.containers}
