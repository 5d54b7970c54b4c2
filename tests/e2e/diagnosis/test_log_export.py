"""`logs --export` on a lab whose logs contain its secrets, while the lab is broken step by step."""

from __future__ import annotations

import base64
import json
import tarfile

import pytest

from tests.helpers.e2e.harness import docker_cli, until

pytestmark = [pytest.mark.e2e, pytest.mark.observe, pytest.mark.feature("ui")]

PASSWORD = "pr0xy-s3cret/+"
# Writes the node's real secrets to its journal and to a pod's log.
LEAK = """
kubectl="kubectl --kubeconfig /etc/kubernetes/admin.conf"
# The kubelet deletes the log directories of unknown pods every minute, so use a real pod's.
logs=$(echo /var/log/pods/kube-system_etcd-m1_*)/leak
mkdir -p $logs
{
  cd /etc/kubernetes
  cat pki/*.key pki/encryption-config.yaml admin.conf
  systemctl show containerd --property=Environment
  tr '\\0' '\\n' </proc/$(systemctl show containerd --property=MainPID --value)/environ
  $kubectl -n kube-system get secrets -o yaml
  echo "$1"
} | tee $logs/0.log | systemd-cat -t leak
gzip -c $logs/0.log >$logs/0.log.1.gz
"""


def export(lab, path, secrets):
    result = lab.run("logs", "--export", str(path))
    with tarfile.open(path) as tar:
        files = {m.name.partition("/")[2]: tar.extractfile(m).read().decode() for m in tar}
    assert [(name, s) for name, text in files.items() for s in secrets if s in text] == []
    (rotated,) = (text for name, text in files.items() if name.endswith("/leak/0.log.1"))
    assert "[REDACTED]" in rotated
    assert any("kube-apiserver" in name and text for name, text in files.items())
    assert '"kind":"Event"' in files["nodes/m1/kubernetes/audit/audit.log"]
    return files, result.err


def test_log_export_omits_secrets_and_reports_what_a_broken_lab_lacks(labs, tmp_path):
    login = tmp_path / "login.yaml"
    login.write_text(f"username: ann\npassword: {PASSWORD}\n")
    login.chmod(0o600)
    proxy = ("--set", "proxy.https=http://proxy.test:3128", "--set", f"proxy.credentials={login}")
    lab = labs.create("1-master-1-worker", "export", *proxy)
    stored = json.loads((lab.state / "pki/secrets.json").read_text())
    token = lab.kubectl("-n", "kube-system", "create", "token", "default").out.strip()
    values = [stored["encryption_key"], stored["bootstrap_token_secret"], PASSWORD, token]
    keys = [path.read_bytes() for path in (lab.state / "pki").rglob("*.key")]
    secrets = [*values, "pr0xy-s3cret", *(base64.b64encode(v.encode()).decode() for v in values)]
    secrets += [line for key in keys for line in key.decode().splitlines()[2:-2]]
    secrets += [base64.b64encode(key).decode()[120:180] for key in keys]
    lab.on("m1", "sh", "-euc", LEAK, "sh", " ".join(values))
    leaked = lab.script("m1", "journalctl --no-pager -t leak")
    assert all(value in leaked for value in values)
    assert (lab.state / "pki/ca.key").read_text().splitlines()[2] in leaked

    files, warnings = export(lab, tmp_path / "healthy.tar.gz", secrets)
    assert "warning" not in warnings
    assert "Missing:\n  nothing" in files["summary.txt"]
    assert "kubelet" in files["nodes/w1/kubelet.log"]
    assert "coredns" in files["cluster/pods.txt"]

    docker_cli("kill", lab.machine("w1"))
    lab.script("m1", "systemctl stop kubelet; crictl stop $(crictl ps -q --name kube-apiserver)")
    until(lambda: lab.kubectl("get", "nodes", code=None).code, 60, "the API server to stop")
    files, warnings = export(lab, tmp_path / "broken.tar.gz", secrets)
    for text in (warnings, files["summary.txt"]):
        assert "no API server responds" in text
        assert "nodes/w1: journal and status: the node is exited" in text
    assert any(name.startswith("nodes/w1/pods/") for name in files)

    docker_cli("rm", lab.machine("w1"))
    docker_cli("pause", lab.machine("m1"))
    _, warnings = export(lab, tmp_path / "paused.tar.gz", secrets)
    assert "nodes/w1: all logs: the node is missing" in warnings
    assert "no control-plane node is running" in warnings
    lab.delete()
