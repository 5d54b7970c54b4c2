"""The limits of container nodes. Every load is bounded, even if no limit applies."""

from __future__ import annotations

import json

import pytest

from tests.helpers.e2e.harness import AGNHOST, docker_cli, until

pytestmark = [pytest.mark.e2e, pytest.mark.settings, pytest.mark.feature("node-limits")]

LIMITS = ("--set=limits.memory=1.5Gi", "--set=limits.cpus=1.5", "--set=limits.processes=2048")
THREADS = """
import threading, time
for _ in range(700): threading.Thread(target=time.sleep, args=[9], daemon=True).start()
"""


def kubectl(lab, *args, **options):
    return lab.on("m1", "kubectl", "--kubeconfig=/etc/kubernetes/admin.conf", *args, **options)


def assert_limited(lab, node="m1"):
    config = docker_cli("inspect", lab.machine(node)).data[0]["HostConfig"]
    assert [config[key] for key in ("Memory", "CpuQuota", "PidsLimit")] == [
        1536 << 20,
        150000,
        2048,
    ]
    files = "memory.max kubepods*/pids.max memory/memory.limit_in_bytes pids/kubepods*/pids.max"
    enforced = lab.script(node, f"cd /sys/fs/cgroup; cat {files}", code=None)
    assert enforced.split() == [str(1536 << 20), "1536"]
    # systemd's default would be 15% of the node's limit. Containers are units only on cgroup v2.
    units = "kubelet.service 'cri-containerd-*.scope'"
    tasks_max = lab.script(node, f"systemctl show --value -p TasksMax {units}")
    assert set(tasks_max.split()) == {"infinity"}
    allocatable = kubectl(lab, "get", "node", node, "-ojson").data["status"]["allocatable"]
    assert (allocatable["cpu"], allocatable["memory"]) == ("1500m", "1180Mi")


def run_python(lab, name, code):
    """Run the node's Python in a pod, and return the pod's final status."""
    container = {
        "name": name,
        "image": AGNHOST,
        "command": ["chroot", "/node", "python3", "-c", code],
        "volumeMounts": [{"name": "node", "mountPath": "/node", "readOnly": True}],
    }
    spec = {"containers": [container], "volumes": [{"name": "node", "hostPath": {"path": "/"}}]}
    overrides = json.dumps({"spec": spec})
    kubectl(lab, "run", name, f"--image={AGNHOST}", "--restart=Never", "--overrides", overrides)

    def final_status():
        status = kubectl(lab, "get", "pod", name, "-ojson").data["status"]
        return status["phase"] in {"Failed", "Succeeded"} and status

    return until(final_status, 90, f"pod {name} to exit")


def test_greedy_pods_fail_before_the_control_plane_and_limits_persist(labs):
    lab = labs.create("1-node", "limits", *LIMITS)
    assert_limited(lab)
    control_plane = "pidof etcd kube-apiserver kube-scheduler kube-controller-manager kubelet"
    processes = lab.script("m1", control_plane)
    run_python(lab, "threads", THREADS)
    assert "can't start new thread" in kubectl(lab, "logs", "threads").out
    assert run_python(lab, "greedy", "b'x' * (2 << 30)")["phase"] == "Failed"
    status = " ".join(lab.run("status").err.split())
    assert "killed for lack of memory: default/greedy" in status
    assert "20-limits" not in status + str(lab.run("diff"))
    labs.cli.run("create", "1-node", "--name", lab.name)
    assert lab.script("m1", control_plane) == processes
    changed = labs.cli.run("create", "1-node", "--name", lab.name, "--set=limits.cpus=2", code=2)
    assert "differs in limits" in changed.err
    lab.run("stop")
    lab.run("start")
    assert_limited(lab)
    lab.run("save", "limited")
    lab.run("load", "limited", "--yes")
    assert_limited(lab)
    lab.verified("kubelet")
    lab.delete()


@pytest.mark.parametrize("mode", ["stock", "blank"])
def test_limits_apply_to_a_cluster_that_kubeadm_creates(labs, mode):
    lab = labs.create("1-node", f"limits-{mode}", f"--{mode}", *LIMITS)
    if mode == "blank":
        lab.script("m1", "kubeadm init --config /root/kubeadm-config.yaml")
    assert_limited(lab)
    assert "20-limits" not in str(lab.run("status", code=None))
    lab.delete()
