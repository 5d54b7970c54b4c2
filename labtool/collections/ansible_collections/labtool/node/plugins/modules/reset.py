#!/usr/bin/python
# Copyright: the labtool authors
# SPDX-License-Identifier: Apache-2.0
"""The Ansible module labtool.node.reset, which `labtool delete` uses to clean up an SSH host.

It removes what the lab installed, according to the records in /var/lib/labtool, and restores the
files that the lab replaced. Everything else on the host stays unchanged.
"""

from __future__ import annotations

import contextlib
import ipaddress
import json
import os
import re
import shutil
import signal
import time
from pathlib import Path

from ansible.module_utils.basic import AnsibleModule
from ansible_collections.labtool.node.plugins.module_utils.deployment import records
from ansible_collections.labtool.node.plugins.module_utils.hosts_file import HOSTS, without_block

DOCUMENTATION = """
module: reset
short_description: Remove a lab's units, pods, files, interfaces, rules and packages
description:
  - Uses the records that the other modules keep in C(/var/lib/labtool).
  - Does nothing on a host that has no records or belongs to another lab.
author: the labtool authors
options:
  lab: {description: "name of the lab", type: str, required: true}
  role:
    description: the node's role
    type: str
    required: true
    choices: [master, worker, etcd, load_balancer]
  pods: {description: "pod CIDRs whose routes are deleted", type: str, default: ""}
  leaves:
    description: resources created by CNI plugins and add-ons; set by the action plugin
    type: dict
    default: {}
    suboptions:
      folders: {description: "directories to remove recursively", type: list, elements: path}
      shared: {description: "directories to remove if empty", type: list, elements: path}
      files: {description: "files in shared directories", type: list, elements: path}
      interfaces: {description: "patterns of network interfaces", type: list, elements: str}
      filters: {description: "name prefixes of tc filters", type: list, elements: str}
      chains: {description: "name prefixes of iptables chains", type: list, elements: str}
      tables: {description: "nftables tables", type: list, elements: str}
      sets: {description: "name prefixes of ipsets", type: list, elements: str}
"""

EXAMPLES = """
- name: Remove the lab from the host
  labtool.node.reset:
    lab: 3-master
    role: worker
"""

RETURN = """
removed: {description: "the removed resources", type: list, returned: always}
"""

ROOT = Path("/")
RECORDS = records.RECORDS
# These paths must match those that labtool uses to install the binaries of add-ons.
TOOLS = Path("/usr/local/lib/labtool")
BIN = Path("/usr/local/bin")
COMPLETIONS = Path("/usr/local/share/bash-completion/completions")
# labtool's units, by node role. Any other unit belongs to the host's owner.
_NODE_UNITS = (
    "kubelet.service",
    "containerd.service",
    "crio.service",
    "network-policies.service",
    "labtool-containment.service",
    "haproxy.service",
)
# The systemd units of each role. "master" is a control-plane node.
UNITS = {
    "master": (*_NODE_UNITS, "etcd-begin.service"),
    "worker": _NODE_UNITS,
    "etcd": ("etcd.service", "etcd-begin.service"),
    "load_balancer": ("haproxy.service",),
}
# The resources that components create at run time. The records list only deployed files.
RUNTIME_RESOURCES = {
    "folders": [
        "/etc/kubernetes", "/etc/containerd", "/etc/systemd/system/kubelet.service.d",
        "/opt/containerd", "/var/lib/cni", "/var/lib/containerd", "/var/lib/etcd",
        "/var/lib/kubelet", "/var/log/containers", "/var/log/kubernetes", "/var/log/pods",
        "/run/containerd", "/run/nri", "/run/kubernetes", "/run/labtool-kubectl",
        "/run/xtables.lock",
    ],
    "files": [],
    # Other software may use these directories, so they are removed only if empty.
    "shared": [
        "/etc/cni/net.d", "/etc/cni", "/etc/haproxy",
        # The kube-proxy pod mounts this, which creates it if the kernel has no modules.
        "/lib/modules",
        "/opt/cni/bin", "/opt/cni",
        "/usr/libexec/kubernetes/kubelet-plugins/volume/exec",
        "/usr/libexec/kubernetes/kubelet-plugins/volume",
        "/usr/libexec/kubernetes/kubelet-plugins", "/usr/libexec/kubernetes",
        "/usr/local/share/bash-completion/completions", "/usr/local/share/bash-completion",
    ],
    "interfaces": ["kube-ipvs0"],
    "filters": [],
    # Created by kube-proxy, the kubelet and the CNI plugins.
    "chains": ["KUBE-", "CNI-"],
    "tables": [
        "kube-proxy", "cni_plugins_masquerade", "network-policies", "kube-network-policies",
        "etcd-begin",
    ],
    "sets": ["KUBE-"],
}  # fmt: skip
CRI_O_DIRECTORIES = (
    "/etc/crio", "/var/lib/crio", "/var/log/crio", "/run/crio", "/run/ipcns", "/run/utsns",
    "/run/pidns", "/run/userns",
)  # fmt: skip
# CRI-O shares these with Podman and Buildah.
CONTAINER_STORAGE = ("/var/lib/containers", "/run/containers", "/run/runc")
# These roles run no pods, so any containers on such a host belong to its owner.
WITHOUT_PODS = {
    "etcd": {"folders": ["/etc/kubernetes", "/var/lib/etcd"], "tables": ["etcd-begin"]},
    "load_balancer": {},
}
KILL_SECONDS = 20
# Matches a BPF filter in the output of `tc -j`. The output is not always valid JSON: before
# iproute2 6.1, it contains u32 filters, such as those of policers, as plain text.
FILTER = re.compile(
    r'"pref":(\d+),\s*"kind":"bpf"[^{}]*"options":{[^{}]*"handle":"(\w+)"[^{}]*"bpf_name":"([^"]*)"'
)


class Reset:
    """The steps that remove a lab from a host. They add what they remove to `removed`."""

    def __init__(self, module: AnsibleModule) -> None:
        self.module = module
        self.role = module.params["role"]
        self.removed: list[str] = []
        extra = module.params["leaves"]
        self.resources = {
            kind: [*extra.get(kind, ()), *defaults] for kind, defaults in RUNTIME_RESOURCES.items()
        }
        if self.role in WITHOUT_PODS:
            shared = {"shared": self.resources["shared"]}
            self.resources = {
                **dict.fromkeys(RUNTIME_RESOURCES, ()),
                **shared,
                **WITHOUT_PODS[self.role],
            }
        self.files = records.managed_paths()
        if "/etc/systemd/system/crio.service" in self.files:
            is_shared = any(map(shutil.which, ("podman", "buildah")))
            storage = () if is_shared else CONTAINER_STORAGE
            self.resources["folders"] = [*self.resources["folders"], *CRI_O_DIRECTORIES, *storage]

    def run(self, *argv: str) -> str:
        """Run a command and return its output. A failed or missing command is not an error."""
        if not shutil.which(argv[0]):
            return ""
        _, out, _ = self.module.run_command(list(argv))
        return str(out)

    def stop_units(self) -> None:
        """Stop and disable labtool's units, and HAProxy if labtool configured it."""
        for unit in UNITS[self.role]:
            managed = unit != "haproxy.service" or "/etc/haproxy/haproxy.cfg" in self.files
            if managed and "loaded" in self.run("systemctl", "show", "-P", "LoadState", unit):
                self.run("systemctl", "disable", "--now", "-q", unit)
                self.removed.append(unit)

    def kill_containers(self) -> None:
        """Kill the containers and their shims, which keep running after containerd stops."""
        shims = [p for p in Path("/proc").glob("[0-9]*") if is_shim(p)]
        for pid in [int(child) for p in shims for child in descendants(int(p.name))]:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
        deadline = time.monotonic() + KILL_SECONDS
        while any(p.exists() for p in shims) and time.monotonic() < deadline:
            for p in shims:
                with contextlib.suppress(ProcessLookupError):
                    os.kill(int(p.name), signal.SIGKILL)
            time.sleep(0.2)
        self.removed += [f"{len(shims)} pods"] if shims else []

    def unmount(self) -> None:
        """Unmount the pods' mounts, innermost first.

        If the host's owner mounted one of labtool's directories, it stays mounted.
        """
        prefixes = (
            *(f"{directory}/" for directory in self.resources["folders"]),
            "/run/netns/cni-",
        )
        lines = Path("/proc/self/mounts").read_text(encoding="utf-8").splitlines()
        points = [line.split()[1].replace("\\040", " ") for line in lines]
        for point in sorted((p for p in points if p.startswith(prefixes)), reverse=True):
            self.run("umount", "-l", point)
        for namespace in Path("/run/netns").glob("cni-*"):
            namespace.unlink(missing_ok=True)

    def clear_ipvs(self) -> None:
        """Remove the virtual servers if kube-proxy ran in ipvs mode."""
        if "/etc/modules-load.d/ipvs.conf" in self.files:
            self.run("ipvsadm", "--clear")

    def clean_network(self) -> None:
        """Remove the lab's interfaces, tc filters, routes, firewall rules and ipsets."""
        self.clear_ipvs()
        for pattern in self.resources["interfaces"]:
            for interface in sorted(Path("/sys/class/net").glob(pattern)):
                self.run("ip", "link", "delete", interface.name)
                self.removed.append(interface.name)
        for interface in sorted(Path("/sys/class/net").iterdir()):
            self.delete_filters(interface.name)
        for family in ("-4", "-6"):
            self.delete_routes(family)
        for family in ("ip", "ip6", "inet", "arp"):
            for table in self.resources["tables"]:
                self.run("nft", "delete", "table", family, table)
        for binary in ("iptables", "ip6tables"):
            self.delete_chains(binary)
        # An ipset can be destroyed only after the rules that use it.
        for name in self.run("ipset", "list", "-n").split():
            if name.startswith(tuple(self.resources["sets"])):
                self.run("ipset", "destroy", name)

    def delete_filters(self, interface: str) -> None:
        """Detach the lab's BPF filters from a host interface. Linux before 6.6 uses tc filters."""
        for direction in ("ingress", "egress"):
            output = self.run("tc", "-j", "filter", "show", "dev", interface, direction)
            for pref, handle, filter_name in FILTER.findall(output):
                if filter_name.startswith(tuple(self.resources["filters"])):
                    selector = ("pref", pref, "handle", handle, "bpf")
                    self.run("tc", "filter", "delete", "dev", interface, direction, *selector)
                    self.removed.append(f"a filter of {interface}")

    def delete_routes(self, family: str) -> None:
        """Delete the remaining routes to pod CIDRs: blackholes and those via host interfaces."""
        cidrs = [
            ipaddress.ip_network(text) for text in self.module.params["pods"].split(",") if text
        ]
        for route in json.loads(self.run("ip", family, "-j", "route", "show") or "[]"):
            if route["dst"] == "default":
                continue
            destination = ipaddress.ip_network(route["dst"])
            if any(
                destination.version == cidr.version and destination.subnet_of(cidr)
                for cidr in cidrs
            ):
                kind = [route["type"]] if "type" in route else []
                self.run("ip", family, "route", "delete", *kind, route["dst"])
                self.removed.append(f"the route to {destination}")

    def delete_chains(self, binary: str) -> None:
        """Delete the lab's iptables chains and the rules that jump to them."""
        chains, jumps = find_chains(self.run(f"{binary}-save"), tuple(self.resources["chains"]))
        # A chain can be deleted (-X) only if it is empty (-F) and no rule jumps to it.
        for table, rule in jumps:
            self.run(binary, "-w", "-t", table, "-D", *rule)
        for flag in ("-F", "-X"):
            for table, chain in chains:
                self.run(binary, "-w", "-t", table, flag, chain)
        if chains:
            self.removed.append(f"{len(chains)} chains of {binary}")

    def remove_files(self) -> None:
        """Remove the deployed files, the components' data and the block in /etc/hosts."""
        for file in (*self.files, *self.resources["files"]):
            Path(file).unlink(missing_ok=True)
        for directory in self.resources["folders"]:
            remove_path(Path(directory))
        for directory in self.resources["shared"]:
            with contextlib.suppress(OSError):
                Path(directory).rmdir()
        text = HOSTS.read_text(encoding="utf-8")
        if (rest := without_block(text)) != text:
            HOSTS.write_text(rest, encoding="utf-8")
        self.removed.append(f"{len(self.files)} files")
        # A later run must not delete the owner's files after they are restored to these paths.
        for record in (RECORDS / "settled", RECORDS / "files", *RECORDS.glob("*.json")):
            record.unlink(missing_ok=True)

    def remove_binaries(self) -> None:
        """Remove the binaries that labtool uploaded."""
        record = RECORDS / "programs"
        for binary in record.read_text(encoding="utf-8").split() if record.exists() else ():
            (ROOT / binary).unlink(missing_ok=True)
        # A later run must not delete the owner's files after they are restored to these paths.
        record.unlink(missing_ok=True)

    def restore_originals(self) -> None:
        """Restore the owner's files that labtool's files and binaries replaced."""
        originals = RECORDS / "kept"
        for file in [path for path in originals.rglob("*") if path.is_symlink() or path.is_file()]:
            target = ROOT / file.relative_to(originals)
            target.parent.mkdir(parents=True, exist_ok=True)
            shutil.move(file, target)

    def remove_addon_binaries(self) -> None:
        """Remove the binaries of add-ons and their symlinks."""
        for binary in TOOLS.glob("*"):
            path = BIN / binary.name
            if path.is_symlink() and path.readlink() == binary:
                path.unlink()
                (COMPLETIONS / binary.name).unlink(missing_ok=True)
                self.removed.append(binary.name)
        shutil.rmtree(TOOLS, ignore_errors=True)

    def purge_packages(self) -> None:
        """Purge the packages that labtool installed, unless other packages now need them."""
        record = RECORDS / "packages"
        names = record.read_text(encoding="utf-8").split() if record.exists() else []
        if names:
            env = {"DEBIAN_FRONTEND": "noninteractive"}
            purge = ["-y", "-o", "DPkg::Lock::Timeout=120", "purge", *names]
            simulated = self.run("apt-get", "-qq", "-s", *purge)
            purged = set(re.findall(r"^Purg (\S+)", simulated, re.MULTILINE))
            # Keep all of them if a package that was installed later depends on one.
            if purged <= set(names):
                self.module.run_command(
                    ["apt-get", "-qq", *purge], environ_update=env, check_rc=True
                )
                self.removed.append(f"{len(names)} packages")
                if "haproxy" in names:
                    remove_path(Path("/var/lib/haproxy"))  # a purge leaves its log socket


def find_chains(
    saved: str, prefixes: tuple[str, ...]
) -> tuple[list[tuple[str, str]], list[tuple[str, list[str]]]]:
    """Return the lab's chains, and other chains' rules that jump to them, each with its table.

    `saved` is the output of iptables-save:

        *nat                        starts a table
        :KUBE-SERVICES - [0:0]      declares a chain
        -A OUTPUT -j KUBE-SERVICES  appends a rule to the chain OUTPUT
    """
    table, chains, jumps = "", [], []
    for line in saved.splitlines():
        if line.startswith("*"):
            table = line[1:]
        elif line.startswith(":") and line[1:].startswith(prefixes):
            chains.append((table, line[1:].split()[0]))
        elif line.startswith("-A"):
            _, chain, *words = (word.strip('"') for word in re.findall(r'"[^"]*"|\S+', line))
            if not chain.startswith(prefixes) and any(word.startswith(prefixes) for word in words):
                jumps.append((table, [chain, *words]))
    return chains, jumps


def is_shim(process: Path) -> bool:
    """Return whether a process is the containerd shim or CRI-O's conmon of a Kubernetes pod."""
    with contextlib.suppress(OSError):
        argv = (process / "cmdline").read_bytes().split(b"\0")
        if argv[0].endswith(b"conmon"):
            return any(argument.startswith(b"k8s_") for argument in argv)
        return argv[0].endswith(b"containerd-shim-runc-v2") and b"k8s.io" in argv
    return False


def descendants(pid: int) -> list[str]:
    """Return the IDs of a process's descendants."""
    pids: list[str] = []
    with contextlib.suppress(OSError):
        for task in Path(f"/proc/{pid}/task").glob("*/children"):
            pids += task.read_text(encoding="ascii").split()
    return [*pids, *(descendant for child in pids for descendant in descendants(int(child)))]


def remove_path(path: Path) -> None:
    """Remove a path, or only its contents if it is a mount point."""
    if path.is_file() or path.is_symlink():
        path.unlink()
    elif path.is_mount():
        for child in path.iterdir():
            remove_path(child)
    else:
        shutil.rmtree(path, ignore_errors=True)


def main() -> None:
    """Remove the lab if the host belongs to it."""
    module = AnsibleModule(
        argument_spec={
            "lab": {"type": "str", "required": True},
            "role": {"type": "str", "required": True, "choices": list(UNITS)},
            "pods": {"type": "str", "default": ""},
            "leaves": {"type": "dict", "default": {}},
        },
        supports_check_mode=True,
    )
    lab_file = RECORDS / "lab"
    belongs_to_lab = (
        lab_file.exists() and lab_file.read_text(encoding="utf-8").strip() == module.params["lab"]
    )
    if not belongs_to_lab or module.check_mode:
        module.exit_json(changed=belongs_to_lab, removed=[])
    reset = Reset(module)
    reset.stop_units()
    if reset.role not in WITHOUT_PODS:
        reset.kill_containers()
        reset.unmount()
    reset.clean_network()
    reset.remove_addon_binaries()
    reset.remove_binaries()
    reset.remove_files()
    reset.restore_originals()
    reset.purge_packages()
    shutil.rmtree(RECORDS)
    module.run_command(["systemctl", "daemon-reload"])
    module.run_command(["systemctl", "reset-failed", *UNITS[reset.role]])
    module.exit_json(changed=True, removed=reset.removed)


if __name__ == "__main__":
    main()
