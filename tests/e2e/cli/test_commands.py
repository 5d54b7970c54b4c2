"""Tests the output and exit codes of the everyday commands on a real lab."""

from __future__ import annotations

import json
import re
from pathlib import Path

import pytest
import yaml

from labtool.provision.host import owners
from tests.helpers.e2e.breaks.shell import PRELUDE
from tests.helpers.e2e.harness import AGNHOST, RELEASE, Lab, docker_cli, execute, until

pytestmark = [pytest.mark.e2e, pytest.mark.feature("basic-topologies")]

USER_KUBECONFIG = """\
# my own remarks
apiVersion: v1
kind: Config
preferences: {}
clusters:
- name: work
  cluster: {server: "https://10.1.2.3:6443", insecure-skip-tls-verify: true}
- cluster:
    server: https://10.9.9.9:6443
  name: home
users:
- {name: me, user: {token: '0123456789'}}
contexts:
- {name: work, context: {cluster: work, user: me, namespace: prod}}
- {name: home, context: {cluster: home, user: me}}
current-context: work
"""


# -- list, status, ports --------------------------------------------------------------


@pytest.mark.nodes
def test_list_command_prints_the_lab_as_json_and_as_a_table(ha_lab: Lab) -> None:
    row = next(r for r in ha_lab.cli.run("list", "--json").data if r["name"] == ha_lab.name)
    topology = ha_lab.topology
    assert row == {
        "name": ha_lab.name,
        "state": "running",
        "nodes": 4,
        "kubernetes": RELEASE.kubernetes,
        "subnet": topology["subnet"],
        "api": f"https://127.0.0.1:{topology['api_port']}",
        "saves": [],
        "unfinished": [],
        "owner": owners.current_user(),
    }
    table = ha_lab.cli.run("list").out
    assert re.search(rf"{ha_lab.name}\s+running\s+4", table)


@pytest.mark.core
def test_status_command_reports_container_and_node_states(ha_lab: Lab) -> None:
    status = ha_lab.run("status", "--json").data
    assert (status["lab"], status["state"], status["api"]) == (ha_lab.name, "running", "ready")
    states = {r["node"]: (r["role"], r["machine"], r["kubernetes"]) for r in status["nodes"]}
    assert states == {
        "lb1": ("load balancer", "running", "-"),
        **dict.fromkeys(ha_lab.cluster_nodes, ("master", "running", "Ready")),
    }
    assert {r["node"]: r["address"] for r in status["nodes"]} == ha_lab.addresses
    assert "Ready" in ha_lab.run("status").out


@pytest.mark.nodes
def test_ports_command_lists_only_tcp_ports_that_are_listening(ha_lab: Lab) -> None:
    rows = ha_lab.run("ports", "--json").data
    assert {"node", "component", "port", "listens on"} <= set(rows[0])
    for node in ha_lab.addresses:
        reported = {
            r["port"].split("/")[0] for r in rows if r["node"] == node and "/tcp" in r["port"]
        }
        listening = ha_lab.script(node, "ss -Hltn | awk '{print $4}'").split()
        assert reported - {"any"} <= {address.rpartition(":")[2] for address in listening}
    table = ha_lab.run("ports").out.splitlines()
    assert len(table) == len(rows) + 1
    assert any(line.split()[:3] == ["m1", "kube-apiserver", "6443/tcp"] for line in table)


# -- kubectl, kubeconfig --------------------------------------------------------------


@pytest.mark.core
def test_kubectl_matches_the_lab_version_and_passes_through_io(ha_lab: Lab) -> None:
    version = ha_lab.kubectl("version", "-o", "json").data
    assert version["clientVersion"]["gitVersion"] == RELEASE.kubernetes
    assert version["serverVersion"]["gitVersion"] == RELEASE.kubernetes
    assert ha_lab.kubectl("get", "pod", "no-such-pod", code=1).out == ""
    piped = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: piped}\n"
    ha_lab.kubectl("apply", "-f", "-", stdin=piped)
    assert ha_lab.kubectl("delete", "cm", "piped", "-o", "name").out == "configmap/piped\n"


@pytest.mark.certs
def test_kubeconfig_merge_preserves_the_users_entries(ha_lab: Lab, tmp_path: Path) -> None:
    """The merged file gets mode 0600, and no lock file is left."""
    config = tmp_path / "config"
    config.write_text(USER_KUBECONFIG, encoding="utf-8")
    config.chmod(0o644)
    env = {"KUBECONFIG": str(config)}
    ha_lab.run("kubeconfig", env=env)
    merged, original = (
        yaml.safe_load(config.read_text(encoding="utf-8")),
        yaml.safe_load(USER_KUBECONFIG),
    )
    for section in ("clusters", "users", "contexts"):
        assert merged[section][:-1] == original[section]
        assert merged[section][-1]["name"] == f"labtool-{ha_lab.name}"
    assert merged["current-context"] == f"labtool-{ha_lab.name}"
    assert "token: '0123456789'" in config.read_text(encoding="utf-8")
    assert config.stat().st_mode & 0o777 == 0o600
    assert [p.name for p in tmp_path.iterdir()] == ["config"]
    nodes = execute("kubectl", "--kubeconfig", str(config), "get", "nodes", "-o", "name")
    assert set(nodes.out.split()) == {f"node/{n}" for n in ha_lab.cluster_nodes}


@pytest.mark.certs
def test_printed_kubeconfig_works_with_kubectl(ha_lab: Lab, tmp_path: Path) -> None:
    """`--print` writes only the kubeconfig to stdout, and changes no file."""
    before = ha_lab.cli.kubeconfig.read_text(encoding="utf-8")
    printed = ha_lab.run("kubeconfig", "--print")
    config = tmp_path / "printed"
    config.write_text(printed.out, encoding="utf-8")
    assert ha_lab.cli.kubeconfig.read_text(encoding="utf-8") == before
    identity = execute("kubectl", "--kubeconfig", str(config), "auth", "whoami", "-o", "json").data
    assert "kubeadm:cluster-admins" in identity["status"]["userInfo"]["groups"]


# -- shell, logs ----------------------------------------------------------------------


@pytest.mark.core
def test_shell_runs_a_command_with_its_stdin_and_exit_code(ha_lab: Lab) -> None:
    assert ha_lab.run("shell", "m2", "--", "hostname").out == "m2\n"
    assert ha_lab.run("shell", "m2", "--", "sh", "-c", "exit 7", code=7).out == ""
    assert ha_lab.run("shell", "m1", "--", "cat", stdin="from here").out == "from here"
    result = ha_lab.run("shell", "m1", stdin="kubectl get nodes -o name; crictl ps -q | wc -l\n")
    assert "node/m3" in result.out
    unknown = ha_lab.run("shell", "m9", "--", "true", code=None)
    assert unknown.code in {1, 2}
    assert "m1" in unknown.err


@pytest.mark.nodes
@pytest.mark.parametrize(
    ("component", "pattern"),
    [
        ("etcd", '"level"'),
        ("kube-apiserver", "."),
        ("kube-controller-manager", "."),
        ("kube-scheduler", "."),
        ("kubelet", "kubelet"),
        ("containerd", "containerd"),
        ("kube-proxy", "."),
        ("flannel", "."),
        ("audit", '"kind":"Event"'),
    ],
)
def test_logs_command_prints_the_last_lines_of_a_component(
    ha_lab: Lab, component: str, pattern: str
) -> None:
    output = ha_lab.run("logs", "m2", component, "-n", "5").out
    assert re.search(pattern, output)
    assert 1 <= len(output.splitlines()) <= 5


@pytest.mark.nodes
def test_logs_command_works_while_the_api_is_down(small_lab: Lab) -> None:
    """The logs are read directly from the node."""
    manifest = "/etc/kubernetes/manifests/kube-apiserver.yaml"
    with small_lab.broken():
        small_lab.on("m1", "rm", manifest)
        assert small_lab.run("logs", "m1", "kube-apiserver", "-n", "3").out
        rejected = small_lab.run("logs", "m1", "no-such-thing", code=2)
        assert "kube-apiserver" in rejected.err


# -- TLS to the kubelet ---------------------------------------------------------------


@pytest.mark.certs
def test_kubectl_logs_and_exec_verify_the_kubelet(ha_lab: Lab) -> None:
    """The cluster CA signs the kubelet's serving certificate, and the API server verifies it."""
    pod = "spoken-to"
    ha_lab.kubectl("run", pod, f"--image={AGNHOST}", "--restart=Never", "--", "netexec")
    ha_lab.await_condition("Ready", f"pod/{pod}")
    assert "Started HTTP server" in ha_lab.kubectl("logs", pod).out
    assert "Usage" in ha_lab.kubectl("exec", pod, "--", "/agnhost", "help").out
    ha_lab.remove_pod(pod)
    assert "--kubelet-certificate-authority=/etc/kubernetes/pki/ca.crt" in ha_lab.script(
        "m1", "cat /etc/kubernetes/manifests/kube-apiserver.yaml"
    )
    for node in ha_lab.cluster_nodes:
        url = f"https://{ha_lab.addresses[node]}:10250/healthz"
        curl = f"curl -s -o /dev/null -w '%{{http_code}}' --cacert /etc/kubernetes/pki/ca.crt {url}"
        assert ha_lab.script("m1", curl) == "401"


@pytest.mark.certs
@pytest.mark.release("variant")
def test_kubectl_logs_rejects_a_kubelet_with_a_self_signed_certificate(small_lab: Lab) -> None:
    pod = "not-believed"
    small_lab.run_pod(pod)
    with small_lab.broken():
        small_lab.script(
            "m1",
            """
            cd /var/lib/kubelet/pki
            openssl req -x509 -newkey rsa:2048 -nodes -days 1 -subj /CN=m1 \\
                -keyout kubelet.key -out kubelet.crt 2>/dev/null
            systemctl restart kubelet
            timeout 30 sh -c 'until curl -sf http://127.0.0.1:10248/healthz; do sleep 0.3; done'
            """,
        )
        rejected = small_lab.kubectl("logs", pod, code=1)
        assert "certificate" in rejected.err
    assert small_lab.kubectl("logs", pod).code == 0
    small_lab.remove_pod(pod)


@pytest.mark.nodes
def test_image_load_accepts_a_local_image_or_an_archive(
    small_lab: Lab, local_image: str, tmp_path: Path
) -> None:
    """Nodes that already have the image are skipped."""
    load = ("image", "load", small_lab.name)
    assert "on m1" in small_lab.cli.run(*load, local_image).err
    small_lab.kubectl("run", "own", f"--image={local_image}", "--restart=Never")
    small_lab.await_condition("Ready", "pod/own")
    small_lab.remove_pod("own")
    assert "already present" in small_lab.cli.run(*load, local_image).err
    file = tmp_path / "own.tar"
    docker_cli("save", "-o", str(file), local_image)
    assert "already present" in small_lab.cli.run(*load, str(file)).err
    small_lab.on("m1", "crictl", "rmi", local_image)
    assert "on m1" in small_lab.cli.run(*load, str(file)).err
    rejected = small_lab.cli.run(*load, "labtool-test/none:1", code=2)
    assert "neither a file nor an image" in rejected.err


# -- usage errors ---------------------------------------------------------------------


@pytest.mark.nodes
@pytest.mark.parametrize("verb", ["status", "stop", "start", "restart", "kubeconfig", "ports"])
def test_unknown_lab_is_rejected_with_the_existing_names(ha_lab: Lab, verb: str) -> None:
    result = ha_lab.cli.run(verb, "no-such-lab", code=2)
    assert "no-such-lab" in result.err
    assert ha_lab.name in result.err


@pytest.mark.nodes
def test_doctor_passes_while_another_lab_runs(ha_lab: Lab) -> None:
    """The ports and subnet of a running lab must not block the next one."""
    findings = ha_lab.cli.run("doctor", "1-node", "--json").data
    assert not [f for f in findings if f["level"] == "fail"]


@pytest.mark.ha
def test_verify_runs_one_area_and_writes_reports(ha_lab: Lab, tmp_path: Path) -> None:
    report = ha_lab.run("verify", "ETCD", "--json", "--report", str(tmp_path)).data
    assert report
    assert {p.suffix for p in tmp_path.iterdir()} >= {".xml", ".json", ".html"}


@pytest.mark.ha
def test_verify_runs_the_users_own_tests(ha_lab: Lab, tmp_path: Path) -> None:
    """They run with testinfra's modules on the hosts that they select, next to a built-in check."""
    directory = tmp_path / "my_checks"
    directory.mkdir()
    (directory / "test_nodes.py").write_text(
        "import pytest\n"
        "def test_kubelet(host):\n"
        "    assert host.service('kubelet').is_running\n"
        "@pytest.mark.testinfra_hosts('load_balancers')\n"
        "def test_balancer(host):\n"
        "    assert host.process.filter(comm='haproxy')\n"
        "    assert not host.file('/etc/haproxy/haproxy.cfg').exists, 'it has a configuration'\n",
        encoding="utf-8",
    )
    result = ha_lab.run("verify", "HOST-SWAP", f"--also={directory}", "--json", code=1)
    results = {r["id"]: r["failure"] for r in result.data["results"]}
    (balancer,) = [name for name in results if "test_balancer" in name]
    assert results.pop(balancer)["what"] == "it has a configuration"
    assert not any(results.values())
    builtin_row, user_row = "V-HOST-SWAP[m1]", "my_checks/test_nodes.py::test_kubelet[m3]"
    assert {builtin_row, user_row} <= set(results)


@pytest.mark.ha
def test_verify_passes_checks_that_succeed_on_retry(ha_lab: Lab, tmp_path: Path) -> None:
    """A node that responds slowly while its pods start is not broken."""
    # This kubectl fails once. Its second call is the retry, so that also ends the packet loss.
    wrapper = """#!/bin/sh
    mkdir /run/failed-once 2>/dev/null && exit 1
    rm -r "$0" /run/failed-once; nft delete table ip firewall; exec kubectl "$@"
    """
    install = 'printf %s "$1" >"$0"; chmod 755 "$0"'
    ha_lab.on("m1", "sh", "-c", install, "/usr/local/sbin/kubectl", wrapper)
    ha_lab.on("m1", "bash", "-c", f"{PRELUDE}\ndrop 'forward: udp dport 8081 drop'")
    try:
        result = ha_lab.run("verify", "SKEW-KUBECTL", "V-CNI-UDP[m1>m2]", "--report", str(tmp_path))
    finally:
        ha_lab.on("m1", "bash", "-c", f"{PRELUDE}\npass")
    assert "passed on retry: V-SKEW-KUBECTL[m1], V-CNI-UDP[m1>m2]" in result.err
    first_errors = json.loads((tmp_path / "verify.json").read_text())["passed_on_retry"]
    assert "kubectl" in first_errors["V-SKEW-KUBECTL[m1]"]
    assert "no response over udp" in first_errors["V-CNI-UDP[m1>m2]"]
    assert "labtool-verify" not in ha_lab.kubectl("get", "pods", "-A").out
    list_namespaces = ("get", "namespaces", "-l", "app.kubernetes.io/managed-by=labtool-verify")
    until(lambda: not ha_lab.kubectl(*list_namespaces).out, 30, "verify's namespaces are gone")


@pytest.mark.nodes
def test_node_containers_have_the_documented_lab_label(ha_lab: Lab) -> None:
    """Other tools can find a lab's containers by this label."""
    containers = docker_cli(
        "ps", "--filter", f"label=labtool.lab={ha_lab.name}", "--format", "{{.Names}}"
    )
    assert set(containers.out.split()) == {ha_lab.machine(n) for n in ha_lab.addresses}
