"""Working and broken objects for `labtool explain`, and the last link that each should produce.

tests/e2e/test_real_workloads.py applies them to a lab, and test_workload_links.py replays them.
"""

from __future__ import annotations

from dataclasses import dataclass
from pathlib import Path

from labtool.diagnosis.workloads import chain
from labtool.model.spec import versions

AGNHOST = versions.images(versions.RELEASES[versions.DEFAULT])["agnhost"]
RECORDING = Path(__file__).with_name("workloads.json.gz")
SHOP, LOCKED, LIMITED = "shop", "locked", "limited"
OBJECTS: list[dict] = []


@dataclass(frozen=True)
class Case:
    """`expected` is the state and ID of a link, and `texts` are in its summary or evidence."""

    target: str
    expected: str
    texts: tuple[str, ...]
    namespace: str = SHOP
    client: str = ""

    def __str__(self) -> str:
        return f"{self.namespace}:{self.target}{self.client and '<'}{self.client}"

    @property
    def parsed(self) -> chain.ObjectTarget:
        kind, name = self.target.split("/")
        return chain.ObjectTarget(chain.plural_of(kind), self.namespace, name, self.client)

    def check(self, links: list[dict]) -> None:
        """Assert that the chain has the expected link, and stops only there."""
        state, link_id = self.expected.split()
        stops = [link for link in links if link["state"] in {"broken", "waiting"}]
        assert stops == (links[-1:] if state in {"broken", "waiting"} else []), links
        matching = [link for link in links if (link["state"], link["id"]) == (state, link_id)]
        assert matching, links
        text = "\n".join((matching[-1]["summary"], *matching[-1]["evidence"]))
        assert [part for part in self.texts if part not in text] == [], text
        assert not any(link["cluster"] for link in links), links


CASES: list[Case] = []


def expect(target, expected, *texts, **options):
    CASES.append(Case(target, expected, texts, **options))


def add(kind, name, namespace=SHOP, labels=None, **fields):
    group = {
        "Deployment": "apps/v1",
        "StatefulSet": "apps/v1",
        "DaemonSet": "apps/v1",
        "Job": "batch/v1",
        "Ingress": "networking.k8s.io/v1",
        "NetworkPolicy": "networking.k8s.io/v1",
        "StorageClass": "storage.k8s.io/v1",
    }.get(kind, "v1")
    metadata = {"name": name, "namespace": namespace, "labels": labels or {"app": name}}
    OBJECTS.append({"apiVersion": group, "kind": kind, "metadata": metadata, **fields})


def pod_spec(container=None, **spec):
    container = {"name": "app", "image": AGNHOST, "args": ["netexec"], **(container or {})}
    return {"containers": [container], "terminationGracePeriodSeconds": 0, **spec}


def pod(name, container=None, namespace=SHOP, **spec):
    add("Pod", name, namespace, spec=pod_spec(container, **spec))


def controller(kind, name, spec, namespace=SHOP, **fields):
    template = {"metadata": {"labels": {"app": name}}, "spec": spec}
    selector = {} if kind == "Job" else {"selector": {"matchLabels": {"app": name}}}
    add(kind, name, namespace, spec={"template": template, **selector, **fields})


def service(name, app, target=8080, namespace=SHOP, protocol="TCP", **spec):
    ports = [{"port": 80, "targetPort": target, "protocol": protocol}]
    add("Service", name, namespace, spec={"selector": {"app": app}, "ports": ports, **spec})


def ingress(name, backend="web", port=80, path="/", namespace=SHOP, **spec):
    target = {"service": {"name": backend, "port": {"number": port}}}
    paths = [{"path": path, "pathType": "Prefix", "backend": target}]
    rules = [{"host": f"{name}.test", "http": {"paths": paths}}]
    add("Ingress", name, namespace, spec={"rules": rules, **spec})


def claim(name, storage_class, size="1Gi", mode="ReadWriteOnce"):
    spec = {"accessModes": [mode], "resources": {"requests": {"storage": size}}}
    add("PersistentVolumeClaim", name, spec={**spec, "storageClassName": storage_class})


def policy(name, app, **rules):
    types = [direction.capitalize() for direction in rules]
    selector = {"matchLabels": {"app": app}}
    add(
        "NetworkPolicy", name, LOCKED, spec={"podSelector": selector, "policyTypes": types, **rules}
    )


def shell(script):
    return {"command": ["sh", "-c", script], "args": []}


def mounting(name):
    return {"volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": name}}]}


MOUNT = {"volumeMounts": [{"name": "data", "mountPath": "/data"}]}
OFTEN = {"periodSeconds": 2, "timeoutSeconds": 3}

add("ResourceQuota", "memory", LIMITED, spec={"hard": {"requests.memory": "1Gi"}})
add("ConfigMap", "settings", data={"colour": "blue"})
add("Secret", "password", LOCKED, stringData={"value": "not-for-output"})

# Objects that work.
controller("Deployment", "web", pod_spec({"ports": [{"name": "http", "containerPort": 8080}]}))
service("web", "web", "http")
service("headless", "web", clusterIP="None")
service("udp", "web", 8081, protocol="UDP")
ingress("web")
controller("Job", "done", pod_spec(shell("true"), restartPolicy="Never"))
expect("deploy/web", "ok dns", "kubernetes.default.svc.cluster.local resolves")
expect("svc/web", "ok cluster-ip", "connected from pod shop/")
expect("svc/headless", "ok cluster-ip", "headless")
expect("svc/udp", "ok port", "80/UDP")
expect("ing/web", "ok request", "GET http://web.test/ returns 200")
expect("job/done", "ok controller", "completed")

# Controllers.
controller("Deployment", "quota", pod_spec(), LIMITED)
service("quota", "quota", namespace=LIMITED)
controller("StatefulSet", "account", pod_spec(serviceAccountName="absent"))
controller("DaemonSet", "nowhere", pod_spec(nodeSelector={"disk": "ssd"}))
controller(
    "Job", "failed", pod_spec(shell("echo no input; exit 4"), restartPolicy="Never"), backoffLimit=0
)
expect("deploy/quota", "broken admission", "requires requests", "must specify", namespace=LIMITED)
expect("svc/quota", "broken admission", "ResourceQuota", namespace=LIMITED)
expect("sts/account", "broken admission", "ServiceAccount does not exist")
expect("ds/nowhere", "broken controller", "requires the label disk=ssd")
expect("job/failed", "broken containers", "code 4", "log: no input")

# Pods.
pod("huge", {"resources": {"requests": {"cpu": "500"}}})
pod("scheduler", schedulerName="mine")
pod("image", {"image": "localhost:5999/absent:1"})
pod(
    "key",
    {
        "env": [
            {"name": "C", "valueFrom": {"configMapKeyRef": {"name": "settings", "key": "color"}}}
        ]
    },
)
pod("secret", MOUNT, volumes=[{"name": "data", "secret": {"secretName": "password"}}])
pod("path", MOUNT, volumes=[{"name": "data", "hostPath": {"path": "/absent", "type": "Directory"}}])
pod("init", initContainers=[{"name": "setup", "image": AGNHOST, **shell("echo no db; exit 2")}])
pod("command", {"command": ["serve"]})
pod("root", {"securityContext": {"runAsNonRoot": True}})
pod("crash", shell("echo DB_URL is not set; exit 3"))
pod("finishes", shell("true"))
pod("memory", {**shell("tail /dev/zero"), "resources": {"limits": {"memory": "32Mi"}}})
pod("probe-port", {"readinessProbe": {"tcpSocket": {"port": 80}, **OFTEN}})
NOT_FOUND = {"httpGet": {"port": 8080, "path": "/echo?code=404"}, **OFTEN}
pod("probe-path", {"livenessProbe": {**NOT_FOUND, "initialDelaySeconds": 4}})
expect("po/huge", "broken scheduling", "requests cpu 500", "Insufficient cpu")
expect("po/scheduler", "broken scheduler", "schedulerName is mine")
expect("po/image", "broken image", "cannot reach the registry", "connection refused")
expect("po/key", "broken config", "has no key color", "its keys: colour")
expect("po/secret", "broken config", "Secret password", "exists in namespace locked")
expect("po/path", "broken volumes", "/absent is not a directory")
expect("po/init", "broken init", "init container setup exited with code 2", "log: no db")
expect("po/command", "broken containers", "its command does not exist", '"serve"')
expect("po/root", "broken containers", "runAsNonRoot is set")
expect("po/crash", "broken containers", "exited with code 3", "log: DB_URL is not set")
expect("po/finishes", "broken containers", "code 0", "restartPolicy Always")
expect("po/memory", "broken containers", "OOMKilled", "memory limit of 32Mi")
expect("po/probe-port", "broken probes", "port 80, but nothing listens", "8080/TCP")
expect("po/probe-path", "broken probes", "liveness", "returns 404", "kubelet restarts it")

# Services.
pod("loopback", shell("exec nc -lk 127.0.0.1 8080"))
service("selector", "wbe")
service("unready", "probe-port")
service("target", "web", 80)
service("named", "web", "www")
service("protocol", "web", 8081)
service("loopback", "loopback")
service("pending", "web", type="LoadBalancer")
expect("svc/selector", "broken selector", "app=wbe matches no pod", "has the labels app=web")
expect("svc/unready", "broken probes", "readiness probe")
expect("svc/target", "broken port", "80: the endpoints exist, but nothing listens on that port")
expect("svc/named", "broken port", "no TCP port with that name", "http (TCP)")
expect("svc/protocol", "broken port", "open for UDP")
expect("svc/loopback", "broken port", "open only on 127.0.0.1", "refused")
expect("svc/pending", "broken load-balancer", "external IP is pending")

# NetworkPolicies.
for app in ("db", "api", "front", "sealed"):
    pod(app, namespace=LOCKED)
    service(app, app, namespace=LOCKED)
ingress("api", "api", namespace=LOCKED)
FROM_FRONT = {"from": [{"podSelector": {"matchLabels": {"app": "front"}}}]}
policy("service-port", "db", ingress=[{"ports": [{"port": 80}]}])
policy("only-front", "api", ingress=[FROM_FRONT])
policy("no-egress", "sealed", egress=[])
expect("svc/db", "broken policy", "service-port blocks", "timed out", "80/TCP", namespace=LOCKED)
expect("svc/api", "ok network", "from pod locked/front", namespace=LOCKED)
expect("svc/api", "broken policy", "only-front blocks", "app=db", namespace=LOCKED, client="db")
expect("svc/front", "broken policy", "allows no egress", namespace=LOCKED, client="sealed")
expect("po/sealed", "broken dns", "no-egress blocks the DNS queries", namespace=LOCKED)
expect("ing/api", "broken policy", "from pod kube-system/traefik", namespace=LOCKED)

# Ingresses.
ingress("class", ingressClassName="nginx")
ingress("backend", "api")
ingress("port", "headless", 8080)
ingress("target", "target")
ingress("tls", tls=[{"hosts": ["tls.test"], "secretName": "password"}])
expect("ing/class", "broken class", "IngressClass nginx does not exist")
expect("ing/backend", "broken backend", "api exists in namespace locked")
expect("ing/port", "broken backend", "no port 8080, which is its targetPort")
expect("ing/target", "broken port", "nothing listens on that port")
expect("ing/tls", "broken tls", "Secret password does not exist")

# Claims.
SMALL = {"capacity": {"storage": "1Gi"}, "accessModes": ["ReadWriteOnce"]}
add(
    "PersistentVolume",
    "small",
    spec={**SMALL, "storageClassName": "manual", "hostPath": {"path": "/small"}},
)
add("StorageClass", "cloud", provisioner="disks.labtool.test")
claim("large", "manual", "5Gi", "ReadWriteMany")
claim("class", "standard")
claim("cloud", "cloud")
for name in ("unused", "bound", "pinned"):
    claim(name, "local-path")
claim("shared", "local-path", mode="ReadWriteMany")
for name in ("large", "bound", "shared", "absent"):
    pod(f"uses-{name}", MOUNT, **mounting(name))
pod("uses-pinned", MOUNT, nodeName="m1", **mounting("pinned"))
expect("pvc/large", "broken volume", "small, has 1Gi, less than the requested 5Gi", "ReadWriteMany")
expect("pvc/class", "broken volume", "standard does not exist", '"manual", not "standard"')
expect("pvc/cloud", "broken provisioner", "disks.labtool.test has not responded")
expect("pvc/unused", "warning consumer", "no pod uses the claim")
expect("pvc/bound", "ok binding", "bound to PersistentVolume")
expect("pvc/pinned", "broken consumer", "sets nodeName")
expect("po/uses-large", "broken volume", "less than the requested 5Gi")
expect("po/uses-shared", "broken provisioner", "cannot provision", "ReadWriteOnce")
expect("po/uses-absent", "broken volumes", "PersistentVolumeClaim absent does not exist")
