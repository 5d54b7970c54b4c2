"""The Kubernetes objects that `labtool verify` creates for its checks, in named sets (`SETS`).

A check lists the sets that it needs, and a run creates only those. Each function returns one set as
pairs of an API path and a manifest.

All objects are in two namespaces, apart from a few cluster-scoped objects that affect only those
namespaces, so cleanup is simple. The pods need as little as possible from the cluster: they have no
service account token and no grace period, and use images that every node has.

agnhost is Kubernetes' end-to-end test image, and netexec is its HTTP and UDP server. The `probe`
and `peer` pods run netexec on every node as clients and targets of the network checks.
"""

from __future__ import annotations

from collections.abc import Callable
from importlib import import_module
from typing import Any

from labtool.model import Json
from labtool.model.plan.addons import ADD_ONS
from labtool.model.plan.topology import Topology
from labtool.model.spec import networks
from labtool.verify.resources import policies, webhook
from labtool.verify.resources.objects import (
    ACCOUNT,
    BATCH,
    CORE,
    FAMILIES,
    HTTP,
    LIMITS,
    NAMESPACE,
    NETEXEC,
    NONCE,
    READY_FILE,
    SECRET_TEXT,
    Manifests,
    agnhost,
    app_service,
    manifest,
    meta,
    only_on,
    pause,
    pod,
    pod_on,
    pod_spec,
    service,
    workload,
)


def namespaces() -> Manifests:
    """Return the namespaces of all other test objects."""
    # The cluster's default Pod Security level may be stricter than the test pods meet.
    labels = {f"pod-security.kubernetes.io/{mode}": "privileged" for mode in ("enforce", "warn")}
    return [
        ("/api/v1/namespaces", manifest("Namespace", name, metadata=meta(name, **labels)))
        for name in (NAMESPACE, LIMITS)
    ]


def accounts() -> Manifests:
    """Return the test ServiceAccounts, so that pods need not wait for `default` to be created."""
    body = manifest("ServiceAccount", ACCOUNT)
    return [(f"/api/v1/namespaces/{name}/serviceaccounts", body) for name in (NAMESPACE, LIMITS)]


def probes(topology: Topology) -> Manifests:
    """Return two pods per node, which bypass the scheduler, and their ClusterIP Services."""
    image = agnhost(topology)
    pods = [
        pod(
            pod_on(kind, node.name),
            pod_spec(
                image,
                *NETEXEC,
                nodeName=node.name,
                hostname=pod_on(kind, node.name),
                subdomain="pods",
                securityContext={"seccompProfile": {"type": "RuntimeDefault"}},
                tolerations=[{"operator": "Exists"}],
            ),
            app=kind,
            set="probes",
        )
        for kind in ("probe", "peer")
        for node in topology.cluster_nodes
    ]
    # Session affinity shows only with several endpoints, so a single node contributes both pods.
    several = {"app": "probe"} if len(topology.cluster_nodes) > 1 else {"set": "probes"}
    return [
        *pods,
        app_service(topology, "probe", "probe"),
        app_service(topology, "pods", "probe", clusterIP="None"),
        app_service(topology, "probe-sticky", several, sessionAffinity="ClientIP"),
        app_service(topology, "probe-control", several),
        app_service(topology, "peer-local", "peer", internalTrafficPolicy="Local"),
    ]


def node_ports(topology: Topology) -> Manifests:
    """Return the NodePort Services. They are a separate set because some clusters forbid them."""
    return [
        app_service(topology, "probe-nodes", "probe", type="NodePort"),
        app_service(topology, "peer-nodes", "peer", type="NodePort", externalTrafficPolicy="Local"),
    ]


def families(topology: Topology) -> Manifests:
    """Return a Service for each ipFamilyPolicy. The SingleStack one uses the second family."""
    names = {networks.IPV4: "IPv4", networks.IPV6: "IPv6"}
    services = []
    for policy, name in FAMILIES.items():
        spec: dict[str, Any] = {}
        if policy:
            spec["ipFamilyPolicy"] = policy
        if policy == "SingleStack":
            spec["ipFamilies"] = [names[topology.families[-1]]]
        services.append(service(name, {"app": "nobody"}, **spec))
    return services


def gate(topology: Topology) -> Manifests:
    """Return two pods that are ready only while a file exists. One is behind a Service."""
    # Each pod serves its own files, so that the readiness probe can use HTTP. An exec probe every
    # second would cost the node more than all other test objects.
    http_get = {"path": READY_FILE, "port": HTTP}
    ready = {"httpGet": http_get, "periodSeconds": 1, "failureThreshold": 1}
    server = ("test-webserver", f"--port={HTTP}")
    spec = pod_spec(agnhost(topology), *server, container_readinessProbe=ready)
    return [
        pod("gate", spec, app="gate"),
        pod("gated", spec, app="gated"),
        service("gate", {"app": "gate"}),
    ]


def liveness(topology: Topology) -> Manifests:
    """Return a pod whose liveness probe always fails."""
    failing_probe = {"tcpSocket": {"port": 1}, "periodSeconds": 1, "failureThreshold": 1}
    return [pod("liveness", pod_spec(pause(topology), container_livenessProbe=failing_probe))]


def scheduled(topology: Topology) -> Manifests:
    """Return pods that can be scheduled on any node, on one specific node, and on no node."""
    image = pause(topology)
    tolerate_all = [{"operator": "Exists"}]
    affine_spec = pod_spec(
        image,
        affinity=only_on(topology.cluster_nodes[-1].name),
        tolerations=tolerate_all,
        # Without a grace period, the API server would delete it without waiting for the kubelet.
        terminationGracePeriodSeconds=1,
    )
    # This is the only pod without tolerations, so that it detects taints that block ordinary pods.
    plain = pod_spec(image)
    del plain["tolerations"], plain["affinity"]
    return [
        pod("plain", plain),
        pod("affine", affine_spec),
        pod("nowhere", pod_spec(image, affinity=only_on("no-such-node"), tolerations=tolerate_all)),
    ]


def deployment(topology: Topology) -> Manifests:
    """Return a Deployment whose replica stays available until its replacement is ready."""
    rolling = {"type": "RollingUpdate", "rollingUpdate": {"maxUnavailable": 0, "maxSurge": 1}}
    spec = pod_spec(pause(topology))
    return [workload("Deployment", "web", 1, spec, strategy=rolling)]


def replaced(topology: Topology) -> Manifests:
    """Return a Deployment whose only pod a check deletes. The pod never needs to run."""
    spec = pod_spec(pause(topology), schedulingGates=[{"name": "labtool/verify"}])
    return [workload("Deployment", "replaced", 1, spec)]


def stateful(topology: Topology) -> Manifests:
    """Return a StatefulSet with two replicas, and its headless Service."""
    spec = pod_spec(pause(topology))
    return [
        service("ordered", {"app": "ordered"}, clusterIP="None"),
        workload("StatefulSet", "ordered", 2, spec, serviceName="ordered"),
    ]


def daemon(topology: Topology) -> Manifests:
    """Return a DaemonSet that runs on every node."""
    spec = pod_spec(pause(topology), tolerations=[{"operator": "Exists"}])
    return [workload("DaemonSet", "daemon", None, spec)]


def _job_spec(topology: Topology) -> Json:
    spec = pod_spec(agnhost(topology), container_command=["sh", "-c", "echo done"])
    return {"backoffLimit": 1, "template": {"spec": {**spec, "restartPolicy": "Never"}}}


def job(topology: Topology) -> Manifests:
    """Return a Job that completes immediately."""
    return [(f"{BATCH}/jobs", manifest("Job", "job", "batch/v1", spec=_job_spec(topology)))]


def cronjob(topology: Topology) -> Manifests:
    """Return a CronJob for every minute. Its Jobs are suspended, so they start no pods."""
    suspended = {**_job_spec(topology), "suspend": True}
    template = {"metadata": {"labels": {"app": "cron"}}, "spec": suspended}
    spec = {
        "schedule": "* * * * *",
        "suspend": False,
        "concurrencyPolicy": "Forbid",
        "jobTemplate": template,
    }
    return [(f"{BATCH}/cronjobs", manifest("CronJob", "cron", "batch/v1", spec=spec))]


def config(topology: Topology) -> Manifests:
    """Return a ConfigMap, a Secret, and a pod that uses each as a file and as a variable."""
    env = [
        {"name": "FROM_CONFIG", "valueFrom": {"configMapKeyRef": {"name": "config", "key": "key"}}},
        {"name": "FROM_SECRET", "valueFrom": {"secretKeyRef": {"name": "config", "key": "key"}}},
    ]
    mounts = [
        {"name": "config", "mountPath": "/config"},
        {"name": "secret", "mountPath": "/secret"},
    ]
    volumes = [
        {"name": "config", "configMap": {"name": "config"}},
        {"name": "secret", "secret": {"secretName": "config", "defaultMode": 0o400}},
    ]
    spec = pod_spec(
        agnhost(topology), *NETEXEC,
        container_env=env, container_volumeMounts=mounts, volumes=volumes,
    )  # fmt: skip
    return [
        (f"{CORE}/configmaps", manifest("ConfigMap", "config", data={"key": f"config-{NONCE}"})),
        (f"{CORE}/secrets", manifest("Secret", "config", stringData={"key": SECRET_TEXT})),
        pod("config", spec),
    ]


def secret(_: Topology) -> Manifests:
    """Return a Secret to look for in etcd."""
    return [(f"{CORE}/secrets", manifest("Secret", "at-rest", stringData={"key": SECRET_TEXT}))]


def limits(_: Topology) -> Manifests:
    """Return a ResourceQuota and a LimitRange in a separate namespace."""
    base = f"/api/v1/namespaces/{LIMITS}"
    quota = {"hard": {"requests.cpu": "100m", "pods": "5", "count/configmaps": "20"}}
    item = {
        "type": "Container",
        "default": {"cpu": "50m", "memory": "24Mi"},
        "defaultRequest": {"cpu": "20m", "memory": "16Mi"},
        "max": {"cpu": "500m", "memory": "64Mi"},
    }
    ranges = {"limits": [item, {"type": "Pod", "max": {"memory": "128Mi"}}]}
    return [
        (f"{base}/resourcequotas", manifest("ResourceQuota", "quota", spec=quota)),
        (f"{base}/limitranges", manifest("LimitRange", "limits", spec=ranges)),
    ]


_ADD_ON_MODULES = [
    import_module(f"labtool.addons.{add_on.directory.name}.objects")
    for add_on in ADD_ONS.values()
    if (add_on.directory / "objects.py").exists()
]
SETS: dict[str, Callable[[Topology], Manifests]] = {
    # For checks that need only the namespaces, which are created with any set.
    "namespace": lambda _: [],
    "probes": probes,
    "node-ports": node_ports,
    "families": families,
    "gate": gate,
    "liveness": liveness,
    "scheduled": scheduled,
    "deployment": deployment,
    "replaced": replaced,
    "stateful": stateful,
    "daemon": daemon,
    "job": job,
    "cronjob": cronjob,
    "config": config,
    "secret": secret,
    "limits": limits,
    "webhook": webhook.objects,
    "policies": policies.objects,
    **{module.SET: module.objects for module in _ADD_ON_MODULES},
}
