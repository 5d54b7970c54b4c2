"""Infers node roles from the group names in an Ansible inventory.

For example, `kube_control_plane` and `k3s_servers` both list control-plane hosts. This lets
`labtool create`, labtool's playbooks and the etcd audit use inventories that were written for other
tools. A mapping from the user takes precedence over the inferred role.
"""

from __future__ import annotations

import difflib
import re
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field

from labtool.console import summarize
from labtool.errors import UsageError
from labtool.model.plan.component_types import Role

Members = dict[Role, list[str]]

# The groups that the playbooks select.
STANDARD = {
    "load_balancers": Role.LOAD_BALANCER,
    "masters": Role.MASTER,
    "etcd": Role.ETCD,
    "workers": Role.WORKER,
}
# Some inventories list all nodes in one group, and name each role in one of these host variables.
ROLE_VARIABLES = ("kubernetes_role", "k8s_role", "node_role", "rke2_type", "k3s_control_node")
_MAPPED_ROLES = {
    "control-plane": Role.MASTER,
    "worker": Role.WORKER,
    "etcd": Role.ETCD,
    "load-balancer": Role.LOAD_BALANCER,
}
_DISTRIBUTIONS = "k3s|rke2?|k0s|microk8s"
# Words that do not change a group's meaning. Any other word does, as in db_master or nfs_server.
_NEUTRAL_WORDS = (
    rf"(?:{_DISTRIBUTIONS}|k8s|kubernetes|kubeadm|kube|cluster|group|ha|primary|secondary|main|"
    r"first|other|additional|standby|initial|init|join|(?:node|host|server|vm|instance)s?)*"
)
# For each role, a regular expression for the words that name it in a normalized group name.
_ROLE_PATTERNS = {
    Role.MASTER: rf"master|controlplane|cp|lead(?:er)?|(?:{_DISTRIBUTIONS})server",
    Role.WORKER: rf"worker|minion|slave|(?:{_DISTRIBUTIONS})agent",
    Role.ETCD: "etcd",
    Role.LOAD_BALANCER: "loadbalancer|balancer|lb|haproxy",
}
# These words have other uses, so they count only if the rest of the inventory agrees.
_MAYBE_CONTROL_PLANE, _MAYBE_WORKER = "server|controller|control|manager", "agent|compute"


@dataclass(frozen=True, slots=True)
class Groups:
    """An inventory's groups.

    Attributes:
        hosts: the hosts of each group, including those of its children. `all` has every host.
        mapping: the user's role for a group or a host, as in the `ssh.groups` field of lab.yaml.
        variables: the variables of each host, as far as they are known.
        option: how the user maps the group `{}` to a role.
    """

    hosts: Mapping[str, Sequence[str]]
    mapping: Mapping[str, str] = field(default_factory=dict)
    variables: Mapping[str, Mapping[str, str]] = field(default_factory=dict)
    option: str = "--group {}=ROLE"

    def members(self) -> Members:
        """Return the hosts that the inventory lists for each role. A host can have several.

        Raises:
            UsageError: the mapping names an unknown group, or the inventory has several clusters.
        """
        members = self._by_name(self.hosts)
        if members[Role.MASTER]:
            return members
        return self._by_name(self._with_variable_groups())

    def _with_variable_groups(self) -> dict[str, list[str]]:
        """Return the groups, as if a host with `node_role: master` were in the group `master`."""
        groups = {name: list(hosts) for name, hosts in self.hosts.items()}
        for host, variables in self.variables.items():
            if value := next((variables[key] for key in ROLE_VARIABLES if key in variables), ""):
                groups.setdefault(value, []).append(host)
        # In the k3s role, this variable is true for a server, and all other hosts are agents.
        if servers := [host for name in ("True", "true", "yes") for host in groups.get(name, ())]:
            agents = [host for host in groups.get("k3s_cluster", ()) if host not in servers]
            groups |= {"k3s-servers": servers, "k3s-agents": agents}
        return groups

    def ungrouped(self) -> list[str]:
        """Return the hosts that are in no group and have no mapping."""
        return [host for host in self.hosts.get("ungrouped", ()) if host not in self.mapping]

    def unused(self, used: Collection[str]) -> dict[str, str]:
        """Return the reason why each host that is not in `used` has no role."""
        return {host: self._reason(host) for host in self.hosts["all"] if host not in used}

    def excluded(self) -> set[str]:
        """Return the hosts that the user has mapped to `none`, by their name or a group."""
        names = [name for name, role in self.mapping.items() if role == "none"]
        return {*names, *(host for name in names for host in self.hosts.get(name, ()))}

    def _reason(self, host: str) -> str:
        groups = [name for name, hosts in self.hosts.items() if host in hosts and name != "all"]
        groups.sort(key=lambda name: len(self.hosts[name]))
        if self._is_misplaced_group(host):
            return f"it is a group, but is listed as a host; list it under [{groups[0]}:children]"
        if excluded := [name for name in (host, *groups) if self.mapping.get(name) == "none"]:
            return f"{excluded[0]} is mapped to none"
        if groups in ([], ["ungrouped"]):
            return f"not in any group; to assign a role, use {self.option.format('HOST')}"
        return f"group {groups[0]} has no role; to assign one, use {self.option.format(groups[0])}"

    def _is_misplaced_group(self, host: str) -> bool:
        """Return whether a group is listed in a section that lacks the `:children` suffix."""
        is_other_group = bool(self.hosts.get(host)) and host not in self.hosts[host]
        return is_other_group and "ansible_host" not in self.variables.get(host, {})

    def _by_name(self, groups: Mapping[str, Sequence[str]]) -> Members:
        """Assign roles by group name. The user's mapping takes precedence over the name."""
        self._require_mapped_names()
        mapped_to_none = {name for name, role in self.mapping.items() if role == "none"}
        excluded = {host for name in mapped_to_none for host in groups.get(name, [name])}
        groups = {
            name: [h for h in hosts if h not in excluded and not self._is_misplaced_group(h)]
            for name, hosts in groups.items()
        }
        unmapped = {name: hosts for name, hosts in groups.items() if name not in self.mapping}
        members = {
            role: _union(_groups_matching(unmapped, words).values())
            for role, words in _ROLE_PATTERNS.items()
        }
        self._require_one_cluster(_groups_matching(unmapped, _ROLE_PATTERNS[Role.MASTER]))
        for name, value in self.mapping.items():
            if role := _MAPPED_ROLES.get(value):
                members[role] = _union([members[role], groups.get(name, [name])])
        return _with_ambiguous_groups(members, unmapped)

    def _require_mapped_names(self) -> None:
        known = [*self.hosts, *self.hosts["all"]]
        for name in self.mapping:
            if name not in known:
                similar = difflib.get_close_matches(name, known, 1)
                raise UsageError(
                    f"the inventory has no group or host {name!r}",
                    cause=f"its groups: {', '.join(self.hosts)}",
                    next_step=f"use {self.option.format(similar[0] if similar else 'GROUP')}",
                )

    def _require_one_cluster(self, control_planes: Mapping[str, Sequence[str]]) -> None:
        """Reject groups such as k8s_masters and k3s_servers that list different hosts."""
        by_distribution: dict[str, set[str]] = {}
        for name, hosts in control_planes.items():
            match = re.search(_DISTRIBUTIONS, name.lower())
            by_distribution.setdefault(match[0] if match else "", set()).update(hosts)
        clusters = list(by_distribution.values())
        # They are one cluster only if one distribution's groups contain all of the hosts.
        if clusters and set.union(*clusters) not in clusters:
            raise UsageError(
                f"the inventory describes several clusters: {', '.join(control_planes)}",
                next_step=f"exclude each group of the others with {self.option.format('GROUP')}, "
                "and the role none",
            )


def _likely_control_plane(
    groups: Mapping[str, Sequence[str]], worker_groups: Sequence[Sequence[str]]
) -> list[str]:
    """Return the hosts of groups such as `servers`, unless those collect other hosts too."""
    candidates = []
    for hosts in _groups_matching(groups, _MAYBE_CONTROL_PLANE).values():
        collects_workers = any(set(hosts) >= set(workers) for workers in worker_groups if workers)
        if "localhost" not in hosts and not collects_workers:
            candidates.append(hosts)
    return _union(candidates)


def _with_ambiguous_groups(members: Members, groups: Mapping[str, Sequence[str]]) -> Members:
    """Add groups such as `server` and `nodes`, unless they merely collect other groups."""
    masters = members[Role.MASTER]
    workers = members[Role.WORKER] or _union(_groups_matching(groups, _MAYBE_WORKER).values())
    node_groups = {
        n: hosts
        for n, hosts in _groups_matching(groups, "node").items()
        if "server" not in n.lower()
    }
    looks_like_cluster = workers or node_groups or re.search(_DISTRIBUTIONS, " ".join(groups))
    if not masters and looks_like_cluster:
        masters = _likely_control_plane(groups, [workers, *node_groups.values()])
    has_workers = bool(workers)  # before any group of `node_groups` adds some
    for name, hosts in node_groups.items():
        # In Kubespray, a control-plane host is in kube_node if it runs workloads.
        if _normalize(name) == "kubenode" or set(masters).isdisjoint(hosts):
            workers = _union([workers, hosts])
        elif not has_workers:
            other_groups = [group for other, group in groups.items() if other not in node_groups]
            spare = _without_other_purpose(hosts, {**members, Role.MASTER: masters}, other_groups)
            workers = _union([workers, spare])
    return {**members, Role.MASTER: masters, Role.WORKER: workers}


def _without_other_purpose(
    hosts: Sequence[str], members: Members, other_groups: Iterable[Sequence[str]]
) -> list[str]:
    """Return the workers of a group that also lists control-plane hosts.

    With `nodes: [a, b, c]`, `masters: [a]` and the narrower group `storage: [b]`, that is c.
    """
    masters, etcd = set(members[Role.MASTER]), set(members[Role.ETCD])
    taken = masters | etcd | set(members[Role.LOAD_BALANCER])
    for group in other_groups:
        if set(group) < set(hosts):
            taken.update(group)
    if masters & etcd:  # no host is dedicated to etcd, so its other hosts can be workers
        taken -= etcd - masters
    return [host for host in hosts if host not in taken]


def _groups_matching(groups: Mapping[str, Sequence[str]], words: str) -> dict[str, Sequence[str]]:
    """Return the non-empty groups whose name consists of one of these words and neutral ones."""
    # One of the words, with an optional plural and number, between any neutral words.
    pattern = re.compile(rf"{_NEUTRAL_WORDS}(?:{words})s?\d*{_NEUTRAL_WORDS}")
    return {n: hosts for n, hosts in groups.items() if hosts and pattern.fullmatch(_normalize(n))}


def _normalize(name: str) -> str:
    return re.sub(r"[-_. ]", "", name.lower())


def _union(lists: Iterable[Sequence[str]]) -> list[str]:
    return list(dict.fromkeys(host for hosts in lists for host in hosts))


def standard_roles(groups: Mapping[str, Sequence[str]]) -> dict[str, Role]:
    """Return the roles that only the standard groups give. A host has the first that applies."""
    roles: dict[str, Role] = {}
    for name, role in STANDARD.items():
        roles |= {host: role for host in groups.get(name, ()) if host not in roles}
    return roles


def describe_unused(reasons: Mapping[str, str]) -> list[str]:
    """Return one message for each reason, with the hosts that it applies to."""
    hosts: dict[str, list[str]] = {}
    for host, reason in reasons.items():
        hosts.setdefault(reason, []).append(host)
    return [f"not using {summarize(names, 12)}: {reason}" for reason, names in hosts.items()]
