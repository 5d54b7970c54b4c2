"""`status` names what changed since a healthy observation, in a stock lab and over SSH."""

import json
import re

import pytest

from tests.helpers.checkout import ROOT
from tests.helpers.e2e.accidents import Operator, printed_scripts
from tests.helpers.e2e.harness import until

pytestmark = [pytest.mark.e2e, pytest.mark.verify, pytest.mark.feature("saved-observation")]

EDIT_PROXY = """
export KUBECONFIG=/etc/kubernetes/admin.conf
kubectl -n kube-system get configmap kube-proxy -o yaml | sed -E '{}' | kubectl replace -f -
kubectl -n kube-system rollout restart daemonset/kube-proxy
"""
WAIT_FOR_PROXY = "kubectl -n kube-system rollout status daemonset/kube-proxy --timeout=120s"
KUBELET_CONFIG = "/var/lib/kubelet/config.yaml"


def cron_command():
    page = (ROOT / "docs/labs/schedule.md").read_text()
    return re.search(r"&& (rm -f .*)", page)[1].replace("./lab", "labtool")


def changes(result):
    return [note["what"] for note in json.loads(result.out)["notes"]]


def test_status_names_the_changes_since_the_cron_job_last_succeeded(labs, tmp_path):
    lab = labs.create("1-master-1-worker", "baseline", "--stock")
    operator = Operator(lab, tmp_path, over_ssh=True)
    until(lambda: not lab.run("status", code=None).code, 120, "the lab is healthy")
    assert len([*lab.state.glob("baseline-*")]) == 1

    def status(*options):
        return operator.run("status", "--baseline=healthy.json", *options)

    # This deliberate setting becomes part of the baseline, and must survive the repair.
    lab.script("m1", EDIT_PROXY.format(r"s/^(    configSyncPeriod:).*/\1 20m0s/") + WAIT_FOR_PROXY)
    assert "configSyncPeriod" in str(changes(lab.run("status", "--json")))
    operator.run("status", "--accept-new")
    operator.paste(cron_command())
    healthy = (tmp_path / "healthy.json").read_bytes()
    lab.run("stop")
    lab.run("start")
    until(lambda: not status().code, 180, "the restarted cluster is healthy")
    assert changes(status("--json")) == []

    for node in ("m1", "w1"):
        lab.script(node, f"echo 'maxPods: 90' >>{KUBELET_CONFIG}")
    assert changes(status("--json")) == [f"maxPods: 90 was added to {KUBELET_CONFIG} on m1 and w1"]

    lab.script("m1", EDIT_PROXY.format(r"s/^(    mode:).*/\1 iptable/"))
    (script,) = until(lambda: printed_scripts(status()), 120, "a repair is printed")
    assert "was changed from iptables to iptable" in status().out
    assert operator.paste(cron_command(), code=None).code
    assert (tmp_path / "healthy.json").read_bytes() == healthy
    operator.paste(script)
    until(lambda: not status().code, 180, "the cluster is healthy")
    assert len(changes(status("--json"))) == 1
    assert "20m0s" in lab.kubectl("-n", "kube-system", "get", "cm/kube-proxy", "-oyaml").out
