"""The checks that grade a learner's routine change also grade what `labtool plan` prints."""

import json

import pytest

from tests.helpers.e2e.accidents import Operator
from tests.helpers.e2e.harness import until

pytestmark = [pytest.mark.e2e, pytest.mark.kubeadm, pytest.mark.feature("planned-changes")]

# The scenario's topology, the hosts that its cluster lacks, and the plans that solve it.
SCENARIOS = {
    "renew-cluster-certificates": ("1-node", "", ["renew-certs"]),
    "add-an-api-name": ("1-node", "", ["add-name api.example.test"]),
    "set-a-cluster-endpoint": ("3-master", "m2|m3", ["set-endpoint {endpoint}"]),
    "replace-a-control-plane-node": ("3-master", "", ["remove-node m3", "add-nodes"]),
}


@pytest.mark.parametrize("scenario", SCENARIOS)
def test_pasted_plan_passes_the_scenario(labs, tmp_path, scenario):
    topology, absent, plans = SCENARIOS[scenario]
    lab = labs.create(topology, "graded", "--blank")
    operator = Operator(lab, tmp_path, over_ssh=True)
    operator.paste(f"sed -Ei '/^({absent}) /d' hosts.ini")
    lab.cli.run("scenario", "start", lab.name, scenario, "--yes", timeout=900)

    for plan in plans:
        command = f"plan {plan.format_map(lab.topology)} --json"
        printed = until(lambda: operator.run(command).out, 180, f"there is a {command}")  # noqa: B023
        for stage in json.loads(printed)["stages"]:
            operator.paste(stage["script"])

    until(
        lambda: not lab.cli.run("scenario", "check", lab.name, code=None).code, 90, "it is solved"
    )
    lab.delete()
