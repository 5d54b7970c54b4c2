"""Tests the diagnosis of small edits to the recording of a healthy `3-master` lab."""

import copy
import json
from dataclasses import asdict, fields, replace

import pytest
from hypothesis import given, seed, settings
from hypothesis import strategies as st

from labtool.diagnosis import examine
from labtool.diagnosis.diagnose import diagnose
from labtool.diagnosis.facts.observation import ApiFacts, NodeFacts, Observation
from labtool.diagnosis.facts.parsing import edits, parse
from labtool.diagnosis.facts.parts import HOME_CERTIFICATE, HOME_KUBECONFIG
from labtool.diagnosis.root_cause.model import Confidence, Diagnosis
from tests.helpers import recordings
from tests.helpers.plans import with_settings

TOPOLOGY, HEALTHY = recordings.load("healthy")
MANIFESTS = "/etc/kubernetes/manifests"
SCHEDULER = f"{MANIFESTS}/kube-scheduler.yaml"
KUBELET_CONFIG = "/var/lib/kubelet/config.yaml"


class Lab:
    """A copy of the healthy observation, with the edits that a user's actions would cause on m2."""

    def __init__(self):
        self.data = copy.deepcopy(asdict(HEALTHY))
        self.m2 = self.data["nodes"]["m2"]

    def edit(self, path, old, new, *, age=600):
        deployed = self.m2["files"][path]["text"]
        assert old in deployed
        current = deployed.replace(old, new, 1)
        self.m2["files"][path] = {"text": current, "modified": self.m2["time"] - age}
        row = {"path": path, "role": "", "change": "modified", "edited": True, "detail": ""}
        self.m2["drift"]["files"].append(row | {"content": deployed, "current": current})

    def stop(self, component, *log):
        instance = self.m2["components"][component]
        refused = {"url": "", "status": 0, "text": "Connection refused"}
        lines = [(self.m2["time"] - 2, line) for line in log]
        instance.update(process=None, health=refused, log=lines)
        for container in instance["containers"] or ():
            container.update(running=False, exit_code=1 if log else 0)

    def diagnose(self):
        return diagnose(TOPOLOGY, Observation.from_dict(self.data))

    def cause(self):
        (cause,) = self.diagnose().causes
        return cause


@pytest.fixture
def lab():
    return Lab()


def test_healthy_lab_has_no_causes_or_notes(lab):
    assert lab.diagnose() == Diagnosis()


@pytest.mark.parametrize(("dns_node", "count"), [("m3", 1), ("m1", 2)])
def test_stopped_node_explains_dns_timeouts_only_if_it_ran_coredns(lab, dns_node, count):
    del lab.data["nodes"]["m3"]
    lab.data["states"]["m3"] = "paused"
    lab.m2["queries"][0]["error"] = "timed out"
    for pod in lab.data["api"]["pods"]:
        pod["node"] = dns_node if "coredns" in pod["name"] else pod["node"]
    assert len(lab.diagnose().causes) == count


def test_wrapped_line_of_flags_is_shown_as_a_changed_line():
    (edit,) = edits('A="--a=1 --b=2"\n', 'A="--a=1\n--b=2"\n')
    assert (edit.old, edit.new) == ('`A="--a=1 --b=2"`', '`A="--a=1; --b=2"`')


def test_each_word_of_a_field_is_a_term_although_a_key_contains_dots():
    (edit,) = edits({"mirrors": {}}, {"mirrors": {"10.0.0.1:5000": {"endpoint": "a"}}})
    assert '"mirrors"' in edit.terms


def test_flag_that_only_moved_is_not_an_edit():
    before = {"command": ["etcd", "--a=1", "--b=2", "--c=3"]}
    assert list(edits(before, {"command": ["etcd", "--c=3", "--a=1", "--b=2"]})) == []
    assert list(edits(before, {"command": ["etcd", "--c=4", "--a=1", "--b=2"]}))


def test_edit_at_the_end_of_a_long_value_is_not_cut_off():
    (edit,) = edits({"a": f"{'x' * 200}old"}, {"a": f"{'x' * 200}new"})
    assert edit.describe("f") == f"a in f was changed from …{'x' * 40}old to …{'x' * 40}new"


def test_admission_policy_that_fails_to_evaluate_is_a_cause(lab):
    lab.data["api"]["admission"] = (
        "pods \"a\" is forbidden: ValidatingAdmissionPolicy 'audience' with binding 'b' denied "
        "request: expression 'object.audience' resulted in error: no such key: audience"
    )
    assert "admission policy audience fails to evaluate" in lab.cause().what


def test_file_that_makes_a_wrong_sysctl_permanent_is_named(lab):
    lab.m2["drift"]["sysctls"] = {"net.ipv4.ip_forward": ["1", "0"]}
    for name, text in (("99-off", "net.ipv4.ip_forward = 0\n"), ("old", "#net.ipv4.ip_forward=0")):
        lab.m2["files"][f"/etc/sysctl.d/{name}.conf"] = {"text": text, "modified": 0}
    assert lab.cause().evidence == (
        "/etc/sysctl.d/99-off.conf sets this value, so also change it there.",
    )


@pytest.mark.parametrize(
    ("old", "new", "expected"),
    [
        ("  hostNetwork", "\thostNetwork", "is not valid YAML"),
        ("kind: Pod", "kind: Deployment", "kind Deployment, not v1 and Pod"),
        (
            "  - name: kubeconfig\n",
            "  - name: other\n",
            "mounts the volume kubeconfig, which it does not define",
        ),
        (
            "- --profiling=false",
            "- --config=/etc/s.yaml",
            "names /etc/s.yaml, which is not mounted into the pod",
        ),
        (
            "- --profiling=false",
            "- --service-account-key-file=/etc/old.pub\n    - --service-account-key-file=new.pub",
            "names /etc/old.pub, which is not mounted into the pod",
        ),
    ],
)
def test_manifest_that_cannot_work_is_the_cause_of_its_stopped_component(lab, old, new, expected):
    lab.edit(SCHEDULER, old, new)
    lab.stop("kube-scheduler")
    cause = lab.cause()
    assert (cause.component, cause.nodes) == ("kube-scheduler", ("m2",))
    assert expected in cause.what
    assert cause.confidence is Confidence.CONFIRMED


def test_defect_that_a_running_component_has_not_noticed_is_a_warning(lab):
    lab.m2["paths"]["/etc/kubernetes/pki/sa.key"] = "absent"
    diagnosis = lab.diagnose()
    assert not diagnosis.causes
    assert {note.level for note in diagnosis.notes} == {"warning"}
    assert "breaks kube-apiserver, at the latest when it restarts" in diagnosis.notes[0].what


def test_edit_that_the_error_names_is_preferred_to_other_edits(lab):
    lab.edit(
        SCHEDULER, "- --profiling=false", "- --v=4\n    - --colour=red\n    - --profiling=false"
    )
    lab.stop("kube-scheduler", "Error: unknown flag: --colour")
    cause = lab.cause()
    assert cause.what.endswith(f"Cause: --colour=red was added to {SCHEDULER} on m2")
    assert cause.evidence[0] == "kube-scheduler on m2 exits with: Error: unknown flag: --colour"


@pytest.mark.parametrize("flag", ["--foo=bar", "--ver", "--v 2", "--v:2", "--<b>"])
def test_unknown_flag_is_confirmed_however_short_or_malformed_it_is(lab, flag):
    lab.edit(SCHEDULER, "- --profiling=false", f"- --profiling=false\n    - {flag}")
    lab.stop("kube-scheduler", f"Error: unknown flag: {flag.partition('=')[0]}")
    cause = lab.cause()
    assert cause.what.endswith(f"Cause: {flag} was added to {SCHEDULER} on m2")
    assert cause.repair.script


def test_unknown_flag_does_not_confirm_one_whose_name_is_its_beginning(lab):
    lab.edit(SCHEDULER, "- --profiling=false", "- --profiling=false\n    - --v=4")
    lab.stop("kube-scheduler", "Error: unknown flag: --verbose")
    assert lab.cause().confidence is not Confidence.CONFIRMED


def test_timeout_that_repeats_an_edited_value_does_not_confirm_the_edit(lab):
    lab.edit(SCHEDULER, "- --profiling=false", "- --leader-elect-resource-name=my-scheduler")
    error = 'Error: Put "https://localhost:6443/leases/my-scheduler": context deadline exceeded'
    lab.stop("kube-scheduler", error)
    assert lab.cause().confidence is not Confidence.CONFIRMED


def test_removed_configmap_key_is_named_instead_of_its_content(lab):
    fields = [("data.config.conf", "kind: KubeProxyConfiguration\nmode: nftables\n", None)]
    name = "configmap/kube-system/kube-proxy"
    lab.data["api"]["objects"] = [{"name": name, "deleted": False, "fields": fields}]
    (note,) = lab.diagnose().notes
    assert note.what == "the key config.conf was removed from configmap kube-system/kube-proxy"


def test_edit_that_no_error_names_is_only_a_likely_cause(lab):
    lab.edit(SCHEDULER, "- --profiling=false", "- --profiling=true")
    lab.stop("kube-scheduler", "panic: out of range")
    cause = lab.cause()
    assert cause.confidence is Confidence.LIKELY
    assert "panic: out of range. Likely cause: --profiling" in cause.what


def test_failure_without_any_evidence_is_reported_as_unknown(lab):
    lab.stop("kube-scheduler")
    cause = lab.cause()
    assert (cause.what, cause.confidence) == ("kube-scheduler on m2 is not running", "unknown")
    assert cause.next_step == "labtool logs lab m2 kube-scheduler"


def test_harmless_edit_of_another_component_stays_a_note(lab):
    lab.edit(f"{MANIFESTS}/kube-controller-manager.yaml", "--profiling=false", "--profiling=true")
    lab.stop("kube-scheduler", "Error: unknown flag: --colour")
    diagnosis = lab.diagnose()
    assert "profiling" not in json.dumps(asdict(diagnosis.causes[0]))
    assert [note.level for note in diagnosis.notes] == ["note"]


def test_edit_that_the_kubelet_has_not_loaded_is_not_blamed(lab):
    lab.edit(KUBELET_CONFIG, "syncFrequency: 10s", "syncFrequency: 20s", age=0)
    lab.m2["components"]["kubelet"]["health"].update(status=500, text="[-]syncloop failed")
    lab.m2["components"]["kubelet"]["process"]["started"] -= 600
    assert "syncFrequency" not in lab.cause().what


def test_component_that_has_just_started_casts_no_suspicion_on_its_edit(lab):
    lab.edit(SCHEDULER, "- --profiling=false", "- --profiling=true")
    scheduler = lab.m2["components"]["kube-scheduler"]
    scheduler["health"]["status"], scheduler["process"]["started"] = 0, lab.m2["time"] - 3
    scheduler["containers"][0]["restarts"] = 0
    del scheduler["containers"][1:]
    assert lab.cause().what == "kube-scheduler on m2 has just started, and is not ready yet"


@pytest.mark.usefixtures("guard_of_a_lab")
def test_stopped_kubelet_explains_its_missing_static_pods(lab):
    lab.stop("kubelet")
    lab.stop("kube-scheduler")
    lab.m2["components"]["kubelet"]["unit"]["ActiveState"] = "inactive"
    cause = lab.cause()
    assert cause.what == "kubelet.service on m2 is inactive"
    assert cause.next_step == "labtool shell lab m2 -- systemctl status kubelet"
    assert "systemctl restart kubelet" in cause.repair.script


def test_node_that_does_not_respond_is_one_cause(lab):
    del lab.data["nodes"]["m2"]
    assert lab.cause().what == "m2 is running but not responding"


def test_member_that_forced_a_new_cluster_is_separate_despite_its_cluster_id(lab):
    del lab.m2["etcd"]["members"]["members"][1:]
    assert lab.cause().what == "m2 runs a separate etcd cluster: its member list lacks m1 and m3"


def test_expired_certificates_are_warnings_while_their_components_work(lab):
    lab.m2["time"] += 2 * 366 * 86400
    warnings = [note.what for note in lab.diagnose().notes]
    assert any("pki/apiserver.crt on m2 expired on" in warning for warning in warnings)


def test_quoted_text_has_no_secrets_or_terminal_escapes(lab):
    lab.stop("kube-scheduler", "Error: \x1b[2Jbad https://user:hunter22@proxy token=abcdef123")
    text = json.dumps(asdict(examine.redacted(TOPOLOGY, lab.diagnose())))
    assert "[2Jbad" in text
    assert not any(secret in text for secret in ("hunter22", "abcdef123", "\\u001b"))


@pytest.mark.parametrize("fact", [f.name for f in fields(NodeFacts) if f.name != "time"])
def test_unknown_node_fact_is_not_a_fault(fact):
    unknown = {fact: getattr(NodeFacts(), fact)}
    nodes = {name: replace(facts, **unknown) for name, facts in HEALTHY.nodes.items()}
    assert diagnose(TOPOLOGY, replace(HEALTHY, nodes=nodes)) == Diagnosis()


@pytest.mark.parametrize("fact", [f.name for f in fields(ApiFacts)])
def test_unknown_api_fact_is_not_a_fault(fact):
    api = replace(HEALTHY.api, **{fact: getattr(ApiFacts(), fact)})
    assert diagnose(TOPOLOGY, replace(HEALTHY, api=api)) == Diagnosis()


@pytest.mark.parametrize(
    ("path", "old", "new", "expected"),
    [
        ("a.yaml", "a: 1\nb: [x]", "b: [x]\r\n# note\r\na:   1", []),
        ("a.yaml", "a: {b: 2}", "a: {b: 0}", ["a.b in F was changed from 2 to 0"]),
        ("a.yaml", "dns: [a]", "dns: [b]", ['dns in F was changed from ["a"] to ["b"]']),
        ("a.yaml", "a: 1", 'a: 1\nb: ""', ['b: "" was added to F']),
        ("a.toml", "[x]\ny = true", "[x]\ny = false", ["x.y in F was changed from true to false"]),
        (
            "a.env",
            'A="--x=1 --y=2"',
            'A="--y=2 --z"',
            ["--x=1 was removed from F", "--z was added to F"],
        ),
        ("a.cfg", "one\ntwo\n", "one\n# two\n", ["`two` was removed from F"]),
    ],
)
def test_edits_name_settings_and_ignore_formatting(path, old, new, expected):
    assert [edit.describe("F") for edit in edits(parse(path, old), parse(path, new))] == expected


def test_yaml_aliases_are_not_expanded():
    levels = "".join(f"a{n}: &a{n} [*a{n - 1}, *a{n - 1}]\n" for n in range(1, 60))
    assert parse("bomb.yaml", f"a0: &a0 [x]\n{levels}")["a59"] == ["*a58", "*a58"]


_FRAGMENTS = [
    "",
    "- ",
    ": ",
    "\n",
    "\t",
    "[]",
    "{}",
    "null",
    "1",
    '"',
    "\ufeff",
    "&a ",
    "*a",
    "2001-01-01: ",
]


@seed(45)
@settings(max_examples=60)
@given(st.data(), st.sampled_from([SCHEDULER, KUBELET_CONFIG, "/etc/containerd/config.toml"]))
def test_any_typo_in_a_configuration_file_can_be_diagnosed(data, path):
    lab = Lab()
    text = lab.m2["files"][path]["text"]
    start = data.draw(st.integers(0, len(text)))
    end = start + data.draw(st.integers(0, 40))
    lab.edit(path, text, text[:start] + data.draw(st.sampled_from(_FRAGMENTS)) + text[end:])
    lab.stop("kube-scheduler", data.draw(st.text(max_size=40)))
    assert lab.diagnose().causes[0].nodes == ("m2",)


def test_kubelet_flag_that_fails_at_the_next_restart_is_a_warning(lab):
    error = 'E1226 08:00:00.1 9 run.go:72] "command failed" err="failed to parse kubelet flag: '
    file = {"text": "KUBELET_EXTRA_ARGS=--network-plugin=cni", "modified": lab.m2["time"]}
    lab.m2["files"]["/etc/default/kubelet"] = file | {
        "error": f'{error}unknown flag: --network-plugin"'
    }
    diagnosis = lab.diagnose()
    assert not diagnosis.causes
    assert [(note.level, note.what) for note in diagnosis.notes] == [
        (
            "warning",
            (
                "the kubelet rejects a flag in /etc/default/kubelet on m2: unknown flag: "
                "--network-plugin; this breaks kubelet, at the latest when it restarts"
            ),
        )
    ]


def restart(lab, component, exit_code, *log, age=3):
    """Replace a component's container on m2 with a new one that passes its health check."""
    instance, now = lab.m2["components"][component], lab.m2["time"]
    instance["process"]["started"] = now - age
    running = instance["containers"][0] | {"restarts": 1}
    instance["containers"] = [running, running | {"running": False, "exit_code": exit_code}]
    instance["log"] = [(now - age - 1, line) for line in log]
    lab.data["api"]["leases"]["kube-controller-manager"]["age"] = age + 1


LOST = '"leaderelection lost/stopped"'


@pytest.mark.parametrize("age", [3, 40])
def test_healthy_controller_manager_that_stops_with_its_own_error_is_a_cause(lab, age):
    restart(lab, "kube-controller-manager", 1, "Error building controllers", LOST, age=age)
    expected = "kube-controller-manager on m2 exits with code 1: Error building controllers"
    assert lab.cause().what == expected


@pytest.mark.parametrize(
    ("exit_code", "log"),
    [
        (1, ["dial tcp: connection refused", "sync failed", LOST]),
        (1, [LOST]),
        (2, ["sync failed"]),
        (137, ["panic: old"]),
        (255, ["panic: old"]),
    ],
)
def test_restart_caused_by_the_api_server_a_signal_or_a_reboot_is_not_a_fault(lab, exit_code, log):
    restart(lab, "kube-controller-manager", exit_code, *log)
    assert lab.diagnose() == Diagnosis()


def test_leader_that_renews_its_lease_has_recovered_from_a_crash(lab):
    restart(lab, "kube-controller-manager", 1, "panic: once", age=20)
    lab.data["api"]["leases"]["kube-controller-manager"]["age"] = 1
    assert lab.diagnose() == Diagnosis()


@pytest.mark.parametrize(("age", "components"), [(5, []), (60, ["kube-proxy"])])
def test_unhealthy_kube_proxy_is_a_cause_once_it_has_had_time_to_start(lab, age, components):
    proxy = lab.m2["components"]["kube-proxy"]
    proxy["process"]["started"], proxy["health"]["status"] = lab.m2["time"] - age, 503
    proxy["log"] = []
    assert [cause.component for cause in lab.diagnose().causes] == components


def test_released_lease_that_nobody_takes_is_a_cause(lab):
    lab.data["api"]["leases"]["kube-scheduler"] = {"holder": "", "age": 60, "duration": 1}
    for facts in lab.data["nodes"].values():
        if scheduler := facts["components"].get("kube-scheduler"):
            scheduler["process"]["started"] -= 600
    assert "kube-scheduler has no leader" in lab.cause().what


@pytest.mark.parametrize(("edited", "is_cause"), [(-1, True), (1, False)])
def test_broken_kubeconfig_is_a_cause_only_if_its_component_has_loaded_it(lab, edited, is_cause):
    started = lab.m2["components"]["kube-scheduler"]["process"]["started"]
    lab.m2["kubeconfigs"]["/etc/kubernetes/scheduler.conf"].update(
        servers=["https://192.0.2.1:6443"],
        error="timed out",
        recent=True,
        modified=started + edited,
    )
    diagnosis = lab.diagnose()
    (finding,) = diagnosis.causes if is_cause else diagnosis.notes
    assert "scheduler.conf on m2 has the wrong server" in finding.what
    assert not (diagnosis.notes if is_cause else diagnosis.causes)


def test_failed_probe_is_reported_as_a_note(lab):
    lab.m2["errors"] = ["KeyError('metadata')"]
    diagnosis = lab.diagnose()
    assert not diagnosis.causes
    assert "about m2 are unknown, because a probe failed: KeyError" in diagnosis.notes[0].what


@pytest.mark.parametrize(("timed_out", "components"), [(True, []), (False, ["containerd"])])
def test_runtime_is_a_cause_only_if_crictl_fails_without_a_timeout(lab, timed_out, components):
    for instance in lab.m2["components"].values():
        instance["containers"] = None
    lab.m2["cri_timed_out"] = timed_out
    assert [cause.component for cause in lab.diagnose().causes] == components


@pytest.mark.parametrize("load", [1, 30])
def test_overloaded_host_does_not_hide_the_defect_of_a_component_that_times_out(lab, load):
    lab.data["load"] = load
    lab.m2["certificates"]["/etc/kubernetes/pki/etcd/server.crt"]["key_matches"] = False
    lab.m2["components"]["etcd"]["health"].update(status=0, text="timed out")
    assert "etcd/server.crt on m2 does not match its private key" in lab.cause().what


def test_overloaded_host_also_explains_the_failed_health_checks_of_a_slow_component(lab):
    lab.data["load"] = 30
    lab.m2["components"]["kube-apiserver"]["health"].update(status=0, text="timed out")
    lab.data["nodes"]["lb1"]["haproxy"] = "# pxname,svname,status\nmasters,m2,DOWN\n"
    assert "this host is overloaded" in lab.cause().what


def test_added_block_is_quoted_with_its_own_closing_brace():
    old = ".:53 {\nkubernetes {\nttl 30\n}\nforward .\n}\n"
    (edit,) = edits(old, old.replace("}\n", "}\nhosts {\n10.0.0.1 a\n}\n", 1))
    assert edit.new == "`hosts {; 10.0.0.1 a; }`"


@pytest.mark.parametrize("load", [1, 30])
def test_overloaded_host_does_not_hide_a_firewall_rule_that_drops_packets(load):
    topology, observation = recordings.load("firewall-blocks-kubelet-port")
    diagnosis = diagnose(topology, replace(observation, load=load))
    assert "Cause: a firewall rule on w1 drops packets" in diagnosis.causes[0].what


def cut_off_pod_network(lab):
    """Let m1's connection to m2's end of the tunnel time out."""
    address = lab.m2["interfaces"]["flannel.1"]["addresses"][0].partition("/")[0]
    lab.data["nodes"]["m1"]["tunnels"] = {address: "timed out"}


@pytest.mark.parametrize(("vni", "last_byte", "count"), [(1, "01", 0), (1, "02", 1), (2, "02", 0)])
def test_mac_address_that_flannel_has_not_published_is_a_fault(lab, vni, last_byte, count):
    data = f'{{"VNI":{vni},"VtepMAC":"6a:00:00:00:00:01"}}'
    lab.data["api"]["nodes"]["m2"]["tunnel"] = {"backend-data": data}
    lab.m2["interfaces"]["flannel.1"]["mac"] = f"6a:00:00:00:00:{last_byte}"
    if count:
        cut_off_pod_network(lab)
    causes = lab.diagnose().causes
    assert ["VtepMAC" in cause.what for cause in causes] == [True] * count


def test_tunnel_that_carries_no_traffic_is_reported_without_a_known_cause(lab):
    cut_off_pod_network(lab)
    cause = lab.cause()
    assert cause.what == "the pod network does not carry traffic between m1 and m2"
    assert cause.confidence == "unknown"


def test_firewall_that_drops_only_the_test_connection_is_no_fault_of_the_tunnel(lab):
    cut_off_pod_network(lab)
    rule = "iptables -A INPUT -s 10.244.0.0/16 -p tcp --dport 10250 -j DROP"
    lab.m2["firewall"] = [{"rule": rule, "packets": 2, "command": "iptables-save"}]
    assert lab.diagnose().causes == ()


def test_stale_reservations_explain_only_a_lack_of_pod_addresses(lab):
    lab.m2["stale_addresses"] = {"/var/lib/cni/networks/cbr0": 251}
    error = 'failed to setup network for sandbox: plugin type="flannel" failed (add): '
    lab.data["api"]["sandbox_errors"] = {"m2": f"{error}no IP addresses available in range set"}
    assert "Cause: /var/lib/cni/networks/cbr0 on m2 reserves 251 addresses" in lab.cause().what
    lab.data["api"]["sandbox_errors"] = {"m2": f"{error}permission denied"}
    assert "reserves" not in lab.cause().what


def test_change_to_any_other_part_is_a_possible_cause_of_an_unexplained_failure(lab):
    lab.edit(SCHEDULER, "--profiling=false", "--profiling=true")
    cut_off_pod_network(lab)
    diagnosis = lab.diagnose()
    assert "Possible cause: --profiling in" in diagnosis.causes[0].what
    assert diagnosis.notes == ()


def test_unready_workload_of_the_user_is_a_note_and_never_a_cause(lab):
    lab.data["api"]["unready"] = [{"namespace": "shop", "name": "deployment/web"}]
    cut_off_pod_network(lab)
    diagnosis = lab.diagnose()
    assert [note.command for note in diagnosis.notes] == [
        "labtool explain lab deployment/web -n shop"
    ]
    assert "web" not in diagnosis.causes[0].what


def test_unit_that_exits_after_an_ordinary_error_is_quoted():
    cause = diagnose(*recordings.load("cpu-manager-policy-static")).causes[0]
    assert cause.what.startswith("kubelet on w1 exits with code 1. Cause: cpuManagerPolicy")
    assert "could not restore state from checkpoint" in cause.evidence[0]


@pytest.mark.parametrize(
    ("spec", "certificate", "reported"),
    [
        ({}, "file", True),
        ({"stock": True}, "absent", True),
        ({}, "absent", False),  # a lab from labtool 0.1
        ({"provider": "ssh"}, "file", False),
    ],
)
def test_roots_kubeconfig_is_missing_only_where_labtool_installs_it(
    lab, spec, certificate, reported
):
    del lab.m2["kubeconfigs"][HOME_KUBECONFIG]
    lab.m2["paths"] |= {HOME_KUBECONFIG: "absent", HOME_CERTIFICATE: certificate}
    topology = with_settings(TOPOLOGY, **spec)
    causes = diagnose(topology, Observation.from_dict(lab.data)).causes
    assert (f"{HOME_KUBECONFIG} on m2 is missing" in [c.what for c in causes]) == reported


def test_smaller_mtu_is_noted_only_for_its_node(lab):
    lab.m2["interfaces"]["eth0"]["mtu"] = 900
    assert [note.what.partition(",")[0] for note in lab.diagnose().notes] == [
        "the MTU of m2 is 900"
    ]


def test_shared_key_that_differs_is_blamed_on_the_minority(lab):
    lab.m2["digests"]["/etc/kubernetes/pki/sa.pub"] = "other"
    assert "sa.pub on m2 differs from that on m1 and m3" in lab.cause().what


@pytest.mark.parametrize("other", [{}, {"env": []}, {"env": [{"name": "OWN", "value": "hunter3"}]}])
def test_edit_of_a_variable_has_its_name_but_no_value(other):
    container = {"env": [{"name": "OWN", "value": "hunter2"}]}
    for old, new in ((other, container), (container, other)):
        (edit,) = edits(old, new)
        assert "OWN" in edit.describe("a file")
        assert "hunter" not in edit.describe("a file")


def test_note_about_a_deployed_file_has_no_value_of_a_variable(lab):
    drop_in = "/etc/systemd/system/kubelet.service.d/10-kubeadm.conf"
    lab.edit(drop_in, "[Service]", "[Service]\nEnvironment=OWN=hunter2")
    (note,) = lab.diagnose().notes
    assert note.what.startswith("`Environment=OWN=REDACTED` was added")


@pytest.mark.parametrize("warning", ["request stats", "failed to find database snapshot"])
@pytest.mark.parametrize(("code", "signal"), [(137, "SIGKILL"), (143, "SIGTERM")])
def test_last_warning_is_not_the_reason_for_a_signal(lab, warning, code, signal):
    lab.stop("etcd", json.dumps({"level": "warn", "msg": warning}))
    lab.m2["etcd"] = {"error": "Connection refused"}
    lab.m2["components"]["etcd"]["containers"][0]["exit_code"] = code
    cause = lab.cause()
    assert cause.what == f"etcd on m2 was killed by {signal} (exit code {code})"
    assert cause.confidence is not Confidence.CONFIRMED
    assert warning not in str(cause)
