"""No command discards keys that were added or replaced by hand."""

import base64
import json

import pytest

from tests.helpers.e2e.kubeadm import eventually, ssh

pytestmark = [
    pytest.mark.e2e,
    pytest.mark.certs,
    pytest.mark.early,
    pytest.mark.feature("manual-changes"),
]
PKI = "/etc/kubernetes/pki"
API_SERVER = "/etc/kubernetes/manifests/kube-apiserver.yaml"
SECRET = base64.b64encode(b"m" * 32).decode()
READ = "kubectl get secret mine -o jsonpath={.data.a}"


def test_create_adopts_replaced_cas_and_service_account_keys(worker_lab):
    lab = worker_lab
    token = ssh(lab, "m1", "kubectl create token default").strip()
    version = lab.topology["versions"]["kubernetes"]
    script = f"""
    cd {PKI}; rm ca.* sa.* front-proxy-ca.*
    for ca in ca front-proxy-ca; do
      kubeadm init phase certs $ca --kubernetes-version {version}
    done
    kubeadm init phase certs sa
    openssl req -x509 -newkey rsa:2048 -nodes -keyout etcd/ca.key -out etcd/ca.crt -subj /CN=mine \
      -days 999 -addext keyUsage=critical,keyCertSign,digitalSignature
    """
    ssh(lab, "m1", script)
    digests = f"cd {PKI}; sha256sum ca.* sa.key front-proxy-ca.* etcd/ca.*"
    mine = ssh(lab, "m1", digests)
    for noun, verb, *args in (("certs", "renew"), ("node", "add", "worker")):
        assert "labtool create" in lab.cli.run(noun, verb, lab.name, *args, code=1).err
    lab.create()
    assert ssh(lab, "m1", digests) == mine
    review = {"apiVersion": "authentication.k8s.io/v1", "kind": "TokenReview"}
    body = json.dumps(review | {"spec": {"token": token}})
    assert lab.kubectl("create", "-f-", "-ojson", stdin=body).data["status"]["authenticated"]
    lab.run("diff")
    lab.verified("PKI", "DNS", "KUBEADM", "KUBELET", "ETCD")


@pytest.mark.release("variant")
def test_user_added_encryption_key_survives_manifest_overwrite_and_etcd_restore(labs, tmp_path):
    lab = labs.create("1-master-1-worker", "keys")
    # The records become those of labtool 0.1: no merge base, and another manifest.
    script = rf"""
    cd {PKI}; umask 077
    sed '/providers:/a\  - aescbc: {{keys: [{{name: mine, secret: {SECRET}}}]}}' \
      encryption-config.yaml > mine.yaml
    sed -i s/encryption-config.yaml/mine.yaml/ {API_SERVER}
    cd /var/lib/labtool
    jq 'del(.files[].content) | (.files[] | select(.path == "{API_SERVER}")).sha256 = "0"' \
      control_plane.json > new; mv new control_plane.json
    """
    ssh(lab, "m1", script)
    eventually(
        lab,
        "grep -q mine.yaml /proc/$(pidof kube-apiserver)/cmdline\n"
        "kubectl create secret generic mine --from-literal=a=b",
    )
    snapshot = str(tmp_path / "snapshot.db")
    lab.cli.run("etcd", "snapshot", lab.name, snapshot)
    stderr = lab.cli.run("node", "remove", lab.name, "w1", "--yes").err
    assert f"overwrote manual changes to {API_SERVER}" in stderr
    assert ssh(lab, "m1", READ) == "Yg=="
    lab.delete()
    other = labs.create("1-node", "restored")
    other.cli.run("etcd", "restore", other.name, snapshot, "--yes")
    assert ssh(other, "m1", READ) == "Yg=="
    other.delete()
