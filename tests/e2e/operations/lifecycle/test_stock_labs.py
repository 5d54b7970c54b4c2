"""Stock labs, in which labtool runs kubeadm with its default settings."""

import json
import re
import signal
import time

import httpx2
import pytest
import yaml

from tests.helpers.e2e.harness import AGNHOST, RELEASE, docker_cli, execute, press_ctrl_c, until
from tests.helpers.e2e.kubeadm import FLANNEL, eventually, install, ssh
from tests.helpers.pinned import PREVIOUS_MINOR

pytestmark = [pytest.mark.e2e, pytest.mark.kubeadm, pytest.mark.feature("stock-labs")]

CONTROL_PLANE, WORKER = NODES = ("controlplane", "node01")
NAMES = ("--node-names", ",".join(NODES))
RBAC = "clusterroles,clusterrolebindings,roles,rolebindings,serviceaccounts"
WORKLOADS = "deployments,daemonsets,services,configmaps"
# The names of the worker's Events have the same form as a token.
TOKEN = re.compile(rf"\b(?!{WORKER})[a-z0-9]{{6}}\.[a-z0-9]{{16}}\b")
# Prints a node's files with their modes, then the contents of those that hold no keys.
FILES = r"""
find /etc/kubernetes /var/lib/kubelet/pki /var/lib/kubelet/*.yaml /var/lib/kubelet/*.env \
  -type f -printf '%p %m\n' | sed -E 's/-20[0-9-]+\.pem/.pem/'
for file in /etc/kubernetes/manifests/* /var/lib/kubelet/*.yaml /var/lib/kubelet/*.env; do
  [ ! -f $file ] || grep -nH '' $file
done
grep -H server: /etc/kubernetes/*.conf | grep -v resolv.conf
for file in $(find /etc/kubernetes/pki -name '*.crt'); do
  echo $file $(openssl x509 -in $file -noout -subject -ext subjectAltName,extendedKeyUsage)
done
echo kubelet $(tr '\0' ' ' </proc/$(pgrep -x kubelet)/cmdline)
"""


@pytest.fixture(scope="module")
def lab(labs):
    options = ("--stock", *NAMES, "--addon", "storage", "--set", "ports=0:30080")
    created = labs.create("1-master-1-worker", "stock", *options, timeout=900)
    yield created
    created.delete()


def facts(lab):
    """Return a cluster's flags, files and objects as lines, with node names for addresses."""
    lines = [f"{node} {line}" for node in NODES for line in lab.script(node, FILES).splitlines()]
    for item in lab.kubectl("get", f"{RBAC},{WORKLOADS}", "-A", "-o", "json").data["items"]:
        metadata = item.pop("metadata")
        name = f"{item['kind']} {metadata.get('namespace', '')}/{metadata['name']}"
        item.pop("status", None)
        if re.search("/(kube-root-ca.crt|cluster-info|extension-apiserver-authentication)$", name):
            item = {}  # noqa: PLW2901 - these hold certificates
        texts = {**item.pop("data", {}), "": yaml.safe_dump(item)}
        lines += [f"{name} {key} {x}" for key, text in texts.items() for x in text.splitlines()]
    for node in lab.kubectl("get", "nodes", "-o", "json").data["items"]:
        lines.append(json.dumps([node["metadata"]["labels"], node["spec"].get("taints")]))
    text = "\n".join(lines)
    for name, address in lab.addresses.items():
        text = re.sub(rf"{re.escape(address)}\b", f"<{name}>", text)
    return set(text.splitlines())


@pytest.mark.release("variant")
def test_cluster_equals_one_that_kubeadm_built_by_hand(labs):
    stock = labs.create("1-master-1-worker", "auto", "--stock", *NAMES, timeout=900)
    automatic = facts(stock)
    stock.delete()
    # The proxy mode only selects the backend in the Flannel manifest.
    blank = labs.create("1-master-1-worker", "hand", "--blank", "--proxy-mode", "iptables", *NAMES)
    printed = ssh(
        blank,
        CONTROL_PLANE,
        f"kubeadm init --pod-network-cidr {blank.topology['pod_cidr']} "
        f"--kubernetes-version {RELEASE.kubernetes}\n"
        f"kubectl --kubeconfig /etc/kubernetes/admin.conf apply -f {FLANNEL}",
    )
    ssh(blank, WORKER, re.findall(r"kubeadm join .*", printed.replace("\\\n", ""))[-1])
    blank.kubectl("wait", "--for=create", f"node/{WORKER}", "--timeout=90s")
    blank.kubectl("wait", "--for=condition=Ready", "nodes", "--all", "--timeout=4m")
    blank.kubectl("-n", "kube-system", "rollout", "status", "deployment/coredns", "--timeout=4m")
    by_hand = facts(blank)
    blank.delete()
    assert len(by_hand) > 1000
    assert by_hand - automatic == set()
    # docs/learn/kubeadm.md lists these additions: the policy agent, and Flannel's API address.
    added = {x for x in automatic - by_hand if "kube-network-policies" not in x}
    assert all(x.startswith("DaemonSet kube-flannel/") for x in added), added
    assert len(added) == 4, added


def test_rehearsal_of_its_configuration_has_no_warning(lab, tmp_path):
    names = ("kubeadm-config", "kubelet-config", "kube-proxy")
    dump = lab.kubectl("-n", "kube-system", "get", "configmap", *names, "-o", "yaml").out
    (file := tmp_path / "cluster.yaml").write_text(dump)
    result = lab.cli.run("create", "-f", str(file), "--name", "rehearsal", "--dry-run", "--json")
    assert result.err == ""
    assert not [line for line in result.data["settings"] if "_config." in line]


def test_nodes_have_what_courses_assume(lab):
    for node in NODES:
        assert ssh(lab, node, "bash -ic 'k get nodes -o name' 2>/dev/null").split() == [
            f"node/{name}" for name in NODES
        ]
    assert ssh(lab, CONTROL_PLANE, f"ssh {WORKER} hostname") == f"{WORKER}\n"
    assert lab.voters(CONTROL_PLANE) == {CONTROL_PLANE}
    assert "(default)" in lab.kubectl("get", "storageclass").out
    kubeconfig = lab.cli.home / "published.conf"
    kubeconfig.write_text(lab.run("kubeconfig", "--print").out)
    assert "https://127.0.0.1:" in kubeconfig.read_text()
    assert lab.kubectl("--kubeconfig", str(kubeconfig), "get", "--raw", "/readyz").out == "ok"


def test_published_port_and_loaded_image_work(lab, local_image):
    lab.cli.run("image", "load", lab.name, local_image)
    lab.kubectl("run", "own", f"--image={local_image}")
    lab.kubectl("run", "web", f"--image={AGNHOST}", "--labels=app=web", "--", "netexec")
    lab.kubectl("create", "service", "nodeport", "web", "--tcp=8080", "--node-port=30080")
    lab.await_condition("Ready", "pod/own")
    url = f"http://127.0.0.1:{lab.topology['spec']['ports'][0]['host_port']}/hostname"
    curl = ("curl", "--silent", "--noproxy", "*", "--max-time", "3", url)
    until(lambda: execute(*curl, code=None).out == "web", 60, "the published port")
    lab.kubectl("delete", "pod/own", "pod/web", "service/web", "--now")


def test_web_ui_reads_the_cluster(lab, tmp_path):
    with (tmp_path / "url").open("wb") as out:
        job = lab.cli.start("ui", lab.name, "--no-browser", log=tmp_path / "log", out=out)
    try:
        url, _, token = until((tmp_path / "url").read_text, 60, "the URL").strip().partition("#")
        headers = {"Authorization": f"Bearer {token.rpartition('=')[2]}"}
        with httpx2.Client(base_url=url, headers=headers, trust_env=False, timeout=60) as ui:
            for path in ("cluster/snapshot", "dashboard/list?resource=nodes&namespace="):
                assert WORKER in ui.get(f"api/{path}").raise_for_status().text
    finally:
        assert press_ctrl_c(job) == 0


def test_no_token_is_logged_and_only_kubeadms_own_remains(lab):
    logs = [path.read_text() for path in (lab.state / "logs").iterdir() if path.is_file()]
    logs += [lab.created.err, *(lab.script(node, "journalctl -o cat") for node in NODES)]
    assert not any(TOKEN.search(text) for text in logs)
    (token,) = lab.script(CONTROL_PLANE, "kubeadm token list").splitlines()[1:]
    assert "The default bootstrap token" in token


def test_verify_and_status_pass_and_create_changes_nothing(lab):
    before = lab.fingerprint()
    assert "0 changed" in lab.create().err
    for command in ("node add {} worker", "certs renew {}", "upgrade {}"):
        assert "--stock" in lab.cli.run(*command.format(lab.name).split(), code=2).err
    assert "stock" in lab.cli.run("addon", "add", lab.name, "cloud-controller", code=2).err
    assert lab.fingerprint() == before
    assert lab.run("status", "--json").data["causes"] == []
    assert lab.run("diff", "--json").data["differences"] == []
    assert any(row["id"].startswith("V-NETPOL") for row in lab.verified())


def test_trace_marks_only_admission_as_missing(lab):
    steps = {step["id"]: step for step in lab.run("trace", "--deployment", "--json").data["steps"]}
    assert [name for name, step in steps.items() if step["state"] != "observed"] == ["admission"]
    in_order = ("etcd", "deployment-controller", "replicaset-controller", "binding", "status")
    revisions = [steps[name]["revision"] for name in (*in_order, "endpoints")]
    assert revisions == sorted(set(revisions))


@pytest.mark.release("variant")
def test_commands_work_after_kubeadm_token_and_certs(lab):
    ssh(lab, WORKER, "kubeadm reset -f")
    lab.kubectl("delete", "node", WORKER)
    ssh(lab, WORKER, ssh(lab, CONTROL_PLANE, "kubeadm token create --print-join-command"))
    serial = "openssl s_client -connect localhost:6443 </dev/null | openssl x509 -noout -serial"
    before = lab.script(CONTROL_PLANE, serial)
    ssh(lab, CONTROL_PLANE, "kubeadm certs renew all; kubeadm certs check-expiration")
    lab.run("stop")
    lab.run("start")
    assert lab.script(CONTROL_PLANE, serial) != before
    lab.verified("PKI", "KUBEADM", "APISERVER", "KUBELET", "DNS")


@pytest.mark.release("variant")
def test_load_resets_a_destroyed_cluster(lab):
    lab.kubectl("create", "configmap", "saved")
    lab.run("save", "clean")
    # The second cluster has other CAs, which labtool copies as soon as a command runs.
    for node in NODES:
        ssh(lab, node, "kubeadm reset -f")
    lab.create(timeout=900)
    lab.kubectl("get", "configmap", "saved", code=1)
    lab.run("load", "clean", "--yes")
    lab.kubectl("get", "configmap", "saved")
    lab.run_pod("after-load")
    lab.remove_pod("after-load")
    lab.run("status")


@pytest.mark.release("variant")
def test_create_joins_a_removed_worker_but_keeps_the_data_of_a_removed_control_plane(lab):
    lab.run("save", "whole")
    docker_cli("rm", "--force", lab.machine(WORKER))
    lab.create(timeout=900)
    assert lab.ready_nodes() == {*NODES}
    docker_cli("rm", "--force", lab.machine(CONTROL_PLANE))
    assert "labtool load" in " ".join(lab.create(code=1).err.split())
    lab.script(CONTROL_PLANE, "test -d /var/lib/etcd/member")
    lab.run("load", "whole", "--yes")


@pytest.mark.release("variant")
def test_interrupted_create_resumes_and_a_single_node_runs_pods(labs, tmp_path):
    name = labs.name("resume")
    job = labs.cli.start("create", "1-node", "--stock", "--name", name, log=tmp_path / "log")

    def init_is_under_way():
        time.sleep(0.5)
        test = ("test", "-e", "/etc/kubernetes/manifests/kube-apiserver.yaml")
        return execute("docker", "exec", f"{name}-m1", *test, code=None).code == 0

    until(init_is_under_way, 300, "kubeadm init")
    job.send_signal(signal.SIGINT)
    assert job.wait(60) == 130
    docker_cli("kill", f"{name}-m1")  # kubeadm would otherwise finish by itself
    lab = labs.create("1-node", "resume", "--stock", timeout=900)
    lab.run_pod("untainted")
    lab.delete()


@pytest.mark.release("variant")
def test_highly_available_stock_lab(labs):
    lab = labs.create("3-master-1-worker", "stock-ha", "--stock", timeout=1800)
    assert lab.voters("m3") == {"m1", "m2", "m3"}
    lab.verified()
    assert "0 changed" in lab.create().err
    ssh(lab, "m3", "kubeadm reset -f")
    lab.create(timeout=900)
    assert len(lab.healthy_members("m1")) == 3
    lab.run("save", "joined")
    lab.run("load", "joined", "--yes", timeout=900)
    lab.run("status")
    lab.delete()


@pytest.mark.heavy
@pytest.mark.release("variant")
def test_default_drill_passes_on_a_stock_lab_and_keeps_kubeadms_files(labs):
    lab = labs.create("3-master", "stock-drill", "--stock", timeout=1800)
    digests = "cd /etc/kubernetes; sha256sum manifests/* pki/etcd/*"
    before = [lab.script(node, digests) for node in lab.cluster_nodes]
    result = lab.cli.run("etcd", "drill", lab.name, "--json", timeout=1800)
    for node in ("m1", "m2", "m3"):  # without the retries of `verify`
        kubectl = f"kubectl --kubeconfig /etc/kubernetes/admin.conf --server https://{node}:6443"
        assert lab.script(node, f"{kubectl} get --raw /readyz").strip() == "ok"
    assert "Skipping replace-member, restore-snapshot, renew-certificates" in result.err
    assert [f["fault"] for f in result.data["faults"]] == [f"X{n}" for n in (*range(1, 10), 11, 14)]
    assert {f["fault"]: f["no_effect"] for f in result.data["faults"] if f["no_effect"]} == {}
    assert [lab.script(node, digests) for node in lab.cluster_nodes] == before
    lab.verified()
    lab.delete()


@pytest.mark.release("variant")
def test_commands_work_after_kubeadm_upgrade(labs):
    new, options = RELEASE.kubernetes, ("--stock", "--kubernetes", PREVIOUS_MINOR)
    lab = labs.create("1-master-1-worker", "stock-up", *options, timeout=3600)
    lab.cli.run("packages", "add", lab.name, new, timeout=900)
    for node, step in (("m1", f"apply --yes {new}"), ("w1", "node")):
        install(lab, node, "kubeadm")
        ssh(lab, node, f"kubeadm upgrade {step}")
        install(lab, node, "kubelet", "kubectl")
        ssh(lab, node, "systemctl daemon-reload; systemctl restart kubelet")
        version = f"--for=jsonpath={{.status.nodeInfo.kubeletVersion}}={new}"
        # A kubelet of a new minor version can recreate the static pods, which interrupts the API.
        eventually(lab, f"kubectl wait {version} node/{node} --timeout=1m")
    lab.create(timeout=900)
    assert f"Kubernetes {new}" in lab.run("status").out
    lab.verified()
    lab.run("trace")
    lab.cli.run("addon", "add", lab.name, "storage", timeout=900)
    lab.run("save", "upgraded")
    lab.run("load", "upgraded", "--yes")
    assert lab.kubectl("version", "-o", "json").data["serverVersion"]["gitVersion"] == new
    assert lab.script("w1", "kubelet --version").split() == ["Kubernetes", new]
    lab.delete()
