"""Starts the clients of bench/failover.py, on the host and in a pod's network namespace."""

from __future__ import annotations

import base64
import json
import subprocess
import sys
import threading
import time
from collections.abc import Mapping, Sequence
from contextlib import suppress
from http import HTTPStatus
from pathlib import Path
from typing import Any

import yaml
from api_clients import CONFIG_MAPS_PATH, NAMESPACE
from failover_faults import Testbed, run_docker

from labtool.clients.kube import json_client, workloads
from labtool.clients.kube.json_client import Api, pod_path, resource_path
from labtool.clients.kube.retries import RequestError
from labtool.model import Json
from labtool.model.plan import api_urls
from labtool.model.plan.node import Node
from labtool.model.plan.topology import Topology
from labtool.model.spec import versions
from labtool.model.spec.networks import in_url
from labtool.model.state import lab
from labtool.wait import poll

REQUEST_CLIENTS: Mapping[str, Mapping[str, Any]] = {
    "reads": {"kind": "read"},
    "reads-kept": {"kind": "read", "kept": True},
    "writes": {"kind": "write"},
    "writes-kept": {"kind": "write", "kept": True},
}
POD, WATCH, HEARTBEATS = "pod", "watch", "beats"
_LEASES = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases"
_PID = """crictl inspect -o go-template --template '{{{{.info.pid}}}}' \
    $(crictl ps -q --label io.kubernetes.pod.name={name})"""
# The client that creates a pod retries after this timeout.
_RETRY_SECONDS = 3
_SETUP_SECONDS = 120


class ClientProcess:
    """A process that runs API clients.

    Args:
        argv: the command that starts Python; the script is appended to it.
        told: the JSON configuration that bench/api_clients.py reads.
    """

    def __init__(self, argv: Sequence[str], config: dict[str, Any]) -> None:
        source = Path(__file__).with_name("api_clients.py").read_text(encoding="utf-8")
        self._process = subprocess.Popen(
            [*argv, "-c", source], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
        )
        if self._process.stdin:
            self._process.stdin.write(json.dumps(config) + "\n")
            self._process.stdin.flush()

    def stop(self) -> list[dict[str, Any]]:
        """Stop the clients and return the results of each thread."""
        out, _ = self._process.communicate(timeout=30)
        results: list[dict[str, Any]] = json.loads(out)
        return results


def start_clients(stage: Testbed, client_node: Node) -> list[ClientProcess]:
    """Start all clients for one measurement.

    Args:
        stage: the lab.
        client_node: the node whose pod hosts the in-cluster client.
    """
    topology = stage.topology
    credentials = _credentials(lab.state(topology) / "pki" / "admin.conf")
    lanes = len(topology.masters)  # a reused connection stays with one API server
    requesting = [
        {"name": name, "lanes": lanes, **client} for name, client in REQUEST_CLIENTS.items()
    ]
    watching = [
        {"name": WATCH, "kind": "watch", "path": CONFIG_MAPS_PATH, "lanes": lanes},
        {"name": HEARTBEATS, "kind": "watch", "path": _LEASES},
    ]
    pid = run_docker(
        "exec", client_node.machine, "sh", "-c", _PID.format(name=_client_pod_name(client_node))
    ).strip()
    in_pod = ["docker", "exec", "-i", client_node.machine, "nsenter", "--net", "--target", pid]
    service = f"https://{in_url(topology.api_service_address)}"
    return [
        ClientProcess(
            [sys.executable],
            {"server": api_urls.api_server(topology), **credentials, "clients": requesting},
        ),
        ClientProcess(
            [sys.executable],
            {"server": api_urls.api_server(topology), **credentials, "clients": watching},
        ),
        ClientProcess(
            [*in_pod, "python3"],
            {"server": service, **credentials, "clients": [{"name": POD, "lanes": lanes}]},
        ),
    ]


def _credentials(kubeconfig: Path) -> dict[str, str]:
    """Return a kubeconfig's CA certificate, client certificate and key, in PEM format."""
    config = yaml.safe_load(kubeconfig.read_text(encoding="utf-8"))
    cluster, user = config["clusters"][0]["cluster"], config["users"][0]["user"]
    encoded = {
        "ca": cluster["certificate-authority-data"],
        "cert": user["client-certificate-data"],
        "key": user["client-key-data"],
    }
    return {name: base64.b64decode(text).decode() for name, text in encoded.items()}


def _client_pod_name(node: Node) -> str:
    return f"failover-on-{node.name}"


def _pod(topology: Topology, name: str, **placement: Any) -> Json:
    """Return the manifest of an idle pod that tolerates all taints."""
    container = {"name": "pause", "image": versions.images(topology.versions)["pause"]}
    spec = {"containers": [container], "tolerations": [{"operator": "Exists"}], **placement}
    spec["automountServiceAccountToken"] = False
    return {"metadata": {"name": name, "namespace": NAMESPACE}, "spec": spec}


def _create_pod(api: Api, pod: Json) -> None:
    """Create a pod unless it exists."""
    api.request("POST", resource_path("v1", "pods", NAMESPACE), {HTTPStatus.CONFLICT}, json=pod)


def _ensure_namespace(api: Api) -> None:
    """Create the namespace, waiting if an earlier run's namespace is still being deleted."""
    path, wanted = resource_path("v1", "namespaces"), {"metadata": {"name": NAMESPACE}}
    for _ in poll(_SETUP_SECONDS, every=0.5):
        api.request("POST", path, {HTTPStatus.CONFLICT}, json=wanted)
        namespace = api.find(f"{path}/{NAMESPACE}")
        if namespace and not workloads.is_terminating(namespace):
            return
    sys.exit(f"namespace {NAMESPACE} is still terminating")


def start_client_pods(topology: Topology) -> None:
    """Start a pod on each control-plane node, so that a client can use its network namespace."""
    pods = [_pod(topology, _client_pod_name(n), nodeName=n.name) for n in topology.masters]
    with json_client.connect(topology, retry=True) as api:
        _ensure_namespace(api)
        for pod in pods:
            _create_pod(api, pod)
        for _ in poll(_SETUP_SECONDS, every=0.5):
            if all(workloads.is_ready(api.get(pod_path(pod))) for pod in pods):
                return
    sys.exit(f"the pods in namespace {NAMESPACE} are not Ready")


class NewPod(threading.Thread):
    """A thread that creates a pod on any node except one, and retries until it is Ready.

    Attributes:
        seconds: the time until the pod was Ready, or 0 if it is not Ready yet.
    """

    def __init__(self, topology: Topology, name: str, excluded: Node) -> None:
        super().__init__(daemon=True)
        self._topology, self._name, self._excluded = topology, name, excluded
        self._stopping = threading.Event()
        self.seconds = 0.0

    def run(self) -> None:
        """Create the pod and poll its status."""
        start, created = time.monotonic(), False
        elsewhere = {
            "key": "kubernetes.io/hostname",
            "operator": "NotIn",
            "values": [self._excluded.name],
        }
        terms = {"nodeSelectorTerms": [{"matchExpressions": [elsewhere]}]}
        affinity = {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": terms}}
        manifest = _pod(self._topology, self._name, affinity=affinity)
        while not self._stopping.wait(0.1):
            with (
                suppress(RequestError),
                json_client.connect(self._topology, _RETRY_SECONDS, retry=True) as api,
            ):
                if not created:
                    _create_pod(api, manifest)
                    created = True
                if workloads.is_ready(api.get(pod_path(manifest))):
                    self.seconds = time.monotonic() - start
                    return

    def stop(self) -> float:
        """Stop the thread. Return the seconds until the pod was Ready, or 0 if it never was."""
        self._stopping.set()
        self.join()
        return self.seconds
