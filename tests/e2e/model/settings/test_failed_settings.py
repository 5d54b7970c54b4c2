"""Tests that `create` stops if a component keeps exiting, and keeps working settings."""

import pytest
import yaml

from tests.fakes.registry import certificate
from tests.helpers.e2e.harness import Lab

pytestmark = [pytest.mark.e2e, pytest.mark.settings, pytest.mark.feature("changed-settings")]


def assert_stopped_early(result, component, error):
    assert f"{component} keeps exiting" in result.err, result
    assert error in " ".join(result.err.split()), result


def test_new_lab_stops_at_a_bad_flag_and_resumes_with_a_kind_files_ca(cli, labs, tmp_path):
    certificate(tmp_path, "127.0.0.1")
    ca = "/usr/local/share/ca-certificates/company.crt"
    oidc = {"oidc-issuer-url": "https://127.0.0.1:9", "oidc-client-id": "lab", "oidc-ca-file": ca}
    patch = {"kind": "ClusterConfiguration", "apiServer": {"extraArgs": oidc}}
    mount = {"hostPath": str(tmp_path / "ca.crt"), "containerPath": ca}
    config = {
        "kind": "Cluster",
        "apiVersion": "kind.x-k8s.io/v1alpha4",
        "kubeadmConfigPatches": [yaml.safe_dump(patch)],
        "nodes": [{"role": "control-plane", "extraMounts": [mount]}],
    }
    file = tmp_path / "kind.yaml"
    file.write_text(yaml.safe_dump(config))
    name, args = labs.name("exits"), ("-f", str(file))
    failed = cli.run("create", *args, "--name", name, "--set=extra_args.apiserver.typo=1", code=1)
    assert_stopped_early(failed, "kube-apiserver", "unknown flag: --typo")
    lab = Lab(cli, name, args, failed)
    lab.create()
    assert f"--oidc-ca-file={ca}" in lab.script("m1", "cat /proc/$(pidof kube-apiserver)/cmdline")
    lab.run("diff")
    lab.delete()


def test_stock_lab_stops_while_kubeadm_waits_for_the_kubelet(cli, labs, tmp_path):
    override = tmp_path / "blank/etc/default/kubelet.j2"
    override.parent.mkdir(parents=True)
    override.write_text("KUBELET_EXTRA_ARGS=--typo\n")
    name = labs.name("stock-exits")
    failed = cli.run(
        "create", "1-node", "--stock", "--name", name, f"--set=overrides={tmp_path}", code=1
    )
    assert_stopped_early(failed, "kubelet", "unknown flag: --typo")
    cli.run("delete", name, "--yes")


BAD_FLAGS = {
    "kubelet": ("kubelet.typo=1", "unknown flag: --typo"),
    "etcd": ("etcd.typo=1", "not defined: -typo"),
    "kube-apiserver": ("apiserver.typo=1", "unknown flag: --typo"),
    "kube-controller-manager": ("controller_manager.cidr-allocator-type=Typo", "Typo"),
    "kube-scheduler": ("scheduler.typo=1", "unknown flag: --typo"),
}


@pytest.mark.parametrize("component", BAD_FLAGS)
def test_failed_change_restores_the_working_settings(node_lab, component):
    flag, error = BAD_FLAGS[component]
    before = node_lab.topology
    with node_lab.at_risk():
        args = ("1-node", "--name", node_lab.name, f"--set=extra_args.{flag}")
        failed = node_lab.cli.run("create", *args, code=1)
        assert_stopped_early(failed, component, error)
        assert "the previous settings were restored" in failed.err, failed
        assert node_lab.topology == before
        command = node_lab.script("m1", f"cat /proc/$(pidof {component})/cmdline")
        assert "typo" not in command.lower()
        node_lab.run("diff")
