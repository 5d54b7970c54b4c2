"""Checks the workload controllers: Deployment, StatefulSet, DaemonSet, Job and CronJob."""

from __future__ import annotations

import datetime as dt
import time
from functools import partial

from labtool.clients.kube.workloads import is_ready, of_app
from labtool.diagnosis.facts.model import Kind
from labtool.verify.check_registry import check
from labtool.verify.cluster.fixtures import Cluster
from labtool.verify.model import expect, once, with_pods
from labtool.verify.resources.objects import (
    APPS,
    BATCH,
    NAMESPACE,
    pod_on,
)
from labtool.verify.suite.test_dns import expect_live_endpoints, nslookup_command, parse_nslookup
from labtool.verify.waits import wait, wait_for

SECONDS = 25

controller_check = partial(check, component="kube-controller-manager", on=with_pods(once))


@controller_check(
    "OBJECTS-DEPLOYMENT",
    "a rolling update replaces a Deployment's pods without losing availability",
    uses=["deployment"],
)
def test_deployment(cluster: Cluster) -> None:
    path = f"{APPS}/deployments/web"
    available: list[int] = []  # availableReplicas at each poll

    def rolled_out(generation: int) -> bool:
        deployment = cluster.api.get(path)
        status = deployment.get("status", {})
        available.append(status.get("availableReplicas", 0))
        if status.get("observedGeneration", 0) < generation:
            return False
        counts = ("replicas", "updatedReplicas", "availableReplicas")
        return all(status.get(count) == 1 for count in counts)

    wait("a Deployment's pod is available", lambda: rolled_out(1), seconds=SECONDS)
    old_uids = {p["metadata"]["uid"] for p in of_app(cluster.pods(), "web")}
    available.clear()  # only the polls during the update count
    # The value is unique, so that a retry triggers a rollout too.
    stamp = {"labtool/version": str(time.monotonic())}
    change = {"spec": {"template": {"metadata": {"annotations": stamp}}}}
    generation = cluster.api.patch(path, change)["metadata"]["generation"]
    wait("a changed Deployment is rolled out", lambda: rolled_out(generation), seconds=SECONDS)
    expect(
        min(available) >= 1,
        "a replica was unavailable during the rolling update",
        tried="poll availableReplicas",
        got=available,
    )
    wait(
        "the Deployment's old pods are deleted",
        lambda: not old_uids & {p["metadata"]["uid"] for p in of_app(cluster.pods(), "web")},
        seconds=10,
    )


@controller_check(
    "OBJECTS-STATEFULSET",
    "a StatefulSet creates pods in order and recreates a deleted pod with the same name",
    uses=["stateful"],
)
def test_stateful_set(cluster: Cluster) -> None:
    first = cluster.ready_pod("ordered-0")
    second = cluster.ready_pod("ordered-1")
    created = second["metadata"]["creationTimestamp"]
    ready = next(c for c in first["status"]["conditions"] if c["type"] == "Ready")
    expect(
        ready["lastTransitionTime"] <= created,
        "ordered-1 was created before ordered-0 was ready",
        tried="GET both pods",
        got=f"ordered-0 ready {ready['lastTransitionTime']}, ordered-1 created {created}",
    )
    cluster.replace_pod(first, "the StatefulSet pod is recreated with the same name", SECONDS)


@check(
    "OBJECTS-STATEFULSET-DNS",
    "a StatefulSet pod has a stable DNS name",
    component="coredns",
    on=with_pods(once),
    uses=["stateful", "probes"],
)
def test_stateful_dns(cluster: Cluster) -> None:
    client = pod_on("probe", cluster.topology.cluster_nodes[0].name)
    name = f"ordered-1.ordered.{NAMESPACE}.svc.{cluster.topology.domain}."
    expect_live_endpoints(cluster)
    cluster.ready_pod("ordered-1")
    wait_for(
        f"{name} resolves to the pod's address",
        lambda: cluster.shell(client, nslookup_command(name, cluster.topology.families[0])),
        lambda output: parse_nslookup(output[0]) == [cluster.address("ordered-1")],
        seconds=10,
        show="".join,
    )


@controller_check("OBJECTS-DAEMONSET", "a DaemonSet has one pod on each node", uses=["daemon"])
def test_daemon_set(cluster: Cluster) -> None:
    # A manually joined node may have an additional pod.
    expected = {n.name for n in cluster.topology.cluster_nodes}

    def nodes() -> list[str]:
        pods = of_app(cluster.pods(), "daemon")
        return sorted(p["spec"].get("nodeName", "") for p in pods if is_ready(p))

    wait_for(
        "the DaemonSet has a ready pod on each node", nodes, expected.issubset, seconds=SECONDS
    )


@controller_check(
    "OBJECTS-JOB", "a Job runs to completion and its logs are available", uses=["job"]
)
def test_job(cluster: Cluster) -> None:
    path = f"{BATCH}/jobs/job"
    wait(
        "Job job is complete",
        lambda: cluster.api.get(path).get("status", {}).get("succeeded"),
        seconds=SECONDS,
        last=lambda: cluster.api.get(path).get("status"),
    )
    pods = [
        p for p in cluster.pods().values()
        if p["metadata"].get("labels", {}).get("job-name") == "job"
    ]  # fmt: skip
    expect(
        pods, "the Job is complete but has no pod", tried="GET pods job-name=job", kind=Kind.ABSENT
    )
    text = cluster.api.log(pods[0])
    expect(text.strip() == "done", "the Job printed unexpected output", got=text)


@controller_check("OBJECTS-CRONJOB", "a CronJob creates a Job when it is due", uses=["cronjob"])
def test_cron_job(cluster: Cluster) -> None:
    # Backdate the last run, so that a Job is due now instead of at the next full minute.
    before = dt.datetime.now(dt.UTC) - dt.timedelta(minutes=2)
    stamp = before.isoformat(timespec="seconds").replace("+00:00", "Z")
    path = f"{BATCH}/cronjobs/cron"
    cluster.api.patch(f"{path}/status", {"status": {"lastScheduleTime": stamp}})
    wait(
        "the CronJob creates a Job",
        lambda: cluster.api.items(f"{BATCH}/jobs?labelSelector=app%3Dcron"),
        seconds=12,
        last=lambda: cluster.api.get(path).get("status"),
    )
