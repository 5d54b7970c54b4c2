"""`clone` and `rehearse`, on a kubeadm cluster that labtool reaches only over SSH."""

import json
import re
import shlex
import socket
import time

import pytest

from tests.helpers.e2e.accidents import Operator
from tests.helpers.e2e.harness import assert_no_trace, docker_cli, press_ctrl_c, until
from tests.helpers.e2e.inventories import SECRET, state
from tests.helpers.pinned import DEFAULT_MINOR, PREVIOUS, PREVIOUS_MINOR, patch_of

pytestmark = [pytest.mark.e2e, pytest.mark.kubeadm, pytest.mark.feature("rehearsal")]

TOKEN = "token-of-the-original"
# Audit, encryption and a token file, which kubeadm's configuration records; a patch of etcd; the
# Corefile and kube-proxy; a workload with a budget; RBAC, a CRD and a webhook.
RECORDED_CHANGES = rf"""
cd /etc/kubernetes
mkdir -p own patches /var/log/kubernetes
printf '%s\n' 'apiVersion: audit.k8s.io/v1' 'kind: Policy' 'rules: [level: None]' >own/audit.yaml
echo {TOKEN},robot,1 >own/tokens.csv
install -m 600 /dev/null own/encryption.yaml
cat >own/encryption.yaml <<END
apiVersion: apiserver.config.k8s.io/v1
kind: EncryptionConfiguration
resources:
- resources: [secrets]
  providers:
  - aescbc:
      keys:
      - name: first
        secret: {SECRET}
  - identity: {{}}
END
echo '[{{"op": "add", "path": "/spec/containers/0/command/-", "value": "--v=1"}}]' \
  >patches/kube-controller-manager+json.json
kubectl -n kube-system get configmap kubeadm-config -o jsonpath='{{.data.ClusterConfiguration}}' |
  sed '/^apiServer:/d' >/root/cluster.yaml
cat >>/root/cluster.yaml <<END
apiServer:
  extraArgs:
  - {{name: audit-policy-file, value: /own/audit.yaml}}
  - {{name: audit-log-path, value: /var/log/kubernetes/audit.log}}
  - {{name: encryption-provider-config, value: /own/encryption.yaml}}
  - {{name: token-auth-file, value: /own/tokens.csv}}
  extraVolumes:
  - {{name: own, hostPath: /etc/kubernetes/own, mountPath: /own, pathType: Directory}}
  - {{name: log, hostPath: /var/log/kubernetes, mountPath: /var/log/kubernetes}}
---
apiVersion: kubeadm.k8s.io/v1beta4
kind: InitConfiguration
patches: {{directory: /etc/kubernetes/patches}}
END
kubeadm init phase upload-config kubeadm --config /root/cluster.yaml
edit() {{ kubectl -n kube-system get configmap "$1" -o yaml | sed "$2" | kubectl replace -f -; }}
edit coredns 's/cache 30/cache 60/'
edit kube-proxy 's/masqueradeAll: false/masqueradeAll: true/'
kubectl create namespace shop
kubectl label namespace shop pod-security.kubernetes.io/enforce=baseline
kubectl -n shop create deployment web --replicas=2 \
  --image="$(kubeadm config images list --config /root/cluster.yaml | grep pause)"
kubectl -n shop create poddisruptionbudget web --selector=app=web --max-unavailable=2
kubectl -n shop create secret generic earlier --from-literal=a=kept
kubectl create clusterrolebinding ops --clusterrole=view --group=ops
kubectl apply -f - <<END
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {{name: widgets.example.test}}
spec:
  group: example.test
  scope: Cluster
  names: {{plural: widgets, kind: Widget}}
  versions:
  - name: v1
    served: true
    storage: true
    schema: {{openAPIV3Schema: {{type: object, x-kubernetes-preserve-unknown-fields: true}}}}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata: {{name: policy}}
webhooks:
- name: policy.example.test
  admissionReviewVersions: [v1]
  sideEffects: None
  clientConfig: {{url: "https://127.0.0.1:9/"}}
  rules:
  - {{apiGroups: [example.test], apiVersions: [v1], operations: [DELETE], resources: [widgets]}}
END
kubectl wait --for=condition=Established crd/widgets.example.test
echo '{{apiVersion: example.test/v1, kind: Widget, metadata: {{name: big}}, text: TEXT}}' |
  sed "s/TEXT/$(head -c 50000 /dev/zero | tr '\0' x)/" | kubectl create -f -
kubeadm init phase control-plane all --config /root/cluster.yaml
"""
UNRECORDED_CHANGE = r"sed -i 's/^    - kube-scheduler$/&\n    - --v=3/' manifests/*scheduler.yaml"
WORKER_CHANGES = r"""
echo KUBELET_EXTRA_ARGS=--max-pods=150 >/etc/default/kubelet
sed -i 's/^  snapshotter = .*/&\n  max_concurrent_downloads = 7/' /etc/containerd/config.toml
systemctl restart containerd kubelet
"""
CORRECTION = r"""
kubectl -n kube-system get configmap kubeadm-config -o yaml |
  sed 's/^    scheduler: {}/    scheduler: {extraArgs: [{name: v, value: "3"}]}/' |
  kubectl replace -f -
"""
PROCESSES = "for name in $*; do xargs -0 -n1 </proc/$(pidof $name)/cmdline | sort; done"


@pytest.fixture(scope="module")
def original(labs):
    lab = labs.create("1-master-1-worker", "original", "--stock", "--kubernetes", PREVIOUS_MINOR)
    lab.script("w1", WORKER_CHANGES)
    lab.script("m1", RECORDED_CHANGES + UNRECORDED_CHANGE)
    running = "pgrep -f '^kube-api.*token-auth' && pgrep -f '^kube-scheduler.*--v=3'"
    until(lambda: lab.on("m1", "sh", "-c", running, code=None).code == 0, 120, "the edits apply")
    yield lab
    lab.delete()


@pytest.fixture(scope="module")
def terminal(original, tmp_path_factory):
    directory = tmp_path_factory.mktemp("operator")
    operator = Operator(original, directory, over_ssh=True)
    # Until its clients have reconnected, a healthy cluster can still lose the kubernetes Service.
    uptime = "ps -o etimes= -p $(pidof -s kube-apiserver) || echo 0"
    until(lambda: int(original.script("m1", uptime)) > 120, 300, "the API server has settled")
    operator.wait_until_healthy(180)
    return operator, directory


@pytest.fixture
def copy(labs, terminal):
    """The name of a copy, which is in the operator's own state directory."""
    name = labs.name("copy")
    yield name
    terminal[0].paste(f"labtool delete {name} --yes --delete-saves", code=None)


def settled_state(lab):
    """Wait until the controllers have reacted to the restart of the control plane."""
    lab.script("m1", "kubectl -n kube-system wait --for=condition=Ready pods --all --timeout=100s")
    before = None
    while before != (before := state(lab)):
        time.sleep(20)
    return before


def on_copy(name, node, script):
    return docker_cli("exec", f"{name}-{node}", "sh", "-euc", script).out


def record_packets(container, expression):
    capture = shlex.join(["tcpdump", "-nli", "eth0", expression])
    docker_cli("exec", "-d", container, "sh", "-c", f"timeout 120 {capture} >/run/packets 2>&1")
    read = ("exec", container, "cat", "/run/packets")
    until(lambda: "listening on" in docker_cli(*read, code=None).out, 20, "tcpdump runs")
    return lambda: [line for line in docker_cli(*read).out.splitlines() if " IP" in line]


def test_copy_has_the_changes_but_neither_credentials_nor_a_way_out(original, terminal, copy):
    operator, directory = terminal
    original.etcdctl("m1", "snapshot", "save", "/root/etcd.db")
    docker_cli("cp", f"{original.machine('m1')}:/root/etcd.db", str(directory / "etcd.db"))
    host, before = original.topology["gateway"], settled_state(original)

    options = f"--name={copy}", f"--allow={host}", "--snapshot=etcd.db", "--json"
    result = operator.run("clone", *options, timeout=900)

    assert result.code == 0, result
    assert state(original) == before
    assert not [text for text in result.data["differences"] if "for the copy" in text]
    topology = json.loads(next(directory.rglob(f"labs/{copy}/topology.json")).read_text())
    prefixes = [lab["gateway"].removesuffix("1") for lab in (original.topology, topology)]
    control_plane = "etcd kube-apiserver kube-controller-manager kube-scheduler kubelet"
    for node, names in (("m1", control_plane), ("w1", "kubelet")):
        script = f"set -- {names}; {PROCESSES}"
        assert on_copy(copy, node, script) == original.script(node, script).replace(*prefixes)
    assert "max_concurrent_downloads = 7" in on_copy(copy, "w1", "containerd config dump")
    assert "cache 60" in on_copy(copy, "m1", "kubectl -n kube-system get cm coredns -o yaml")
    objects = "pdb/web deployment/web clusterrolebinding/ops validatingwebhookconfiguration/policy"
    assert "2/2" in on_copy(copy, "m1", f"kubectl -n shop get {objects}")
    assert on_copy(copy, "m1", "kubectl get widget big -o jsonpath={.text}") == "x" * 50000
    assert not on_copy(copy, "m1", "kubectl -n shop get secrets -o name")
    keys = original.script("m1", "sed -sn 2p /etc/kubernetes/pki/*.key").split()
    patterns = " ".join(f"-e {shlex.quote(text)}" for text in (TOKEN, SECRET, *keys))
    assert not on_copy(copy, "m1", f"grep -rlF {patterns} /etc /var/lib/etcd || true")

    subnet, gateway = original.topology["subnet"], topology["gateway"]
    responses = "src port 53 or icmp[icmptype] == icmp-unreach"  # to the original's own queries
    from_outside = f"ip and (src host {host} or not src net {subnet}) and not ({responses})"
    received = [record_packets(original.machine(n), from_outside) for n in original.addresses]
    leaving = f"ip and (dst host {gateway} or not dst net {topology['subnet']})"
    sent = [record_packets(f"{copy}-{node}", leaving) for node in ("m1", "w1")]
    with socket.create_server((host, 0)) as allowed, socket.create_server((gateway, 0)) as blocked:
        servers = [f"{address}/22" for address in original.addresses.values()]
        servers += [f"{gateway}/{blocked.getsockname()[1]}", f"{host}/{allowed.getsockname()[1]}"]
        connect = 'timeout 3 bash -c ": </dev/tcp/$to" 2>&- && echo $to'
        attempts = f"for to in {' '.join(servers)}; do {connect}; done; getent hosts a.test || true"
        in_pod = f"nsenter -n -t $(pidof -s coredns || echo 1) sh -c {shlex.quote(attempts)}"
        for node in ("m1", "w1"):
            assert on_copy(copy, node, f"{attempts}; {in_pod}").split() == [servers[-1]] * 2
    time.sleep(2)
    assert [packet for packets in received for packet in packets()] == []
    destinations = {re.search(r"> ([\d.]+)\.\d+:", p)[1] for packets in sent for p in packets()}
    assert destinations == {host}


@pytest.mark.heavy
def test_rehearsal_finds_a_lost_setting_and_its_runbook_upgrades_the_original(
    original, terminal, copy
):
    operator, directory = terminal
    first = operator.run(
        "rehearse", f"--name={copy}", f"--to={DEFAULT_MINOR}", "--json", timeout=2400
    )

    assert first.code == 1, first
    (step,) = first.data["steps"]
    (lost,) = step["lost_settings"]
    assert "--v=3 was removed from /etc/kubernetes/manifests/kube-scheduler.yaml on m1" in lost
    assert (step["failure"], step["regressions"], first.data["runbook"]) == ("", {}, None)
    assert 0 < step["availability"]["failed"] < step["availability"]["requests"]
    assert [f["severity"] for f in first.data["check"]["findings"]].count("blocker") == 1

    load, again = re.search(r"next: (.*), make your corrections.*: (.*)", first.err).groups()
    assert "has already run" in operator.paste(again, code=2).err
    operator.paste(f"{load} --yes")
    on_copy(copy, "m1", CORRECTION)
    second = operator.paste(f"{again} --json", timeout=2400).data
    assert second["health"] == "healthy"
    assert "scheduler" in second["corrections"][0]
    operator.paste(f"labtool delete {copy} --yes --delete-saves")

    original.script("m1", CORRECTION)
    original.cli.run("packages", "add", original.name, DEFAULT_MINOR, timeout=900)
    upgrade, way_back = (directory / "rehearsal/runbook.md").read_text().split("## The way back")
    *blocks, status = blocks_of(upgrade)
    for block in blocks:
        assert operator.paste(block).out.endswith("OK\n")
    until(lambda: not operator.paste(status, code=None).code, 120, "the cluster is healthy")
    assert_runs(original, patch_of(DEFAULT_MINOR))
    original.verified()
    assert "--v=3" in original.script("m1", f"set -- kube-scheduler; {PROCESSES}")

    restore, recover, clean_up = blocks_of(way_back)
    assert operator.paste(restore).out.endswith("OK\n")
    until(lambda: versions(original, code=None) == {PREVIOUS}, 240, "the old version runs")
    runbook = operator.paste(f"{recover.strip()} --json").data
    for stage in runbook["stages"]:
        operator.paste(stage["script"])
    until(lambda: not operator.paste(status, code=None).code, 300, "the cluster is healthy")
    assert_runs(original, PREVIOUS)
    assert operator.paste(clean_up).out.endswith("OK\n")
    assert not original.script("m1", "find /root -name 'labtool-upgrade-*'")
    rows = original.run("verify", "--json", code=1).data["results"]
    # etcd keeps its version on the way back.
    assert [row["id"] for row in rows if row["failure"]] == ["V-ETCD-VERSION[m1]"]


def blocks_of(markdown):
    return re.findall(r"(?s)```sh\n(.*?\n)```", markdown)


def versions(lab, code=0):
    query = "kubectl version -o json; kubectl get nodes -o json"
    return set(re.findall(r'"(?:git|kubelet)Version": "(.*)"', lab.script("m1", query, code=code)))


def assert_runs(lab, version):
    assert versions(lab) == {version}
    secret = "kubectl -n shop get secret earlier --template='{{.data.a | base64decode}}'"
    assert lab.script("m1", secret) == "kept"


def test_copy_of_a_saved_cluster_with_external_etcd_passes_verify(labs, tmp_path):
    lab = labs.create(
        "2-master-1-etcd", "external", "--stock", "--set=extra_args.etcd.max-txn-ops=256"
    )
    lab.run("status", f"--save={tmp_path}/cluster.json")
    lab.delete()
    name = labs.name("external-copy")
    clone = "clone", f"--from={tmp_path}/cluster.json", f"--name={name}"

    assert "if you trust the author" in lab.cli.run(*clone, code=2).err
    job = lab.cli.start(*clone, "--yes", log=tmp_path / "log")
    is_running = "exec", f"{name}-m1", "pidof", "kube-apiserver"
    until(lambda: not docker_cli(*is_running, code=None).code, 300, "kubeadm has begun")
    assert press_ctrl_c(job)
    lab.cli.run("delete", name, "--yes")
    assert_no_trace(lab.cli, name)

    result = lab.cli.run(*clone, "--yes", "--json", timeout=900)

    measured = [text for text in result.data["differences"] if "for the copy" in text]
    assert all("controlPlaneEndpoint" in text for text in measured)
    assert "--max-txn-ops=256" in on_copy(name, "e1", f"set -- etcd; {PROCESSES}")
    lab.cli.run("verify", name, timeout=900)
    assert "already exists" in lab.cli.run(*clone, "--yes", code=2).err
    lab.cli.run("delete", name, "--yes")
