"""Tests how the host's name, localhost NodePorts and the local registry are planned."""

from __future__ import annotations

import socket
import tomllib
from dataclasses import replace
from pathlib import Path

import pytest
import yaml

from labtool import paths
from labtool.errors import UsageError
from labtool.model import render
from labtool.model.plan import planning
from labtool.model.plan.topology import Topology
from labtool.model.spec import lab_yaml, settings
from labtool.provision.ansible import inventory
from labtool.provision.host import host_address
from tests.helpers.plans import HOST, plan

NEW_FIELDS = ("host_address", "all_node_addresses", "registry_port")


def rendered(lab: Topology, role: str, state: Path) -> dict[str, str]:
    """Render a role's files for the first control-plane node."""
    variable = inventory.lab_variable(lab, state)
    defaults = yaml.safe_load((paths.asset("roles") / role / "defaults/main.yml").read_text())
    variables = {
        "lab": variable,
        "node": inventory.node_variable(lab.masters[0]),
        "secrets": {"registries": settings.registry_secrets(variable["spec"]["registries"])},
        **dict.fromkeys(defaults or (), 2),
    }
    return {file.path: file.content.decode() for file in render.render_tree(role, variables)}


@pytest.mark.parametrize(
    ("role", "text"),
    [
        ("node", "route_localnet"),
        ("kube_proxy", "nodePortAddresses"),
        ("coredns", "host.labtool.internal"),
    ],
)
def test_labs_of_earlier_releases_keep_their_host_network_configuration(
    role: str, text: str, tmp_path: Path
) -> None:
    new = plan("1-node")
    old = Topology.from_dict({k: v for k, v in new.as_dict().items() if k not in NEW_FIELDS})
    updated = planning.with_spec(old, lab_yaml.build({"topology": "1-node"}))
    assert text in "".join(rendered(new, role, tmp_path).values())
    assert text not in "".join(rendered(updated, role, tmp_path).values())


def test_iptables_proxy_mode_renders_no_localhost_node_port_rule(tmp_path: Path) -> None:
    files = rendered(plan("1-node", proxy_mode="iptables"), "node", tmp_path)
    assert not [path for path in files if "localhost-node-ports" in path]


@pytest.mark.parametrize(
    ("family", "expected"), [("ipv4", "192.168.65.254"), ("dual", "192.168.65.254"), ("ipv6", "")]
)
def test_host_address_of_a_lab_in_a_docker_vm_is_not_the_gateway(
    family: str, expected: str
) -> None:
    spec = lab_yaml.build({"topology": "1-node", "network": {"family": family}})
    lab = planning.plan(spec, HOST, used_subnets=(), api_port=1, outside_vm="192.168.65.254")
    assert lab.host_address == expected


@pytest.mark.parametrize(
    ("records", "expected"),
    [
        ({"host.docker.internal": "192.168.65.254"}, "192.168.65.254"),
        ({"host.docker.internal": "127.0.0.1", "host.lima.internal": "192.168.5.2"}, "192.168.5.2"),
        ({}, ""),
    ],
)
def test_users_host_address_is_resolved_only_inside_the_controller_container(
    records: dict[str, str], expected: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    def resolve(name: str) -> str:
        if name not in records:
            raise socket.gaierror
        return records[name]

    monkeypatch.setattr(socket, "gethostbyname", resolve)
    assert host_address.outside_vm() == ""
    monkeypatch.setenv("LABTOOL_CLIENT_KERNEL", "25.0.0")
    assert host_address.outside_vm() == expected


def test_nodes_pull_localhost_images_from_the_first_control_plane_node(tmp_path: Path) -> None:
    created = plan("3-master")
    lab = replace(planning.with_addons(created, ["registry"]), registry_port=5002)
    path = "/etc/containerd/certs.d/localhost:5002/hosts.toml"
    hosts = tomllib.loads(rendered(lab, "containerd", tmp_path)[path])
    assert list(hosts["host"]) == [f"http://{lab.masters[0].address}:5000"]
    assert lab.immutable_fields() == created.immutable_fields()
    assert planning.with_addons(lab, ()) == created


def test_ssh_labs_reject_the_registry_addon() -> None:
    values = {"provider": "ssh", "ssh": {"inventory": "hosts.ini"}, "addons": ["registry"]}
    with pytest.raises(UsageError) as raised:
        lab_yaml.build(values)
    assert "requires provider docker" in f"{raised.value} {raised.value.cause}"
