"""Rules about kube-vip as a static pod that announces the API's virtual IP with ARP."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from ipaddress import ip_address, ip_interface

from labtool.console import shell_word
from labtool.diagnosis.commands import kubectl, logs
from labtool.diagnosis.facts import upstream_errors
from labtool.diagnosis.facts.manifests import mappings, read_manifest
from labtool.diagnosis.facts.model import ENDPOINT, EVERYTHING, KUBE_VIP, Part
from labtool.diagnosis.facts.observation import Instance
from labtool.diagnosis.facts.parsing import InvalidFileError
from labtool.diagnosis.findings.model import DAY, Finding, Weight
from labtool.diagnosis.findings.node_view import NodeView
from labtool.diagnosis.findings.rules.credentials import chain_of
from labtool.model.plan.addons import KUBE_VIP_LEASE
from labtool.provision.providers import join_names

_ADMIN_DENIED = re.compile(r'User \\*"kubernetes-admin\\*" cannot')


@dataclass(frozen=True)
class Candidate:
    """A node that can take the virtual IP, and the variables in its manifest."""

    view: NodeView
    path: str
    variables: dict[str, str]
    address: str

    @property
    def lease(self) -> str:
        """The Lease that it competes for, or "" if it takes the address without an election."""
        if not _is_true(self.variables.get("vip_leaderelection")):
            return ""
        namespace = self.variables.get("cp_namespace") or "kube-system"
        return f"{namespace}/{self.variables.get('vip_leasename') or KUBE_VIP_LEASE}"

    @property
    def instance(self) -> Instance:
        return self.view.facts.components.get(KUBE_VIP, Instance())

    @property
    def error(self) -> str:
        """Its latest error about its Lease, if that is recent."""
        return next(iter(upstream_errors.lease_errors(self.instance, self.view.facts.time)), "")


def findings(views: Sequence[NodeView]) -> Iterator[Finding]:
    """Yield why an instance cannot work, and whether the address has no holder or several."""
    instances = [candidate for view in views for candidate in candidates(view)]
    for candidate in instances:
        yield from _wrong_interface(candidate)
        yield from _waits_for_init(candidate)
    for address in dict.fromkeys(candidate.address for candidate in instances):
        rivals = [candidate for candidate in instances if candidate.address == address]
        holders = [view for view in views if view.has_address(address)]
        if len(holders) > 1:
            yield _several_holders(rivals, holders)
        elif not holders:
            yield from _no_holder(rivals)


def _is_true(value: str | None) -> bool:
    return str(value).lower() in {"1", "t", "true"}  # as in Go's strconv.ParseBool


def candidates(view: NodeView) -> Iterator[Candidate]:
    """Yield the node's instance. In the other modes, every node or none has the address."""
    if KUBE_VIP not in view.components or view.facts.interfaces is None:
        return
    path = view.components[KUBE_VIP].where
    with suppress(InvalidFileError, ValueError):  # the address can also be a DNS name
        for container in read_manifest(path, view.facts.text(path)).containers[:1]:
            env = mappings(container, "env")
            variables = {str(item.get("name")): str(item.get("value", "")) for item in env}
            if _is_true(variables.get("vip_arp")) and _is_true(variables.get("cp_enable")):
                address = ip_address(variables.get("address") or variables.get("vip_address", ""))
                yield Candidate(view, path, variables, str(address))


def _wrong_interface(own: Candidate) -> Iterator[Finding]:
    view, name = own.view, own.variables.get("vip_interface")
    interfaces = view.facts.interfaces or {}
    if not name:  # kube-vip then uses that of the default route
        return
    reaching = [
        interface
        for interface, facts in interfaces.items()
        for network in (ip_interface(address).network for address in facts["addresses"])
        if network.num_addresses > 1 and ip_address(own.address) in network
    ]
    if name not in interfaces:
        problem, weight = "does not exist", Weight.DEFECT
    elif reaching and name not in reaching:
        problem, weight = f"is not in the network of {own.address}", Weight.CHANGE
    else:
        return
    yield view.finding(
        "kube-vip-interface",
        weight,
        f"vip_interface in {own.path} on {view.name} is {name}, which {problem}",
        [KUBE_VIP, Part(ENDPOINT)],
        "ip -brief address",
        terms=(name,),
        details=tuple(f"{other} is in the network of {own.address}" for other in reaching),
        active=weight is Weight.CHANGE and view.has_address(own.address),
        file=own.path,
        field="vip_interface",
        actual=name,
        expected=reaching[0] if len(reaching) == 1 else "",
    )


def _several_holders(rivals: list[Candidate], holders: list[NodeView]) -> Finding:
    first, names = rivals[0], [view.name for view in holders]
    what = f"{join_names(names)} have the virtual IP {first.address} at the same time"
    leases = {rival.lease for rival in rivals}
    if unelected := [rival for rival in rivals if not rival.lease]:
        details = [
            f"vip_leaderelection is not true in {r.path} on {r.view.name}" for r in unelected
        ]
    elif len(leases) > 1:
        details = [f"{r.path} on {r.view.name} uses Lease {r.lease}" for r in rivals]
    else:
        details = [f"The holder of Lease {first.lease} should have it."]
    namespace = (max(leases) or "kube-system").partition("/")[0]
    return Finding(
        "virtual-ip-duplicated",
        Weight.FAULT,
        what,
        (Part(ENDPOINT),),
        "",
        kubectl(first.view.topology, f"get leases -n {shell_word(namespace)}"),
        actual=first.address,
        items=tuple(names),
        details=tuple(details),
    )


def _no_holder(rivals: list[Candidate]) -> Iterator[Finding]:
    """Yield a finding if every control-plane node was observed to lack the address."""
    first = rivals[0]
    topology, nodes = first.view.topology, first.view.observation.nodes
    if any(n.name not in nodes or nodes[n.name].interfaces is None for n in topology.masters):
        return
    stopped = [own.view.name for own in rivals if not own.instance.process]
    details = [f"kube-vip is not running on {join_names(stopped)}"] if stopped else []
    details += [f"kube-vip on {own.view.name}: {own.error}" for own in rivals if own.error][:1]
    yield Finding(
        "virtual-ip-unassigned",
        Weight.CHANGE,
        f"no node has the virtual IP {first.address}, because kube-vip has no leader",
        (Part(ENDPOINT),),
        "",
        logs(topology, first.view.name, KUBE_VIP),
        active=True,
        is_state=True,
        actual=first.address,
        details=tuple(details),
    )


def _waits_for_init(own: Candidate) -> Iterator[Finding]:
    """Yield a finding if kubeadm init and kube-vip wait for each other."""
    view = own.view
    if view.stored.get("cluster") or not _ADMIN_DENIED.search(own.error):
        return
    # An older cluster in this state has lost its data.
    created = (ca.not_valid_before_utc for ca in chain_of(view, f"{view.certificates_dir}/ca.crt"))
    if not any(view.facts.time - time.timestamp() < DAY for time in created):
        return
    yield view.finding(
        "kube-vip-during-init",
        Weight.FAULT,
        f"{own.path} on {view.name} mounts admin.conf, which has no permissions until kubeadm "
        "init has reached the API through the virtual IP",
        [KUBE_VIP, Part(ENDPOINT), EVERYTHING],
        f"grep -A1 hostPath {own.path}",
        details=("If kubeadm init had already finished, etcd has lost its data instead.",),
        comes_first=True,
        file=own.path,
        actual="/etc/kubernetes/admin.conf",
        expected="/etc/kubernetes/super-admin.conf",
    )
