"""Tests that add-ons work on a real lab, survive restarts, and can be removed completely."""

from __future__ import annotations

import http.client
import json
import re
import urllib.parse

import pytest

from labtool.addons.gateway import objects as routes
from labtool.verify.resources import webhook
from tests.helpers.checkout import ROOT
from tests.helpers.e2e.harness import AGNHOST, Lab, until
from tests.helpers.e2e.variants import with_variants

pytestmark = [pytest.mark.e2e, pytest.mark.addons, pytest.mark.feature("addons")]

# The pods consume CPU until /tmp/calm is created.
LOAD = f"""
apiVersion: apps/v1
kind: Deployment
metadata: {{name: load}}
spec:
  selector: {{matchLabels: {{app: load}}}}
  template:
    metadata: {{labels: {{app: load}}}}
    spec:
      terminationGracePeriodSeconds: 0
      containers:
        - name: load
          image: {AGNHOST}
          command: [sh, -c, "while [ ! -e /tmp/calm ]; do :; done; sleep 10000"]
          resources: {{requests: {{cpu: 20m}}, limits: {{cpu: 100m}}}}
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata: {{name: load}}
spec:
  scaleTargetRef: {{apiVersion: apps/v1, kind: Deployment, name: load}}
  maxReplicas: 2
  metrics:
    - type: Resource
      resource: {{name: cpu, target: {{type: Utilization, averageUtilization: 50}}}}
  behavior: {{scaleDown: {{stabilizationWindowSeconds: 0}}}}
"""
# The pod appends a line to its volume each time it starts.
STARTS = f"""
apiVersion: apps/v1
kind: StatefulSet
metadata: {{name: starts}}
spec:
  serviceName: starts
  selector: {{matchLabels: {{app: starts}}}}
  template:
    metadata: {{labels: {{app: starts}}}}
    spec:
      terminationGracePeriodSeconds: 0
      securityContext: {{runAsUser: 1000, runAsNonRoot: true}}
      containers:
        - name: starts
          image: {AGNHOST}
          command: [sh, -c, "cat /proc/sys/kernel/random/uuid >>/data/starts; sleep 10000"]
          volumeMounts: [{{name: data, mountPath: /data}}]
  volumeClaimTemplates:
    - metadata: {{name: data}}
      spec: {{accessModes: [ReadWriteOnce], resources: {{requests: {{storage: 1Mi}}}}}}
"""
FSYNC = (
    "histogram_quantile(0.99, sum(rate(etcd_disk_wal_fsync_duration_seconds_bucket[1m])) by (le))"
)
# Limits etcd to RATE disk writes per second. 0 removes the limit.
THROTTLE_DISK = """
disk=$(stat -c %Hd:%Ld /var/lib/etcd)
[ ! -e /sys/dev/block/$disk/partition ] || disk=$(cat /sys/dev/block/$disk/../dev)
group=$(sed -n 's/^[0-9]*:blkio://p' /proc/$(pidof etcd)/cgroup)
if [ -n "$group" ]; then
  echo "$disk RATE" >/sys/fs/cgroup/blkio$group/blkio.throttle.write_iops_device
else
  group=$(sed -n 's/^0:://p' /proc/$(pidof etcd)/cgroup)
  echo "$disk wiops=RATE" | sed 's/=0$/=max/' >/sys/fs/cgroup$group/io.max
fi
"""
VOLUMES = "/var/lib/kubelet/local-path"
PAGE = ROOT / "docs/labs/addons.md"
# Lists the API objects whose names match {word}, except in the metrics.k8s.io group.
LIST_OBJECTS = """
export KUBECONFIG=/etc/kubernetes/admin.conf
kinds=$(kubectl api-resources --verbs=list -o name | grep -v -e metrics.k8s.io -e ^events |
  paste -sd,)
kubectl get $kinds -A -o name | grep -iE '{word}' || true
"""
# For each add-on: one of its workloads, and a pattern that matches all its objects and images.
ADDON_OBJECTS = {
    "metrics": ("deployment.apps/metrics-server", "metrics-(server|reader)|[.]metrics[.]"),
    "storage": ("deployment.apps/local-path-provisioner", "local-path"),
    "gateway": ("daemonset.apps/traefik", "traefik"),
    "monitoring": ("deployment.apps/victoria-metrics", "victoria"),
}


def test_metrics_addon_serves_kubectl_top_and_autoscaling(addons_lab: Lab) -> None:
    addons_lab.verified("METRICS")
    assert "w1" in addons_lab.kubectl("top", "nodes").out
    assert "coredns" in addons_lab.kubectl("top", "pods", "-A").out
    # The API server merges the add-on's schema into its own, so an invalid one breaks both.
    until(
        lambda: "NodeMetrics" in addons_lab.kubectl("get", "--raw", "/openapi/v2").out,
        90,
        "the OpenAPI document has the metrics API",
    )
    addons_lab.kubectl("explain", "nodes.spec", "--output=plaintext-openapiv2")
    addons_lab.kubectl("apply", "-f", "-", stdin=LOAD)

    def pods() -> list[str]:
        running = ("-l", "app=load", "--field-selector=status.phase=Running", "-o", "name")
        return addons_lab.kubectl("get", "pods", *running).out.split()

    until(lambda: len(pods()) == 2, 150, "the Deployment scales up")
    for pod in pods():
        addons_lab.kubectl("exec", pod, "--", "touch", "/tmp/calm")
    until(lambda: len(pods()) == 1, 150, "the Deployment scales down")
    addons_lab.kubectl("delete", "hpa,deployment", "load")


@pytest.mark.release("variant")
def test_storage_addon_keeps_stateful_set_data(addons_lab: Lab) -> None:
    """The data survives pod deletion, a restart and a load. Deleting the claim removes it."""
    addons_lab.kubectl("apply", "-f", "-", stdin=STARTS)

    def starts(minimum: int) -> list[str]:
        def read() -> list[str]:
            result = addons_lab.kubectl("exec", "starts-0", "--", "cat", "/data/starts", code=None)
            lines = result.out.split()
            return lines if result.code == 0 and len(lines) >= minimum else []

        start_ids: list[str] = until(read, 60, f"the pod has started {minimum} times")
        return start_ids

    first = starts(1)
    addons_lab.kubectl("delete", "pod", "starts-0")
    second = starts(2)
    assert second[:1] == first
    addons_lab.run("save", "with-data")
    addons_lab.run("restart")
    assert starts(3)[:2] == second
    addons_lab.run("load", "with-data", "--yes")
    loaded = starts(3)
    assert loaded[:2] == second
    rejected = addons_lab.cli.run("addon", "remove", addons_lab.name, "storage", code=1)
    assert "of default/data-starts-0" in rejected.err
    addons_lab.kubectl("delete", "statefulset/starts", "pvc/data-starts-0")
    until(
        lambda: not addons_lab.kubectl("get", "pv", "-o", "name").out, 60, "the volume is deleted"
    )
    for node in addons_lab.cluster_nodes:
        assert addons_lab.script(node, f"find {VOLUMES} -mindepth 1 2>/dev/null || true") == ""


def test_gateway_addon_routes_an_ingress_and_then_a_gateway(addons_lab: Lab) -> None:
    """The Gateway is the example from docs/labs/addons.md, and serves the same host name."""
    lab, image = addons_lab, f"--image={AGNHOST}"
    lab.kubectl("create", "deployment", "shop", image, "--", "/agnhost", "netexec")
    lab.kubectl("expose", "deployment", "shop", "--port=80", "--target-port=8080")
    lab.kubectl("create", "ingress", "shop", "--rule=shop.example/*=shop:80")

    def fetch(certificate: str = "") -> str:
        try:
            address = lab.addresses["w1"]
            status, body = routes.http_get(address, "shop.example", "/hostname", certificate)
        except OSError, http.client.HTTPException:
            return ""
        return body if status == http.client.OK else ""

    until(lambda: fetch().startswith("shop-"), 90, "the Ingress routes to the pod")
    lab.kubectl("delete", "ingress", "shop")
    until(lambda: not fetch(), 30, "the route is removed")
    certificate, key = (part.decode() for part in webhook.self_signed("shop.example"))
    secret = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "shop"}}
    secret["stringData"] = {"tls.crt": certificate, "tls.key": key}
    example = re.search(r"(?ms)^apiVersion: gateway.*?(?=^```)", PAGE.read_text("utf-8"))
    assert example
    objects = f"{json.dumps(secret)}\n---\n{example[0]}"
    lab.kubectl("apply", "-f", "-", stdin=objects)
    until(lambda: fetch().startswith("shop-"), 30, "the Gateway routes HTTP")
    until(lambda: fetch(certificate).startswith("shop-"), 30, "the Gateway routes HTTPS")
    rejected = lab.cli.run("addon", "remove", lab.name, "gateway", code=1)
    assert "HTTPRoute default/shop" in rejected.err
    lab.kubectl("delete", "gateway,httproute,service,deployment,secret", "shop")


def test_monitoring_addon_shows_a_slow_etcd_disk(addons_lab: Lab) -> None:
    """etcd's p99 fsync latency rises while the disk is throttled, and falls afterwards."""
    addons_lab.verified("MONITORING")

    def fsync_p99() -> float:
        """Return the current value of the dashboard's fsync graph, in seconds."""
        query = urllib.parse.urlencode({"query": FSYNC})
        address = f"http://127.0.0.1:8428/api/v1/query?{query}"
        args = ("-n", "monitoring", "exec", "deployment/victoria-metrics", "--", "busybox")
        response = addons_lab.kubectl(*args, "wget", "-q", "-O", "-", address, timeout=120).data
        (row,) = response["data"]["result"]
        return float(row["value"][1])

    baseline = until(fsync_p99, 60, "fsync latency is reported")
    with addons_lab.at_risk():
        addons_lab.script("m1", THROTTLE_DISK.replace("RATE", "10"))
        try:
            until(lambda: fsync_p99() > max(0.05, 2 * baseline), 120, "fsync latency rises")
        finally:
            addons_lab.script("m1", THROTTLE_DISK.replace("RATE", "0"))
        until(lambda: fsync_p99() < max(0.05, 2 * baseline), 150, "fsync latency falls")


@pytest.mark.parametrize("name", with_variants(ADDON_OBJECTS, ["storage", "gateway", "monitoring"]))
def test_addon_is_removed_completely_and_can_be_added_again(addons_lab: Lab, name: str) -> None:
    """Removal deletes objects, manifests, images and directories. Adding twice changes nothing."""
    workload, pattern = ADDON_OBJECTS[name]
    objects = LIST_OBJECTS.replace("{word}", pattern)
    assert "0 changed" in addons_lab.cli.run("addon", "add", addons_lab.name, name).err
    assert workload in addons_lab.script("m1", objects)
    addons_lab.cli.run("addon", "remove", addons_lab.name, name)
    try:
        assert addons_lab.script("m1", objects) == ""
        list_files = "ls /etc/kubernetes/addons /var/lib/kubelet 2>&1 || true; crictl images"
        for node in addons_lab.cluster_nodes:
            remaining = addons_lab.script(node, list_files)
            assert not re.search(pattern, remaining)
            assert name not in remaining.split()
        addons_lab.verified("PORTS", "KUBELET")
    finally:
        addons_lab.cli.run("addon", "add", addons_lab.name, name)
    addons_lab.verified(name)
