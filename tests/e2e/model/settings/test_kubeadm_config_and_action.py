"""A lab from a kubeadm configuration, `kubeconfig --internal`, and the GitHub Action."""

from __future__ import annotations

import tarfile
from pathlib import Path

import pytest

from tests.helpers import composite_action
from tests.helpers.e2e.harness import Lab, Labs, docker_cli, execute, one_creation_at_a_time, until

pytestmark = [pytest.mark.e2e, pytest.mark.settings, pytest.mark.feature("imported-configs")]

SECRET = "q7w8e9.r1t2y3u4i5o6p7a8"
POLICY = "apiVersion: audit.k8s.io/v1\nkind: Policy\nrules: [{level: Metadata}]\n"
# The real cluster's addresses are on loopback, so that a regression contacts no other host.
CONFIG = f"""\
apiVersion: kubeadm.k8s.io/v1beta4
kind: InitConfiguration
bootstrapTokens: [{{token: {SECRET}}}]
localAPIEndpoint: {{advertiseAddress: 127.9.9.9, bindPort: 8443}}
nodeRegistration:
  name: real-node
  kubeletExtraArgs:
    - {{name: node-labels, value: tier=edge}}
    - {{name: node-ip, value: 127.9.9.9}}
---
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
controlPlaneEndpoint: 127.9.9.9:8443
networking: {{podSubnet: 10.200.0.0/16, serviceSubnet: 10.201.0.0/16}}
apiServer:
  extraArgs:
    - {{name: service-node-port-range, value: 20000-32767}}
    - {{name: audit-policy-file, value: /etc/kubernetes/audit/own-policy.yaml}}
    - {{name: audit-log-path, value: /var/log/own/audit.log}}
    - {{name: encryption-provider-config, value: /etc/kubernetes/missing.yaml}}
    - {{name: oidc-issuer-url, value: "https://127.0.0.1:1"}}
    - {{name: oidc-client-id, value: own}}
    - {{name: service-account-issuer, value: "https://kubernetes.default.svc"}}
    - {{name: service-account-issuer, value: "https://kubernetes.default.svc.cluster.local"}}
  extraVolumes:
    - {{name: logs, hostPath: /var/log/own, mountPath: /var/log/own, pathType: Directory}}
    - {{name: keys, hostPath: /etc/missing.yaml, mountPath: /etc/kubernetes/missing.yaml, pathType: File}}
etcd:
  local:
    extraArgs:
      - {{name: quota-backend-bytes, value: "4294967296"}}
      - {{name: compaction-batch-limit, value: "500"}}
---
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
maxPods: 60
clusterDNS: [127.9.9.10]
featureGates: {{ContextualLogging: false}}
evictionHard: {{}}
---
apiVersion: kubeproxy.config.k8s.io/v1alpha1
kind: KubeProxyConfiguration
conntrack: {{maxPerCore: 65536}}
---
"""  # noqa: E501


def test_lab_from_a_kubeadm_configuration_has_its_settings(labs: Labs, tmp_path: Path) -> None:
    (tmp_path / "kubeadm.yaml").write_text(CONFIG)
    (tmp_path / "own-policy.yaml").write_text(POLICY)
    lab = labs.create("1-node", "own", f"--config={tmp_path / 'kubeadm.yaml'}")
    for expected in (
        "controlPlaneEndpoint",
        "--allow-external",
        "missing.yaml",
    ):
        assert expected in lab.created.err
    (node,) = lab.kubectl("get", "nodes", "-o", "json").data["items"]
    assert node["metadata"]["labels"]["tier"] == "edge"
    assert (node["spec"]["podCIDR"], node["status"]["capacity"]["pods"]) == ("10.200.0.0/24", "60")
    lab.kubectl("create", "service", "nodeport", "low", "--tcp=80", "--node-port=20080")
    service = lab.kubectl("get", "service", "low", "-o", "json").data
    assert service["spec"]["clusterIP"].startswith("10.201.")
    metrics = lab.on("m1", "curl", "-fs", "http://127.0.0.1:2381/metrics").out
    assert "etcd_server_quota_backend_bytes 4.294967296e+09" in metrics
    assert lab.on("m1", "test", "-s", "/var/log/own/audit.log", code=None).code == 0
    flags = lab.script("m1", "tr '\\0' ' ' </proc/$(pgrep -x kube-apiserver)/cmdline")
    assert "--audit-policy-file=/etc/kubernetes/files/own-policy.yaml" in flags
    assert "--oidc" not in flags
    assert flags.count("--service-account-issuer=") == 2
    configz = lab.kubectl("get", "--raw", "/api/v1/nodes/m1/proxy/configz").data
    assert not configz["kubeletconfig"].get("evictionHard")
    assert configz["kubeletconfig"]["featureGates"]["ContextualLogging"] is False
    mode = ("curl", "-s", "http://127.0.0.1:10249/proxyMode")
    until(lambda: lab.on("m1", *mode, code=None).out == "iptables", 30, "kube-proxy's mode")
    assert SECRET not in lab.created.out + lab.created.err
    search = ("grep", "-rlF", "-D", "skip", "-e", SECRET, "-e", "127.9.9.", str(lab.state))
    assert execute(*search, code=None).out == ""
    assert "0 changed" in lab.create().err
    lab.delete()


def test_internal_kubeconfig_works_in_a_container_on_the_labs_network(node_lab: Lab) -> None:
    node = node_lab.machine("m1")
    image = docker_cli("inspect", "--format={{.Image}}", node).out.strip()
    kubectl = node_lab.script("m1", "command -v kubectl").strip()
    script = f"cat >/config; {kubectl} --kubeconfig=/config get nodes -o name"
    client = ("docker", "run", "--rm", "-i", f"--network={node_lab.name}", "--entrypoint=sh", image)
    internal = node_lab.run("kubeconfig", "--internal", "--print").out
    assert execute(*client, "-c", script, stdin=internal).out == "node/m1\n"
    published = node_lab.run("kubeconfig", "--print").out
    assert "refused" in execute(*client, "-c", script, stdin=published, code=1).err


def test_action_creates_a_lab_and_exports_logs_after_a_failure(labs: Labs, tmp_path: Path) -> None:
    name = labs.name("action")
    (tmp_path / "lab.yaml").write_text("kubelet_config: {maxPods: 55}\n")
    pods = f"labtool kubectl {name} -- get node m1 -o 'jsonpath={{.status.capacity.pods}}'"
    inputs = {"name": name, "topology": "1-node", "config": "lab.yaml", "run": f"{pods}\nexit 7"}
    with one_creation_at_a_time():
        steps = composite_action.run(inputs, tmp_path, labs.cli.env)
    assert [result.returncode for result in steps.values()] == [0, 0, 7, 0], steps
    assert steps["Run the commands"].stdout == "55"
    assert f"cache={labs.cli.cache}\n" in (tmp_path / "GITHUB_OUTPUT").read_text()
    with tarfile.open(tmp_path / "labtool/logs.tar.gz") as archive:
        assert any("kubelet" in member for member in archive.getnames())
    labs.cli.run("delete", name, "--yes")
