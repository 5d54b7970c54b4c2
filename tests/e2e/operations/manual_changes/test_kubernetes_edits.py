"""Tests labtool on labs that users have changed: finished Jobs, edited Nodes, joined hosts, DNS."""

from __future__ import annotations

import json
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import docker
import pytest

from labtool.model.pki import CertSpec, Store
from labtool.model.pki.cert_specs import ADMINS, PKI
from tests.helpers.e2e.harness import AGNHOST, Lab, docker_cli, execute, until

pytestmark = [pytest.mark.e2e, pytest.mark.feature("manual-changes")]
CONTROL_PLANE = "node-role.kubernetes.io/control-plane"
EXCLUDE_FROM_LB = "node.kubernetes.io/exclude-from-external-load-balancers"
CLIENT = f"{PKI}/apiserver-kubelet-client"


def node_edits(lab: Lab) -> dict[str, Any]:
    """Return the Node settings that the `edited_lab` fixture changes, by node name."""
    settings = {}
    for node in lab.kubectl("get", "nodes", "-o", "json").data["items"]:
        metadata, spec = node["metadata"], node["spec"]
        settings[metadata["name"]] = (
            {k: v for k, v in metadata["labels"].items() if k in {"mine", EXCLUDE_FROM_LB}},
            metadata["annotations"].get("mine"),
            # Controllers use these taints to reflect a node's current condition.
            sorted(
                t["key"] for t in spec.get("taints", []) if "node.kubernetes.io/" not in t["key"]
            ),
            spec.get("unschedulable", False),
        )
    return settings


@pytest.fixture(scope="module")
def edited_lab(worker_lab: Lab) -> Iterator[Lab]:
    """A lab with edited Nodes, and a finished Job and an unready Deployment in kube-system."""
    system = ("-n", "kube-system")
    worker_lab.kubectl(*system, "create", "job", "done", f"--image={AGNHOST}", "--", "/agnhost",
                       "--help")  # fmt: skip
    worker_lab.kubectl(*system, "create", "deployment", "never", "--image=nowhere.invalid/none")
    worker_lab.kubectl(*system, "wait", "--for=condition=Complete", "job/done", "--timeout=60s")
    worker_lab.kubectl("taint", "node", "m1", f"{CONTROL_PLANE}-")
    worker_lab.kubectl("label", "node", "m1", f"{EXCLUDE_FROM_LB}-", "mine=m1")
    worker_lab.kubectl("label", "node", "w1", "mine=w1")
    worker_lab.kubectl("annotate", "node", "w1", "mine=note")
    worker_lab.kubectl("taint", "node", "w1", "mine=yes:NoSchedule")
    worker_lab.kubectl("cordon", "w1")
    yield worker_lab
    if worker_lab.state.exists():  # otherwise its last test has deleted it
        # No labtool command reverts a user's changes, so revert them here.
        worker_lab.kubectl(*system, "delete", "job/done", "deployment/never")
        worker_lab.kubectl("uncordon", "w1")
        worker_lab.kubectl("taint", "node", "w1", "mine-")
        worker_lab.kubectl("taint", "node", "m1", f"{CONTROL_PLANE}=:NoSchedule")
        worker_lab.kubectl("label", "node", "m1", f"{EXCLUDE_FROM_LB}=")


EXPECTED_NODE_EDITS = {
    "m1": ({"mine": "m1"}, None, [], False),
    "w1": ({"mine": "w1"}, "note", ["mine"], True),
}


@pytest.mark.drift
@pytest.mark.parametrize(
    "command",
    [
        pytest.param(("restart",), id="restart"),
        pytest.param(("create", "--set", "extra_args.apiserver.v=3"), id="changed-flag"),
        pytest.param(("certs", "renew"), id="certs-renew"),
        pytest.param(("node", "replace", "w1", "--yes", "--force"), id="node-replace"),
    ],
)
def test_lab_commands_preserve_node_edits_and_ignore_unready_user_pods(
    edited_lab: Lab, command: tuple[str, ...]
) -> None:
    """The command must not wait for a pod that has finished or that never started."""
    args: tuple[str, ...] = (*command, edited_lab.name)
    if command[0] == "create":
        args = ("create", *edited_lab.create_args, "--name", edited_lab.name, *command[1:])
    elif command[0] in {"certs", "node"}:
        args = (*command[:2], edited_lab.name, *command[2:])
    edited_lab.cli.run(*args)
    assert node_edits(edited_lab) == EXPECTED_NODE_EDITS


@contextmanager
def extra_host(lab: Lab) -> Iterator[str]:
    """Start a host on the lab's network that has a runtime and kubeadm but has not joined."""
    name, model_node = f"{lab.name}-j1", lab.machine("w1")
    api = docker.from_env(version="auto").api
    details = api.inspect_container(model_node)
    host_config = {k: details["HostConfig"][k] for k in (
        "CapAdd", "SecurityOpt", "DeviceCgroupRules", "Privileged", "Tmpfs", "CgroupnsMode",
        "NetworkMode", "MaskedPaths", "ReadonlyPaths",
    )}  # fmt: skip
    volumes = [m["Destination"] for m in details["Mounts"] if m["Type"] == "volume"]
    api.create_container(
        details["Image"], name=name, hostname="j1", volumes=volumes, host_config=host_config,
        environment={"container": "docker"}, stop_signal="SIGRTMIN+3",
    )  # fmt: skip
    try:
        docker_cli("start", name)
        # Copy what packages and an administrator would provide: the runtime's configuration, the
        # kubelet's unit and sysctls.
        paths = ["etc/containerd", "etc/systemd/system/kubelet.service", "etc/sysctl.d",
                "etc/systemd/system/kubelet.service.d"]  # fmt: skip
        pack = f"docker exec {model_node} tar -C / -c {' '.join(paths)}"
        execute("sh", "-euc", f"{pack} | docker exec -i {name} tar -C / -x")
        until(
            lambda: (
                docker_cli("exec", name, "systemctl", "is-system-running", code=None).out.strip()
                in {"running", "degraded"}
            ),
            60,
            "systemd starts",
        )
        docker_cli("exec", name, "sysctl", "--system", "--quiet", code=None)
        docker_cli("exec", name, "systemctl", "daemon-reload")
        docker_cli("exec", name, "systemctl", "restart", "containerd")
        yield name
    finally:
        lab.kubectl("delete", "node", "j1", "--ignore-not-found", code=None)
        docker_cli("rm", "--force", "--volumes", name, code=None)


@pytest.mark.drift
def test_extra_host_joins_the_lab_with_the_kubeadm_join_command(edited_lab: Lab) -> None:
    """The node becomes Ready and runs a pod, whose logs are readable once its CSR is approved."""
    command = edited_lab.on("m1", "kubeadm", "token", "create", "--print-join-command").out.split()
    with extra_host(edited_lab) as container:
        # A container sees its host's kernel and swap.
        ignored = "--ignore-preflight-errors=SystemVerification,Swap,FileExisting-conntrack"
        docker_cli("exec", container, *command, ignored)
        # kubeadm returns after the TLS bootstrap, which can be before the Node is registered.
        edited_lab.kubectl("wait", "--for=create", "node/j1", "--timeout=90s", timeout=120)
        edited_lab.kubectl("wait", "--for=condition=Ready", "node/j1", "--timeout=90s", timeout=120)
        overrides = json.dumps({"spec": {"nodeName": "j1"}})
        edited_lab.kubectl("run", "there", f"--image={AGNHOST}", "--restart=Never",
                         f"--overrides={overrides}", "--", "netexec")  # fmt: skip
        edited_lab.kubectl("wait", "--for=condition=Ready", "pod/there", "--timeout=60s")
        requests = edited_lab.kubectl("get", "csr", "-o", "json").data["items"]
        serving = [
            r for r in requests if r["spec"]["signerName"] == "kubernetes.io/kubelet-serving"
        ]
        names = [request["metadata"]["name"] for request in serving]
        edited_lab.kubectl("certificate", "approve", *names)
        logs = until(
            lambda: edited_lab.kubectl("logs", "there", code=None).out, 30, "the pod's logs"
        )
        assert "Started HTTP server" in logs
        edited_lab.kubectl("delete", "pod", "there", "--now")


@pytest.mark.drift
@pytest.mark.release("variant")
def test_restart_gives_pods_the_hosts_current_name_servers(edited_lab: Lab, tmp_path: Path) -> None:
    """This simulates moving to another network or a VPN. Only labtool sees the new resolv.conf."""
    file = tmp_path / "resolv.conf"
    file.write_text("nameserver 192.0.2.53\n", encoding="ascii")
    argv = ["unshare", "--mount", "sh", "-c", f'mount --bind {file} /etc/resolv.conf && exec "$@"',
             "sh", *edited_lab.cli.command, "restart", edited_lab.name]  # fmt: skip
    execute(*argv, env=edited_lab.cli.env)
    for node in ("m1", "w1"):
        assert "192.0.2.53" in edited_lab.script(node, "cat /etc/kubernetes/resolv.conf")
    script = "for p in $(pidof coredns); do grep nameserver /proc/$p/root/etc/resolv.conf; done"

    def name_servers() -> set[str]:
        output = "".join(edited_lab.script(node, script, code=None) for node in ("m1", "w1"))
        return set(output.splitlines())

    until(lambda: name_servers() == {"nameserver 192.0.2.53"}, 30, "pods use the new servers")
    # With the real resolv.conf, one `create` restores the servers and the next changes nothing.
    assert "Update DNS servers" in edited_lab.create().err
    assert "0 changed" in edited_lab.create().err


def kubelet_connections(lab: Lab) -> set[str]:
    """Return the local address and port of each connection from m1 to a kubelet."""
    sockets = lab.on("m1", "ss", "-Htn", "state", "established", "dport", "= :10250").out
    return {line.split()[2] for line in sockets.splitlines()}


@pytest.mark.certs
def test_create_drops_admin_rights_from_an_old_kubelet_client_certificate(edited_lab: Lab) -> None:
    """Commit 1b655f1 made it a cluster admin. `kubectl logs` stays authorized throughout."""
    edited_lab.create()  # reverting an earlier test's flag restarts the only API server
    store = Store(edited_lab.state / "pki")
    older = store.issue("m1", CertSpec(CLIENT, "ca", "kube-apiserver-kubelet-client", ADMINS))
    for suffix, content in ((".crt", older.certificate), (".key", older.key)):
        execute("docker", "exec", "-i", edited_lab.machine("m1"), "sh", "-c",
                f"cat >{CLIENT}{suffix}", stdin=content.decode())  # fmt: skip
    # `exec` always opens a connection, whose handshake loads the certificate.
    edited_lab.kubectl("-n", "kube-system", "exec", "etcd-m1", "--", "etcd", "--version", code=None)
    edited_lab.kubectl("-n", "kube-system", "logs", "etcd-m1", "--tail=1")
    as_admin = kubelet_connections(edited_lab)
    assert as_admin
    failed, stop = [], threading.Event()

    def read_logs() -> None:
        while not stop.is_set():
            result = edited_lab.kubectl(
                "-n", "kube-system", "logs", "etcd-m1", "--tail=1", code=None
            )
            if result.code:
                failed.append(str(result))

    reader = threading.Thread(target=read_logs)
    reader.start()
    try:
        edited_lab.create()
    finally:
        stop.set()
        reader.join()
    # The API server closes its connections once, which can interrupt the request in flight.
    assert len(failed) <= 1, failed
    assert all("use of closed network connection" in error for error in failed), failed
    assert not as_admin & kubelet_connections(edited_lab)
    edited_lab.kubectl("-n", "kube-system", "logs", "etcd-m1", "--tail=1")
    subject = edited_lab.on(
        "m1", "openssl", "x509", "-noout", "-subject", "-in", f"{CLIENT}.crt"
    ).out
    assert "kube-apiserver-kubelet-client" in subject
    assert "O = " not in subject
    can_i = edited_lab.kubectl(
        "auth", "can-i", "get", "secrets", "--as=kube-apiserver-kubelet-client", code=None
    )
    assert can_i.out.strip() == "no"


@pytest.mark.cni
@pytest.mark.feature("ip-families")
@pytest.mark.release("variant")
def test_ipv6_lab_accepts_a_changed_flag_and_a_new_node(ipv6_lab: Lab) -> None:
    """The roles must query each component on ::1."""
    args = ("create", *ipv6_lab.create_args, "--name", ipv6_lab.name)
    ipv6_lab.cli.run(*args, "--set", "extra_args.scheduler.v=3")
    flags = ipv6_lab.on("m1", "cat", "/etc/kubernetes/manifests/kube-scheduler.yaml").out
    assert "--v=3" in flags
    ipv6_lab.cli.run("node", "add", ipv6_lab.name, "worker")
    assert ipv6_lab.ready_nodes() == {"m1", "w1", "w2"}
