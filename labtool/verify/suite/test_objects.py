"""Checks the basic objects: Pod, Service, ConfigMap and Secret."""

from __future__ import annotations

import time
from functools import partial

from labtool.verify.check_registry import check
from labtool.verify.cluster.fixtures import Cluster
from labtool.verify.model import expect, once, with_pods
from labtool.verify.resources.objects import (
    CORE,
    NONCE,
    SECRET_TEXT,
    pod_on,
)
from labtool.verify.waits import wait, wait_for

pod_check = partial(check, component="kubelet", on=with_pods(once))


@pod_check(
    "OBJECTS-POD",
    "a pod can be scheduled, started and deleted",
    uses=["scheduled"],
)
def test_pod(cluster: Cluster) -> None:
    cluster.ready_pod("affine")
    cluster.api.delete(f"{CORE}/pods/affine")
    wait("the deleted pod terminates", lambda: "affine" not in cluster.pods(), seconds=10)


@pod_check(
    "OBJECTS-SERVICE",
    "a Service's EndpointSlices list its ready pods",
    component="kube-controller-manager",
    uses=["probes"],
)
def test_service(cluster: Cluster) -> None:
    names = {pod_on("probe", n.name) for n in cluster.topology.cluster_nodes}
    expected = {cluster.address(name, f) for name in names for f in cluster.topology.families}
    wait_for(
        "the Service lists its ready pods",
        lambda: {a for endpoint in cluster.ready_endpoints("probe") for a in endpoint["addresses"]},
        lambda actual: actual == expected,
        seconds=10,
        show=sorted,
    )


@pod_check(
    "OBJECTS-CONFIGMAP",
    "a pod reads a ConfigMap from an environment variable and a volume, and sees updates",
    uses=["config"],
)
def test_config_map(cluster: Cluster) -> None:
    _expect_env_and_file(cluster, "FROM_CONFIG", "/config/key", f"config-{NONCE}")
    changed = f"changed-{NONCE}"
    cluster.api.patch(f"{CORE}/configmaps/config", {"data": {"key": changed}})

    def read_volume() -> list[str]:
        # The kubelet refreshes a pod's volumes when the pod changes. Otherwise a ConfigMap update
        # can take a minute.
        stamp = {"labtool/looked": str(time.monotonic())}
        cluster.api.patch(f"{CORE}/pods/config", {"metadata": {"annotations": stamp}})
        return list(cluster.shell("config", "sleep 0.5; cat /config/key"))

    wait_for(
        "the ConfigMap volume is updated",
        read_volume,
        lambda output: output[0].strip() == changed,
        seconds=15,
    )


@pod_check(
    "OBJECTS-SECRET",
    "a pod reads a Secret from an environment variable and a tmpfs volume with mode 0400",
    uses=["config"],
)
def test_secret(cluster: Cluster) -> None:
    _expect_env_and_file(cluster, "FROM_SECRET", "/secret/key", SECRET_TEXT)
    mode = cluster.shell("config", "stat -L -c %a /secret/key")[0].strip()
    expect(mode == "400", f"the Secret's file has mode {mode}, not 400", got=mode)
    mount_entry = cluster.shell("config", "grep ' /secret ' /proc/mounts")[0]
    expect(
        mount_entry.startswith("tmpfs"),
        "the Secret volume is not a tmpfs",
        tried="/proc/mounts",
        got=mount_entry,
    )


def _expect_env_and_file(cluster: Cluster, variable: str, path: str, expected: str) -> None:
    line = f'printf %s "${variable}"'
    value = cluster.shell("config", line)[0]
    expect(
        value == expected,
        f"environment variable {variable} has the wrong value",
        tried=line,
        got=value,
    )
    text = cluster.shell("config", f"cat {path}")[0]
    expect(text == expected, f"file {path} has the wrong content", tried=f"cat {path}", got=text)
