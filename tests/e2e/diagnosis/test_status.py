"""`status` names each fault, and blames nothing that is healthy."""

import pytest

from tests.helpers.e2e.harness import until
from tests.helpers.e2e.status_faults import FAULTS
from tests.helpers.e2e.variants import with_variants

pytestmark = [pytest.mark.e2e, pytest.mark.ha, pytest.mark.feature("status")]
VARIANTS = ("cni-configuration", "cni-configuration-moved-back", "api-server-flag", "etcd-manifest")


def status(lab):
    return lab.run("status", "--json", code=None).data


def wait_until_healthy(lab):
    until(lambda: not lab.run("status", "--strict", code=None).code, 180, "the lab is healthy")


@pytest.mark.parametrize("name", with_variants(FAULTS, VARIANTS))
def test_status_names_a_fault_and_nothing_else(ha_lab, name):
    fault = FAULTS[name]
    wait_until_healthy(ha_lab)
    with ha_lab.at_risk():
        ha_lab.script(fault.node, fault.inject)
        try:
            until(lambda: fault.is_named(status(ha_lab)), 120, "the fault has an effect")
            result = ha_lab.run("status", "--json", "--strict", code=1).data
        finally:
            ha_lab.script(fault.node, fault.revert)
        assert fault.is_named(result), result
        assert fault.false_findings(result) == []
        wait_until_healthy(ha_lab)


def test_status_reports_a_node_without_python_as_unobserved_below_the_cause(ha_lab):
    fault, python = FAULTS["forwarding"], "/usr/bin/python3"
    wait_until_healthy(ha_lab)
    with ha_lab.at_risk():
        ha_lab.on("m3", "mv", python, f"{python}.moved")
        ha_lab.script(fault.node, fault.inject)
        try:
            result = status(ha_lab)
        finally:
            ha_lab.on("m3", "mv", f"{python}.moved", python)
            ha_lab.script(fault.node, fault.revert)
    assert fault.is_named(result), result
    (warning,) = fault.false_findings(result)
    assert warning.startswith("labtool could not observe m3, although the node responds")
    assert "python3" in warning
