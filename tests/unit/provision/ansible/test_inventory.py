"""Tests for the generated Ansible inventory, its documentation and the bundled example."""

from __future__ import annotations

import base64
import configparser
import json
from pathlib import Path
from typing import Any

import pytest
import yaml
from hypothesis import given, settings
from hypothesis import strategies as st

from labtool.model.plan.topology import Topology
from labtool.model.state import lab
from labtool.provision.ansible import inventory
from tests.helpers.checkout import ROOT
from tests.helpers.plans import plan

EXAMPLE = ROOT / "inventory" / "docker-3-master"
NOWHERE = Path("/nonexistent")
PLANNED = plan("3-master-2-worker")


def build(planned: Topology, state: Path = NOWHERE) -> dict[str, Any]:
    """Build the inventory and round-trip it through JSON."""
    data: dict[str, Any] = json.loads(json.dumps(inventory.build(planned, state)))
    return data


@settings(max_examples=20, deadline=None)
@given(st.sampled_from([1, 3, 5, 7]), st.integers(0, 9))
def test_inventory_gives_each_host_one_role_and_defines_all_play_groups(
    masters: int, workers: int
) -> None:
    """Plays refer to groups that may be empty, so those must be defined too."""
    planned = plan(f"{masters}-master-{workers}-worker" if workers else f"{masters}-master")
    built = build(planned)["all"]
    groups = {name: list(g.get("hosts", {})) for name, g in built["children"].items()}
    members = groups["masters"] + groups["workers"] + groups["load_balancers"]
    assert sorted(members) == sorted(built["hosts"])
    assert groups["etcd"] == groups["masters"]
    assert groups["bootstrap"] == groups["masters"][:1]
    assert built["children"]["cluster"] == {"children": {"masters": {}, "workers": {}}}
    plays = yaml.safe_load((ROOT / "playbooks" / "create.yml").read_text(encoding="utf-8"))
    named = {part.lstrip("&!") for play in plays for part in play["hosts"].split(":")}
    assert named <= {*groups, "all"}


def test_inventory_host_variables_include_node_and_connection() -> None:
    hosts = build(PLANNED)["all"]["hosts"]
    assert hosts["3-master-2-worker-m2"] == {
        "node": {
            "name": "m2",
            "address": "172.30.0.12",
            "addresses": ["172.30.0.12"],
            "role": "master",
        },
        "ansible_connection": "labtool.node.docker",
        "ansible_python_interpreter": "/usr/bin/python3",
    }


def test_inventory_etcd_endpoints_list_all_control_plane_nodes_in_order() -> None:
    lab = inventory.lab_variable(PLANNED, NOWHERE)
    addresses = [master["address"] for master in lab["masters"]]
    assert lab["etcd_endpoints"] == [f"https://{a}:2379" for a in addresses]
    assert lab["etcd_initial_cluster"].count("=https://") == 3
    assert [w["name"] for w in lab["workers"]] == ["w1", "w2"]
    assert "nodes" not in lab


def test_external_etcd_nodes_are_only_in_the_etcd_inventory_group() -> None:
    planned = plan("3-master-1-worker-3-etcd")
    built = build(planned)["all"]
    groups = {name: set(g.get("hosts", {})) for name, g in built["children"].items()}
    assert groups["etcd"] == {n.machine for n in planned.etcd_members}
    assert not groups["etcd"] & (groups["masters"] | groups["workers"] | groups["load_balancers"])
    lab = built["vars"]["lab"]
    assert lab["etcd_external"] is True
    assert lab["etcd_endpoints"] == [f"https://172.30.0.2{i}:2379" for i in (1, 2, 3)]
    assert lab["etcd_initial_cluster"].startswith("e1=https://172.30.0.21:2380,e2=")
    assert build(plan("3-master"))["all"]["vars"]["lab"]["etcd_external"] is False


def test_inventory_etcd_urls_bracket_ipv6_addresses() -> None:
    """Without brackets, `https://fd00::1:2379` would name a different address."""
    lab = inventory.lab_variable(plan("3-master", network={"family": "ipv6"}), NOWHERE)
    assert lab["etcd_endpoints"] == [f"https://[fd00:172:30::1{i}]:2379" for i in (1, 2, 3)]
    assert lab["etcd_initial_cluster"].startswith("m1=https://[fd00:172:30::11]:2380,m2=")
    assert lab["families"] == ["ipv6"]
    dual = inventory.lab_variable(plan("3-master-2-worker", network={"family": "dual"}), NOWHERE)
    assert dual["pod_cidrs"] == {"ipv4": "10.244.0.0/16", "ipv6": "fd00:10:244::/56"}
    assert dual["node_cidr_mask_sizes"] == {"ipv4": 24, "ipv6": 64}
    assert dual["masters"][0]["addresses"] == ["172.30.0.11", "fd00:172:30::11"]


def test_inventory_is_written_privately_and_includes_the_ca(tmp_path: Path) -> None:
    state = tmp_path / "lab"
    state.mkdir()
    config = inventory.write(PLANNED, state)
    assert config == state / "ansible.cfg"
    assert config.stat().st_mode & 0o777 == 0o600
    hosts = state / "inventory" / "hosts.yml"
    assert hosts.parent.stat().st_mode & 0o777 == 0o700
    assert yaml.safe_load(hosts.read_text("utf-8")) == build(PLANNED, state)
    (state / "pki").mkdir()
    (state / "pki" / "ca.crt").write_bytes(b"the CA")
    encoded = inventory.lab_variable(PLANNED, state)["ca_certificate"]
    assert base64.b64decode(encoded) == b"the CA"


def test_ansible_config_uses_existing_absolute_paths(tmp_path: Path) -> None:
    """Ansible would resolve relative paths against its working directory."""
    parser = configparser.ConfigParser()
    parser.read(inventory.write(PLANNED, tmp_path))
    defaults = parser["defaults"]
    assert defaults["forks"] == "6"
    for key in ("inventory", "roles_path", "collections_path"):
        assert Path(defaults[key]).is_absolute()
        assert Path(defaults[key]).exists()
    assert parser["connection"]["pipelining"] == "True"


def test_inventory_contains_no_secrets(tmp_path: Path) -> None:
    """Users share inventories with each other, so keys must stay in the pki directory."""
    config = inventory.write(PLANNED, tmp_path)
    text = config.read_text("utf-8") + (tmp_path / "inventory" / "hosts.yml").read_text("utf-8")
    for word in ("PRIVATE", "token", "secret", "password"):
        assert word not in text


DOCUMENTED_ELSEWHERE = {"spec", "versions", "images", "pod_cidrs", "node_cidr_mask_sizes"}


def keys(value: dict[str, Any], prefix: str) -> list[str]:
    """Return the dotted names of all variables, except those documented in other tables."""
    names = []
    for key, inner in value.items():
        names.append(f"{prefix}{key}")
        if isinstance(inner, dict) and key not in DOCUMENTED_ELSEWHERE:
            names += keys(inner, f"{prefix}{key}.")
    return names


def test_documented_variables_match_the_inventory() -> None:
    built = build(PLANNED)["all"]
    actual = {f"`{name}`" for name in keys(built["vars"]["lab"], "lab.")}
    actual |= {f"`node.{key}`" for key in built["hosts"]["3-master-2-worker-m1"]["node"]}
    actual |= {f"`{group}`" for group in built["children"]}
    page = (ROOT / "docs/reference/inventory.md").read_text(encoding="utf-8")
    documented = {
        line.split("|")[1].strip() for line in page.splitlines() if line.startswith("| `")
    }
    assert documented == actual


def test_inventory_disables_etcd_bootstrap_once_the_lab_has_been_ready() -> None:
    topology = plan("3-master")
    assert not any(
        "etcd_initialize_store" in host for host in build(topology)["all"]["hosts"].values()
    )
    lab.save(topology)
    lab.mark_ready(topology)
    written = inventory.build(topology, lab.state(topology))["all"]["hosts"].values()
    assert [host["etcd_initialize_store"] for host in written] == [False] * len(topology.nodes)
    lab.mark_not_created(topology)
    written = inventory.build(topology, lab.state(topology))["all"]["hosts"].values()
    assert not any("etcd_initialize_store" in host for host in written)


def test_example_inventory_matches_the_generated_one() -> None:
    """Values that depend on the user's state directory are excluded from the comparison."""
    example = yaml.safe_load((EXAMPLE / "hosts.yml").read_text(encoding="utf-8"))
    lab = example["all"]["vars"]["lab"]
    assert lab["state_dir"].endswith("/.local/state/labtool/labs/3-master")
    assert "/.local/state/labtool/labs/3-master/pki/ca.crt" in lab["ca_certificate"]
    assert "/.local/state/labtool/labs/3-master/topology.json" in lab["nameservers"]
    built = build(plan("3-master", api_port=6443))
    fresh = built["all"]["vars"]["lab"]
    for key in ("state_dir", "ca_certificate", "nameservers"):
        del lab[key], fresh[key]
    assert example == built


@pytest.mark.parametrize("key", ["inventory", "roles_path"])
def test_paths_in_example_ansible_cfg_exist(key: str) -> None:
    parser = configparser.ConfigParser()
    parser.read(EXAMPLE / "ansible.cfg")
    assert (EXAMPLE / parser["defaults"][key]).exists()
    directories = parser["defaults"]["collections_path"].split(":")
    assert (EXAMPLE / directories[0]).is_dir()
