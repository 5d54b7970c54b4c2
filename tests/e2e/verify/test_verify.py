"""verify on labs that users have changed or configured, and under plain pytest."""

import re
import sys
import time
from contextlib import closing, contextmanager

import pytest

from labtool import parallel
from labtool.model.plan.topology import Topology
from labtool.verify.cluster.api import CheckApi
from labtool.verify.cluster.fixtures import QUIET_SECONDS, Cluster, NoResponse
from labtool.verify.model import CheckFailed
from labtool.verify.resources import objects
from labtool.verify.suite import test_kubeadm as kubeadm_checks
from labtool.verify.suite import test_kubelet_pods as kubelet_checks
from labtool.verify.waits import LISTEN_SECONDS
from tests.helpers.e2e.breaks import customizations
from tests.helpers.e2e.breaks.injection import failure_messages, inject
from tests.helpers.e2e.harness import execute, until
from tests.helpers.e2e.variants import VARIANT

pytestmark = [pytest.mark.e2e, pytest.mark.verify, pytest.mark.feature("verify-customized")]

ADMIN = "/etc/kubernetes/admin.conf"
# The user of kubernetes.io's "Issue a Certificate for a Kubernetes API Client", valid for a day.
DEV = f"""
cd /etc/kubernetes/pki; export KUBECONFIG={ADMIN}
openssl req -x509 -newkey rsa:2048 -nodes -keyout dev.key -out dev.crt -subj /CN=dev -days 1 \
  -CA ca.crt -CAkey ca.key
kubectl config set-credentials dev --client-key dev.key --client-certificate dev.crt --embed-certs
kubectl config set-context dev --cluster kubernetes --user dev
"""
# Unregistering any netfilter hook, as kube-network-policies does, drops the packets in its queue.
LOSE_QUEUED_PACKET = """
queued() { awk '$3 {n++} END {exit !n}' /proc/net/netfilter/nfnetlink_queue; }
pkill -STOP -x netpol; trap 'pkill -CONT -x netpol' EXIT
for _ in $(seq 100); do queued && break; sleep 0.1; done; queued
nft 'add table ip t; add chain ip t c { type filter hook input priority 0; }'; nft delete table ip t
sleep 0.5; ! queued
"""
REJECT_SIGNATURES = """
kubectl apply -f - <<'END'
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: reject-signatures}
spec:
  matchConstraints:
    resourceRules:
      - {apiGroups: [""], apiVersions: [v1], operations: [UPDATE], resources: [configmaps]}
  validations: [{expression: object.metadata.name != 'cluster-info'}]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: reject-signatures}
spec: {policyName: reject-signatures, validationActions: [Deny]}
END
for _ in $(seq 100); do
  kubectl -n kube-public label configmap cluster-info a=b --dry-run=server || exit 0
  sleep 0.2
done
exit 1
"""
ACCEPT_SIGNATURES = (
    "kubectl delete validatingadmissionpolicy,validatingadmissionpolicybinding reject-signatures"
)
EDITS = {
    "another-user": "",
    "another-context": "kubectl config use-context dev",
    "token-context": "kubectl config set-credentials bot --token abc\n"
    "kubectl config set-context bot --cluster kubernetes --user bot; kubectl config "
    "use-context bot",
    "another-cluster": "kubectl config set-cluster a --server https://127.0.0.1:1 "
    "--certificate-authority dev.crt --embed-certs\n"
    "kubectl config set-context a --cluster a --user dev; kubectl config use-context a",
    "json": f"json=$(kubectl config view --raw -o json); echo $json >{ADMIN}",
    "another-file": "kubectl config view --raw --minify --context dev >../dev.conf",
    "corrupt-home": "echo '{{' >~/.kube/config",
}
EXTRA_ARGS = (
    "kubelet.port=11250",
    "scheduler.bind-address=0.0.0.0",
    "scheduler.leader-elect=false",
    "controller_manager.secure-port=11257",
    "controller_manager.bind-address=127.0.0.2",
    "etcd.listen-metrics-urls=http://0.0.0.0:2381",
    "kubelet.read-only-port=10255",
    "kubelet.healthz-port=11248",
    "flannel.healthz-ip=0.0.0.0",
    "apiserver.audit-log-path=/var/log/audit.log",
    "apiserver.audit-log-maxage=0",
    "apiserver.service-node-port-range=20000-20100",
    "apiserver.disable-admission-plugins=MutatingAdmissionWebhook",
)


@contextmanager
def changed(lab, node, do, undo):
    """Run one script on a node before the block and the other after it."""
    try:
        lab.script(node, do)
        yield
    finally:
        lab.script(node, undo)


@pytest.mark.parametrize("edit", EDITS)
def test_edited_kubeconfigs_do_not_affect_verify(worker_lab, edit):
    """These checks read a kubeconfig on the node or authenticate with one."""
    save = f"tar -cPf /root/kept.tar {ADMIN} ~/.kube/config"
    undo = "tar -xPf /root/kept.tar; cd /etc/kubernetes; rm -f dev.conf pki/dev.* /root/kept.tar"
    with changed(worker_lab, "m1", save + DEV + EDITS[edit], undo):
        areas = ("PKI", "SKEW", "KUBEADM-CERTS", "APISERVER-AUDIT", "APISERVER-METRICS")
        assert worker_lab.verified(*areas)


@pytest.mark.parametrize("lost", ["pki/etcd/healthcheck-client.crt", "scheduler.conf"])
def test_verify_finds_a_missing_certificate_if_admin_conf_uses_a_token(worker_lab, lost):
    """With such a context, kubeadm itself lists no certificates."""
    do = f"tar -cPf /root/kept.tar {ADMIN} /etc/kubernetes/{lost}; rm /etc/kubernetes/{lost}\n"
    do += f"export KUBECONFIG={ADMIN}\n{EDITS['token-context']}"
    with changed(worker_lab, "m1", do, "tar -xPf /root/kept.tar; rm /root/kept.tar"):
        (row,) = worker_lab.run("verify", "KUBEADM-CERTS", "--json", code=1).data["results"]
    assert lost in row["failure"]["what"]


@pytest.mark.parametrize(
    ("binary", "checks"),
    [
        ("runc", ["CNI", "DNS"]),
        ("bridge", ["OBJECTS-DAEMONSET"]),
    ],
)
def test_verify_reports_a_missing_runc_or_cni_binary_as_the_only_root_cause(
    worker_lab, binary, checks
):
    """The cause names the file and the runtime's error, even if no runtime check is selected."""
    node = worker_lab.cluster_nodes[-1]
    path = worker_lab.script(node, f"PATH=/opt/cni/bin:$PATH; command -v {binary}").strip()
    with changed(worker_lab, node, f"mv {path} {path}.off", f"mv {path}.off {path}"):
        (cause,) = worker_lab.run("verify", *checks, "--json", code=1).data["causes"]
    assert (cause["component"], cause["nodes"]) == ("containerd", [node])
    assert f"{path} on {node} is missing" in cause["what"]
    stated = " ".join((cause["what"], *cause["evidence"]))
    assert f'"{binary}"' in stated.partition("Failed to create pod sandbox")[2]


@pytest.mark.parametrize("backend", ["docker", "paramiko", pytest.param("ansible", marks=VARIANT)])
def test_verify_suite_runs_under_plain_pytest(worker_lab, backend, tmp_path):
    """One check must fail. Of the two that pass, one uses testinfra's modules and one the probe."""
    lab = worker_lab
    options = {
        "docker": [f"--hosts=docker://{lab.machine('m1')}"],
        "paramiko": [
            f"--hosts=paramiko://root@{lab.addresses['m1']}",
            f"--ssh-identity-file={lab.state}/pki/ssh/id_ed25519",
        ],
        "ansible": ["--hosts=ansible://bootstrap"],
    }[backend]
    env = {
        **lab.cli.env,
        "ANSIBLE_CONFIG": f"{lab.state}/ansible.cfg",
        "PATH": f"{sys.prefix}/bin:{lab.cli.env['PATH']}",
    }
    argv = [sys.executable, "-m", "pytest", "--pyargs", "labtool.verify.suite", *options]
    selected = "ETCD-DATA or KUBELET-UNIT or ETCD-HEALTH"
    with changed(lab, "m1", "chmod 755 /var/lib/etcd", "chmod 700 /var/lib/etcd"):
        out = execute(*argv, "-k", selected, code=1, env=env, cwd=tmp_path).out
    assert "1 failed, 2 passed" in out
    assert "/var/lib/etcd on m1 has mode 0755" in out


@pytest.fixture
def topology(worker_lab, monkeypatch):
    """Let the test's own process connect to the lab."""
    monkeypatch.setenv("LABTOOL_HOME", str(worker_lab.cli.home))
    return Topology.from_dict(worker_lab.topology)


@contextmanager
def running_objects(topology, name):
    """Create one of verify's sets of test objects, and delete it afterwards."""
    with closing(CheckApi.for_lab(topology)) as api:
        cluster = Cluster(topology, api, [name])
        cluster.start()
        try:
            yield cluster
        finally:
            cluster.clean_up()


@pytest.mark.release("variant")
def test_udp_request_survives_a_pod_that_listens_late_and_a_lost_packet(worker_lab, topology):
    """The kernel refuses only the first few requests to a closed port, and drops the others."""
    with running_objects(topology, "probes") as cluster:
        request = ("probe-m1", cluster.address("probe-w1"))
        cluster.dial(*request, 8080)
        server = "/agnhost netexec --http-port=9080 --udp-port=9081"
        cluster.shell("probe-w1", f"(sleep 4; {server}) >/dev/null 2>&1 &")
        assert cluster.dial(*request, 9081, protocol="udp") == ["probe-w1"]
        with pytest.raises(NoResponse):
            cluster.dial(*request, 9082, protocol="udp")
        resources = cluster.ready_pod("probe-w1")["spec"]["containers"][0]["resources"]
        assert resources["requests"]["cpu"] == "250m"
        lost = parallel.start(worker_lab.script, "m1", LOSE_QUEUED_PACKET)
        until(lambda: "T" in worker_lab.script("m1", "ps -o stat= -C netpol"), 20, "a pause")
        assert cluster.dial(*request, 8081, protocol="udp") == ["probe-w1"]
        lost.result()


def test_requests_wait_for_a_server_to_listen_while_other_pods_start(topology):
    image = objects.agnhost(topology)
    script = "until [ -e /tmp/listen ]; do sleep 0.2; done; exec /agnhost netexec"
    late = objects.pod_spec(image, container_command=["sh", "-c", script])
    prompt = objects.pod_spec(image, *objects.NETEXEC)
    with running_objects(topology, "namespace") as cluster:
        cluster.wait_until_created()
        cluster.api.create(*objects.pod("client", prompt))
        cluster.api.create(*objects.pod("probe-w1", late))
        cluster.request("client", "hostname")
        requests = [
            parallel.start(cluster.dial, "client", cluster.address("probe-w1"), objects.HTTP),
            parallel.start(cluster.request, "probe-w1", "hostname"),
            parallel.start(kubelet_checks.test_port_forward, topology.node("w1"), cluster),
        ]
        for number in range(6):
            cluster.api.create(*objects.pod(f"other-{number}", prompt))
            time.sleep(LISTEN_SECONDS / 3)
        cluster.api.execute(f"{objects.CORE}/pods/probe-w1", ["touch", "/tmp/listen"])
        assert [request.exception() for request in requests] == [None, None, None]
        assert [request.result() for request in requests[:2]] == [["probe-w1"], "probe-w1"]


def test_api_requests_wait_longer_only_while_pods_start(topology):
    spec = objects.pod_spec(objects.agnhost(topology), *objects.NETEXEC)
    slow_command = "sleep 12; echo done"
    with running_objects(topology, "namespace") as cluster:
        cluster.wait_until_created()
        cluster.api.create(*objects.pod("slow", spec))
        assert cluster.shell("slow", slow_command) == ("done\n", "")
        time.sleep(QUIET_SECONDS)
        with pytest.raises(CheckFailed, match="API request timed out"):
            cluster.shell("slow", slow_command)


def test_token_check_survives_a_failed_update_of_the_signer(worker_lab, topology):
    path = "/api/v1/namespaces/kube-system/secrets?fieldSelector=type=bootstrap.kubernetes.io/token"
    with running_objects(topology, "namespace") as cluster:
        cluster.wait_until_created()
        tokens = len(cluster.api.items(path))
        with changed(worker_lab, "m1", REJECT_SIGNATURES, ACCEPT_SIGNATURES):
            check = parallel.start(kubeadm_checks.test_token, cluster)
            until(lambda: len(cluster.api.items(path)) > tokens, 10, "a new token")
            time.sleep(1)
            assert not check.done()
        assert check.exception() is None


def test_verify_checks_ports_that_extra_args_moved(labs):
    """Moved ports are checked at their new numbers."""
    lab = labs.create("1-node", "flags", *(f"--set=extra_args.{flag}" for flag in EXTRA_ARGS))
    ids = {row["id"] for row in lab.verified()}
    assert {f"V-PORTS-OPEN[m1:{port}]" for port in (11250, 11257, 11248, 10255)} <= ids
    assert {"V-KCM-HEALTHZ[m1]", "V-APISERVER-AUDIT-LOG[m1]"} <= ids
    rows = lab.cli.run("certs", "show", lab.name, "--json").data["certificates"]
    files = {port: row["path"] for row in rows for port in row["ports"]}
    assert (files[11250], files[11257]) == ("/var/lib/kubelet/pki/kubelet.crt", "")
    lab.delete()


@pytest.mark.release("variant")
def test_a_cluster_with_many_manual_customizations_passes_verify(labs):
    lab = labs.create("1-master-1-worker", "custom")
    inject(lab, customizations.BATCH)
    assert len(lab.verified()) > 200
    lab.delete()


@pytest.mark.release("variant")
def test_a_hardened_cluster_with_moved_ports_and_endpoints_passes_verify(labs):
    lab = labs.create("1-node", "hardened", customizations.HARDENED_OPTION)
    inject(lab, customizations.HARDENED)
    kubeconfig = lab.state / "pki" / "admin.conf"
    text = kubeconfig.read_text()
    direct = re.sub(r"server: \S+", f"server: https://{lab.addresses['m1']}:6443", text)
    assert direct != text
    kubeconfig.write_text(direct)
    report = lab.run("verify", "--json", code=None).data
    assert failure_messages(report) == {}
    assert len(report["results"]) > 150
    assert {note["level"] for note in report["notes"]} == {"note"}
    assert "`kubeadm join`" in str(report["notes"])
    assert "from 127.0.0.1 to 0.0.0.0" in str(report["notes"])
    assert lab.run("status", "--json").data["causes"] == []
    lab.delete()
