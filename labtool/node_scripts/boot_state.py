"""Finds what a node would lose or gain in a reboot, by comparing it with its state after boot.

A full load boots the nodes, and a quick reset does not. They agree only if there is no such state.
"""

from __future__ import annotations

import os
import re
from collections.abc import Iterable

from labtool.node_scripts.helpers import command_output, read_text
from labtool.node_scripts.kernel_state import DERIVED_RULES, MAC, memory_facts, read_network

_RECORD = "/run/labtool-boot"
# Lists the files that this boot restored to /tmp, as `./NAME`. Another boot would not have them.
RESTORED_TMP = "/run/labtool-restored-tmp"
_KEEPALIVED = "/etc/keepalived/keepalived.conf"
# Lists the files that a save omits, and those that take effect only in a boot or a restart.
_FILES = """
{ find /tmp /dev/shm -mindepth 1; find /run /run/systemd/system -maxdepth 1; } | sed 's/^/file /'
find /etc/hosts /etc/resolv.conf /etc/fstab /etc/default /etc/sysctl.* /etc/tmpfiles.d \
  /etc/systemd /etc/containerd /etc/haproxy /etc/keepalived /var/lib/kubelet/config.yaml \
  /var/lib/kubelet/*.env -type l -printf 'file %p\\n' -o -type f -exec cksum {} + |
  sed -E 's/^([0-9]+) [0-9]+ (.*)/file \\2 with checksum \\1/'
"""
# What follows from the objects and the disks, or appears on demand.
_DERIVED = re.compile(
    r"vethID|cni0|CNI-|flannel\.|kube-ipvs0|kubepods|/run/(containerd|netns|labtool|xtables)"
    r"|^(image|containerd|etcd file|file /var/lib/cni|mount /var/lib/kubelet/pods|IPVS|ipset)\b"
    r"|^firewall table \w+ kube-|/systemd-private-|^backend (\w+END|\S+ (UP|DOWN|no) weight 1$)"
)
# What differs in each boot: hardware addresses, the order of rules, and Docker's DNS ports.
_ARBITRARY = re.compile(rf"{MAC.pattern}| #\d+(?=:)|(?<=127\.0\.0\.11)(:| \w+ sport )\d+")


def record_boot(pod_cidr: str, since: float) -> None:
    """Record a node that has become ready, unless it booted before `since`."""
    if os.stat("/run/labtool-host").st_ctime >= since:  # the entrypoint creates it
        facts = boot_facts(memory_facts(pod_cidr, read_network()))
        restored = read_text(RESTORED_TMP).splitlines()
        facts -= {f"file /tmp{name[1:].rstrip('/')}" for name in restored}
        with open(_RECORD, "w") as file:
            file.write("\n".join(facts))


def boot_facts(facts: Iterable[str]) -> set[str]:
    """Return what every boot reproduces, given the facts of this node."""
    lines = [*facts, *command_output("sh", "-c", _FILES).splitlines()]
    kept = (line for line in lines if not (_DERIVED.search(line) or DERIVED_RULES.search(line)))
    # An election decides which load balancer has the virtual IP.
    virtual = set(re.findall(r"virtual_ipaddress {\s*([^\s/]+)", read_text(_KEEPALIVED)))
    kept = (line for line in kept if virtual.isdisjoint(re.split(r"[\s/]", line)))
    return {_ARBITRARY.sub("", line) for line in kept}


def changed_since_boot(facts: set[str]) -> list[str]:
    """Return the `boot_facts` that the node has gained or lost."""
    recorded = read_text(_RECORD).splitlines()
    return sorted(facts ^ {*recorded}) if recorded else ["the state after boot"]
