"""Changes real labs in many ways, resets them, and compares them with a fully loaded lab."""

# ruff: noqa: E501 - shell scripts
from __future__ import annotations

import json
import re
import signal
import sys

import pytest

from labtool.model.plan.topology import Topology
from tests.helpers.e2e import accidents, lab_contents
from tests.helpers.e2e.harness import AGNHOST, Lab, docker_cli, execute, until
from tests.helpers.e2e.pseudo_terminal import Terminal

pytestmark = [pytest.mark.e2e, pytest.mark.saves, pytest.mark.feature("quick-reset")]
SAVE = "clean"
FULL_LOAD = "A quick reset is not possible"
NEXT_IS_FULL = "The next quick reset recreates the nodes"
# After a long pause of the nodes, `save` first waits for the cluster.
WAITING = "the API server does not list|Cluster ready"
MANIFESTS = "/etc/kubernetes/manifests"
# The user's own workload, which is part of the save. It counts its starts in a volume.
WORKLOAD = f"""
mkdir -p /srv/data && echo saved >/srv/data/file
kubectl create configmap mine --from-literal=colour=green
kubectl create deployment mine --image={AGNHOST} -- /agnhost netexec
kubectl patch deployment mine -p '{{"spec": {{"template": {{"spec": {{"nodeName": "m1",
  "volumes": [{{"name": "data", "hostPath": {{"path": "/srv/data"}}}}],
  "containers": [{{"name": "agnhost", "volumeMounts": [{{"name": "data", "mountPath": "/data"}}]}}]
}}}}}}}}'
kubectl expose deployment mine --port=8080
kubectl rollout status deployment mine --timeout=120s
while [ "$(kubectl get pods -o name | wc -l)" != 1 ]; do sleep 1; done
"""
# A custom resource without a controller, so that nothing corrects its status.
CUSTOM_RESOURCE = """
kubectl apply -f - <<END
{"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
 "metadata": {"name": "lamps.saved.test"}, "spec": {"group": "saved.test", "scope": "Cluster",
 "names": {"plural": "lamps", "kind": "Lamp"}, "versions": [{"name": "v1", "served": true,
 "storage": true, "subresources": {"status": {}},
 "schema": {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": true}}}]}}
END
kubectl wait --for=condition=Established crd/lamps.saved.test
echo '{"apiVersion": "saved.test/v1", "kind": "Lamp", "metadata": {"name": "a"}}' | kubectl apply -f -
"""
SET_STATUS = (
    """kubectl patch lamp a --subresource=status --type=merge -p '{"status": {"light": "%s"}}'"""
)
# What a course runs to decide whether it can reuse a save.
IS_CURRENT = """
import sys
from labtool.operations.saves import catalog, checkpoint
from labtool.provision.providers.docker import DockerProvider
save = catalog.find(*sys.argv[1:])
print(checkpoint.is_current(save.topology, DockerProvider(), save))
"""
# The changes that a reboot undoes or applies, by a part of their description.
REBOOT_DEPENDENT = {
    "dport 9": "iptables -A INPUT -p tcp --dport 9 -j DROP",
    "somaxconn:77": "sysctl -w net.core.somaxconn=77",
    "blackhole": "ip route add blackhole 192.0.2.0/24",
    "/tmp/mine": "touch /tmp/mine",
    "/run/mine": "touch /run/mine",
    "mount /media": "mount -t tmpfs none /media",
    "mine.service": "systemd-run --unit=mine sleep 1000",
    "/etc/hosts": "echo 192.0.2.1 a.test >>/etc/hosts",
}
# Each change, with the pods and units that the reset may restart besides the user's own pod.
REVERTED = {
    "added objects": (
        f"""
        kubectl create namespace shop
        kubectl -n shop create deployment web --image={AGNHOST} --replicas=2 -- sleep 1000
        kubectl -n shop expose deployment web --port=80 --type=NodePort
        kubectl create clusterrolebinding mine --clusterrole=view --user=me
        kubectl label node w1 disk=ssd; kubectl taint node w1 mine=1:PreferNoSchedule
        kubectl patch node w1 --subresource=status -p '{{"status": {{"capacity": {{"a.test/b": 4}}}}}}'
        kubectl patch configmap mine -p '{{"data": {{"colour": "red"}}, "immutable": true}}'
        kubectl -n shop rollout status deployment web --timeout=120s
        """,
        (),
    ),
    "finalizers, a webhook and no permissions": (
        """
        kubectl apply -f - <<END
        {"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
         "metadata": {"name": "toys.example.test"}, "spec": {"group": "example.test",
         "scope": "Namespaced", "names": {"plural": "toys", "kind": "Toy"}, "versions": [{"name": "v1",
         "served": true, "storage": true, "schema": {"openAPIV3Schema": {"type": "object"}}}]}}
END
        kubectl wait --for=condition=Established crd/toys.example.test
        kubectl create namespace stuck
        kubectl apply -f - <<END
        {"apiVersion": "example.test/v1", "kind": "Toy",
         "metadata": {"name": "a", "namespace": "stuck", "finalizers": ["example.test/never"]}}
END
        kubectl delete namespace stuck --wait=false
        kubectl apply -f - <<END
        {"apiVersion": "admissionregistration.k8s.io/v1", "kind": "ValidatingWebhookConfiguration",
         "metadata": {"name": "deny"}, "webhooks": [{"name": "deny.example.test", "sideEffects": "None",
         "admissionReviewVersions": ["v1"], "clientConfig": {"url": "https://127.0.0.1:1"},
         "rules": [{"apiGroups": [""], "apiVersions": ["*"], "operations": ["*"], "resources": ["*"]}]}]}
END
        kubectl delete clusterrolebinding kubeadm:cluster-admins
        """,
        ("kube-controller-manager",),
    ),
    "deleted workloads": (
        """
        kubectl delete deployment,service,configmap mine
        kubectl -n kube-system delete deployment coredns --cascade=foreground
        """,
        ("coredns", "kube-controller-manager", "kubelet"),
    ),
    "files, users and mounts": (
        """
        echo changed >/srv/data/file; kubectl exec deploy/mine -- touch /data/new /tmp/new
        useradd -m learner; echo 'alias a=b' >>/root/.bashrc; echo 192.0.2.1 a.test >>/etc/hosts
        rm -r /etc/skel; ln -s /mnt/host /etc/skel; chmod 700 /opt; chown 1 /etc/issue
        touch -r /etc/motd /tmp/time; echo changed >/etc/motd; touch -r /tmp/time /etc/motd
        touch /etc/fixed /dev/shm/a /run/a /var/lib/etcd/a /usr/bin/a; chattr +i /etc/fixed
        printf '#!/bin/sh\\n' >/usr/local/bin/umount; chmod +x /usr/local/bin/umount
        mkdir /srv/memory /srv/host; mount -t tmpfs none /srv/memory; mount --bind /mnt/host /srv/host
        """,
        (),
    ),
    "processes, units, images and interfaces": (
        f"""
        setsid -f sh -c 'trap "" TERM HUP; while :; do touch /root/again; sleep 0.1; done' >/dev/null 2>&1
        printf '[Service]\\nExecStart=sleep 1000\\nRestart=always\\nExecStopPost=touch /root/stopped\\n' \\
          >/etc/systemd/system/mine.service
        systemctl daemon-reload; systemctl start mine; systemd-run --on-active=1000 true
        ctr -n k8s.io images tag {AGNHOST} example.test/mine:1
        ip link add mine type bridge; nft add table inet mine
        """,
        (),
    ),
    "firewall rules and sysctls": (
        """
        iptables -I INPUT -p tcp --dport 6443 -j REJECT; iptables -P FORWARD DROP; iptables -N MINE
        iptables -t nat -A PREROUTING -p tcp --dport 9 -j REDIRECT; iptables -t raw -A OUTPUT
        ip6tables -A INPUT -p udp -j DROP; iptables -F KUBE-FIREWALL
        sysctl -w net.ipv4.ip_forward=0 net.ipv4.ip_local_reserved_ports=99 net.core.somaxconn=77
        sysctl -w net.ipv4.conf.default.arp_filter=1 net.ipv4.tcp_rmem='4096 8192 65536'
        """,
        # The leaders exit if they cannot renew their Leases in time.
        ("kube-controller-manager", "kube-scheduler"),
    ),
    "an empty firewall": ("nft flush ruleset", ("kube-proxy",)),
    "the scheduler's manifest": (
        f"""
        sed -i 's/--leader-elect=true/--no-such-flag/' {MANIFESTS}/kube-scheduler.yaml
        while pgrep -x kube-scheduler; do sleep 1; done
        """,
        ("kube-scheduler", "kubelet"),
    ),
    "the kubelet's and containerd's configuration": (
        """
        echo broken >/var/lib/kubelet/config.yaml; systemctl restart kubelet
        echo broken >/etc/containerd/config.toml; systemctl restart containerd || true
        """,
        ("kubelet", "containerd"),
    ),
    "CoreDNS's configuration": (
        """
        kubectl -n kube-system patch configmap coredns -p '{"data": {"Corefile": ".:53 {\\n}"}}'
        """,
        ("coredns",),
    ),
}
# The process names of the components, as `ps` truncates them.
COMPONENTS = (
    "containerd,kubelet,etcd,kube-apiserver,kube-controller,kube-scheduler,kube-proxy,coredns"
)
NOT_REVERTED = {
    "route": ("ip route add blackhole 192.0.2.0/24", "192.0.2.0/24"),
    "program": ("echo >>/usr/bin/tac", "/usr/bin/tac has changed"),
}


@pytest.fixture(scope="module")
def host_directory(tmp_path_factory):
    directory = tmp_path_factory.mktemp("host")
    (directory / "file").write_text("the host's")
    return directory


@pytest.fixture(scope="module")
def lab(labs, host_directory):
    mount = f"mounts={host_directory}:/mnt/host"
    created = labs.create("1-master-1-worker", "quick", "--set", mount)
    created.script("m1", WORKLOAD + CUSTOM_RESOURCE + SET_STATUS % "on")
    assert NEXT_IS_FULL not in created.run("save", SAVE).err
    yield created
    created.delete()


@pytest.fixture(scope="module")
def loaded(lab):
    """The contents of the lab after a full load, which a restart makes necessary."""
    docker_cli("restart", "--time=0", lab.machine("w1"))
    output = reset(lab)
    assert "w1 was stopped, restarted or changed with Docker" in output
    assert NEXT_IS_FULL not in output
    lab.await_condition("Available", "deployment/mine")
    return lab_contents.contents(machines(lab))


@pytest.fixture
def saved_ha_lab(ha_lab):
    ha_lab.run("save", SAVE)
    yield ha_lab
    ha_lab.cli.run("saves", "delete", ha_lab.name, SAVE, "--yes")


def reset(lab: Lab) -> str:
    return lab.run("load", SAVE, "--quick", "--yes").err


def machines(lab: Lab) -> list[str]:
    return [lab.machine(node) for node in sorted(lab.addresses, key=lambda name: name != "m1")]


def components(lab: Lab, node: str = "m1") -> set[tuple[str, ...]]:
    listing = lab.script(node, f"ps -C {COMPONENTS} -o comm=,pid=")
    return {tuple(line.split()) for line in listing.splitlines()}


@pytest.mark.parametrize("change", REVERTED)
def test_quick_reset_equals_a_full_load_and_restarts_only_what_changed(lab, loaded, change):
    script, may_restart = REVERTED[change]
    before = components(lab)
    lab.script("m1", script)
    assert FULL_LOAD not in reset(lab)
    assert lab_contents.differences(loaded, machines(lab)) == []
    restarted = {name for name, _ in before - components(lab)}
    assert restarted <= {name[:15] for name in may_restart}
    assert lab.script("m1", "kubectl exec deploy/mine -- ls /data /tmp").split() == [
        "/data:", "file", "/tmp:",
    ]  # fmt: skip


@pytest.mark.release("variant")
def test_cluster_works_after_the_quick_resets_and_the_hosts_files_are_intact(
    lab, loaded, host_directory
):
    lab.script("m1", "echo new >/mnt/host/new; kubectl scale deployment mine --replicas=0")
    assert FULL_LOAD not in reset(lab)
    assert {file.name: file.read_text() for file in host_directory.iterdir()} == {
        "file": "the host's",
        "new": "new\n",
    }
    lab.verified()
    assert FULL_LOAD not in reset(lab)
    assert "0 changed" in lab.create().err


@pytest.mark.release("variant")
@pytest.mark.parametrize("change", NOT_REVERTED)
def test_change_that_cannot_be_reverted_is_named_and_causes_a_full_load(lab, loaded, change):
    script, reason = NOT_REVERTED[change]
    lab.script("w1", script)
    assert reason in reset(lab).partition(FULL_LOAD)[2].splitlines()[0]
    assert lab_contents.differences(loaded, machines(lab)) == []


@pytest.mark.release("variant")
def test_enabled_etcd_authentication_causes_a_full_load(lab, loaded):
    step = {"node": "m1", "run": "inject etcd-auth-enabled"}
    assert accidents.run_step(Topology.from_dict(lab.topology), step).returncode == 0
    assert "etcd's authentication" in reset(lab).partition(FULL_LOAD)[2].splitlines()[0]
    assert lab_contents.differences(loaded, machines(lab)) == []


@pytest.mark.release("variant")
def test_change_during_a_save_is_not_kept_by_a_quick_reset(lab, loaded, log):
    job = lab.cli.start("save", lab.name, "busy", log=log)
    for state in ("paused", "running"):
        while docker_cli("inspect", "-f{{.State.Status}}", lab.machine("m1")).out.strip() != state:
            assert job.poll() is None
    lab.on("m1", "touch", "/srv/data/late")
    assert job.wait(300) == 0
    lab.run("load", "busy", "--quick", "--yes")
    lab.cli.run("saves", "delete", lab.name, "busy", "--yes")
    assert lab.script("m1", "ls /srv/data").split() == ["file"]
    reset(lab)


def test_save_with_state_that_a_reboot_loses_gives_the_same_lab_as_a_full_load(lab, loaded):
    lab.script("m1", "\n".join(REBOOT_DEPENDENT.values()))
    assert NEXT_IS_FULL in lab.run("save", SAVE, "--replace").err
    file = lab.cli.home / "state/saves" / lab.name / SAVE / "checkpoint.json"
    unproven = "\n".join(json.loads(file.read_text())["unproven"])
    assert [name for name in REBOOT_DEPENDENT if name not in unproven] == []
    assert FULL_LOAD in reset(lab)
    assert lab_contents.differences(loaded, machines(lab)) == []
    # The mount hid the permissions of /media, so only the second load proves the checkpoint.
    assert NEXT_IS_FULL not in reset(lab)


def test_status_of_a_custom_resource_counts_as_a_change_and_is_reverted(lab, loaded):
    def is_current() -> str:
        return execute(sys.executable, "-c", IS_CURRENT, lab.name, SAVE, env=lab.cli.env).out

    assert is_current() == "True\n"
    lab.script("m1", SET_STATUS % "off")
    assert is_current() == "False\n"
    assert FULL_LOAD not in reset(lab)
    assert lab.kubectl("get", "lamp", "a", "-o", "jsonpath={.status.light}").out == "on"


@pytest.mark.release("variant")
def test_changed_dns_servers_of_the_host_cause_a_full_load_that_applies_them(lab, loaded, tmp_path):
    """Only labtool sees the new resolv.conf."""
    file, server = tmp_path / "resolv.conf", f"nameserver {lab.addresses['w1']}"
    file.write_text(f"{server}\n")
    script = f'mount --bind {file} /etc/resolv.conf && exec "$@"'
    load = (*lab.cli.command, "load", lab.name, SAVE, "--quick", "--yes")
    output = execute("unshare", "--mount", "sh", "-c", script, "sh", *load, env=lab.cli.env).err
    assert "the host's DNS servers have changed" in output
    assert server in lab.script("m1", "cat /etc/kubernetes/resolv.conf")
    assert NEXT_IS_FULL not in reset(lab)
    assert lab_contents.differences(loaded, machines(lab)) == []


@pytest.mark.release("variant")
@pytest.mark.parametrize("change", ["kubectl label node w1 early=1", "touch /usr/share/early"])
def test_change_during_a_full_load_is_not_kept_by_the_next_reset(lab, loaded, log, change):
    docker_cli("stop", "--time=0", lab.machine("m1"))
    job = lab.cli.start("load", lab.name, SAVE, "--quick", "--yes", log=log)
    create = ("exec", lab.machine("m1"), "sh", "-c", f"kubectl get nodes && {change}")
    until(lambda: docker_cli(*create, code=None).code == 0, 300, "the API server is back")
    assert job.wait(300) == 0
    assert NEXT_IS_FULL not in reset(lab)
    assert "early" not in lab.script("m1", "kubectl get nodes --show-labels; ls /usr/share")


@pytest.mark.release("variant")
def test_key_gets_its_etcd_lease_back(lab, loaded):
    lease = lab.etcdctl("m1", "lease", "grant", "9000").out.split()[1]
    lab.etcdctl("m1", "put", f"--lease={lease}", "mine", "1")
    lab.run("save", "leased")
    lab.etcdctl("m1", "del", "mine")
    lab.run("load", "leased", "--quick", "--yes")
    keys = lab.etcdctl("m1", "lease", "timetolive", "--keys", lease).out
    lab.cli.run("saves", "delete", lab.name, "leased", "--yes")
    reset(lab)
    assert "[mine]" in keys


@pytest.mark.release("variant")
def test_killed_quick_reset_can_be_repeated(lab, loaded, log):
    lab.script("m1", REVERTED["added objects"][0] + "kubectl delete deployment mine")
    job = lab.cli.start("load", lab.name, SAVE, "--quick", "--yes", log=log)
    is_stopped = "ps -C kubelet -o stat= | grep -q T"
    lab.script("m1", f"timeout 100 sh -c 'until {is_stopped}; do sleep 0.01; done'")
    job.send_signal(signal.SIGKILL)
    job.wait()
    assert f"labtool load {lab.name} {SAVE} --yes" in lab.run("save", "other", code=2).err
    assert FULL_LOAD not in reset(lab)
    assert lab_contents.differences(loaded, machines(lab)) == []


def test_terminal_stays_connected_and_gets_a_new_shell(lab, loaded):
    terminal = Terminal(lab, "shell", lab.name, "m1")
    terminal.press("export MINE=1; echo $((6*7)); sleep 1000\n", until="42")
    assert FULL_LOAD not in reset(lab)
    output = terminal.press("", until="new shell")
    assert "Killed" not in output
    terminal.press('echo "[${MINE-unset}] $(pgrep -c sleep)"; exit 7\n', until="[unset] 0")
    assert terminal.child.wait(30) == 7


def test_pytest_fixture_returns_to_a_save_between_tests(lab, loaded, tmp_path):
    (tmp_path / "test_example.py").write_text(f"""
import pytest

@pytest.fixture
def labtool_save():
    return "{SAVE}"

@pytest.mark.parametrize("attempt", [1, 2])
def test_creates_the_same_namespace(labtool_lab, attempt):
    labtool_lab.nodes["m1"].check_output("kubectl create namespace once")
""")
    containers = lab.machines()
    argv = (sys.executable, "-m", "pytest", "--labtool-lab", lab.name)
    assert "2 passed" in execute(*argv, env=lab.cli.env, cwd=tmp_path).out
    assert lab.machines() == containers


@pytest.mark.release("variant")
def test_quick_reset_removes_the_traces_of_a_nodes_first_pod(saved_ha_lab):
    """Its runtime and CNI plugins create a bridge and directories, which the save does not have."""
    lab = saved_ha_lab
    saved = lab_contents.contents(machines(lab))
    with lab.at_risk():
        for node in lab.cluster_nodes:
            lab.run_pod(f"on-{node}", f'--overrides={{"spec": {{"nodeName": "{node}"}}}}')
        assert FULL_LOAD not in reset(lab)
        assert lab_contents.differences(saved, machines(lab)) == []


@pytest.mark.release("variant")
def test_quick_reset_keeps_a_static_pod_whose_mirror_pod_was_late_for_the_save(lab, loaded, log):
    """The mirror pod of a changed API server can be 25 s late. Here, a paused kubelet delays one."""
    lab.on("m1", "pkill", "-STOP", "-x", "kubelet")
    try:
        lab.kubectl("-n", "kube-system", "delete", "pod", "kube-scheduler-m1", "--force")
        job = lab.cli.start("save", lab.name, "late", log=log)
        until(
            lambda: job.poll() is not None or re.search(WAITING, log.read_text()), 120, "it waits"
        )
    finally:
        lab.on("m1", "pkill", "-CONT", "-x", "kubelet")
    assert job.wait(300) == 0
    before = components(lab)
    assert FULL_LOAD not in lab.run("load", "late", "--quick", "--yes").err
    assert "kube-scheduler" not in {name for name, _ in before - components(lab)}
    lab.cli.run("saves", "delete", lab.name, "late", "--yes")
    reset(lab)


@pytest.mark.release("variant")
def test_quick_reset_retries_the_removal_of_a_sandbox(lab, loaded):
    """A dead sandbox would keep its shm mount. Each reset removes /var/log/failed first."""
    fails_for_2_seconds = """#!/bin/sh
    case "$*" in *rmp*) mkdir /var/log/failed; find /var/log/failed -newermt "2 seconds ago" | grep . && exit 1 ;; esac
    exec /usr/local/bin/crictl "$@"
    """
    lab.script("m1", f"echo '{fails_for_2_seconds}' >/usr/bin/crictl; chmod +x /usr/bin/crictl")
    lab.run("save", "flaky")
    assert FULL_LOAD not in lab.run("load", "flaky", "--quick", "--yes").err
    lab.on("m1", "test", "-d", "/var/log/failed")
    lab.cli.run("saves", "delete", lab.name, "flaky", "--yes")
    reset(lab)


@pytest.mark.release("variant")
def test_save_records_no_checkpoint_while_a_static_pod_has_no_mirror_pod(lab, loaded):
    """A quick reset would end the pod."""
    run = f"kubectl run lone -n missing --image={AGNHOST} --dry-run=client -o yaml"
    lab.script("m1", f"{run} >/root/lone.yaml; mv /root/lone.yaml {MANIFESTS}")
    until(lambda: lab.script("m1", "crictl ps -q --name lone"), 60, "the static pod runs")
    saved = lab.run("save", "lone")
    reset(lab)
    lab.cli.run("saves", "delete", lab.name, "lone", "--yes")
    assert "skipped, because agnhost on m1 runs in a pod that the API server does not" in saved.err
    assert lab_contents.differences(loaded, machines(lab)) == []


@pytest.mark.release("variant")
def test_services_work_after_a_quick_reset_of_kube_proxys_iptables_rules(labs):
    lab = labs.create("1-node", "quick-iptables", "--set", "proxy_mode=iptables")
    lab.script("m1", WORKLOAD)
    lab.run("save", SAVE)
    for change in ("iptables -t nat -F", "iptables -I OUTPUT -p tcp --dport 8080 -j DROP"):
        lab.script("m1", change)
        assert FULL_LOAD not in reset(lab)
        address = "$(kubectl get service mine -o jsonpath={.spec.clusterIP})"
        assert lab.script("m1", f"curl -sS -m 10 {address}:8080/hostname").startswith("mine-")
    lab.delete()


@pytest.mark.release("variant")
def test_quick_reset_restarts_a_service_that_has_reloaded_its_configuration(labs):
    """keepalived keeps its processes in a reload, so only its file shows the change."""
    lab = labs.create("2-master-1-etcd", "quick-reload", "--set", "lb=2")
    # The pause can move the virtual IP, so that only a full load proves the checkpoint.
    if NEXT_IS_FULL in (output := lab.run("save", SAVE).err):
        assert "/32 scope global" in output
        assert NEXT_IS_FULL not in reset(lab)
    backup = "lb1" if "/32" in lab.script("lb2", "ip -o address show eth0") else "lb2"
    before = lab.script(backup, "pgrep -x keepalived")
    edit = "sed -i -E 's/priority [0-9]+/priority 1/' /etc/keepalived/keepalived.conf"
    lab.script(backup, f"{edit}; systemctl reload keepalived")
    assert lab.script(backup, "pgrep -x keepalived") == before
    assert FULL_LOAD not in reset(lab)
    assert {*lab.script(backup, "pgrep -x keepalived").split()}.isdisjoint(before.split())
    lab.script(backup, "! grep -w 'priority 1' /etc/keepalived/keepalived.conf")
    lab.delete()


@pytest.mark.release("variant")
def test_quick_reset_restarts_a_changed_api_server_on_one_node_only(saved_ha_lab):
    lab = saved_ha_lab
    saved, others = lab_contents.contents(machines(lab)), components(lab, "m1")
    with lab.at_risk():
        lab.script("m2", f"sed -i s/:2379/:2399/ {MANIFESTS}/kube-apiserver.yaml")
        until(lambda: lab.on("m2", "pgrep", "-f", ":2399", code=None).code == 0, 90, "the change")
        lab.script("lb1", "echo '# mine' >>/etc/haproxy/haproxy.cfg; systemctl reload haproxy")
        assert FULL_LOAD not in reset(lab)
        assert lab_contents.differences(saved, machines(lab)) == []
        # The EndpointSlice of the Service `kubernetes` has changed, so the controllers restart.
        # kube-proxy restarts if its rules lag behind.
        restarted = {name for name, _ in others - components(lab, "m1")}
        assert restarted <= {"kube-controller", "kube-proxy"}


@pytest.mark.release("variant")
def test_quick_reset_of_all_api_servers_ends_only_when_the_leaders_are_back(saved_ha_lab):
    lab = saved_ha_lab
    with lab.at_risk():
        for node in ("m1", "m2", "m3"):
            lab.script(
                node, f"sed -i '/- kube-apiserver$/a\\    - --v=1' {MANIFESTS}/kube-apiserver.yaml"
            )
            until(
                lambda n=node: not lab.on(n, "pgrep", "-f", "apiserver --v=1", code=None).code,
                90,
                node,
            )
        assert FULL_LOAD not in reset(lab)
        pods = lab.kubectl(
            "-n", "kube-system", "get", "pods", "-l", "component=kube-apiserver", "-o", "json"
        )
        states = [pod["status"]["containerStatuses"][0]["state"] for pod in pods.data["items"]]
        first_start = min(state["running"]["startedAt"] for state in states)
        for name in ("kube-scheduler", "kube-controller-manager"):
            lease = lab.kubectl("-n", "kube-system", "get", "lease", name, "-o", "json").data
            assert lease["spec"]["renewTime"][:19] >= first_start[:19]
