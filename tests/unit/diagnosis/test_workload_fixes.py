"""The fixes of `labtool explain KIND/NAME` for objects from a real lab, and for variations."""

import copy
import json
import lzma
import random
import subprocess
from types import SimpleNamespace

import pytest

from labtool.cli.commands import explain
from labtool.console import Console
from labtool.diagnosis.plans.workload_actions import Change, Patch
from labtool.diagnosis.render.shell import workloads as shell
from labtool.diagnosis.workloads import chain, host_ports, quantities
from labtool.diagnosis.workloads.facts import ObjectFacts
from labtool.diagnosis.workloads.fixes import patches, spelling
from labtool.diagnosis.workloads.link import follow
from labtool.model.state import operations
from tests.helpers.workload_fixes import CASES, RECORDING

ON_DELETE = {"updateStrategy": {"type": "OnDelete"}}
ONE_ADDRESS = {"to": [{"ipBlock": {"cidr": "192.0.2.1/32"}}]}
HTTP = {"containerPort": 8080, "name": "http"}
SERVED = {"loadBalancer": {"ingress": [{"ip": "192.0.2.1"}]}}


@pytest.fixture(scope="module")
def recording():
    return json.loads(lzma.decompress(RECORDING.read_bytes()))


@pytest.fixture
def replay(recording):
    """Return the last link of a case. Each keyword is a kind, and a function that changes it."""

    def run(name, sockets=None, *, is_lab=True, extra=None, **changes):
        data = copy.deepcopy(recording[name] | (extra or {}))
        data["lab"]["is_lab"] = is_lab
        for query, result in data.items():
            if sockets and query.startswith("listeners"):
                result[:] = [{"protocol": "TCP", "address": a, "port": p} for a, p in sockets]
            for obj in result if query.startswith("scan") else ():
                if isinstance(obj, dict) and obj.get("kind") in changes:
                    changes[obj["kind"]](obj)
        return chain.diagnose(CASES[name].parsed, data)[-1]

    return run


@pytest.mark.parametrize("name", CASES)
def test_recorded_object_gets_its_fix(recording, name):
    assert CASES[name].matches(chain.diagnose(CASES[name].parsed, recording[name]))


def template_resources(**resources):
    return lambda obj: obj["spec"]["template"]["spec"]["containers"][0].update(resources=resources)


def owned_by(kind, version):
    owner = {"apiVersion": version, "kind": kind, "name": "a", "uid": "1", "controller": True}
    return lambda obj: obj["metadata"].update(ownerReferences=[owner])


def has_run(pod):
    pod["status"]["containerStatuses"][0]["containerID"] = "containerd://1"


def with_spec(**fields):
    return lambda obj: obj["spec"].update(fields)


def has_empty_dir(owner):
    owner["spec"]["template"]["spec"]["volumes"] = [{"name": "data", "emptyDir": {}}]


def has_ready_pod_with_empty_dir(owner):
    has_empty_dir(owner)
    owner["status"]["readyReplicas"] = 1


def recreates_ready_pod(owner):
    owner["spec"]["strategy"] = {"type": "Recreate"}
    owner["status"]["readyReplicas"] = 1


def declares(**port):
    return lambda pod: pod["spec"]["containers"][0].update(ports=[{"protocol": "TCP", **port}])


def is_running(pod):
    has_run(pod)
    pod["status"]["containerStatuses"].append({**pod["status"]["containerStatuses"][0]})
    pod["status"]["containerStatuses"][-1].update(name="sidecar", state={"running": {}})


@pytest.mark.parametrize(
    ("name", "changes", "reason"),
    [
        ("milli", {"Deployment": owned_by("Shop", "a.test/v1")}, "Shop a controls it"),
        ("milli", {"Deployment": template_resources()}, "a LimitRange or a webhook"),
        ("milli", {"Deployment": lambda obj: obj["spec"].update(paused=True)}, "paused"),
        ("milli", {"Node": lambda n: n["status"]["allocatable"].update(memory="99Mi")}, "unknown"),
        ("bare-pod", {"Pod": owned_by("Node", "v1")}, "static pod"),
        ("milli", {"Pod": has_run, "Deployment": has_empty_dir}, "deletes the data"),
        ("milli", {"Deployment": has_ready_pod_with_empty_dir}, "deletes the data"),
        ("no-unit", {"Pod": has_run, "StatefulSet": has_empty_dir}, "deletes the data"),
        ("no-unit", {"Pod": has_run, "StatefulSet": with_spec(**ON_DELETE)}, "OnDelete"),
        ("egress", {"NetworkPolicy": with_spec(egress=[])}, "your decision"),
        ("egress", {"NetworkPolicy": with_spec(egress=[ONE_ADDRESS])}, "your decision"),
        ("bare-pod", {"Pod": has_run}, "deletes the files"),
        ("target", {"sockets": [("*", 8080), ("*", 9090)]}, "unknown"),
        ("target", {"sockets": [("127.0.0.1", 80), ("*", 9090)]}, "unknown"),
        ("target", {"sockets": [("127.0.0.1", 8080)]}, "unknown"),
        ("ingress", {"Ingress": lambda x: x["status"].update(SERVED)}, "your decision"),
        ("key", {"ConfigMap": lambda obj: obj["keys"].append("db.url")}, "unknown"),
    ],
)
def test_uncertain_or_harmful_fix_has_a_reason_and_no_command(replay, name, changes, reason):
    link = replay(name, **changes)
    assert link.fix_commands == ()
    assert reason in link.fix.partition("(no command: ")[2]


@pytest.mark.parametrize(
    ("name", "changes"),
    [
        *((name, {}) for name in ("pull", "ingress", "gateway", "scaled", "host-port", "apart")),
        *((name, {}) for name in ("egress", "bare-pod", "class", "cron-job", "replica-set")),
        *((name, {}) for name in ("name", "selector", "protocol", "probe-scheme", "dns-policy")),
        ("target", {}),
        ("target", {"Pod": declares(containerPort=8080)}),
        ("target", {"Pod": declares(containerPort=9090, name="http")}),
        ("target", {"Pod": declares(**HTTP), "Service": with_spec(type="LoadBalancer")}),
        ("key", {"Pod": is_running}),
        ("target", {"Pod": declares(containerPort=80)}),
        ("target", {"Pod": declares(containerPort=5005, name="debug"), "sockets": [("*", 5005)]}),
        ("selector", {"Service": with_spec(type="LoadBalancer")}),
        ("backend", {}),
        ("surge", {}),
        ("budget", {}),
        ("no-unit", {"StatefulSet": lambda obj: obj["status"].update(readyReplicas=1)}),
        ("milli", {"Deployment": recreates_ready_pod}),
    ],
)
def test_risky_fix_has_a_command_only_on_a_lab(replay, name, changes):
    assert replay(name, **changes).fix_commands
    link = replay(name, is_lab=False, **changes)
    assert link.fix_commands == ()
    assert "your decision" in link.fix


@pytest.mark.parametrize("name", CASES)
def test_own_cluster_gets_the_likely_value_but_no_command(recording, name):
    data = recording[name] | {"lab": recording[name]["lab"] | {"is_lab": False}}
    links = chain.diagnose(CASES[name].parsed, data)
    assert any(CASES[name].text in f"{link.summary} {link.fix}" for link in links)
    assert not any(link.fix_commands for link in links)


def test_open_port_is_named_with_the_risk_of_using_it(replay):
    link = replay("target", is_lab=False, Pod=declares(**HTTP))
    assert "from 80 to 8080 (no command: that port may bypass a proxy" in link.fix


def test_template_that_refers_to_another_object_is_not_changed(replay):
    def use_other_config_map(owner):
        ((_, reference),) = patches.find(
            owner, "spec.template.spec.containers.*.env.*.valueFrom.configMapKeyRef"
        )
        reference["name"] = "settings-v2"

    link = replay("key", Deployment=use_other_config_map)
    assert not link.fix_commands
    assert "the template of deployment/web differs" in link.fix


@pytest.mark.parametrize("other", [{"kind": "ServiceImport"}, {"group": "serving.knative.dev"}])
def test_backend_of_another_kind_is_not_changed(replay, other):
    def add_backend(route):
        backends = route["spec"]["rules"][0]["backendRefs"]
        backends.insert(0, backends[0] | other)

    (line,) = replay("route", HTTPRoute=add_backend).fix_commands
    assert "/backendRefs/1/port" in line
    assert "/backendRefs/0/" not in line


@pytest.mark.parametrize(
    ("volumes", "is_lab", "reason"),
    [
        ([], False, "it interrupts pod/old"),
        ([{"name": "queue", "emptyDir": {}}], True, "temporary volumes of pod/old"),
    ],
)
def test_pod_of_an_earlier_revision_counts_although_the_status_has_no_ready_pod(
    recording, volumes, is_lab, reason
):
    old = pod_with_port("old")
    old["metadata"]["labels"] = {"app": "web"}
    old["spec"]["volumes"] = volumes
    old["status"]["containerStatuses"] = [{"containerID": "1", "state": {"running": {}}}]
    data = copy.deepcopy(recording["key"])
    data["lab"]["is_lab"] = is_lab

    def reader(method, *arguments):
        return iter([old]) if (method, *arguments[:1]) == ("stream", "pods") else None

    link = follow(chain._links(ObjectFacts(data, reader), CASES["key"].parsed))[-1]
    assert not link.fix_commands
    assert reason in link.fix


def test_reference_that_is_a_field_selector_names_no_object():
    secret = {"metadata": {"name": "web", "namespace": "a"}}
    facts = ObjectFacts({}, lambda *_: iter([secret]))
    assert facts.get("secrets", "a", "web") == secret
    assert not facts.get("secrets", "a", "web,metadata.name!=$(id)")


def test_injected_container_does_not_shift_the_patch(replay):
    link = replay("milli", Pod=lambda pod: pod["spec"]["containers"].insert(0, {"name": "proxy"}))
    assert "/containers/0/resources/limits/memory" in link.fix_commands[0]


def test_request_is_patched_only_if_the_template_has_it(replay):
    both = template_resources(limits={"memory": "192m"}, requests={"memory": "192m"})
    assert "requests" in replay("milli", Deployment=both).fix_commands[0]
    assert "requests" not in replay("milli").fix_commands[0]


def test_pod_of_a_corrected_stateful_set_is_only_deleted(replay):
    link = replay("no-unit", StatefulSet=template_resources(limits={"memory": "128Mi"}))
    old_pod = "--field-selector=metadata.name=web-0 -l controller-revision-hash=web-"
    assert link.fix_commands[0].split(" -- ")[1].startswith(f"-n no-unit delete pod {old_pod}")


@pytest.mark.parametrize("is_lab", [True, False])
def test_job_of_a_corrected_cron_job_is_deleted_only_on_a_lab(replay, is_lab):
    def correct(cron_job):
        template_resources(limits={"memory": "64Mi"})(cron_job["spec"]["jobTemplate"])

    link = replay("cron-job", is_lab=is_lab, CronJob=correct)
    assert any("delete job/" in line for line in link.fix_commands) == is_lab


@pytest.mark.parametrize(("solved", "is_hidden"), [(False, True), (True, False)])
def test_unsolved_task_hides_the_fix(replay, monkeypatch, solved, is_hidden):
    task = SimpleNamespace(kind=operations.OperationKind.SCENARIO, data={"solved": solved})
    monkeypatch.setattr(operations, "unfinished", lambda _: [task])
    (link,) = explain.hide_fixes(SimpleNamespace(name="a", is_lab=True), [replay("milli")])
    assert ("192Mi" not in repr(link)) == is_hidden


def test_command_is_printed_on_one_line(replay, capsys):
    link = replay("bare-pod")
    explain.show_links(Console(), [link], "")
    assert f"  {link.fix_commands[0]}" in capsys.readouterr().out.splitlines()


def test_any_name_and_value_reach_kubectl_unchanged():
    generator = random.Random(1)  # noqa: S311 - test data
    texts = ["".join(generator.choices("aя '\"\\$`();!{}-\n\x1b\x7f", k=6)) for _ in range(200)]
    lines = []
    for text in texts:
        obj = {"kind": "Service", "metadata": {"name": text}}
        lines += shell.lines([Patch(obj, [Change(("spec", "selector"), text, "b")])], "a")
    assert all(map(str.isprintable, lines))
    script = "\n".join([r"""labtool() { printf '%s\0' "$5" "$8"; }""", *lines])
    output = subprocess.check_output(["bash"], input=script, encoding="utf-8").split("\0")[:-1]
    assert output[::2] == [f"service/{text}" for text in texts]
    assert [json.loads(patch)[0]["value"] for patch in output[1::2]] == texts


@pytest.mark.parametrize(
    ("resource", "corrections"),
    [
        ("memory", {"3500m": "3500Mi", "512": "512Mi", "2": "2Gi", "2k": "2000Mi"}),
        ("memory", dict.fromkeys(["966367641600m", "128M", "0", "32", "1m", "100Ki", "512k"], "")),
        ("cpu", {"500": "500m", "1k": "1000m", "250Mi": "250m", "128": "", "4": "", "100m": ""}),
    ],
)
def test_unit_is_corrected_only_if_it_is_clear(resource, corrections):
    assert {text: quantities.intended(resource, text) for text in corrections} == corrections


@pytest.mark.parametrize(
    ("message", "states"),
    [("", []), ('Usage of EmptyDir volume "a" exceeds the limit', ["broken"])],
)
def test_small_volume_is_a_fault_only_after_an_eviction(message, states):
    pod = pod_with_port("web")
    pod["spec"] = {"volumes": [{"name": "a", "emptyDir": {"sizeLimit": "64Ki"}}]}
    pod["status"]["message"] = message
    assert [link.state for link in quantities.links(ObjectFacts({}), pod)] == states


def test_any_quantity_is_parsed_and_a_correction_needs_no_other():
    generator = random.Random(2)  # noqa: S311 - test data
    units = ["", "n", "u", "m", "k", "M", "Mi", "E", "Ei", "e3", "E6", "e40"]
    for _ in range(2000):
        text = f"{generator.randint(1, 10 ** generator.randint(1, 9))}{generator.choice(units)}"
        resource = generator.choice(["cpu", "memory"])
        assert quantities.amount(text) > 0
        assert not quantities.intended(resource, quantities.intended(resource, text))


@pytest.mark.parametrize("pair", ["wbe web", "DB_URL db-url", "myapp my-app", "a-secret a-secrets"])
def test_slip_is_a_misspelling(pair):
    assert spelling.is_misspelling(*pair.split())


@pytest.mark.parametrize(
    "pair",
    [
        "db-ro db-rw",
        "web web2",
        "v1.12 v11.2",
        "amd64 arm64",
        "HTTP_PROXY HTTPS_PROXY",
        "web web-b",
        "sync async",
        "db-prod db-pprod",
        "tls mtls",
        "zone zonea",
    ],
)
def test_deliberate_difference_is_no_misspelling(pair):
    assert not spelling.is_misspelling(*pair.split())


def pod_with_port(name, phase="Running", **port):
    container = {"ports": [{"hostPort": 80, "protocol": "TCP", **port}]}
    return {
        "kind": "Pod",
        "metadata": {"name": name, "namespace": name},
        "spec": {"containers": [container], "nodeName": "w1"},
        "status": {"phase": phase},
    }


def test_holder_of_a_host_port_is_searched_on_a_few_nodes_only():
    others = [
        pod_with_port("holder"),
        pod_with_port("udp", protocol="UDP"),
        pod_with_port("address", hostIP="192.0.2.2"),
        pod_with_port("done", "Succeeded"),
    ]
    fields = []
    facts = ObjectFacts({}, lambda *query: fields.append(query[-1]) or iter(others))
    pod = pod_with_port("new", hostIP="192.0.2.1")
    cause, _ = host_ports.conflict(facts, pod, [f"w{n}" for n in range(500)])
    assert cause.endswith(": pod holder/holder holds 80/TCP on w1 (497 more nodes not searched)")
    assert fields == [f"spec.nodeName=w{n}" for n in range(3)]
