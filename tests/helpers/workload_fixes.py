"""Broken objects for which `labtool explain` prints a command, each in a namespace of its own.

tests/e2e/diagnosis/test_explain_fixes.py pastes the commands, and test_workload_fixes.py replays
the diagnoses.
"""

from __future__ import annotations

from dataclasses import dataclass

from labtool.diagnosis.workloads import chain
from tests.helpers.checkout import ROOT
from tests.helpers.workload_cases import MOUNT, OFTEN, api_version, mounting, pod_spec, shell

RECORDING = ROOT / "tests/unit/diagnosis/workload_fixes.json.xz"
LABELS = {"app": "web"}
SELECTOR = {"matchLabels": LABELS}


@dataclass(frozen=True)
class Case:
    """`text` is in the summary or the fix of the link. `is_rollout` restarts the target first."""

    namespace: str
    target: str
    text: str
    objects: tuple[dict, ...]
    has_command: bool = True
    is_rollout: bool = False

    @property
    def parsed(self):
        kind, name = self.target.split("/")
        return chain.ObjectTarget(kind, self.namespace, name)

    def matches(self, links):
        return any(
            self.text in f"{link.summary} {link.fix}"
            and bool(link.fix_commands) == self.has_command
            for link in links
        )


CASES: dict[str, Case] = {}


def case(namespace, target, text, *objects, **options):
    placed = tuple(x | {"metadata": x["metadata"] | {"namespace": namespace}} for x in objects)
    CASES[namespace] = Case(namespace, target, text, placed, **options)


def obj(kind, name="web", **fields):
    metadata = {"name": name, "labels": LABELS}
    return {"apiVersion": api_version(kind), "kind": kind, "metadata": metadata, **fields}


def pod(container=None, **spec):
    return obj("Pod", spec=pod_spec(container, **spec))


def workload(container=None, kind="Deployment", fields=None, **spec):
    template = {"metadata": {"labels": LABELS}, "spec": pod_spec(container, **spec)}
    return obj(kind, spec={"selector": SELECTOR, "template": template, **(fields or {})})


def service(target=8080, selector=LABELS, protocol="TCP"):
    ports = [{"port": 80, "targetPort": target, "protocol": protocol}]
    return obj("Service", spec={"selector": selector, "ports": ports})


def limit(value, resource="memory"):
    return {"resources": {"limits": {resource: value}}}


def host_port(number):
    return {"ports": [{"containerPort": 8080, "hostPort": number}]}


def probe(**handler):
    return {"readinessProbe": {"httpGet": {"port": 8080, **handler}, **OFTEN}}


def variable(name, key):
    return {"env": [{"name": "A", "valueFrom": {"configMapKeyRef": {"name": name, "key": key}}}]}


def ingress(host, name="web", port=80, **spec):
    backend = {"service": {"name": name, "port": {"number": port}}}
    paths = [{"path": "/", "pathType": "Prefix", "backend": backend}]
    return obj("Ingress", spec={"rules": [{"host": host, "http": {"paths": paths}}], **spec})


def policy(**rules):
    types = [direction.capitalize() for direction in rules]
    return obj("NetworkPolicy", spec={"podSelector": SELECTOR, "policyTypes": types, **rules})


def claim(storage_class):
    spec = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
    return obj("PersistentVolumeClaim", spec={**spec, "storageClassName": storage_class})


# Quantities, under each kind of owner.
WEB = "deploy/web"
case("milli", WEB, "is 192m, which means 0.192 bytes", workload(limit("192m")))
case("no-unit", "sts/web", '"128" to "128Mi"', workload(limit("128"), "StatefulSet"))
case("bare-pod", "po/web", '"64m" to "64Mi"', pod(limit("64m")))
case("replica-set", "rs/web", '"64m" to "64Mi"', workload(limit("64m"), "ReplicaSet"))
case("cores", WEB, '"20M" to "20m"', workload({"resources": {"requests": {"cpu": "20M"}}}))
case("disk", WEB, '"100m" to "100Mi"', workload(limit("100m", "ephemeral-storage")))
case("too-small", WEB, "raise the memory limit", workload(limit("1Mi")), has_command=False)
MINIMUM = obj("LimitRange", spec={"limits": [{"type": "Container", "min": {"memory": "16Mi"}}]})
case("limit-range", WEB, "LimitRange; the memory limit", MINIMUM, workload(limit("64m")))
JOB = {"template": {"spec": pod_spec(shell("true") | limit("64m"), restartPolicy="Never")}}
CRON = {"schedule": "* * * * *", "concurrencyPolicy": "Forbid", "jobTemplate": {"spec": JOB}}
case("cron-job", "cj/web", "in cronjob/web", obj("CronJob", spec=CRON))
case("job", "job/web", "template is immutable", obj("Job", spec=JOB), has_command=False)

# Scheduling and rollouts.
SURGE = {"updateStrategy": {"rollingUpdate": {"maxSurge": 1, "maxUnavailable": 0}}}
TERM = {"labelSelector": SELECTOR, "topologyKey": "kubernetes.io/hostname"}
APART = {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [TERM]}}
SURGING = workload(host_port(18002), "DaemonSet", SURGE)
TWO_PODS = workload(host_port(18003), fields={"replicas": 2})
case("host-port", WEB, "revision: pod host-port/web-", workload(host_port(18001)), is_rollout=True)
case("surge", "ds/web", "holds 18002/TCP on m1", SURGING, is_rollout=True)
case("taken", WEB, "in use: pod taken/web-", TWO_PODS, has_command=False)
case("apart", WEB, 'from "25%" to 1', workload(affinity=APART), is_rollout=True)
case("node-label", WEB, '"linux"', workload(nodeSelector={"kubernetes.io/os": "Linux"}))
case("scaled", WEB, "scale it up", workload(fields={"replicas": 0}))

# References and probes.
SETTINGS = obj("ConfigMap", "settings", data={"db-url": "a"})
ACCOUNT = obj("ServiceAccount", "runner")
LOOKUP = shell("echo Could not resolve host: kubernetes.default; exec /agnhost pause")
case("key", WEB, '"DB_URL" to "db-url"', SETTINGS, workload(variable("settings", "DB_URL")))
case("name", WEB, '"setings" to "settings"', SETTINGS, workload(variable("setings", "db-url")))
case(
    "account",
    WEB,
    '"runer" to "runner"',
    ACCOUNT,
    workload(serviceAccountName="runer"),
    has_command=False,
)
case("probe-port", WEB, "port from 80 to 8080", workload(probe(port=80)))
case("probe-scheme", WEB, '"HTTPS" to "HTTP"', workload(probe(scheme="HTTPS")))
case("probe-host", WEB, "httpGet.host", workload(probe(host="127.0.0.1")))
case("dns-policy", WEB, "ClusterFirstWithHostNet", workload(LOOKUP, hostNetwork=True))
LOCAL_IMAGE = "localhost:5999/local:1"
case("pull", WEB, "IfNotPresent", workload({"image": LOCAL_IMAGE, "imagePullPolicy": "Always"}))

# Claims.
case("class", WEB, '"local-path"', claim("localpath"), workload(MOUNT, **mounting("web")))
PINNED = workload(MOUNT, nodeName="m1", **mounting("web"))
case("pinned", WEB, "remove spec.template.spec.nodeName", claim("local-path"), PINNED)

# Services, Ingresses and routes.
BACKEND = pod(), service()
NAMED = pod({"ports": [{"name": "http-web", "containerPort": 8080}]})
case("selector", "svc/web", '{"app": "web"}', pod(), service(selector={"app": "wbe"}))
case("target", "svc/web", "targetPort from 80 to 8080", pod(), service(80))
case("port-name", "svc/web", '"httpweb" to "http-web"', NAMED, service("httpweb"))
case("protocol", "svc/web", '"UDP" to "TCP"', pod(), service(protocol="UDP"))
case("ingress", "ing/web", '"traefik"', *BACKEND, ingress("a.test", ingressClassName="nginx"))
case("backend", "ing/web", '"webb" to "web"', *BACKEND, ingress("b.test", "webb"))
case("backend-port", "ing/web", '{"number": 80}', *BACKEND, ingress("c.test", port=8080))
LISTENER = {"name": "http", "port": 80, "protocol": "HTTP", "hostname": "d.test"}
GATEWAY = obj("Gateway", spec={"gatewayClassName": "traefik", "listeners": [LISTENER]})
RULE = {"backendRefs": [{"name": "web", "port": 8080}]}
ROUTE = obj("HTTPRoute", spec={"parentRefs": [{"name": "web"}], "rules": [RULE]})
case("route", "httproute/web", "from 8080 to 80", *BACKEND, GATEWAY, ROUTE)
OTHER_CLASS = {"gatewayClassName": "nginx", "listeners": [LISTENER | {"hostname": "e.test"}]}
case("gateway", "gateway/web", '"nginx" to "traefik"', obj("Gateway", spec=OTHER_CLASS))

# Policies, roles and autoscalers.
BY_NAME = {"from": [{"namespaceSelector": {"matchLabels": {"name": "target"}}}]}
PORT_80 = {"ports": [{"port": 80}]}
case("egress", "po/web", "can then query DNS", pod(), policy(egress=[PORT_80]))
case(
    "policy-port",
    "netpol/web",
    "from 80 to 8080",
    *BACKEND,
    policy(ingress=[PORT_80]),
    has_command=False,
)
case(
    "peer",
    "netpol/web",
    "kubernetes.io/metadata.name",
    pod(),
    policy(ingress=[BY_NAME]),
    has_command=False,
)
BUDGET = {"selector": {"matchLabels": {"App": "web"}}, "minAvailable": 0}
case("budget", "pdb/web", '{"app": "web"}', pod(), obj("PodDisruptionBudget", spec=BUDGET))
ROLE_NAME = "a 'b' $(c); d"
MISSPELLED = {"apiGroups": [""], "resources": ["Deployment"], "verbs": ["GET, list"]}
BINDING = obj(
    "RoleBinding",
    roleRef={"kind": "Role", "name": ROLE_NAME},
    subjects=[{"kind": "ServiceAccount", "name": "default"}],
)
case(
    "role",
    "rolebinding/web",
    '"apps"',
    obj("Role", ROLE_NAME, rules=[MISSPELLED]),
    BINDING,
    has_command=False,
)
TARGET = {"apiVersion": "extensions/v1beta1", "kind": "Deployment", "name": "web"}
AUTOSCALER = obj("HorizontalPodAutoscaler", spec={"scaleTargetRef": TARGET, "maxReplicas": 2})
SIZED = workload({"resources": {"requests": {"cpu": "50m"}}})
case("autoscaler", "hpa/web", '"apps/v1"', SIZED, AUTOSCALER)
