"""Tests the discovery and diagnosis of kubeadm clusters of which labtool has no record."""

import copy
import json
import re
import sys
from contextlib import closing
from dataclasses import asdict

import httpx2
import pytest
from hypothesis import given, seed, settings
from hypothesis import strategies as st

from labtool.clients.kube.relay import Relay
from labtool.clients.nodes.agent import Channel
from labtool.console import Console, table
from labtool.diagnosis.discovery import cluster, layout
from labtool.diagnosis.discovery.hosts import ClusterHost
from labtool.diagnosis.facts import api_facts, probe_request, second_look, summary
from labtool.diagnosis.facts.observation import Observation
from labtool.diagnosis.facts.parsing import Edit
from labtool.diagnosis.root_cause.model import Diagnosis
from labtool.errors import ProviderError
from labtool.model.plan import etcd_access
from labtool.model.plan.components import Role
from labtool.node_scripts import files, unrecorded
from labtool.node_scripts.config_redaction import read_without_secrets
from tests.helpers.own_clusters import load, status
from tests.helpers.recordings import Recording

# Each was created with a configuration that follows the one in this public report.
HEALTHY = {
    "hardened-audit": "vexxhost/magnum-cluster-api#386",
    "open-metrics-named-endpoint": "labring/sealos#6929",
    "encrypted-secrets": "kubernetes/kubeadm#1562",
    "other-port-and-directories": "kubernetes/minikube#8509",
    "other-domain-tuned-etcd": "kubernetes-sigs/kubespray#12021",
}
API_SERVER = "/etc/kubernetes/manifests/kube-apiserver.yaml"
KUBELET = "/var/lib/kubelet/config.yaml"


def host(name="cp", address="10.0.0.1", **facts):
    defaults = {"hostname": name, "addresses": [address], "manifests": {"kube-apiserver": ""}}
    return ClusterHost(name, name, set(), defaults | facts)


def discover(*hosts, objects=None):
    return layout.build("hosts.ini", {h.node({}): h for h in hosts}, objects or {})


@pytest.mark.parametrize("name", HEALTHY)
def test_healthy_kubeadm_cluster_has_no_causes_or_notes(name):
    assert status(load(f"healthy/{name}")) == Diagnosis()


@seed(95)
@settings(max_examples=40, deadline=None)
@given(st.sampled_from([API_SERVER, KUBELET]), st.integers(0, 999), st.text(":-[] x1$", max_size=4))
def test_any_typo_leaves_a_cluster_that_can_be_discovered_and_diagnosed(path, number, typo):
    recording = load("healthy/hardened-audit")
    on_node = recording.observation["nodes"]["m1"]["files"]
    lines = on_node[path]["text"].splitlines()
    line = lines[number % len(lines)]
    lines[number % len(lines)] = line[: max(line.find("="), line.find(" ", 8)) + 1] + typo
    on_node[path]["text"] = "\n".join(lines)
    manifests = {"kube-apiserver": on_node[API_SERVER]["text"]}
    topology = discover(host(manifests=manifests, kubelet=on_node[KUBELET]["text"]))
    assert probe_request.for_node(topology, topology.nodes[0], 1, [])["api_server"]
    assert all("DNS" in cause.what for cause in status(recording).causes)


@pytest.mark.parametrize(("age", "confidence"), [(50, "likely"), (30 * 86400, "unknown")])
def test_old_change_is_a_weaker_suspect_than_a_recent_one(age, confidence):
    recording = load("kubeadm-lease-webhook-hangs")
    recording.observation["api"]["webhook_rules"][0]["age"] = age
    for name in ("m1", "m2", "m3"):  # these logs would confirm it
        recording.observation["nodes"][name]["components"]["kube-apiserver"]["log"] = []
    assert status(recording).causes[0].confidence == confidence


def test_healthy_component_that_cannot_reach_a_new_address_is_a_cause():
    recording, url = load("healthy/hardened-audit"), "https://login.example.test"
    node = recording.observation["nodes"]["m1"]
    file, server = node["files"][API_SERVER], node["components"]["kube-apiserver"]
    file["text"] = file["text"].replace("    - --", f"    - --oidc-issuer-url={url}\n    - --", 1)
    assert (status(recording).causes, len(status(recording).notes)) == ((), 1)
    server["log"] = [(node["time"], f'oidc authenticator: Get "{url}": connection refused')]
    assert f"Cause: --oidc-issuer-url={url} was added" in status(recording).causes[0].what


def test_connection_tests_grow_linearly_with_the_workers():
    def count(workers):
        kubelet = {"manifests": {}, "servers": {"kubelet.conf": []}}
        topology = discover(
            host(), *(host(f"w{i}", f"10.0.1.{i}", **kubelet) for i in range(workers))
        )
        names = [node.name for node in topology.nodes]
        return sum(
            len(probe_request.for_node(topology, n, 1, names)["connect"]) for n in topology.nodes
        )

    assert count(20) - count(10) == count(10) - count(0) > 0


def test_one_kubeconfig_does_not_decide_the_endpoint_while_the_api_is_down():
    servers = {"admin.conf": ["https://api.test:8443"]}
    assert discover(host(servers=servers)).endpoint == "10.0.0.1:6443"
    second = host("cp2", "10.0.0.2", servers=copy.deepcopy(servers))
    assert discover(host(servers=servers), second).endpoint == "api.test:8443"


def test_health_checks_do_not_follow_a_flag_to_a_foreign_address():
    process = {"arguments": ["--bind-address=192.0.2.1", "--secure-port=8443"], "environment": {}}
    topology = discover(host(running={"kube-apiserver": process}))
    request = json.dumps(probe_request.for_node(topology, topology.nodes[0], 1, ["cp"]))
    assert "https://10.0.0.1:8443/readyz" in request
    assert "192.0.2.1" not in request


def test_unreachable_host_is_matched_with_its_qualified_node():
    registered = {"cp1.example.test": {"status": {"addresses": [{"address": "10.0.0.7"}]}}}
    node = ClusterHost("cp1", "192.0.2.7", {Role.MASTER}).node(registered)
    assert (node.name, node.address) == ("cp1.example.test", "10.0.0.7")


def test_calico_is_found_in_the_namespace_of_its_operator():
    names = {
        "/apis/apps/v1/daemonsets": ["calico-node"],
        "/apis/apps/v1/namespaces/calico-system/deployments": ["calico-kube-controllers"],
    }

    def respond(request):
        found = ({"name": n, "namespace": "calico-system"} for n in names.get(request.url.path, ()))
        return httpx2.Response(200, json={"items": [{"metadata": m, "status": {}} for m in found]})

    api = httpx2.Client(base_url="https://api", transport=httpx2.MockTransport(respond))
    assert discover(
        host(), objects=cluster._objects(api, pytest.fail)
    ).spec.discovered.workloads == {
        "calico-node": "calico-system/daemonset/calico-node",
        "calico-kube-controllers": "calico-system/deployment/calico-kube-controllers",
    }


@pytest.mark.parametrize(
    "text",
    [
        '  password = "my hunter2"',
        "auth = 'hunter2'",
        '{"secret": "hunter2"}',
        "    client-key-data: hunter2 \r\n",
        "- name: DB_PASSWORD\n  value: hunter2",
        'Environment="HTTP_PROXY=http://me:a@hunter2@proxy:3128"',
        "  -----BEGIN EC PRIVATE KEY-----\n  hunter2\n  -----END EC PRIVATE KEY-----",
    ],
)
def test_secrets_are_removed_from_files_on_the_node(tmp_path, text):
    flags = "- --client-cert-auth=true\n- --initial-cluster-token=a\n- --token-auth-file=/a\n"
    (tmp_path / "file").write_text(flags + text)
    result = read_without_secrets(tmp_path / "file")
    assert result.startswith(flags)
    assert "hunter2" not in result


def test_encryption_keys_do_not_depend_on_the_format_of_their_file():
    as_yaml = (
        "providers:\n- aescbc:\n    keys:\n    # secret: old\n    - secret: a2V5\n- identity: {}"
    )
    as_json = '{"providers": [{"aescbc": {"keys": [{"secret": "a2V5"}]}}, {"identity": {}}]}'
    keys = unrecorded.encryption_keys(as_yaml)
    assert keys == unrecorded.encryption_keys(as_json)
    assert keys["decrypts"] == [*keys["encrypts"], "identity"]
    assert "a2V5" not in str(keys)


@pytest.fixture
def lost_relay():
    with closing(Channel([sys.executable, "-c", "input()"])) as channel:
        yield Relay(channel)


def test_relay_rejects_writes_and_reports_a_lost_connection(lost_relay):
    client = httpx2.Client(base_url="https://api.test", transport=lost_relay)
    with pytest.raises(ValueError, match="not a read-only request"):
        client.delete("/api/v1/nodes/a")
    with pytest.raises(ProviderError, match="connection was lost"):
        client.get("/version")


def gaps(recording):
    observation = Observation.from_dict(recording.observation)
    return "; ".join(summary.not_observed(recording.cluster(), observation))


def test_lost_relay_is_a_gap_in_the_observation_and_not_a_failing_api(lost_relay):
    recording = load("healthy/hardened-audit")
    topology = recording.cluster()
    queries = second_look.survey_queries(topology)
    facts = api_facts.collect(topology, topology.nodes, queries, 5, lost_relay)
    recording.observation["api"] = asdict(facts)
    assert status(recording) == Diagnosis()
    assert "SSH connection was lost" in gaps(recording)


ALL_PODS = {"from": [{"namespaceSelector": {}}]}


@pytest.mark.parametrize(
    ("rules", "error", "is_fault"),
    [
        ([ALL_PODS], "timed out", False),
        ([ALL_PODS | {"ports": [{"port": "dns", "protocol": "UDP"}]}], "timed out", False),
        ([ALL_PODS | {"ports": [{"port": 53, "protocol": "TCP"}]}], "timed out", True),
        ([ALL_PODS], "SERVFAIL", True),
        ([ALL_PODS, {}], "timed out", True),
        ([{"from": [{"podSelector": {}}]}], "timed out", True),
        ([], "timed out", True),
    ],
)
def test_dns_timeout_of_a_node_is_no_fault_if_a_policy_admits_only_pods(rules, error, is_fault):
    recording, metadata = load("healthy/hardened-audit"), {"namespace": "kube-system", "name": "a"}
    policy = {"metadata": metadata, "spec": {"policyTypes": ["Ingress"], "ingress": rules}}

    def respond(request):
        is_listed = request.url.path.endswith("kube-system/networkpolicies")
        return httpx2.Response(200, json={"items": [policy] if is_listed else []})

    api = api_facts.collect(recording.cluster(), (), ["policies"], 5, httpx2.MockTransport(respond))
    recording.observation["api"]["policies"] = api.policies
    recording.observation["nodes"]["m1"]["queries"][0]["error"] = error
    assert [cause.component for cause in status(recording).causes] == ["coredns"] * is_fault
    assert is_fault or ("admits only pods" in gaps(recording) and not status(recording).notes)


def test_stored_configuration_is_requested_by_name():
    def respond(request):
        exists = request.url.params.get("fieldSelector") == "metadata.name=kubeadm-config"
        item = {"data": {"ClusterConfiguration": "clusterName: a"}}
        return httpx2.Response(200, json={"items": [item] if exists else []})

    api = api_facts.collect(discover(host()), (), ["stored"], 5, httpx2.MockTransport(respond))
    assert api.stored == {"cluster": {"clusterName": "a"}, "kubelet": {}}


@pytest.mark.parametrize(
    ("role", "ready", "hosts"),
    [
        (Role.WORKER, {"a": "True"}, {"a": "alias"}),
        (Role.WORKER, {"a": "True", "b": "Unknown"}, {"a": "node/a", "b": "alias"}),
        (Role.WORKER, {"a": "True", "b": "True"}, {"a": "node/a", "b": "node/b"}),
        (Role.WORKER, {}, {"alias": "alias"}),
        (Role.ETCD, {"a": "Unknown"}, {"alias": "alias", "a": "node/a"}),
    ],
)
def test_unreachable_host_that_matches_no_node_by_name_is_listed_once(role, ready, hosts):
    registered = {
        name: {"status": {"conditions": [{"type": "Ready", "status": value}]}}
        for name, value in ready.items()
    }
    nodes = cluster._nodes([ClusterHost("alias", "192.0.2.7", {role})], registered)
    assert {node.name: node.machine for node in nodes} == hosts


@pytest.mark.parametrize(
    ("name", "first"),
    [
        ("admin-binding-missing", "kubeadm:cluster-admins was deleted"),
        ("anonymous-auth-off", "--anonymous-auth=false was added"),
        ("serving-csr-pending", "serverTLSBootstrap: true was added"),
    ],
)
def test_two_independent_faults_are_two_causes(name, first):
    recording = load(f"kubeadm-{name}")
    recording.observation["nodes"]["m3"]["keys"] |= {"encrypts": ["new"], "decrypts": ["new"]}
    causes = [cause.what for cause in status(recording).causes]
    assert len(causes) == 2
    assert first in str(causes)
    assert "m3 encrypts Secrets" in str(causes)


def test_changed_value_shows_the_part_that_differs():
    common = "Plugin," * 40
    text = Edit("--plugins", f"{common}Old,{common}", f"{common}New,{common}").describe("a file")
    assert "Old" in text
    assert "New" in text


def test_piped_table_has_no_trailing_spaces(capsys):
    Console().show(table(("name", "state"), [("a", "ok"), ("b", "not ready")]))
    assert capsys.readouterr().out == "name  state\na     ok\nb     not ready\n"


def test_original_flags_are_not_changes_if_the_stored_configuration_is_unknown():
    recording = load("healthy/hardened-audit")
    recording.observation["api"]["stored"] = None
    assert status(recording) == Diagnosis()


def test_etcd_client_follows_the_config_file_and_the_variables_of_etcdctl():
    process = {"arguments": ["--config-file=/c", "--cert-file=/ignored"]}
    process["environment"] = {"ETCDCTL_CERT": "/admin.pem"}
    config = "listen-client-urls: https://10.0.0.1:2479\nclient-transport-security: {key-file: /k}"
    topology = discover(host(running={"etcd": process}, config_files={"/root/c": config}))
    assert "cert-file" not in topology.flags(topology.nodes[0], "etcd")
    assert etcd_access.etcd_client(topology, topology.nodes[0]) == (
        "https://10.0.0.1:2479",
        "/admin.pem",
        "/k",
    )


def test_probe_reads_the_directory_that_most_flags_of_the_api_server_name(tmp_path, monkeypatch):
    arguments = [
        "--client-ca-file=/typo/ca.crt",
        f"--tls-cert-file={tmp_path}/apiserver.crt",
        f"--service-account-key-file={tmp_path}/sa.pub",
    ]
    topology = discover(host(running={"kube-apiserver": {"arguments": arguments}}))
    request = probe_request.for_node(topology, topology.nodes[0], 1, [])
    (tmp_path / "etcd").mkdir()
    (tmp_path / "etcd/peer.crt").touch()
    monkeypatch.setattr(files, "_configuration", lambda _: {})
    facts = files.collect(request | {"kubeconfigs": {}})
    assert f"{tmp_path}/etcd/peer.crt" in facts["certificates"]


@pytest.mark.parametrize("name", ["healthy/hardened-audit", "kubeadm-apiserver-cert-lacks-lb"])
def test_diagnosis_is_the_same_in_another_certificates_dir(name):
    recording, directories = load(name), ("/etc/kubernetes/pki", "/srv/certs")
    moved = Recording(**json.loads(json.dumps(asdict(recording)).replace(*directories)))
    assert str(status(moved)) == str(status(recording)).replace(*(d[1:] for d in directories))
    assert "certificates" not in gaps(moved)


@pytest.mark.parametrize(
    ("config", "expected"),
    [
        ("timeout server 50", "only 50 ms"),
        ("  timeout\tclient  5s # idle", "only 5 s"),
        ("timeout connect 5000\ntimeout client 20s\ntimeout server 1m\ntimeout check 0", ""),
        ("timeout client 5s\ntimeout tunnel 1h", ""),
        ("timeout client 1h\nlisten stats\ntimeout client 5s", ""),
        ("# timeout server 1\ntimeout client ${IDLE}\ntimeout http-request 1s", ""),
    ],
)
def test_short_timeout_of_haproxy_is_reported(monkeypatch, config, expected):
    monkeypatch.setattr(unrecorded, "read_text", lambda _: config)
    recording = load("kubeadm-sa-key-differs")
    for facts in recording.observation["nodes"].values():
        facts["balancer"] = unrecorded.collect({"api_server": ""})["balancer"]
    notes = [note.what for note in status(recording).notes if "haproxy.cfg" in note.what]
    assert [note.rpartition(" is ")[2] for note in notes] == ([expected] if expected else [])


def test_short_timeout_of_haproxy_explains_a_failing_endpoint():
    recording = load("kubeadm-haproxy-plain-check")
    for facts in recording.observation["nodes"].values():
        facts["balancer"] = ["timeout server 5"]
        facts["components"].get("haproxy", {})["log"] = []
    assert "timeout server" in status(recording).causes[0].what


def test_admission_is_tested_with_a_dry_run_of_a_restricted_pod():
    requests = []

    def respond(request):
        requests.append(request)
        return httpx2.Response(200, json={"items": []})

    api_facts.collect(discover(host()), (), ["admission"], 5, httpx2.MockTransport(respond))
    (post,) = (request for request in requests if request.method == "POST")
    assert post.url.params["dryRun"] == "All"
    assert json.loads(post.content)["spec"]["securityContext"]["runAsNonRoot"]


def test_warning_event_without_a_time_is_dated_by_its_creation():
    event = {
        "metadata": {"creationTimestamp": "2026-12-26T05:00:00Z"},
        "involvedObject": {"namespace": "kube-system", "name": "web"},
        "lastTimestamp": None,
        "eventTime": None,
    }

    def respond(request):
        items = [event] if request.url.path.endswith("/kube-system/events") else []
        headers = {"Date": "Sat, 26 Dec 2026 05:00:07 GMT"}
        return httpx2.Response(200, json={"items": items}, headers=headers)

    facts = api_facts.collect(discover(host()), (), ["events"], 5, httpx2.MockTransport(respond))
    assert facts.events == [{"object": "kube-system_web", "age": 7, "message": ""}]


def test_note_about_an_added_variable_has_only_its_name():
    recording = load("healthy/hardened-audit")
    file = recording.observation["nodes"]["m1"]["files"][API_SERVER]
    variable = "    env:\n    - name: OTEL_EXPORTER_OTLP_HEADERS\n      value: x-team=hunter2\n"
    file["text"] = file["text"].replace("    image:", f"{variable}    image:")
    (note,) = status(recording).notes
    assert note.what == f"the variable OTEL_EXPORTER_OTLP_HEADERS was added to {API_SERVER} on m1"


def test_redacted_flag_is_not_compared_with_the_stored_configuration():
    recording = load("healthy/hardened-audit")
    stored = recording.observation["api"]["stored"]["cluster"]["apiServer"]
    stored["extraArgs"].append({"name": "own-token", "value": "hunter2"})
    file = recording.observation["nodes"]["m1"]["files"][API_SERVER]
    file["text"] = file["text"].replace("    - --", "    - --own-token=REDACTED\n    - --", 1)
    assert status(recording) == Diagnosis()


def with_stopped_kubelet(**unit):
    recording = load("healthy/hardened-audit")
    kubelet = recording.observation["nodes"]["m1"]["components"]["kubelet"]
    kubelet["unit"] |= {"ActiveState": "inactive", **unit}
    kubelet.update(process=None, health={"url": "", "status": 0, "text": "Connection refused"})
    return recording


@pytest.mark.parametrize(
    ("unit", "reason", "advice"),
    [
        (
            {"unmet": [f"ConditionPathExists={KUBELET}"]},
            "config.yaml is missing",
            "use a backup",
        ),
        ({"unmet": ["AssertPathIsMountPoint=/a"]}, "AssertPathIsMountPoint=/a", "meet that"),
        ({"LoadState": "masked", "UnitFileState": "masked"}, "masked", "on purpose"),
    ],
)
def test_advice_for_a_unit_first_removes_what_keeps_it_from_starting(unit, reason, advice):
    recording = with_stopped_kubelet(**unit)
    if "missing" in reason:
        recording.observation["nodes"]["m1"]["files"][KUBELET]["text"] = ""
    (cause,) = status(recording).causes
    assert cause.what.endswith(reason)
    assert advice in (cause.repair.script or cause.repair.notes[0])


@pytest.mark.parametrize(("plugin", "is_tested"), [("cilium", True), ("kube-router", False)])
def test_dns_without_kube_proxy_is_tested_or_listed_as_not_observed(plugin, is_tested):
    workload = {"metadata": {"namespace": "kube-system"}, "status": {}}
    objects = {"daemonsets": {plugin: workload}, "deployments": {"coredns": workload}}
    topology = discover(host(), objects=objects | {"configmaps": {}})
    assert bool(probe_request.for_node(topology, topology.nodes[0], 1, [])["resolve"]) == is_tested
    unobserved = summary.not_observed(topology, Observation({}))
    assert any(gap.startswith("DNS") for gap in unobserved) != is_tested


def test_dns_failure_does_not_blame_a_kube_proxy_that_is_not_installed():
    recording = load("calico/healthy")
    del recording.topology["spec"]["workloads"]["kube-proxy"]
    recording.observation["nodes"]["w1"]["queries"][0]["error"] = "timed out"
    (cause,) = status(recording).causes
    assert "w1 cannot resolve" in cause.what
    assert cause.component != "kube-proxy"


@pytest.mark.parametrize(
    ("endpoint", "process"),
    [
        ("unix:///var/run/cri-dockerd.sock", "cri-dockerd"),
        ("unix:///run/crio/crio.sock", "crio"),
        ("unix:///var/run/containerd/containerd.sock", "containerd"),
    ],
)
def test_runtime_is_the_one_that_the_kubelet_uses(endpoint, process):
    flag = f"--container-runtime-endpoint={endpoint}"
    for facts in (
        {"running": {"kubelet": {"arguments": [flag]}}},
        {"kubelet_flags": f'KUBELET_KUBEADM_ARGS="{flag}"'},
        {"kubelet": f"containerRuntimeEndpoint: {endpoint}"},
    ):
        topology = discover(host(units=["crio", "cri-docker"], **facts))
        *_, kubelet, runtime = topology.components(topology.nodes[0])
        assert runtime.process == process
        assert kubelet.calls[2:] == (runtime.name,)


@pytest.mark.parametrize(("key_matches", "notes"), [(None, 0), (True, 2)])
def test_empty_signing_flags_are_edits_unless_the_ca_is_external(key_matches, notes):
    recording = load("healthy/hardened-audit")
    node = recording.observation["nodes"]["m1"]
    node["certificates"]["/etc/kubernetes/pki/ca.crt"]["key_matches"] = key_matches
    file = node["files"]["/etc/kubernetes/manifests/kube-controller-manager.yaml"]
    file["text"] = re.sub(r"(--cluster-signing-\w+-file=).*", r"\1", file["text"])
    assert len(status(recording).notes) == notes


@pytest.mark.parametrize("name", ["api-back-for-seconds", "api-back-for-a-minute"])
def test_status_advises_waiting_only_while_clients_reconnect_to_a_repaired_api(name):
    recording = load(f"repaired/{name}")
    (note,) = status(recording).notes
    assert "check again before you change anything" in note.what
    assert note.command == "labtool status -i hosts.ini"

    recording.observation["nodes"]["m1"]["components"]["kube-apiserver"]["process"]["started"] -= (
        120
    )
    assert status(recording).causes
    assert not status(recording).notes


def test_blank_host_is_no_fault_of_a_cluster_that_is_about_to_grow():
    recording = load("healthy/hardened-audit")
    recording.topology["spec"]["blank_hosts"] = ["cp2"]
    diagnosis = status(recording)
    assert not diagnosis.causes
    assert [(note.urgent, note.command.split()[2]) for note in diagnosis.notes] == [
        (False, "add-nodes")
    ]


def test_blank_host_whose_etcd_member_remains_must_be_removed_first():
    recording = load("kubeadm-lease-webhook-hangs")
    topology, observation = recording.topology, recording.observation
    topology["nodes"] = [node for node in topology["nodes"] if node["name"] != "m3"]
    topology["spec"]["blank_hosts"] = ["m3"]
    del observation["nodes"]["m3"], observation["states"]["m3"], observation["api"]["nodes"]["m3"]
    (note,) = (note for note in status(recording).notes if note.id == "host-not-joined")
    assert note.urgent
    assert re.fullmatch("labtool plan remove-node .* m3", note.command)
