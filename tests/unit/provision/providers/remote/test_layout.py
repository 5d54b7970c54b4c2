"""Tests which role each host of an inventory gets, and what is reported about the others."""

from __future__ import annotations

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from labtool.errors import UsageError
from labtool.model.plan.components import Role
from labtool.model.spec import lab_yaml
from labtool.provision.providers.remote import layout, ssh_topology
from labtool.provision.providers.remote.groups import Groups
from tests.fakes.inspected_hosts import inspected_host


def groups(text: str, mapping: dict[str, str] | None = None, **variables: dict[str, str]) -> Groups:
    """Build groups from text such as `masters=a,b workers=c`."""
    hosts = {name: value.split(",") for name, value in (item.split("=") for item in text.split())}
    everything = list(dict.fromkeys(host for names in hosts.values() for host in names))
    return Groups({"all": everything, **hosts}, mapping or {}, variables)


def roles(arranged: layout.HostRoles) -> str:
    """Return each host with its role's initial, such as `a:m b:w`."""
    return " ".join(f"{host}:{role.value[0]}" for host, role in arranged.roles.items())


@pytest.mark.parametrize(
    "text",
    [
        "masters=a nodes=b",
        "kube_control_plane=a etcd=a kube_node=b k8s_cluster=a,b",
        "kube-master=a kube-worker=b",
        "ControlPlane=a worker_nodes=b",
        "k8s-primary-master=a slaves=b",
        "master01=a node01=b",
        "server=a agent=b k3s_cluster=a,b",
        "rke2_servers=a rke2_agents=b",
        "controllers=a workers=b",
        "master=a k8s_nodes=a,b",
        "masters=a workers=b servers=a,b nodes=a,b",
    ],
)
def test_common_inventory_group_names_are_recognized(text: str) -> None:
    arranged = layout.of_cluster(groups(text))
    assert (roles(arranged), arranged.warnings, arranged.schedulable) == ("a:m b:w", (), set())


@pytest.mark.parametrize(
    "name",
    ["db_master", "nfs_server", "jenkins_agents", "del-worker", "cluster2_masters", "control_node"],
)
def test_inventory_group_with_another_purpose_gets_no_role(name: str) -> None:
    arranged = layout.of_cluster(groups(f"masters=a workers=b {name}=x"))
    assert roles(arranged) == "a:m b:w"
    assert f"--group {name}=ROLE" in arranged.unused["x"]


@pytest.mark.parametrize(
    ("text", "expected", "warning"),
    [
        ("masters=a lb=l etcd_nodes=e", "l:l e:e a:m", ""),
        ("masters=a,b etcd=a,b,c kube_node=a,b,c", "a:m b:m c:m", "the control plane on c"),
        ("masters=a etcd=a,b,c workers=b,c", "a:m b:w c:w", "not running etcd on b, c"),
        ("masters=a etcd=a,e", "a:m", "not using e: etcd runs either"),
        ("masters=a,b,c etcd=a", "a:m b:m c:m", "also running etcd on b, c"),
        ("masters=a,b", "a:m b:m", "2 etcd members need 2 for quorum"),
        ("masters=a haproxy=x,y", "a:m", "not using x, y: only a single"),
        ("masters=a load_balancers=a", "a:m", "not using a as a load balancer"),
        ("masters=a etcd=masters", "a:m", "list it under [etcd:children]"),
        ("masters=a nfs=x nodes=a,b,x", "a:m b:w", "not using x: group nfs"),
        ("masters=a ungrouped=x", "a:m", "not using x: not in any group"),
    ],
)
def test_every_difference_between_lab_and_inventory_is_reported(
    text: str, expected: str, warning: str
) -> None:
    arranged = layout.of_cluster(groups(text))
    assert roles(arranged) == expected
    assert [warning in message for message in arranged.warnings] == [True] * bool(warning)


def test_control_plane_host_that_is_also_a_worker_is_schedulable() -> None:
    assert layout.of_cluster(groups("kube_master=a,b,c kube_node=a,d")).schedulable == {"a"}


def test_inventory_group_mapping_adds_and_excludes_groups_and_hosts() -> None:
    mapping = {"a": "control-plane", "gpu": "worker", "nodes": "none"}
    arranged = layout.of_cluster(groups("ungrouped=a gpu=b nodes=c", mapping))
    assert (roles(arranged), arranged.unused) == ("a:m b:w", {"c": "nodes is mapped to none"})


def test_inventory_role_variables_apply_if_no_group_names_the_control_plane() -> None:
    inventory = groups("pis=a,b", a={"kubernetes_role": "master"}, b={"kubernetes_role": "node"})
    assert roles(layout.of_cluster(inventory)) == "a:m b:w"
    inventory = groups("k3s_cluster=a,b", a={"k3s_control_node": "True"})
    assert roles(layout.of_cluster(inventory)) == "a:m b:w"


@pytest.mark.parametrize(
    ("text", "mapping", "message"),
    [
        ("servers=a,b", {}, "--group NAME=control-plane"),
        ("control=localhost nodes=a,b", {}, "no control-plane hosts"),
        ("k8s_masters=a k3s_servers=b", {}, "several clusters: k8s_masters, k3s_servers"),
        ("masters=a gpus=b", {"gpu": "worker"}, "use --group gpus=ROLE"),
    ],
)
def test_ambiguous_inventory_is_rejected(text: str, mapping: dict[str, str], message: str) -> None:
    with pytest.raises(UsageError, match=message):
        layout.of_cluster(groups(text, mapping))


def test_existing_lab_keeps_its_inventory_hosts_and_addresses() -> None:
    """Earlier releases ignored the group `nodes` and the variable `ip`."""
    existing = ssh_topology.plan(lab_yaml.build({"name": "old"}), [inspected_host(1)])
    arranged = layout.of_cluster(
        groups("masters=host1 nodes=n", host1={"ip": "10.9.9.9"}), existing
    )
    assert (roles(arranged), arranged.addresses) == ("host1:m", {"host1": "10.1.0.11"})
    assert arranged.unused == {"n": "not part of the existing lab old"}


def test_etcd_cluster_layout_uses_only_the_inventory_etcd_groups() -> None:
    arranged = layout.of_etcd(groups("masters=a,b etcd_servers=a"))
    assert (roles(arranged), arranged.unused) == ("a:e", {"b": "not in an etcd group"})


_NAMES = st.sampled_from(["etcd", "kube_node", "nodes", "workers", "lb", "server", "agent", "nfs"])
_HOSTS = st.lists(st.sampled_from("abcdef"), min_size=1, unique=True).map(",".join)


@settings(derandomize=True, max_examples=200, deadline=None)
@given(_HOSTS, st.dictionaries(_NAMES, _HOSTS))
def test_every_inventory_host_gets_a_role_or_is_listed_as_unused(
    masters: str, others: dict[str, str]
) -> None:
    inventory = groups(" ".join(f"{k}={v}" for k, v in {"masters": masters, **others}.items()))
    arranged = layout.of_cluster(inventory)
    assert sorted([*arranged.roles, *arranged.unused]) == sorted(inventory.hosts["all"])
    assert {arranged.roles[host] for host in masters.split(",")} == {Role.MASTER}


def test_the_notice_about_a_promoted_etcd_host_states_the_cause() -> None:
    (notice,) = layout.of_cluster(groups("masters=a,b etcd=a,b,c workers=c,d")).notices
    assert notice.startswith("also running the control plane on c, an etcd host:")
    assert "an even number of members (2) tolerates no more failures than 1" in notice


@pytest.mark.parametrize(
    "text",
    [
        "master=a node=b,c etcd=a,b,c",
        "master=a node=b,c lb=b,c",
        "master=a node=a,b,c etcd=a,b,c",
        "master=a workers=b node=c lb=c",
    ],
)
def test_workers_that_also_have_another_role_stay_workers(text: str) -> None:
    arranged = layout.of_cluster(groups(text))
    assert (roles(arranged), arranged.unused) == ("a:m b:w c:w", {})
    assert "c" in arranged.warnings[0].partition(":")[0].replace(",", "").split()


def test_long_list_of_unused_hosts_is_summarized() -> None:
    others = ",".join(f"h{number}" for number in range(40))
    (warning,) = layout.of_cluster(groups(f"master=a web={others}")).warnings
    assert "h11 and 28 more: group web" in warning
