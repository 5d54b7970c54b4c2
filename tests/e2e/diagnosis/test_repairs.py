"""Pastes the repair of each recorded accident, and then verifies the lab and its earlier data."""

import re

import pytest

from labtool.model.plan.topology import Topology
from tests.helpers.e2e.accidents import Operator, apply, printed_scripts
from tests.helpers.e2e.harness import until
from tests.helpers.recordings import accidents

pytestmark = [pytest.mark.e2e, pytest.mark.verify, pytest.mark.feature("repairs")]

# A setting, a certificate, a firewall rule, a ConfigMap, objects and a kernel parameter.
UNDONE = {
    "psp-admission-plugin",
    "etcd-server-cert-expired",
    "firewall-blocks-kubelet-port",
    "flannel-network-mismatch",
    "stale-metrics-apiservice",
    "kube-dns-service-recreated",
    "kubeadm-ip-forward-off",
}
SAMPLE = {
    *UNDONE,
    "cni-config-dir-removed",
    "kubeadm-apiserver-cert-lacks-lb",
}


def lab_of(accident):
    """Return the topology, and whether kubeadm creates the cluster and labtool has only SSH."""
    return accident["lab"], accident["id"].startswith("kubeadm-")


REPAIRABLE = [
    pytest.param(a, id=a["id"], marks=() if a["id"] in SAMPLE else pytest.mark.release("variant"))
    for a in sorted(accidents(), key=lab_of)
    if not a["harmless"] and a.get("repair") != "none"
]


@pytest.fixture(scope="module")
def clean_lab(labs, tmp_path_factory):
    """Return a lab with some data, and its user's terminal. Only one lab exists at a time."""
    current = {}

    def delete():
        while current:
            _, (lab, _) = current.popitem()
            lab.run("delete", "--yes", code=None)

    def get(topology, is_stock):
        lab, operator = current.get((topology, is_stock), (None, None))
        if lab and lab.state.exists():
            lab.run("load", "clean", "--quick", "--yes")
            return lab, operator
        delete()
        lab = labs.create(topology, "repair", *(["--stock"] if is_stock else []))
        directory = tmp_path_factory.mktemp("operator")
        operator = Operator(lab, directory, over_ssh=is_stock)
        lab.kubectl("create", "secret", "generic", "earlier", "--from-literal=a=kept")
        lab.run("save", "clean", "--replace")
        if is_stock:
            operator.run("status", "--save=healthy.json")
        current[topology, is_stock] = lab, operator
        return lab, operator

    yield get
    delete()


@pytest.mark.parametrize("accident", REPAIRABLE)
def test_pasted_commands_repair_an_accident_and_keep_the_data(accident, clean_lab):
    lab, operator = clean_lab(*lab_of(accident))
    assert apply(Topology.from_dict(lab.topology), accident) == ""
    command = accident.get("repair", "status")
    scripts = until(lambda: printed_scripts(operator.run(command)), 90, "a repair is printed")
    output = "".join(operator.paste(script).err for script in scripts)
    operator.wait_until_healthy(360, "--strict")
    # After an outage of the API, a client can take a minute to watch it again.
    if failed_checks(lab):
        assert failed_checks(lab) == {}
    template = "--template={{.data.a | base64decode}}"
    assert lab.kubectl("get", "secret", "earlier", template).out == "kept"
    if accident["id"] in UNDONE:
        undo_commands = re.findall(r"To undo this on (\S+): (.*)", output)
        assert undo_commands
        for node, line in reversed(undo_commands):
            lab.script(node, line)
        until(lambda: is_named(accident, operator), 180, "the cause is named again")


def failed_checks(lab):
    rows = lab.run("verify", "--json", code=None).data["results"]
    return {row["id"]: row["failure"] for row in rows if row["failure"]}


def is_named(accident, operator):
    """An expired certificate is only a warning while its connections stay open."""
    report = operator.run("status", "--json").data
    return any(re.search(accident["expect"], e["what"]) for e in report["causes"] + report["notes"])
