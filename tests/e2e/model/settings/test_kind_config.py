"""Tests that the settings of a kind configuration take effect, and last."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.helpers.e2e.harness import Lab, Labs, docker_cli
from tests.helpers.pinned import DEFAULT_MINOR, PREVIOUS

pytestmark = [pytest.mark.e2e, pytest.mark.settings, pytest.mark.feature("imported-configs")]

HEAD = "kind: Cluster\napiVersion: kind.x-k8s.io/v1alpha4\n"
AUDIT_POLICY = "apiVersion: audit.k8s.io/v1\nkind: Policy\nrules: [{level: Metadata}]\n"
CONFIG = """\
featureGates: {ContextualLogging: false}
containerdConfigPatches:
- |
  [plugins."io.containerd.grpc.v1.cri".registry.mirrors."images.test"]
    endpoint = ["https://mirror.test:5000"]
  [plugins."io.containerd.grpc.v1.cri".registry.configs."mirror.test:5000".tls]
    insecure_skip_verify = true
kubeadmConfigPatches:
- |
  kind: KubeletConfiguration
  maxPods: 90
  readOnlyPort: 10255
  serverTLSBootstrap: true
  systemReserved: {memory: 64Mi}
- |
  kind: KubeProxyConfiguration
  metricsBindAddress: 0.0.0.0
kubeadmConfigPatchesJSON6902:
- group: kubeadm.k8s.io
  version: v1beta3
  kind: ClusterConfiguration
  patch: '[{op: add, path: /apiServer/certSANs/-, value: api.course.test}]'
nodes:
- role: control-plane
  image: kindest/node:PREVIOUS
  extraPortMappings: [{containerPort: 30090, listenAddress: 0.0.0.0}]
  extraMounts:
  - {hostPath: HERE/audit.yaml, containerPath: /etc/kubernetes/policies/audit.yaml, readOnly: true}
  - {hostPath: HERE/logs, containerPath: /var/log/course}
  kubeadmConfigPatches:
  - |
    kind: InitConfiguration
    nodeRegistration:
      kubeletExtraArgs: {node-labels: ingress-ready=true}
      taints: [{key: system, effect: NoSchedule}]
  - |
    kind: ClusterConfiguration
    apiServer:
      extraArgs:
        audit-policy-file: /etc/kubernetes/policies/audit.yaml
        audit-log-path: /logs/audit.log
        oidc-issuer-url: https://127.0.0.1:1
        oidc-client-id: course
        oidc-username-prefix: "oidc:"
      extraVolumes:
      - {name: audit-policy, hostPath: /etc/kubernetes/policies,
         mountPath: /etc/kubernetes/policies, readOnly: true, pathType: Directory}
      - {name: logs, hostPath: /var/log/course, mountPath: /logs}
    scheduler:
      extraArgs: [{name: bind-address, value: 0.0.0.0}]
    etcd:
      local:
        extraArgs: {listen-metrics-urls: "http://0.0.0.0:2381"}
- role: worker
  labels: {tier: db, node-role.kubernetes.io/worker: ""}
  extraMounts: [{hostPath: HERE/config.json, containerPath: /var/lib/kubelet/config.json}]
  kubeadmConfigPatches:
  - |
    kind: JoinConfiguration
    nodeRegistration:
      kubeletExtraArgs: {max-pods: "70", register-with-taints: "dedicated=db:NoExecute"}
"""


def create(labs: Labs, file: Path, suffix: str, text: str) -> Lab:
    file.write_text(HEAD + text.replace("PREVIOUS", PREVIOUS).replace("HERE", str(file.parent)))
    return labs.create(f"--config={file}", suffix)


def assert_in_effect(lab: Lab, directory: Path) -> None:
    nodes = lab.kubectl("get", "nodes", "-o", "json").data["items"]
    m1, w1, *added = sorted(nodes, key=lambda node: node["metadata"]["name"])
    assert m1["metadata"]["labels"]["ingress-ready"] == "true"
    assert m1["spec"]["taints"] == [{"key": "system", "effect": "NoSchedule"}]
    assert {("tier", "db"), ("node-role.kubernetes.io/worker", "")} < {
        *w1["metadata"]["labels"].items()
    }
    assert w1["spec"]["taints"] == [{"key": "dedicated", "value": "db", "effect": "NoExecute"}]
    pods = [node["status"]["capacity"]["pods"] for node in (m1, w1, *added)]
    assert pods == ["90", "70", *["90"] * len(added)]
    m1_address = lab.addresses["m1"]
    for url in ("http://{}:10249/healthz", "http://{}:10255/healthz", "http://{}:2381/health"):
        lab.on("w1", "curl", "-fs", url.format(m1_address))
    lab.on("w1", "curl", "-fsk", f"https://{m1_address}:10259/healthz")
    served = "openssl s_client -connect 127.0.0.1:6443 </dev/null 2>&1 | openssl x509 -text"
    assert "api.course.test" in lab.script("m1", served)
    mirror = lab.script("w1", "cat /etc/containerd/certs.d/images.test/hosts.toml")
    assert "skip_verify = true" in mirror.partition('[host."https://mirror.test:5000"]')[2]
    assert (directory / "logs" / "audit.log").stat().st_size
    assert lab.script("w1", "cat /var/lib/kubelet/config.json").strip() == '{"auths": {}}'
    published = docker_cli("port", lab.machine("m1"), "30090/tcp").out.strip()
    assert published == f"127.0.0.1:{lab.topology['spec']['ports'][0]['host_port']}"


@pytest.mark.release("variant")
def test_kind_settings_survive_create_node_add_save_and_upgrade(labs: Labs, tmp_path: Path) -> None:
    (tmp_path / "audit.yaml").write_text(AUDIT_POLICY)
    (tmp_path / "config.json").write_text('{"auths": {}}')
    file = tmp_path / "kind.yaml"
    labs.cli.run("artifacts", "build", "--kubernetes", PREVIOUS, timeout=5400)
    lab = create(labs, file, "kind", CONFIG)
    assert "published only on 127.0.0.1" in lab.created.err
    assert_in_effect(lab, tmp_path)
    lab.verified()
    assert "0 changed" in lab.create().err
    lab.run("diff")

    lab.cli.run("node", "add", lab.name, "worker")
    lab.run("save", "configured")
    lab.kubectl("label", "node", "w1", "tier-")
    assert "label tier removed" in lab.run("diff", code=None).out
    lab.run("load", "configured", "--yes")
    lab.run("upgrade", "--to", DEFAULT_MINOR, timeout=900)
    assert_in_effect(lab, tmp_path)
    lab.verified()
    lab.run("diff")

    file.write_text(file.read_text().replace("tier: db, ", "").replace("=db:", "=cache:"))
    assert "nodes.w1.labels.tier" in lab.create().err  # kept, as the note says
    lab.create_args += ("--unset=nodes.w1.labels.tier",)
    lab.create()
    w1 = lab.kubectl("get", "node", "w1", "-o", "json").data
    assert "tier" not in w1["metadata"]["labels"]
    assert [taint["value"] for taint in w1["spec"]["taints"]] == ["cache"]
    lab.delete()


def test_verify_reports_only_the_missing_cni_on_a_lab_without_kube_proxy(
    labs: Labs, tmp_path: Path
) -> None:
    text = "networking: {disableDefaultCNI: true, kubeProxyMode: none}"
    lab = create(labs, tmp_path / "kind.yaml", "no-proxy", text)
    assert not lab.kubectl("get", "daemonsets", "-A", "-o", "json").data["items"]
    rows = lab.run("verify", "--json", code=1).data["results"]
    assert [row["id"] for row in rows if row["failure"]] == ["V-CNI-INSTALLED"]
    lab.delete()
