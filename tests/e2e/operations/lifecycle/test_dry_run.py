"""`create --dry-run`, compared with the lab that `create` then builds."""

from __future__ import annotations

import pytest

pytestmark = [pytest.mark.e2e, pytest.mark.settings, pytest.mark.feature("changed-settings")]


def test_dry_run_predicts_a_new_lab_and_leaves_an_existing_one_unchanged(cli, labs):
    request = ("1-node", "--name", labs.name("dry"), "--dry-run", "--json")
    subnet = ("--set", "network.nodes=10.213.77.0/24")
    planned = cli.run("create", *request, *subnet).data
    assert not cli.state(planned["name"]).exists()
    lab = labs.create("1-node", "dry", *subnet)
    assert {node["name"]: node["addresses"][0] for node in planned["nodes"]} == lab.addresses
    before = lab.topology
    assert cli.run("create", *request, *subnet).data["changes"] == []
    update = cli.run("create", *request, *subnet, "--set", "extra_args.kubelet.v=4").data
    assert update["changes"] == ["extra_args.kubelet.v: (unset) -> 4"]
    assert lab.topology == before
    lab.delete()
