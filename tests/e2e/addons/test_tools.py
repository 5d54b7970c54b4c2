"""Tests the add-ons that install programs on a real lab: using them, and removing them."""

from __future__ import annotations

import pytest

from tests.helpers.e2e.harness import Lab

pytestmark = [pytest.mark.e2e, pytest.mark.addons, pytest.mark.feature("addons")]

CHART = """
mkdir -p /root/chart/crds /root/chart/templates; cd /root/chart
cat >Chart.yaml <<'END'
{apiVersion: v2, name: chart, version: 1.0.0}
END
cat >values.yaml <<'END'
greeting: hello
END
cat >templates/map.yaml <<'END'
apiVersion: v1
kind: ConfigMap
metadata: {name: "{{ .Release.Name }}"}
data: {greeting: "{{ .Values.greeting }}"}
END
cat >crds/things.yaml <<'END'
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: things.example.com}
spec:
  group: example.com
  scope: Namespaced
  names: {kind: Thing, plural: things, singular: thing}
  versions:
    - name: v1
      served: true
      storage: true
      schema: {openAPIV3Schema: {type: object}}
END
"""
GET_CRD = ("get", "crd", "things.example.com", "--ignore-not-found", "-o", "name")


def test_helm_installs_and_upgrades_a_local_chart_with_and_without_crds(addons_lab: Lab) -> None:
    addons_lab.verified("TOOLS")
    addons_lab.script("m1", CHART)

    def helm(*args: str) -> str:
        return addons_lab.run("shell", "m1", "--", "bash", "-lc", " ".join(("helm", *args))).out

    def greeting(name: str) -> str:
        result = addons_lab.kubectl("get", "configmap", name, "-o", "jsonpath={.data.greeting}")
        return result.out

    try:
        helm("install", "bare", "/root/chart", "--skip-crds")
        assert greeting("bare") == "hello"
        assert addons_lab.kubectl(*GET_CRD).out == ""
        helm("install", "full", "/root/chart", "--set", "greeting=welcome")
        assert greeting("full") == "welcome"
        assert "things.example.com" in addons_lab.kubectl(*GET_CRD).out
        helm("upgrade", "full", "/root/chart", "--set", "greeting=bye")
        assert greeting("full") == "bye"
        assert helm("list", "-o", "yaml", "|", "yq", ".[].name").split() == ["bare", "full"]
    finally:
        helm("uninstall", "bare", "full", "--ignore-not-found")
        addons_lab.kubectl("delete", "crd", "things.example.com", "--ignore-not-found")
        addons_lab.script("m1", "rm -r /root/chart")


def test_tools_addon_is_removed_from_every_node_and_can_be_added_again(addons_lab: Lab) -> None:
    list_files = (
        "ls /usr/local/bin /usr/local/lib/labtool /usr/local/share/bash-completion/completions"
    )
    addons_lab.cli.run("addon", "remove", addons_lab.name, "tools")
    try:
        for node in addons_lab.cluster_nodes:
            remaining = addons_lab.script(node, list_files).split()
            assert not {"helm", "yq"} & set(remaining)
    finally:
        addons_lab.cli.run("addon", "add", addons_lab.name, "tools")
    addons_lab.verified("TOOLS")


@pytest.mark.release("variant")
def test_packaged_addons_are_removed_completely_and_leave_the_pod_network_alone(addons_lab):
    programs = "for name in podman buildah crun strace wg syft; do command -v $name || :; done"
    names = ("builder", "security-tools")
    addons_lab.cli.run("addon", "remove", addons_lab.name, *names)
    try:
        for node in addons_lab.cluster_nodes:
            assert (
                addons_lab.script(node, f"{programs}; ls -d /usr/local/lib/labtool/s* || true")
                == ""
            )
    finally:
        addons_lab.cli.run("addon", "add", addons_lab.name, *names)
    addons_lab.script("w1", "podman run --rm localhost/busybox true")
    assert addons_lab.script("w1", "ls /etc/cni/net.d").split() == ["10-flannel.conflist"]
    assert "podman" not in addons_lab.script("w1", "systemctl list-units --type=socket,timer")
    addons_lab.verified("BUILDER", "SECURITY-TOOLS")
