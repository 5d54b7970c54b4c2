"""Tasks from kubernetes.io, typed on the nodes of an ordinary lab."""

import base64
import os

import pytest
import yaml
from harness import AGNHOST, ETCD_PKI, RELEASE
from kubeadm import eventually, ssh

pytestmark = [pytest.mark.e2e, pytest.mark.upgrade]
MANIFESTS = "/etc/kubernetes/manifests"
ETCDCTL = (
    f"ETCDCTL_API=3 etcdctl --endpoints=https://127.0.0.1:2379 --cacert={ETCD_PKI}/ca.crt "
    f"--cert={ETCD_PKI}/server.crt --key={ETCD_PKI}/server.key"
)


@pytest.fixture(scope="module")
def lab(labs):
    created = labs.create("1-master-1-worker", "tasks")
    yield created
    created.delete()


def edit(lab, path, change):
    document = yaml.safe_load(ssh(lab, "m1", f"cat {path}"))
    change(document)
    lab.run("ssh", "m1", f"cat > /root/new && mv /root/new {path}", stdin=yaml.safe_dump(document))


@pytest.mark.parametrize(
    ("command", "expected"),
    [
        ("kubectl get nodes", "w1"),
        ("sudo kubectl get nodes", "w1"),
        ("sudo -i kubectl auth whoami", "kubernetes-admin"),
        ("sudo vim --version", "+syntax"),
        ("ssh w1 sudo crictl ps", "kube-proxy"),
        ("ssh root@{w1} ssh m1 hostname", "m1"),
        ("ssh w1 kubectl get nodes", "m1"),
        ("scp /etc/hostname w1:copied && ssh w1 cat copied", "m1"),
        ("wget -qO- http://127.0.0.1:10248/healthz", "ok"),
        ("netstat -tlnp", "/etcd"),
        ("lsof -nPi :10250", "kubelet"),
        ("killall -s 0 kube-apiserver && echo found", "found"),
    ],
)
def test_everyday_commands(lab, command, expected):
    done = lab.run("shell", "m1", "--", command.format(**lab.addresses))
    assert expected in done.out
    assert not done.err


def test_ssh_requires_the_labs_key(lab):
    without_key = (
        "ssh -F none -o BatchMode=yes -o GlobalKnownHostsFile=/etc/ssh/labtool/known_hosts"
    )
    assert "denied (publickey)" in ssh(lab, "m1", f"{without_key} w1 true 2>&1", code=255)


def test_cp_round_trip(lab, tmp_path):
    data = os.urandom(1 << 20)
    (tmp_path / "a b").mkdir()
    (tmp_path / "a b/data").write_bytes(data)
    for paths in (("a b", "m1:"), ("m1:a b", "w1:/tmp"), ("w1:/tmp/a b/data", "back")):
        lab.run("cp", *paths, cwd=tmp_path)
    assert "cannot read m1:/root/typo" in lab.run("cp", "m1:typo", "back", cwd=tmp_path, code=1).err
    assert (tmp_path / "back").read_bytes() == data


def test_apt_holds_and_reinstalls_packages_offline(lab):
    version = RELEASE.kubernetes
    ssh(lab, "w1", "apt-mark hold kubeadm kubelet; rm /usr/bin/kubectl; unshare --net apt update")
    assert "kube" not in ssh(lab, "w1", "apt list --upgradable")
    ssh(lab, "w1", f"unshare --net apt-get install -y --reinstall kubectl='{version[1:]}-*'")
    assert version in ssh(lab, "w1", "kubectl version --client")
    assert ssh(lab, "w1", "apt-mark showhold").split() == ["kubeadm", "kubelet"]


def test_a_package_from_another_repository_is_not_shadowed(lab):
    script = r"""
    mkdir -p other/DEBIAN other/usr/bin
    dpkg --status kubectl | sed '/^Status/d; s/^Version.*/&.1/' > other/DEBIAN/control
    printf '#!/bin/sh\necho other' | install /dev/stdin other/usr/bin/kubectl
    dpkg-deb --build other && apt-get install -y ./other.deb
    """
    ssh(lab, "w1", script)
    assert ssh(lab, "w1", "kubectl; /usr/local/bin/kubectl").split() == ["other", "other"]
    ssh(lab, "w1", "unshare --net apt-get update")
    ssh(lab, "w1", f"apt-get install -y --allow-downgrades kubectl={RELEASE.kubernetes[1:]}-1.1")
    assert RELEASE.kubernetes in ssh(lab, "w1", "kubectl version --client")


def test_a_user_certificate_from_a_csr_stays_in_the_kubeconfig(lab):
    script = """
    openssl req -new -newkey rsa:2048 -nodes -keyout dev.key -out dev.csr -subj /CN=dev
    jq -n --arg request "$(base64 -w0 dev.csr)" '{apiVersion: "certificates.k8s.io/v1",
      kind: "CertificateSigningRequest", metadata: {name: "dev"}, spec: {$request,
      signerName: "kubernetes.io/kube-apiserver-client", usages: ["client auth"]}}' |
      kubectl replace --force -f -
    kubectl certificate approve dev
    kubectl wait csr/dev --for=jsonpath='{.status.certificate}' --timeout=2m
    kubectl get csr dev -o jsonpath='{.status.certificate}' | base64 -d > dev.crt
    kubectl config set-credentials dev --client-key=dev.key --client-certificate=dev.crt \
      --embed-certs
    kubectl config set-context dev --cluster=kubernetes --user=dev
    """
    ssh(lab, "m1", script)
    assert "0 changed" in lab.create().err
    assert " dev\n" in ssh(lab, "m1", "kubectl --context dev auth whoami")


def test_debugging_dns(lab):
    ssh(lab, "m1", f"kubectl run dnsutils --image={AGNHOST}")
    ssh(lab, "m1", r"EDITOR='sed -i s/errors$/log/' kubectl -n kube-system edit configmap coredns")
    eventually(
        lab,
        "kubectl exec dnsutils -- nslookup kubernetes.default\n"
        "kubectl logs -n kube-system -l k8s-app=kube-dns | grep 'A IN kubernetes.default'",
    )


def test_auditing_with_the_volume_names_of_the_documentation(lab):
    policy, logs = "/etc/kubernetes/audit-policy.yaml", "/var/log/kubernetes/audit/"
    rules = "[{level: RequestResponse, namespaces: [kube-public]}]"
    ssh(lab, "m1", f"echo 'apiVersion: audit.k8s.io/v1\nkind: Policy\nrules: {rules}' >{policy}")

    def enable(pod):
        (container,) = pod["spec"]["containers"]
        container["command"] += [
            f"--audit-policy-file={policy}",
            f"--audit-log-path={logs}audit.log",
        ]
        for name, path in (("audit", policy), ("audit-log", logs)):
            container["volumeMounts"].append({"name": name, "mountPath": path})
            pod["spec"]["volumes"].append({"name": name, "hostPath": {"path": path}})

    edit(lab, f"{MANIFESTS}/kube-apiserver.yaml", enable)
    eventually(lab, f"kubectl -n kube-public get cm; grep RequestResponse.*kube-public {logs}*.log")


def test_encrypting_secrets_with_a_new_key(lab):
    provider = {
        "aescbc": {"keys": [{"name": "mine", "secret": base64.b64encode(os.urandom(32)).decode()}]}
    }
    config = "/etc/kubernetes/pki/encryption-config.yaml"
    edit(lab, config, lambda found: found["resources"][0]["providers"].insert(0, provider))
    ssh(lab, "m1", "kubectl create secret generic secret1 --from-literal=mykey=mydata")
    ssh(lab, "m1", "crictl stop $(crictl ps -q --name kube-apiserver)")
    eventually(lab, "kubectl get secrets --all-namespaces -o json | kubectl replace -f -")
    assert "k8s:enc:aescbc:v1:mine" in ssh(
        lab, "m1", f"{ETCDCTL} get /registry/secrets/default/secret1"
    )


def test_renewing_certificates_and_restoring_etcd(lab):
    serial = "openssl s_client -connect 127.0.0.1:6443 </dev/null | openssl x509 -noout -serial"
    before = ssh(lab, "m1", serial)
    assert "MISSING" not in ssh(
        lab, "m1", "kubeadm certs check-expiration; kubeadm certs renew all"
    )
    script = f"""
    kubectl create configmap kept
    {ETCDCTL} snapshot save snapshot.db
    etcdutl --write-out=table snapshot status snapshot.db
    kubectl delete configmap kept
    mkdir /root/stopped; mv {MANIFESTS}/*.yaml /root/stopped
    while pidof etcd kube-apiserver; do sleep 1; done
    etcdutl --data-dir /var/lib/etcd-restored snapshot restore snapshot.db
    sed -i 's, path: /var/lib/etcd$,&-restored,' /root/stopped/etcd.yaml
    mv /root/stopped/* {MANIFESTS}
    systemctl restart kubelet
    """
    ssh(lab, "m1", script)
    eventually(lab, "kubectl get configmap kept")
    assert ssh(lab, "m1", serial) != before
