"""The rules of the upgrade check that need no binaries, and its command."""

import json
import re

import pytest

from labtool import cli
from labtool.console import Console
from labtool.diagnosis.findings import catalog
from labtool.diagnosis.saved import storage
from labtool.errors import ArtifactError, UsageError
from labtool.model.spec import versions
from labtool.rehearsal import check, original
from labtool.rehearsal.check import forecast, kubelet
from labtool.rehearsal.check.result import Finding, Gap, Result, Severity
from labtool.verdict import Verdict
from tests.helpers.checkout import ROOT
from tests.helpers.originals import MASTER, WORKER, Cluster

TARGET = versions.pinned("1.37")
PKI = "/etc/kubernetes/pki"
BLOCKER, WARNING = Severity.BLOCKER, Severity.WARNING


@pytest.fixture
def cluster():
    return Cluster()


def result_of(cluster, steps=(TARGET,)):
    names = [step.kubernetes for step in steps]
    return Result.of("v1.36.8", names, check.observed(cluster.original(), steps))


def findings(cluster, steps=(TARGET,)):
    items = result_of(cluster, steps).findings
    return [(item.id.removeprefix("upgrade-"), item.severity) for item in items]


def test_default_cluster_has_no_finding(cluster):
    result = result_of(cluster)
    assert (result.findings, result.not_observed, result.verdict) == ((), (), Verdict.HEALTHY)


def test_unread_node_is_not_observed(cluster):
    del cluster.nodes[WORKER]
    cluster.document["setup"]["unread"][WORKER] = "no SSH connection"
    result = result_of(cluster)
    assert (result.findings, result.verdict) == ((), Verdict.NOT_OBSERVED)
    assert "Not observed: node-1: no SSH connection" in check.lines(result)


def test_fault_of_the_diagnosis_is_reported(cluster):
    cluster.facts[MASTER]["components"]["kube-scheduler"] |= {
        "process": None,
        "containers": [],
        "health": None,
    }
    assert findings(cluster) == [("cluster-broken", BLOCKER)]


def test_fault_while_clients_reconnect_to_the_api_asks_for_another_check_and_no_repair():
    file = ROOT / "tests/released/0.7/state/labs/e2e-c8ac-master-copy/copy/original.json.gz"
    restarted = original.from_file(storage.read(file), file.name)
    result = Result.of("v1.36.8", [TARGET.kubernetes], check.observed(restarted, (TARGET,)))
    text = "\n".join(check.lines(result))
    assert "Blocker: the cluster has a fault: m1 cannot connect to the kubernetes Service" in text
    assert "next: the API server started 16 s ago" in text
    assert "repair it" not in text


def test_catalog_lists_exactly_the_ids_of_the_rules():
    text = "".join(path.read_text() for path in check.CATALOG.parent.glob("*.py"))
    ids = set(re.findall(r'"(upgrade-[a-z\d-]+)"', text)) - {"upgrade-health-check"}
    assert ids == catalog.entries(check.CATALOG).keys()


def test_same_finding_is_one_entry_at_its_first_step():
    def finding(node, step):
        return Finding("upgrade-swap-on", BLOCKER, f"{step} fails", "fix it", (node,), step=step)

    items = [finding(node, step) for step in ("v1.36.8", "v1.37.3") for node in "ab"]
    result = Result.of("v1.35.0", ["v1.36.8", "v1.37.3"], [*items, Gap("c"), Gap("c")])
    assert check.lines(result) == [
        "Blocker: v1.36.8 fails [upgrade-swap-on, step to v1.36.8]",
        "  where: on a, b",
        "  next: fix it",
        "",
        "Not observed: c",
        result.summary,
    ]
    assert result.summary.startswith("Failed: 1 blocker for the upgrade from v1.35.0 to v1.36.8,")


def test_steps_pass_through_each_minor_version(monkeypatch):
    monkeypatch.setenv("LABTOOL_SOURCE", "build")
    path = check.steps("v1.34.1", "1.37", Console(quiet=True))
    assert [versions.series(step.kubernetes) for step in path] == ["v1.35", "v1.36", "v1.37"]


@pytest.mark.parametrize(
    ("current", "requested", "message"),
    [
        ("v1.37.1", "1.36", "is a downgrade"),
        ("v1.36.1", "latest", "is not supported"),
        ("v1.36.1", "1.37.999", "cannot be downloaded"),
        ("v1.20.0", "1.37", "must pass through v1.21"),
    ],
)
def test_impossible_upgrade_is_a_usage_error(monkeypatch, current, requested, message):
    monkeypatch.setenv("LABTOOL_SOURCE", "build")
    with pytest.raises(UsageError, match=message):
        check.steps(current, requested, Console(quiet=True))


def test_command_without_binaries_uses_recorded_names_and_never_passes(
    cluster, monkeypatch, tmp_path, capsys
):
    def fail(*_):
        raise ArtifactError("cannot reach the upstream release servers")

    def run():
        (tmp_path / "c.json").write_text(json.dumps(cluster.document))
        code = cli.run(["upgrade-check", "--from", f"{tmp_path}/c.json", "--to=1.37", "--json"])
        return code, json.loads(capsys.readouterr().out)

    monkeypatch.setenv("LABTOOL_SOURCE", "build")
    monkeypatch.setattr(forecast, "outcomes", fail)
    code, report = run()
    assert (code, report["health"], report["findings"]) == (4, "not observed", [])
    with cluster.stored() as stored:
        stored["scheduler"]["extraArgs"] = [
            {"name": "feature-gates", "value": "BtreeWatchCache=true"}
        ]
    cluster.nodes[WORKER]["kubelet"]["arguments"].append("--containerd=x")
    code, report = run()
    assert (code, [item["nodes"] for item in report["findings"]]) == (1, [[], [WORKER]])
    with cluster.stored() as stored:
        stored["dns"] = {"imageTag": "v1.14.2"}
    (tmp_path / "c.json").write_text(json.dumps(cluster.document))
    cli.run(["upgrade-check", "--from", f"{tmp_path}/c.json", "--to=1.37"])
    assert "kubectl -n kube-system edit cm kubeadm-config" in capsys.readouterr().err


def test_patches_are_a_warning_and_belong_to_their_node(cluster):
    cluster.nodes[MASTER]["patches"]["/srv/p/etcd.yaml"] = "{}"
    directories = [check.patches_directory(cluster.original(), n) for n in ("", MASTER, WORKER)]
    assert directories == ["/srv/p", "/srv/p", ""]
    assert findings(cluster) == [("needs-patches", WARNING)]


@pytest.mark.parametrize(
    ("host", "expected"),
    [
        ({"skips_verification": False}, [("system-verification", WARNING)]),
        ({"skips_verification": False, "cgroup_version": 2}, []),
        (
            {"skips_verification": False, "cgroup_version": 2, "kernel": "4.18.0"},
            [("system-verification", WARNING)],
        ),
        ({"free_bytes": 10**7}, [("disk-full", BLOCKER)]),
        ({"immutable": ["/etc/kubernetes/manifests/etcd.yaml"]}, [("file-immutable", BLOCKER)]),
        ({"immutable": ["/etc/kubernetes/manifests/kube-vip.yaml"]}, []),
        ({"edited_units": ["/usr/lib/systemd/system/kubelet.service"]}, [("unit-edited", BLOCKER)]),
    ],
)
def test_host_is_checked(cluster, host, expected):
    cluster.nodes[MASTER]["host"] |= host
    assert findings(cluster) == expected


def test_kubelet_needs_its_settings_for_cgroup_v1_and_swap(cluster):
    def ids(config, version):
        node = cluster.original().setup.nodes[WORKER]
        return [item.id for item in kubelet.host_settings(WORKER, node, config, version)]

    cluster.nodes[WORKER]["host"]["has_swap"] = True
    assert ids({}, "v1.37.3") == []
    del cluster.nodes[WORKER]["files"]["/etc/kubernetes/kubelet.conf.d/10-container.conf"]
    assert ids({}, "v1.37.3") == ["upgrade-cgroup-v1", "upgrade-swap-on"]
    assert ids({"failSwapOn": False}, "v1.34.4") == []


@pytest.mark.parametrize(
    ("component", "old", "new", "expected"),
    [
        ("etcd", "3.6.8-0", "3.5.24-0", ("etcd-path", BLOCKER)),
        ("etcd", "3.6.8-0", "3.7.2-0", ("etcd-path", WARNING)),
        ("etcd", "3.6.8-0", "latest", ("etcd-path", BLOCKER)),
        ("kube-scheduler", "v1.36.8", "v1.37.0", ("unfinished", WARNING)),
        ("kube-scheduler", "v1.36.8", "v1.38.0", ("version-skew", BLOCKER)),
        ("kube-apiserver", "advertise-address.endpoint", "x", ("manifest-unusable", BLOCKER)),
        ("kube-controller-manager", "*,boot", "*,-job,boot", ("health-job", BLOCKER)),
        ("kube-apiserver", "tier: control-plane", "tier: x", ("manifest-unusable", BLOCKER)),
    ],
)
def test_manifest_is_checked(cluster, component, old, new, expected):
    cluster.replace(component, old, new)
    assert findings(cluster)[0] == expected


def test_backup_among_the_manifests_is_a_blocker(cluster):
    files, path = cluster.nodes[MASTER]["files"], "/etc/kubernetes/manifests/etcd.yaml"
    files[f"{path}.bak"] = files[path]
    assert [item.file for item in result_of(cluster).blockers] == [f"{path}.bak"]


def test_old_kubelet_and_runtime_are_reported(cluster):
    info = cluster.find("nodes", WORKER)["status"]["nodeInfo"]
    info |= {"kubeletVersion": "v1.34.0", "containerRuntimeVersion": "containerd://1.7.27"}
    assert findings(cluster) == [("runtime-old", WARNING)]
    info["kubeletVersion"] = "v1.33.9"
    assert findings(cluster)[0] == ("version-skew", BLOCKER)


def test_containerd_1_does_not_block_kubernetes_1_38(cluster):
    cluster.find("nodes", WORKER)["status"]["nodeInfo"]["containerRuntimeVersion"] = (
        "containerd://1.7.27"
    )
    assert findings(cluster, [TARGET, versions.pinned("1.38")]) == [("runtime-old", WARNING)]


def test_removed_api_is_reported_if_it_is_requested_or_stored(cluster):
    labels = {"group": "a.k8s.io", "version": "v1beta1", "resource": "things"}
    requests = [labels | {"removed_release": name} for name in ("1.37", "1.38")]
    cluster.nodes[MASTER]["deprecated_requests"] = requests
    for version in ("v1alpha2", "v1beta1"):
        api = {"apiVersion": f"scheduling.k8s.io/{version}", "kind": "Workload"}
        cluster.add("objects of alpha and beta APIs", version, **api)
    assert findings(cluster) == [("api-stored", BLOCKER), ("api-requested", WARNING)]


def test_certificates_that_kubeadm_cannot_renew_are_reported(cluster):
    certificates = cluster.facts[MASTER]["certificates"]
    del certificates[f"{PKI}/etcd/healthcheck-client.crt"]
    certificates[f"{PKI}/front-proxy-ca.crt"]["key_matches"] = None
    certificates[f"{PKI}/apiserver.crt"] = certificates[f"{PKI}/etcd/server.crt"]
    reported = [item for item in result_of(cluster).findings if item.id == "upgrade-certificate"]
    assert {item.file.removeprefix(PKI): item.severity for item in reported} == {
        "/apiserver.crt": BLOCKER,
        "/etcd/healthcheck-client.crt": BLOCKER,
        "/front-proxy-ca.crt": WARNING,
    }


@pytest.mark.parametrize(
    ("old", "new", "expected"),
    [
        ("loop", "hosts {\n10.0.0.1 db\nfallthrough\n}\nrewrite name a b", []),
        ("/etc/resolv.conf", "192.0.2.1", []),
        ("loop", "import custom/*", [("corefile-unsupported", BLOCKER)]),
        ("max_concurrent 1000", "failover SERVFAIL", [("corefile-unsupported", BLOCKER)]),
        (r"cache 30 \{[^}]*\}", "cache 30", []),
        (
            r"/etc/resolv.conf([^}]*\}\s*cache 30) \{[^}]*\}",
            r"192.0.2.1\1",
            [("discards-edit", BLOCKER)],
        ),
    ],
)
def test_corefile_is_checked_as_kubeadm_does(cluster, old, new, expected):
    data = cluster.find("configmaps", "coredns")["data"]
    data["Corefile"], count = re.subn(old, new, data["Corefile"])
    assert (count, findings(cluster)) == (1, expected)


@pytest.mark.parametrize(
    ("tag", "is_known"), [("v1.11.3", True), ("v1.14.6", True), ("v1.15.0", False)]
)
def test_kubeadm_must_know_the_version_of_coredns(cluster, tag, is_known):
    pod = cluster.find("deployments", "coredns")["spec"]["template"]["spec"]
    pod["containers"][0]["image"] = f"registry.k8s.io/coredns/coredns:{tag}"
    assert findings(cluster) == ([] if is_known else [("coredns-unknown", BLOCKER)])


@pytest.mark.parametrize(
    ("running", "tag", "minor", "is_blocked"),
    [
        ("v1.99.0", "v1.99.0", "1.37", True),
        ("v1.99.0", "v1.99.0", "1.38", False),
        ("v1.14.2", "v1.14.6", "1.38", False),
        ("v1.14.2", "v1.99.0", "1.38", True),
        ("v1.14.6", "v1.14.2", "1.38", True),
    ],
)
def test_kubeadm_1_38_migrates_coredns_to_its_image_tag(cluster, running, tag, minor, is_blocked):
    pod = cluster.find("deployments", "coredns")["spec"]["template"]["spec"]
    pod["containers"][0]["image"] = f"registry.k8s.io/coredns/coredns:{running}"
    with cluster.stored() as stored:
        stored["dns"] = {"imageTag": tag}
    blockers = findings(cluster, [versions.pinned(minor)])
    assert (("coredns-unknown", BLOCKER) in blockers) == is_blocked


@pytest.mark.parametrize(
    ("spec", "is_blocked"),
    [
        ({"hard": {"pods": "9"}}, True),
        ({"hard": {"pods": "10", "services": "0"}}, False),
        ({"hard": {"requests.cpu": "100"}}, True),
        ({"hard": {"count/jobs.batch": "0"}}, True),
        ({"hard": {"pods": "0"}, "scopes": ["Terminating"]}, False),
    ],
)
def test_quota_can_stop_the_preflight_job(cluster, spec, is_blocked):
    cluster.add("resourcequotas", "q", spec=spec, status={"used": {"pods": "9"}})
    assert findings(cluster) == [("health-job", BLOCKER)] * is_blocked


def test_preflight_job_needs_one_node_unless_all_are_cordoned(cluster):
    for node in cluster.objects["nodes"]:
        assert findings(cluster) == []
        node["spec"]["taints"] = [{"key": "dedicated", "effect": "NoSchedule"}]
    assert findings(cluster) == [("health-job", BLOCKER)]
    for node in cluster.objects["nodes"]:
        node["spec"]["unschedulable"] = True
    assert findings(cluster) == []


def test_kubeadm_needs_its_objects(cluster):
    cluster.find("configmaps", "kubeadm-config")["immutable"] = True
    cluster.find("configmaps", "kubelet-config")["data"] = {}
    cluster.find("clusterrolebindings", "kubeadm:cluster-admins")["subjects"] = []
    assert dict(findings(cluster)).keys() == {"object-missing", "object-immutable", "certificate"}


def add_webhook(cluster, resource, nodes, **fields):
    rule = {"operations": ["*"], "apiGroups": ["*"], "resources": [resource]}
    client = {"service": {"namespace": "default", "name": "hook"}}
    webhook = {"name": "a.example.test", "clientConfig": client, "rules": [rule], **fields}
    cluster.add("validatingwebhookconfigurations", "hook", "", webhooks=[webhook])
    metadata = {"labels": {"kubernetes.io/service-name": "hook"}}
    endpoints = [{"nodeName": node} for node in nodes]
    cluster.add("endpointslices", "hook", "default", metadata=metadata, endpoints=endpoints)


OUTSIDE_SYSTEM = {"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": "default"}}}


@pytest.mark.parametrize(
    ("resource", "nodes", "fields", "expected"),
    [
        ("jobs", [], {}, [("health-job", BLOCKER)]),
        ("jobs", [], {"failurePolicy": "Ignore"}, []),
        ("jobs", [WORKER], {}, [("health-job", WARNING)]),
        ("ingresses", [], {}, []),
        ("configmaps", [], {}, [("admission", BLOCKER)]),
        ("pods/eviction", [], {}, [("drain-blocked", BLOCKER)]),
        ("pods", [WORKER], OUTSIDE_SYSTEM, [("webhook-drained", BLOCKER)]),
        ("pods", [WORKER, MASTER], OUTSIDE_SYSTEM, []),
    ],
)
def test_webhook_is_judged_by_its_rules_and_backends(cluster, resource, nodes, fields, expected):
    add_webhook(cluster, resource, nodes, **fields)
    assert findings(cluster) == expected


def add_pods(cluster, count, owner="ReplicaSet", **spec):
    metadata = {"labels": {"app": "a"}, "ownerReferences": [{"kind": owner}] if owner else []}
    status = {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}
    for number in range(count):
        fields = {"metadata": metadata, "spec": {"nodeName": WORKER, **spec}, "status": status}
        cluster.add("pods", f"a-{number}", "default", **fields)


def add_budget(cluster, name, allowed):
    spec, status = {"selector": {"matchLabels": {"app": "a"}}}, {"disruptionsAllowed": allowed}
    cluster.add("poddisruptionbudgets", name, "default", spec=spec, status=status)


@pytest.mark.parametrize(
    ("count", "pod", "budgets", "is_blocked"),
    [
        (1, {"owner": ""}, [], True),
        (1, {}, [0], True),
        (1, {"owner": "DaemonSet"}, [0], False),
        (1, {}, [1], False),
        (1, {}, [1, 1], True),
        (2, {}, [1], True),
        (2, {}, [2], False),
        (2, {"tolerations": [{"operator": "Exists"}]}, [1], False),
    ],
)
def test_drain_must_be_able_to_finish(cluster, count, pod, budgets, is_blocked):
    add_pods(cluster, count, **pod)
    for number, allowed in enumerate(budgets):
        add_budget(cluster, f"b{number}", allowed)
    assert findings(cluster) == [("drain-blocked", BLOCKER)] * is_blocked


def test_kubelet_with_the_administrators_kubeconfig(cluster):
    admin = cluster.facts[MASTER]["kubeconfigs"]["/etc/kubernetes/admin.conf"]
    cluster.facts[WORKER]["kubeconfigs"]["/etc/kubernetes/kubelet.conf"]["pem"] = admin["pem"]
    (finding,) = (item for item in result_of(cluster).findings if item.id == "upgrade-certificate")
    assert (finding.severity, finding.nodes) == (BLOCKER, (WORKER,))
    assert "belongs to kubernetes-admin" in finding.what
