"""Which causes get commands, and what those commands may do. Live tests run them."""

import re
import subprocess
from dataclasses import replace

import pytest

from labtool import paths
from labtool.diagnosis import examine
from labtool.diagnosis.facts.observation import Observation
from labtool.diagnosis.findings import catalog, rules
from labtool.diagnosis.findings.node_view import node_views
from labtool.diagnosis.plans import actions
from labtool.diagnosis.plans.model import NoRepairError
from labtool.diagnosis.plans.planners import PLANNERS, files
from labtool.diagnosis.render import terminal
from labtool.diagnosis.render.shell import script, sed
from labtool.diagnosis.render.shell.words import command
from labtool.diagnosis.root_cause.model import Diagnosis, Repair, Setting, Step
from tests.helpers.checkout import ROOT
from tests.helpers.recordings import DIRECTORY, SUFFIX, Recording, accidents

API_SERVER = "/etc/kubernetes/manifests/kube-apiserver.yaml"
ETCD = "/etc/kubernetes/manifests/etcd.yaml"


def load(name):
    return Recording.load(DIRECTORY / f"{name}{SUFFIX}")


def first_cause(recording):
    return recording.diagnoses()["status"].causes[0]


def view_of(recording, node):
    views = node_views(recording.cluster(), Observation.from_dict(recording.observation))
    return next(view for view in views if view.name == node)


def programs(step):
    return [line.split()[0] for line in step.commands]


def changing(steps):
    return [step for step in steps if "labtool-repair-" in step.commands[1]]


def edit(recording, node, path, old, new):
    facts = recording.observation["nodes"][node]
    assert old in facts["files"][path]["text"]
    facts["files"][path]["text"] = facts["files"][path]["text"].replace(old, new)
    for row in (facts["drift"] or {}).get("files", ()):
        row["current"] = row["current"].replace(old, new)


@pytest.mark.parametrize("name", [a["id"] for a in accidents() if a.get("repair") == "none"])
def test_lost_data_and_decisions_get_advice_but_no_commands(name):
    recording = load(name)
    if name == "two-etcd-members-stopped":  # the recording predates the search for moved files
        for node in ("m2", "m3"):
            copies = {"/root/etcd.yaml": {"text": "", "changed": 0}}
            recording.observation["nodes"][node]["moved_manifests"] = {ETCD: copies}
    cause = next(cause for one in recording.diagnoses().values() for cause in one.causes)
    assert not (cause.repair and cause.repair.script)
    assert cause.repair.notes if cause.repair else cause.next_step


@pytest.mark.parametrize("name", [a["id"] for a in accidents() if a.get("repair", "") != "none"])
def test_repair_checks_first_can_be_undone_and_ends_with_a_test(name):
    repairs = (cause.repair for cause in load(name).diagnoses()["status"].causes)
    for repair in (repair for repair in repairs if repair and repair.script):
        subprocess.run(
            ["bash", "-n"], input="\n".join(repair.steps[-1].commands), text=True, check=True
        )
        for step in changing(repair.steps):
            before, _, after = "\n".join(step.commands).partition("cat >$backup/undo")
            assert "unchanged since the diagnosis" not in after
            assert not re.search(r"(?m)^(rm|sed .* >/|systemctl (re)?start|sysctl -w)", before)
        assert "until" in programs(repair.steps[-1])


def test_every_finding_has_a_row_in_the_catalog_and_every_row_a_rule():
    sources = (ROOT / "labtool/diagnosis/findings").rglob("*.py")
    text = "".join(path.read_text() for path in sources)
    ids = catalog.entries().keys()
    assert [name for name in ids if f'"{name}"' not in text] == []
    assert {*re.findall(r'(?:[fF]inding|_fault)\(\s*"([a-z-]+)"', text)} <= ids
    assert PLANNERS.keys() <= ids


def test_cause_has_the_id_place_and_values_of_its_finding():
    (stated,) = first_cause(load("kubeadm-ip-forward-off")).findings
    assert (stated.id, stated.node, stated.field) == (
        "kernel-parameter",
        "w1",
        "net.ipv4.ip_forward",
    )
    assert (stated.actual, stated.expected) == ("0", "1")


def test_rewording_a_finding_changes_no_plan(monkeypatch):
    names = "kubeadm-apiserver-proxy-env", "node-cidr-allocation-off", "apiserver-cert-removed"
    expected = [first_cause(load(name)).repair for name in names]
    find = rules.find
    monkeypatch.setattr(
        rules, "find", lambda *a: [replace(f, what="other words") for f in find(*a)]
    )
    assert [first_cause(load(name)).repair for name in names] == expected


@pytest.mark.usefixtures("guard_of_a_lab")
def test_cause_shows_the_line_with_both_values():
    cause = first_cause(load("kubeadm-cluster-dns-wrong"))
    path = "/var/lib/kubelet/config.yaml"
    assert cause.repair.settings == (Setting("172.30.0.210", "10.96.0.10", "w1", path, line=17),)
    text = "\n".join(map(str, terminal.cause_lines("lab", cause)))
    assert f"{path}:17 on w1" in text
    assert f"\n{cause.repair.script}\n" in text
    assert "<<'END' && echo OK\n" in cause.repair.script


def test_outage_comes_before_a_lost_member_and_shows_its_missing_volume_as_yaml():
    diagnosis = load("kubeadm-audit-policy-and-lost-member").diagnoses()["status"]
    outage, member = examine.redacted(None, diagnosis).causes
    assert (outage.component, member.component) == ("kube-apiserver", "etcd")
    text = "\n".join(map(str, terminal.cause_lines("lab", outage)))
    assert (
        f"  {API_SERVER}:125 on m1, m2, m3\n"
        "     is:       (not set)\n"
        "     expected: - hostPath:\n"
        "                   path: /etc/kubernetes/audit.yaml\n"
        "                   type: File\n"
        "                 name: file-audit-yaml\n"
    ) in text
    assert "more line" not in text


@pytest.mark.parametrize("lines", ["- name: DB_PASSWORD\n  value: hunter2", "a: b\n\x1bhunter2"])
def test_value_with_several_lines_is_redacted(lines):
    cause = first_cause(load("audit-policy-not-mounted"))
    cause = replace(cause, repair=Repair((Setting(lines, ""),)))
    (cause,) = examine.redacted(None, Diagnosis((cause,))).causes
    actual = cause.repair.settings[0].actual
    assert actual.isprintable()
    assert ("hunter2" in actual) == ("PASSWORD" not in lines)


@pytest.mark.usefixtures("guard_of_a_lab")
def test_each_control_plane_node_is_healthy_before_the_next_is_changed():
    steps = first_cause(load("kubeadm-apiserver-proxy-env")).repair.steps
    assert [step.node for step in steps[:5]] == ["m2", "m3", "m1", "m2", "m3"]
    assert programs(steps[0]) == programs(steps[1]) == ["set", "hash", "["]
    assert all("sed timeout until" in " ".join(programs(step)) for step in steps[2:5])


def test_kubelet_is_restarted_after_the_api_server_that_it_has_lost():
    text = first_cause(load("obsolete-feature-gate")).repair.script
    assert re.search(r"(?s):6443/readyz.*\nsystemctl restart kubelet\n.*:10248/healthz", text)


@pytest.mark.parametrize(
    "name", ["kubelet-restarted-without-api-server", "kubelet-restarted-without-node-authorizer"]
)
def test_edited_static_pod_is_recreated_if_the_kubelet_has_not_registered(name):
    text = first_cause(load(name)).repair.script
    pattern = (
        r"(?s)\nsed .*\nsystemctl restart kubelet\nuntil crictl pods [^\n]*component=kube-apiserver"
    )
    assert re.search(pattern, text)


def test_repair_keeps_other_edits_and_the_valid_items_of_a_list():
    recording = load("obsolete-feature-gate")
    edit(recording, "m2", API_SERVER, "Link=false", "Link=false,Mine=true\n    - --event-ttl=2h")
    (setting,) = first_cause(recording).repair.settings
    assert setting.expected == "--feature-gates=Mine=true"


def test_certificate_is_not_moved_away_without_the_key_of_its_ca():
    recording = load("kubeadm-apiserver-cert-lacks-lb")
    certificates = recording.observation["nodes"]["m2"]["certificates"]
    certificates["/etc/kubernetes/pki/ca.crt"]["key_matches"] = None
    assert "m2 has no valid ca.crt with its key" in first_cause(recording).repair.notes[0]


def test_serving_certificate_that_the_kubelet_does_not_create_is_signed_by_the_ca():
    _, signing, installation, *_ = first_cause(load("kubelet-serving-cert-empty")).repair.steps
    assert (signing.node, signing.output_to, installation.node) == ("m1", "w1", "w1")
    assert "-CA /etc/kubernetes/pki/ca.crt" in signing.commands[-1]
    assert "subjectAltName=DNS:w1,IP:" in signing.commands[-1]


@pytest.mark.parametrize("is_configured", [False, True])
def test_serving_certificate_is_moved_away_only_if_the_kubelet_creates_it(is_configured):
    recording, path = load("kubeadm-cluster-dns-wrong"), "/var/lib/kubelet/pki/kubelet.crt"
    if is_configured:
        config = "/var/lib/kubelet/config.yaml"
        edit(recording, "w1", config, "clusterDNS:", f"tlsCertFile: {path}\nclusterDNS:")
    view = view_of(recording, "w1")
    if is_configured:
        with pytest.raises(NoRepairError, match="Get a new one from its issuer"):
            files.restore(view, path)
    else:
        assert files.restore(view, path)[-1] == actions.Restart("w1", "kubelet")


def test_lab_gets_its_host_name_back_but_an_own_cluster_keeps_the_new_one():
    assert "\nhostname m2;" in first_cause(load("hostname-changed")).repair.script
    recording = load("kubeadm-cluster-dns-wrong")
    edit(recording, "w1", "/var/lib/kubelet/config.yaml", "172.30.0.210", "10.96.0.10")
    recording.observation["api"]["nodes"]["w1"]["conditions"]["Ready"] = ["Unknown", "stopped"]
    recording.observation["nodes"]["w1"]["hostname"] = "renamed"
    assert not "".join(cause.repair.script for cause in recording.diagnoses()["status"].causes)


def test_certificates_that_were_copied_to_two_nodes_are_reissued_on_both():
    steps = changing(first_cause(load("etcd-certs-copied-from-first-master")).repair.steps)
    assert [step.node for step in steps] == ["m2", "m3"]
    for step in steps:
        phases = [line.split()[4] for line in step.commands if "phase certs" in line]
        assert sorted(phases) == ["etcd-peer", "etcd-server"]


def test_new_certificate_has_the_address_of_a_changed_service_cidr():
    script = first_cause(load("kubeadm-service-range-changed")).repair.script
    assert '"certSANs":["10.100.0.1","10.96.0.1"]' in script


@pytest.mark.usefixtures("guard_of_a_lab")
def test_all_bindings_that_components_need_are_restored_before_any_of_them_is_awaited():
    causes = load("kubeadm-all-clusterrolebindings-deleted").diagnoses()["status"].causes
    before_waiting = causes[0].repair.script.partition("rollout status")[0]
    for name in ("flannel", "kubeadm:node-proxier", "system:coredns"):
        assert f'"metadata": {{"name": "{name}"' in before_waiting
    assert causes[1].repair.notes == ("the repair above also covers this",)


@pytest.mark.usefixtures("guard_of_a_lab")
def test_bindings_of_groups_are_not_restored_even_after_a_bulk_deletion():
    causes = load("kubeadm-all-clusterrolebindings-deleted").diagnoses()["status"].causes
    text = "".join(cause.repair.script for cause in causes if cause.repair)
    assert '"name": "flannel"' in text
    assert '"Group"' not in text


@pytest.mark.parametrize("other", ["service", "interface"])
def test_dns_address_that_something_else_serves_is_no_fault(other):
    recording = load("kubeadm-kube-dns-service-recreated")
    if other == "service":
        recording.observation["api"]["services"]["dns_services"]["10.96.0.10"] = "dns/own"
    else:
        interfaces = recording.observation["nodes"]["m1"]["interfaces"]
        interfaces["lo"]["addresses"].append("10.96.0.10/32")
    assert not recording.diagnoses()["status"].causes


def test_certificate_is_not_renewed_by_a_wrong_clock():
    recording = load("etcd-server-cert-expired")
    recording.observation["nodes"]["w1"]["time"] -= 86400
    assert "correct the clocks first" in first_cause(recording).repair.notes[0]


def test_firewall_allowlist_is_extended_and_not_removed():
    recording = load("firewall-blocks-kubelet-port")
    recording.observation["nodes"]["w1"]["firewall"][0] |= {"number": 4}
    text = first_cause(recording).repair.script
    assert "-I INPUT 4 -s 172.30.1.11 -p tcp --dport 10250 " in text
    assert not re.search(r" -D .*REJECT", text)


@pytest.mark.parametrize(
    "rule",
    [
        "-A INPUT -p tcp -m tcp --dport 22 -j DROP",
        "-A INPUT -p udp -m udp --dport 53 -j DROP",
        "-A INPUT -p udp -m udp --dport 8472 -j DROP",
        "-A INPUT -m conntrack --ctstate INVALID -j DROP",
        "-A FORWARD -d 192.0.2.1/32 -j DROP",
    ],
)
@pytest.mark.usefixtures("guard_of_a_lab")
def test_unrelated_firewall_rule_is_left_alone(rule):
    recording = load("kubeadm-etcd-peer-port-blocked")
    expected = first_cause(recording).repair.script
    for facts in recording.observation["nodes"].values():
        facts["firewall"].append({"rule": f"iptables {rule}", "packets": 9, "command": "x"})
    assert first_cause(recording).repair.script == expected != ""


@pytest.mark.parametrize(
    "match", ["-m set ! --match-set clients src", "-m iprange ! --src-range 10.0.0.1-10.0.0.9"]
)
@pytest.mark.usefixtures("guard_of_a_lab")
def test_rule_that_selects_hosts_gets_an_exception_and_is_not_removed(match):
    recording = load("kubeadm-etcd-peer-port-blocked")
    for facts in recording.observation["nodes"].values():
        for rule in facts["firewall"]:
            rule["rule"] = f"iptables -A INPUT -p tcp -m tcp --dport 2380 {match} -j DROP"
    text = first_cause(recording).repair.script
    assert not re.search(r" -D .*DROP", text)
    assert "-p tcp --dport 2380 -m comment --comment labtool-repair-" in text


@pytest.mark.parametrize("path", [API_SERVER, ETCD, "/var/lib/kubelet/config.yaml"])
def test_missing_file_is_not_guessed_from_other_nodes_or_from_kubeadm(path):
    recording = load("healthy/three-stock-nodes")
    del recording.observation["nodes"]["m2"]["files"][path]
    with pytest.raises(NoRepairError, match="is unknown"):
        files.restore(view_of(recording, "m2"), path)


def test_configuration_for_a_renewal_keeps_the_key_type_and_etcds_names():
    recording = load("kubeadm-etcd-peer-server-only")
    recording.observation["api"]["stored"] = None
    for facts in recording.observation["nodes"].values():
        facts["stored"] = {}
    text = first_cause(recording).repair.script
    assert re.search(r'"encryptionAlgorithm":"(RSA-2048|ECDSA-P256)"', text)
    assert re.search(r'"peerCertSANs":\[[^]]*"m1"', text)


@pytest.mark.parametrize("damage", ["", '"oops\n}{ a\n: :\n[x\n'], ids=["valid", "invalid"])
def test_etcd_is_never_moved_back_to_its_former_volume(damage):
    recording = load("etcd-data-dir-not-mounted")
    facts = recording.observation["nodes"]["m1"]
    (row,) = facts["drift"]["files"]
    text = row["content"].replace("path: /var/lib/etcd", "path: /mnt/restore") + damage
    row["current"] = facts["files"][ETCD]["text"] = text
    repair = first_cause(recording).repair
    assert not repair.script
    assert ("data in both places" if damage else "may be deliberate") in repair.notes[0]


def test_invalid_manifest_is_not_restored_if_that_drops_an_encryption_key():
    recording = load("psp-admission-plugin")
    edit(recording, "m1", API_SERVER, "encryption-config.yaml", "own.yaml")
    edit(recording, "m1", API_SERVER, "- --allow-privileged=true", '- "a\n}{ a\n: :\n[x')
    assert "Secrets may be encrypted" in first_cause(recording).repair.notes[0]


@pytest.mark.parametrize(
    ("flag", "is_shown"),
    [
        ("--use-service-account-credentials=true", True),
        ("--client-cert-auth=true", True),
        ("--anonymous-auth=false", True),
        ("--password=abc123x", False),
    ],
)
def test_only_a_real_credential_hides_the_commands(flag, is_shown):
    diagnosis = load("psp-admission-plugin").diagnoses()["status"]
    edit = sed.sed_command("a\n", f"a\n    - {flag}\n")
    repair = replace(diagnosis.causes[0].repair, steps=(Step("m1", (edit,)),))
    diagnosis = replace(diagnosis, causes=(replace(diagnosis.causes[0], repair=repair),))
    assert bool(examine.redacted(None, diagnosis).causes[0].repair.script) == is_shown


def test_pods_of_the_user_are_named_but_never_restarted():
    recording = load("healthy/three-stock-nodes")
    recording.observation["nodes"]["m2"]["lost_host_ports"] = {"ababababababa": "shop/edge"}
    cause = first_cause(recording)
    assert cause.what == "m2 has no rules for the host ports of shop/edge"
    assert (cause.repair.script, "one at a time" in cause.repair.notes[0]) == ("", True)


def test_edited_role_shows_the_rule_that_it_lacks():
    (setting,) = first_cause(load("kubeadm-coredns-role-outdated")).repair.settings
    assert setting.place == "rules in clusterrole/system:coredns"
    assert "endpointslices" in setting.expected


def test_rejected_plan_still_shows_the_setting_and_one_reason():
    repair = first_cause(load("kubeadm-anonymous-auth-off")).repair
    assert (repair.script, repair.settings[0].actual) == ("", "--anonymous-auth=false")
    assert repair.notes == (
        "this is a security setting, so decide whether to undo it or to complete it",
    )


@pytest.mark.parametrize("nodes", [[], ["m2"]])
def test_edit_that_no_error_names_is_not_stripped(nodes):
    flags = "profiling=false"
    recording = load("kubeadm-anonymous-auth-off")
    edit(recording, "m1", API_SERVER, "anonymous-auth=false", flags)
    for node in nodes:
        edit(recording, node, API_SERVER, "--allow-priv", f"--{flags}\n    - --allow-priv")
    repair = first_cause(recording).repair
    assert not repair.script
    assert "no error or failed request ties this" in repair.notes[0]
    assert "run status again" in repair.notes[0]
    assert "--profiling=false" in repair.settings[0].actual


@pytest.mark.parametrize(
    ("node", "path"),
    [
        ("w1", "/etc/kubernetes/manifests/kube-scheduler.yaml"),
        ("w1", "/etc/kubernetes/pki/ca.key"),
        ("m1", "/usr/bin/kubelet"),
    ],
)
def test_worker_gets_no_file_of_the_control_plane_and_supplies_none(node, path):
    recording = load("kubeadm-ip-forward-off")
    source = "m2" if node == "w1" else "w1"
    recording.observation["nodes"][source]["binaries"] = {path: True}
    with pytest.raises(NoRepairError):
        files.restore(view_of(recording, node), path)


@pytest.mark.parametrize(
    ("file", "state", "is_shown"),
    [
        ("exam.json", "{}", False),
        ("scenario.json", '{"scenario": "a", "solved": 0}', False),
        ("scenario.json", '{"scenario": "a", "solved": 9}', True),
    ],
)
def test_repair_is_hidden_until_a_task_is_solved(file, state, is_shown):
    recording = load("obsolete-feature-gate")
    directory = paths.lab_dir(recording.cluster().name)
    directory.mkdir(parents=True)
    (directory / file).write_text(state)
    diagnosis = examine.redacted(recording.cluster(), recording.diagnoses()["status"])
    repair = diagnosis.causes[0].repair
    assert bool(repair.script) == bool(repair.settings) == bool(repair.steps) == is_shown


@pytest.mark.parametrize(
    "name", ["hostname-changed", "kubeadm-ip-forward-off", "flannel-route-removed"]
)
def test_next_step_only_shows_a_cause_that_has_a_plan(name):
    assert re.search(r"(hostname|sysctl net\S+|ip route)$", first_cause(load(name)).next_step)


def paste(steps, directory):
    """Run a script with this computer as each node."""
    topology = load("kubeadm-ip-forward-off").cluster()
    logins = {node.machine: ["env"] for node in topology.nodes}
    text = script.render(topology, logins, steps) + "\necho the shell is still open"
    return subprocess.check_output(["bash"], input=text, text=True, cwd=directory)


@pytest.mark.parametrize("text", ["$(touch x)", "'; touch x; '", "a\nEND\ntouch x", "`touch x`!!"])
def test_text_from_the_cluster_stays_text(text, tmp_path):
    assert paste([Step("m1", (command("printf", "%s", text),))], tmp_path).startswith(text)
    assert not list(tmp_path.iterdir())


def test_failed_command_stops_its_step_and_all_later_ones(tmp_path):
    prelude = first_cause(load("kubeadm-ip-forward-off")).repair.steps[0].commands[0]
    steps = [Step("m1", (prelude, "false | cat", "echo same")), Step("m2", ("echo next",))]
    assert paste(steps, tmp_path) == "the shell is still open\n"


@pytest.mark.usefixtures("guard_of_a_lab")
def test_repair_of_one_member_does_not_wait_for_a_quorum_that_needs_another():
    causes = load("kubeadm-etcd-metrics-on-client-port").diagnoses()["status"].causes
    assert [cause.nodes for cause in causes] == [("m1",), ("m2",), ("m3",)]
    for cause in causes:
        assert "sed -e" in cause.repair.script
        assert "until " not in cause.repair.script


@pytest.mark.parametrize("name", ["kubeadm-etcd-data-wiped", "kubeadm-reset-on-live-master"])
def test_lost_state_is_one_cause_whose_effects_get_no_repair(name):
    (cause,) = load(name).diagnoses()["status"].causes
    assert (cause.repair.script, cause.repair.settings) == ("", ())


def test_connection_limit_of_another_section_is_not_blamed():
    recording = load("kubeadm-haproxy-connection-limit")
    recording.observation["nodes"]["lb1"]["balancer_connections"]["6443"] = 40
    assert "maxconn" not in first_cause(recording).what
