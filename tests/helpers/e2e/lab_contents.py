"""Describes everything in a lab as lines of text, to compare a quick reset with a full load.

It shares no code with the reset: objects come from kubectl, and the rest from standard tools.
"""

from __future__ import annotations

import json
import re
from collections import Counter

from tests.helpers.e2e.harness import docker_cli

_OBJECTS = """
kinds=$(kubectl api-resources --verbs=list -o name | grep -v -e ^events -e ^componentstatuses)
kubectl get "$(echo $kinds | tr ' ' ,)" --all-namespaces -o json 2>/dev/null
"""
_NODE = r"""
export LC_ALL=C
section() { name=$1; shift; "$@" 2>&1 | sed "s|^|$name |"; }
prune="-path /var/log -o -path /run/log -o -path /run/containerd -o -path /run/systemd/units
  -o -path /run/systemd/journal -o -path /var/lib/labtool-checkpoints -o -path /var/lib/etcd/member
  -o -path /run/labtool-kubectl -o -path /root/.kube/cache -o -path /var/lib/cni
  -o -path /run/netns -o -path /run/haproxy.pid -o -name labtool-boot -o -name labtool-terminal-*
  -o -path /var/lib/containerd/io.* -o -regex /var/lib/kubelet/pods/[^/]*/[cp][a-z]*s
  -o -name ..20* -o -name ..data -o -name *_state -o -name etc-hosts"
set -f
roots=$(ls -d / /run /run/lock /tmp /dev /dev/shm)
roots="$roots $(ls -d /var/lib/kubelet /var/lib/etcd /var/lib/containerd)"
section file find $roots -xdev \( $prune \) -prune -o -type f -printf '%p %M %U:%G %s\n' \
  -o -printf '%p %M %U:%G %l\n' | sort -u
find /etc /root /home /srv /mnt /tmp /usr/local/sbin /var/lib/kubelet /var/lib/dpkg/status -xdev \
  \( $prune \) -prune -o -type f -print0 | xargs -0 md5sum | sed 's/^/content /'
section content sort /etc/hosts /etc/resolv.conf
section attributes sh -c 'lsattr -d /etc/* /root /root/* 2>/dev/null | grep "^....[-i]*[ia]"'
section user getent passwd
section group getent group
ps -eo ppid=,ni=,stat=,comm= | awk '$4 !~ /^(sh|ps|awk|sed|nft|runc.*|.*tables.*)$/ && $3 !~ /Z/ {
  print "process", $2, ($3 ~ /T/), $4 }'
section unit systemctl list-units --plain --no-legend --type=service,timer,socket,path
section mount findmnt --raw --noheadings --output TARGET,FSTYPE,VFS-OPTIONS
section route ip route show table all
section rule ip rule
section address ip -brief address
section qdisc tc qdisc
section sysctl sh -c 'sysctl net kernel.hostname 2>/dev/null | grep -v -e _count -e _key'
section iptables sh -c 'iptables-save | grep -v "^#" | sed "s/\[.*\]$//"'
# If kube-proxy starts before it has listed the ServiceCIDRs, their rule waits for its next sync.
section nft sh -c 'nft list tables; nft -s list ruleset 2>/dev/null | grep -e drop -e reject |
  grep -v "unallocated ClusterIPs"'
[ ! -S /run/containerd/containerd.sock ] || {
  section image sh -c 'ctr -n k8s.io images ls -q 2>/dev/null'
  section container sh -c 'crictl ps -o json | jq -r ".containers[].labels | [.[]] | join(\" \")"'
}
"""
# What differs between two full loads: addresses of pods, hardware addresses and runtime IDs.
_ARBITRARY = re.compile(
    r"10\.244\.\d+\.([2-9]|\d\d+)\b|(\w\w:){5}\w\w|\b[0-9a-f]{64}\b|veth\w+(@if\d+)?|@if\d+"
    r"|cni-[0-9a-f-]{36}|KUBE-SEP-\w+|(?<=127\.0\.0\.11:)\d+|(?<=--sport )\d+|fe80::\S+| {2,}"
)
_TIMES = ("kubernetes.io/config.seen", "endpoints.kubernetes.io/last-change-trigger-time")


def contents(machines: list[str]) -> Counter[str]:
    """Describe the lab with these containers. The first must be a control-plane node."""
    objects = docker_cli("exec", machines[0], "sh", "-c", _OBJECTS).data["items"]
    lines = [line for item in objects for line in _object(item)]
    for machine in machines:
        output = docker_cli("exec", machine, "sh", "-c", _NODE, code=None).out
        lines += [f"{machine}: {line}" for line in output.splitlines()]
    return Counter(_ARBITRARY.sub("*", line) for line in lines)


def differences(expected: Counter[str], machines: list[str]) -> list[str]:
    """Return the lines that a lab has gained and lost."""
    actual = contents(machines)
    return [f"+ {line}" for line in actual - expected] + [f"- {line}" for line in expected - actual]


def _object(item: dict) -> list[str]:
    metadata, status = item.pop("metadata"), item.pop("status", {})
    name = f"{item['kind']} {metadata.get('namespace', '')}/{metadata['name']}"
    kept = ("labels", "annotations", "finalizers", "deletionTimestamp")
    item |= {key: metadata[key] for key in kept if key in metadata}
    item["annotations"] = {k: v for k, v in item.get("annotations", {}).items() if k not in _TIMES}
    item["status"] = {key: status[key] for key in ("phase", "capacity") if key in status}
    conditions = status.get("conditions") or ()
    item["conditions"] = sorted(f"{c['type']}={c['status']}" for c in conditions)
    if item["kind"] == "Lease":
        item["spec"] = item["spec"].get("leaseDurationSeconds")
    if item["kind"] in {"Endpoints", "EndpointSlice"}:  # their order follows the pods' addresses
        return [f"{name} {word}" for word in re.findall(r"[^][{}, ]+", json.dumps(item))]
    return [f"{name} {key}: {json.dumps(value, sort_keys=True)}" for key, value in item.items()]
