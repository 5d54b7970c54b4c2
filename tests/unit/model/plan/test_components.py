"""Consistency tests for the component table."""

from __future__ import annotations

import itertools

import pytest

from labtool.model.plan import components
from labtool.model.plan.cni import NETWORKS
from labtool.model.plan.components import COMPONENTS, Role, RunsAs
from labtool.model.plan.runtimes import RUNTIMES


def test_component_names_are_unique_per_role_and_call_targets_exist() -> None:
    placed = [(c.name, role) for c in COMPONENTS for role in c.roles]
    assert len(set(placed)) == len(placed)
    assert {called for c in COMPONENTS for called in c.calls} <= {name for name, _ in placed}


@pytest.mark.parametrize("role", list(Role))
def test_components_on_a_node_have_no_port_conflicts(role: Role) -> None:
    """Port 0 means any free port, and a node runs one CNI plugin and one runtime."""
    for network, unused in itertools.product(NETWORKS.values(), RUNTIMES.values()):
        others = {
            c for other in NETWORKS.values() if other is not network for c in other.components
        }
        present = [
            c for c in COMPONENTS if role in c.roles and c not in {*others, unused.component}
        ]
        for family in ("ipv4", "ipv6"):
            in_family = [p for c in present for p in c.for_families([family]).ports]
            ports = [(p.number, p.protocol) for p in in_family if p.number]
            assert len(set(ports)) == len(ports)


def test_process_names_fit_the_kernel_limit() -> None:
    """The kernel truncates process names to 15 characters."""
    assert all(len(c.process) <= 15 for c in COMPONENTS)


def test_control_plane_ports_match_kubeadm() -> None:
    """The expected values come from kubeadm's constants.go."""
    actual = {
        p.number: c.name for c in COMPONENTS if Role.MASTER in c.roles for p in c.ports if p.number
    }
    expected = {
        6443: "kube-apiserver",
        2379: "etcd",
        2380: "etcd",
        2381: "etcd",
        10250: "kubelet",
        10248: "kubelet",
        10257: "kube-controller-manager",
        10259: "kube-scheduler",
        10256: "kube-proxy",
        10249: "kube-proxy",
    }
    assert expected.items() <= actual.items()


def test_component_lookup_finds_a_component_by_name_and_role() -> None:
    assert components.named("etcd", Role.MASTER).runs_as is RunsAs.STATIC_POD
    assert components.named("etcd", Role.ETCD).runs_as is RunsAs.SYSTEMD_UNIT
    with pytest.raises(KeyError):
        components.named("nginx", Role.MASTER)
    with pytest.raises(KeyError):
        components.named("kubelet", Role.ETCD)


def test_stacked_and_external_etcd_use_the_same_ports() -> None:
    assert components.named("etcd", Role.MASTER).ports == components.named("etcd", Role.ETCD).ports
