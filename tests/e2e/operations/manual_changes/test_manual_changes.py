"""Manual changes: diff shows them, create repairs them, and other commands keep them."""

import base64
import re
import sys

import pytest

from tests.helpers.checkout import ROOT
from tests.helpers.e2e.harness import AGNHOST, execute, until

pytestmark = [
    pytest.mark.e2e,
    pytest.mark.drift,
    pytest.mark.early,
    pytest.mark.feature("manual-changes"),
]

K8S = "/etc/kubernetes"
KUBECTL = f"kubectl --kubeconfig={K8S}/super-admin.conf -n kube-system"
SCHEDULER = f"{K8S}/manifests/kube-scheduler.yaml"
ENCRYPTION = f"{K8S}/pki/encryption-config.yaml"
OTHER_ROLE = "--clusterrole=view --user=x"
REWRITE = "rewrite name a.example b.example"


def edit_config_map(name, expression):
    return f"{KUBECTL} get cm {name} -o yaml | sed '{expression}' | {KUBECTL} apply -f -"


# Node, the name that diff must report (also `{}` in the command), command.
REPAIRED = [
    (
        "m1",
        "configmap/kube-system/kube-proxy",
        edit_config_map("kube-proxy", "s/^    mode: .*/    mode: wrong/"),
    ),
    ("m1", "deployment/kube-system/coredns", f"{KUBECTL} scale deploy coredns --replicas=0"),
    (
        "m1",
        "daemonset/kube-flannel/kube-flannel-ds",
        # Wait, because new pods would rewrite the CNI configuration that is deleted below.
        (
            f"{KUBECTL} -n kube-flannel set env ds/kube-flannel-ds MINE=1\n"
            f"{KUBECTL} -n kube-flannel rollout status ds/kube-flannel-ds"
        ),
    ),
    ("m1", "service/kube-system/kube-dns", f"{KUBECTL} set selector svc kube-dns app=wrong"),
    ("m1", "clusterrole/system:coredns", f"{KUBECTL} delete {{}}"),
    (
        "m1",
        "clusterrolebinding/system:coredns",
        f"{KUBECTL} delete {{}}; {KUBECTL} create clusterrolebinding system:coredns {OTHER_ROLE}",
    ),
    ("m1", "m3", f"{KUBECTL} delete node m3"),
    ("m1", f"{K8S}/pki/ca.key", "chmod 644 {}"),
    ("m1", f"{K8S}/pki/sa.key", "chown 1000 {}"),
    ("m1", "/opt/cni/bin/bridge", "rm {}"),
    ("m1", "/usr/local/bin/etcdutl", "chmod -x {}"),
    ("m1", AGNHOST, "crictl rmi {}"),
    ("m2", SCHEDULER, "mv {} /root"),
    ("m2", f"{K8S}/audit/policy.yaml", "echo '# mine' >> {}"),
    ("m2", f"{K8S}/pki/front-proxy-client.crt", "echo garbage > {}"),
    ("m2", "/var/lib/kubelet/config.yaml", "echo 'maxPods: 7' >> {}"),
    ("m2", "/etc/cni/net.d", "rm {}/*"),
    ("m2", "net.ipv4.ip_forward", "sysctl -w {}=0"),
    ("m3", "/etc/containerd/config.toml", "rm {}; mkdir {}"),
    ("m3", "/etc/crictl.yaml", "rm {}"),
    ("m3", "kubelet.service", "systemctl disable --now {}"),
    ("lb1", "/etc/haproxy/haproxy.cfg", "sed -i '/server m2/d' {}"),
    ("lb1", "haproxy.service", "systemctl mask --now {}"),
]
DROP_IN = "/etc/systemd/system/kubelet.service.d/90-mine.conf"


def differences(lab, code):
    report = lab.run("diff", "--json", code=code).data
    assert report["unchecked"] == []
    return {row["name"]: row for row in report["differences"]}


def backup(lab, node, name, stderr):
    path = re.search(rf"-{node}: overwrote manual changes to {name} \(backup: (\S+)\)", stderr)
    assert path, stderr
    return lab.on(node, "cat", path[1]).out


def test_create_repairs_everything_that_diff_shows(ha_lab):
    lab = ha_lab
    differences(lab, 0)
    with lab.at_risk():
        lab.script("m1", f"echo '[Service]' > {DROP_IN}; {KUBECTL} cordon m2")
        for node, name, command in REPAIRED:
            lab.script(node, command.replace("{}", name))
        changes = differences(lab, 1)
        assert {n for n, row in changes.items() if not row["kept"]} == {n for _, n, _ in REPAIRED}
        assert "+maxPods: 7" in changes["/var/lib/kubelet/config.yaml"]["diff"]
        assert changes["deployment/kube-system/coredns"]["diff"] == "spec.replicas: 2 -> 0"
        stderr = lab.create(timeout=600).err
        assert [name for _, name, _ in REPAIRED if name not in stderr] == []
        assert "maxPods: 7" in backup(lab, "m2", "/var/lib/kubelet/config.yaml", stderr)
        assert "mode: wrong" in backup(lab, "m1", "configmap/kube-system/kube-proxy", stderr)
        assert differences(lab, 0).keys() >= {DROP_IN, "m2"}
        lab.script("m1", f"rm {DROP_IN}; systemctl daemon-reload; {KUBECTL} uncordon m2")
        assert ", 0 changed" in lab.create().err
        lab.verified("CNI", "DNS")


def test_create_keeps_manually_changed_keys_and_credentials(ha_lab):
    lab, secret = ha_lab, base64.b64encode(b"k" * 32).decode()
    provider = f"  - aescbc: {{keys: [{{name: mine, secret: {secret}}}]}}"
    local = f"{KUBECTL} --server=https://127.0.0.1:6443"
    with lab.at_risk():
        lab.script(
            "m1",
            f"""cd {K8S}/pki
            kubeadm certs renew front-proxy-client
            kubeadm certs renew scheduler.conf
            cp -p ../admin.conf /root/admin.conf
            kubectl --kubeconfig=../admin.conf config set-credentials dev --embed-certs \\
                --client-certificate=front-proxy-client.crt --client-key=front-proxy-client.key
            sed -i '/providers:/a\\{provider}' {ENCRYPTION}
            crictl rm -f $(crictl ps -q --name kube-apiserver)""",
        )
        create = f"{local} create secret generic mine --from-literal=a=b"
        until(lambda: lab.script("m1", create, code=None), 120, "the API server restarts")
        stored = lab.etcdctl("m1", "get", "/registry/secrets/kube-system/mine").out
        assert "k8s:enc:aescbc:v1:mine" in stored
        renewed = f"cat {K8S}/pki/front-proxy-client.crt; grep client-cert {K8S}/scheduler.conf"
        before = lab.script("m1", renewed)
        shown = lab.run("diff", code=1).out
        assert ENCRYPTION in shown
        assert secret not in shown + lab.create(timeout=600).err
        for node in lab.cluster_nodes:
            assert lab.script(node, f"{local} get secret mine -o jsonpath={{.data.a}}") == "Yg=="
        assert lab.script("m1", renewed) == before
        assert "name: dev" in lab.on("m1", "cat", f"{K8S}/admin.conf").out
        assert differences(lab, 0)[f"{K8S}/admin.conf"]["kept"]
        lab.script("m1", f"{local} delete secret mine; mv /root/admin.conf {K8S}/admin.conf")


@pytest.mark.release("variant")
def test_node_certs_and_addon_commands_keep_manual_edits(ha_lab):
    lab = ha_lab
    with lab.broken():
        lab.script("m1", edit_config_map("coredns", f"s/^        ready$/&\\n        {REWRITE}/"))
        lab.script("m1", f"kubectl --kubeconfig={K8S}/admin.conf config set-context mine")
        lab.script("m2", f"sed -i 's/^    - kube-scheduler$/&\\n    - --v=3/' {SCHEDULER}")
        for noun, verb, *args in (
            ("node", "add", "worker"),
            ("node", "remove", "w1", "--yes"),
            ("certs", "renew", "admin.conf", "--node", "m1"),
            ("addon", "add", "storage"),
            ("addon", "remove", "storage"),
        ):
            assert "overwrote" not in lab.cli.run(noun, verb, lab.name, *args).err
        changes = differences(lab, 1)
        assert f"+    {REWRITE}" in changes["configmap/kube-system/coredns"]["diff"]
        assert "+    - --v=3" in changes[SCHEDULER]["diff"]
        assert "name: mine" in lab.on("m1", "cat", f"{K8S}/admin.conf").out


@pytest.mark.release("variant")
def test_a_node_rejoins_after_kubeadm_reset(ha_lab):
    lab = ha_lab
    with lab.at_risk():
        lab.on("m3", "kubeadm", "reset", "-f")
        lab.run("status", code=1)
        assert differences(lab, 1)["data directory"]["node"] == "m3"
        lab.create(timeout=600)
        assert lab.voters("m3") == lab.ready_nodes() == {"m1", "m2", "m3"}
        differences(lab, 0)


@pytest.mark.release("variant")
def test_the_upgrade_playbook_merges_its_changes_with_manual_edits(worker_lab):
    lab, manifest = worker_lab, f"{K8S}/manifests/kube-controller-manager.yaml"
    with lab.broken():
        lab.script("m1", f"sed -i 's/^    - --kube-api-qps.*/&\\n    - --v=3/' {manifest}")
        lab.script("m1", f"{KUBECTL} set env deploy/coredns MINE=1")
        settings = "keep_edits=true control_plane_kcm_qps=77 coredns_replicas=1"
        env = lab.cli.env | {"ANSIBLE_CONFIG": str(lab.state / "ansible.cfg")}
        playbook = (sys.executable, "-m", "ansible", "playbook", "playbooks/upgrade.yml")
        execute(*playbook, "--limit", lab.machine("m1"), "-e", settings, env=env, cwd=ROOT)
        assert "--kube-api-qps=77\n    - --v=3\n" in lab.on("m1", "cat", manifest).out
        fields = "{.spec.replicas},{..env[*].name}"
        assert lab.script("m1", f"{KUBECTL} get deploy coredns -o 'jsonpath={fields}'") == "1,MINE"
