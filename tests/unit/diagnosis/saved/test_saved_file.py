"""Tests `status --save` and `--from` with recordings of real labs."""

# ruff: noqa: S311 - the random inputs must be repeatable
import base64
import gzip
import json
import lzma
import random
import re
import subprocess
import sys
from dataclasses import asdict, replace
from datetime import UTC, datetime
from types import SimpleNamespace

import pytest

from labtool import cli, paths
from labtool.cli import dispatch
from labtool.cli.commands import _inventory, _labs
from labtool.diagnosis import commands, examine
from labtool.diagnosis.diagram import monitor
from labtool.diagnosis.facts import contents, setup_reader
from labtool.diagnosis.facts.observation import Observation
from labtool.diagnosis.saved import json_file, storage
from labtool.diagnosis.saved.model import Inspection, Overview
from labtool.model.state import tasks
from labtool.model.state.redaction import Redactor
from tests.helpers.checkout import ROOT
from tests.helpers.plans import plan, with_settings
from tests.helpers.recordings import DIRECTORY, SUFFIX, Recording

SECRET = "planted7Secret"
ACCIDENTS = (
    "kubelet-wrong-cluster-dns",
    "kubeadm-etcd-peer-port-blocked",
    "kube-proxy-stale-server",
    "two-etcd-members-stopped",
    "kubeadm-ip-forward-off",
)
# Prints each file that has the lab's name in its path, each connection and each process.
AUDITED = """
import sys
from labtool import cli
def report(event, args):
    is_file = event.startswith(("open", "os.")) and sys.argv[1] in str(args)
    if is_file or event in {"socket.connect", "socket.getaddrinfo", "subprocess.Popen"}:
        print("ACCESS", event, args)
sys.addaudithook(report)
cli.run(sys.argv[2:])
"""


def recorded(name=ACCIDENTS[0]):
    return Recording.load(DIRECTORY / f"{name}{SUFFIX}")


def save(recording, path):
    overview = Overview("running", "v1.37.3", "https://127.0.0.1:6443")
    observation = Observation.from_dict(recording.observation)
    inspection = Inspection(
        datetime(2027, 1, 2, tzinfo=UTC), overview, recording.cluster(), observation
    )
    storage.write(path, inspection, Redactor(None))
    return inspection


@pytest.fixture(scope="module")
def text(tmp_path_factory):
    path = tmp_path_factory.mktemp("saved") / "lab.json"
    save(recorded("kubeadm-ip-forward-off"), path)
    return path.read_text()


@pytest.fixture
def status(tmp_path, capsys):
    """Run `status --from` on some content, and return its exit code, stdout and stderr."""

    def run(content, *options):
        path = tmp_path / "copy"
        path.write_bytes(content if isinstance(content, bytes) else json.dumps(content).encode())
        return cli.run(["status", "--from", str(path), *options]), *capsys.readouterr()

    return run


def places(value):
    """Yield the container and key of every value."""
    if isinstance(value, dict | list):
        for key in list(value) if isinstance(value, dict) else range(len(value)):
            yield value, key
            yield from places(value[key])


@pytest.mark.parametrize("name", ACCIDENTS)
def test_saved_file_is_a_private_recording_with_the_same_diagnosis(name, tmp_path):
    path = tmp_path / f"saved{SUFFIX}"
    inspection = save(recorded(name), path)
    assert path.stat().st_mode & 0o777 == 0o600
    assert examine.replay(storage.read(path)) == examine.replay(inspection)
    assert Recording.load(path).diagnoses()["status"] == recorded(name).diagnoses()["status"]


def test_status_reports_the_time_and_counts_the_faults(status, text):
    code, out, err = status(text.encode(), "--strict")
    assert code == 1
    assert ": running with 1 fault, Kubernetes v1.37.3" in out
    assert "observed at 2027-01-02 00:00:00 UTC. The cluster may have changed" in err
    assert re.search("These commands come from .*/copy, .* may have changed", out)
    data = json.loads(status(text.encode(), "--json")[1])
    assert (data["state"], data["source"]["observed_at"]) == (
        "running",
        "2027-01-02T00:00:00+00:00",
    )


def test_ssh_login_is_in_the_live_repair_but_not_in_the_file(tmp_path, monkeypatch, capsys):
    recording = recorded("kubeadm-ip-forward-off")
    topology, observation = recording.cluster(), Observation.from_dict(recording.observation)
    access = SimpleNamespace(logins={n.machine: ("ssh", "ops@own") for n in topology.nodes})
    monkeypatch.setattr(_inventory, "find", lambda *_: (topology, access))
    monkeypatch.setattr(examine, "observe", lambda *_, **__: (observation, True))
    monkeypatch.setattr(monitor, "observe", lambda *_: None)
    monkeypatch.setattr(setup_reader, "read", lambda *_: None)
    assert cli.run(["status", "--strict", f"--save={tmp_path}/lab.json"]) == 1
    out, err = capsys.readouterr()
    assert "ssh ops@own bash" in out
    assert "differs" not in err
    assert "ops@own" not in (tmp_path / "lab.json").read_text()


def test_every_reader_redacts_a_password_in_a_components_config_map():
    files = {"Corefile": ".:53 {\n  cache 30\n}\n", "kubeconfig.conf": "kind: Config\n"}
    config_map = {"metadata": {"name": "coredns"}, "data": files | {"password": SECRET}}
    for_copy, *_ = setup_reader._config_maps(SimpleNamespace(find=lambda _: config_map))
    for_baseline = contents.content("configmap", "kube-system/coredns", config_map)
    assert for_copy["data"] == for_baseline["data"] == files | {"password": "REDACTED"}


def test_resaved_and_compressed_copies_have_the_same_content(text):
    windows = text.replace("\n", "\r\n")
    copies = [windows.encode(encoding) for encoding in ("utf-8", "utf-8-sig", "utf-16")]
    for copy in (*copies, gzip.compress(copies[2]), lzma.compress(copies[1])):
        assert json_file.decode(copy) == json.loads(text)


def test_unknown_and_missing_facts_are_tolerated(status, text):
    document = json.loads(text)
    topology, observation = document["topology"], document["observation"]
    node = observation["nodes"]["m1"]
    for section in (
        document,
        topology,
        topology["nodes"][0],
        topology["versions"],
        observation,
        observation["api"],
        node,
        node["components"]["etcd"],
    ):
        section["later"] = [1]
    del document["diagram"], node["queueing"], observation["api"]["out_of_memory"]
    assert status(document) == status(text.encode())


@pytest.mark.parametrize(
    ("old", "new", "reason"),
    [
        ('"version": 1', '"version": 2', "needs a newer labtool"),
        ('"format"', '"other"', "not written by `labtool status --save`"),
        ('"version": 1', '"version": NaN', "invalid number"),
        ('"version": 1', '"version" 1', "not valid JSON"),
        ('"diagram": null', f'"diagram": {"[" * 70}{"]" * 70}', "more than 64 levels"),
        ('"queueing": []', '"queueing": 1', "queueing: Input should be a valid list"),
        ('"conditions"', '"other"', "'conditions' is missing"),
        ('"drift": null', '"drift": {"files": []}', "has the facts of a lab"),
        ('"m1"', '"m1; id"', "topology.nodes.*.name has the invalid value"),
        ('"firewall": [', '"firewall": [{"command": "id"}], "x": [', "command has the invalid"),
    ],
)
def test_invalid_file_is_rejected_with_the_reason(status, text, old, new, reason):
    code, _, err = status(text.replace(old, new).encode())
    assert code == 2
    assert reason in err


@pytest.mark.parametrize("field", ["etcd_members", "flags"])
def test_discovered_topology_with_a_null_field_is_rejected(status, field):
    document = json_file.read(ROOT / "tests/released/0.6/observation-inventory.json.xz")
    document["topology"]["spec"][field] = None
    code, _, err = status(document)
    assert code == 2
    assert "a fact has the wrong type or value" in err


@pytest.mark.parametrize("compress", [bytes, gzip.compress, lzma.compress])
def test_truncated_and_oversized_files_are_rejected(compress, text, monkeypatch):
    content = compress(text.encode())
    for length in random.Random(1).sample(range(8, len(content) - 1), 100):
        with pytest.raises(ValueError, match="truncated"):
            json_file.decode(content[:length])
    monkeypatch.setattr(json_file, "MAX_BYTES", len(text) - 1)
    with pytest.raises(ValueError, match="larger than"):
        json_file.decode(content)


def test_deeply_nested_manifest_does_not_crash_the_yaml_parser(status, text):
    document = json.loads(text)
    files = document["observation"]["nodes"]["m1"]["files"]
    files["/etc/kubernetes/manifests/etcd.yaml"]["text"] = "- " * 100_000
    assert "cannot be parsed" in status(document, "--json")[1]


def test_random_values_give_a_result_or_an_error_about_the_file(status, text):
    rng = random.Random(2)
    for _ in range(30):
        document = json.loads(text)
        for container, key in rng.sample(list(places(document)), 3):
            container[key] = rng.choice([None, -1, 1e300, [], {}, [[]], "", "\x1b]0;\x07\ud800"])
        code, out, err = status(document)
        assert ("cannot read the observation" in err) if code == 2 else ("Kubernetes" in out)
        assert not re.search("[\x1b\x07]", out + err)


def test_names_in_suggested_commands_run_nothing():
    rng, topology = random.Random(3), plan("1-node")
    pieces = [
        "$(ran)",
        "`ran`",
        ";ran ",
        "|ran ",
        "&ran ",
        "\nran ",
        "'",
        '"',
        "$'",
        "\\",
        " ",
        "#",
    ]
    names = ["".join(rng.choices(pieces, k=4)) for _ in range(500)]
    lines = [commands.shell(topology, "m1", f"cat /{name}") for name in names]
    lines += [commands.kubectl(topology, f"get {name}") for name in names]
    script = "\n".join(["ran() { echo ran >&2; }; labtool() { printf .; }", *lines])
    result = subprocess.run(["bash"], input=script, capture_output=True, text=True, check=True)
    assert (result.stdout, result.stderr) == ("." * len(lines), "")


@pytest.mark.parametrize(
    ("command", "is_shown"),
    [("labtool upgrade a", True), ("labtool start a; id", False), ("rm a", False)],
)
def test_only_a_plain_resume_command_is_shown(status, text, command, is_shown):
    document = json.loads(text)
    operation = {"kind": "upgrade", "description": "unfinished upgrade", "resume_command": command}
    document["overview"]["unfinished"] = [operation]
    _, _, err = status(document)
    assert "unfinished upgrade. next: labtool " in err
    assert (command in err) == is_shown


def test_reading_uses_no_state_connection_or_process(tmp_path):
    name = save(recorded(), tmp_path / "lab.json").topology.name
    argv = [sys.executable, "-c", AUDITED, f"labs/{name}", "status", f"--from={tmp_path}/lab.json"]
    output = subprocess.check_output(argv, text=True)
    assert "Kubernetes" in output
    assert "ACCESS" not in output


@pytest.mark.parametrize("command", ["status", "diagram"])
def test_reading_needs_no_controller_container(command, monkeypatch):
    monkeypatch.setenv("LABTOOL_CONTROLLER", "always")
    assert not dispatch.uses_controller([command, "--from=lab.json"])


def test_no_secret_of_a_setting_file_or_object_is_saved(tmp_path):
    recording = recorded()
    spec, api = recording.topology["spec"], recording.observation["api"]
    spec["registries"] = {"own.test": {"mirrors": [f"https://own.test/{SECRET}"]}}
    spec["extra_args"]["apiserver"]["oidc-client-secret"] = SECRET
    spec["kubelet_config"] = {"staticPodURLHeader": {"X-Team": [SECRET]}}
    variable = {"name": "OWN", "value": SECRET}
    fields = {
        "spec.containers.a.env": [variable],
        "spec.containers.a.env.OWN": variable,
        "spec.containers.a.env.OWN.value": SECRET,
        "spec.containers.a.args": ["--password", SECRET],
        "spec.containers.b": {"env": [variable]},
        "data.password": SECRET,
        "data.Corefile": f"# {SECRET}\netcd {{\n  credentials root {SECRET}\n}}\n"
        f"redis {{ password {SECRET} }}\nnetbox {{\n  token {SECRET}\n}}\n",
    }
    api["objects"] = [
        {
            "name": "configmap/kube-system/coredns",
            "fields": [[k, None, v] for k, v in fields.items()],
        },
        {"name": "configmap/own/own", "fields": [["data.a", "", SECRET]]},
    ]
    api["stored"] = {"extraEnvs": [variable], "extraArgs": [variable | {"name": "token"}]}
    api["error"] = f"cannot reach https://ops:{SECRET}@own.test"
    row = {"path": "/etc/haproxy/haproxy.cfg", "content": f"# {SECRET}\n", "sha256": SECRET}
    row["current"] = f"listen stats\n  stats auth ops:{SECRET}\n"
    recording.observation["nodes"]["m1"]["drift"]["files"] = [row]
    save(recording, tmp_path / "lab.json")
    assert re.findall(f".*{SECRET}", (tmp_path / "lab.json").read_text()) == []


def test_edit_of_only_a_secret_is_still_reported(tmp_path):
    recording = recorded()
    for facts in recording.observation["nodes"].values():
        for row in facts["drift"]["files"]:
            row["content"], row["current"] = (f"password: {SECRET}{n}\n" for n in (1, 2))
    save(recording, tmp_path / "lab.json")
    diagnosis = examine.replay(storage.read(tmp_path / "lab.json"))
    assert "a redacted value in" in str(asdict(diagnosis))


@pytest.mark.parametrize(
    ("kind", "is_kept"), [("CERTIFICATE REQUEST", True), ("PRIVATE KEY", False)]
)
def test_only_public_pem_data_is_saved(kind, is_kept, tmp_path):
    pem = base64.b64encode(
        f"-----BEGIN {kind}-----\nAAAA\n-----END {kind}-----\n".encode()
    ).decode()
    recording = recorded()
    recording.observation["api"]["pending_csrs"] = [{"pem": pem}]
    save(recording, tmp_path / "lab.json")
    assert (pem in (tmp_path / "lab.json").read_text()) == is_kept


def test_save_replaces_no_file_and_is_rejected_during_an_exam(tmp_path, monkeypatch, capsys):
    topology = plan("1-node")
    monkeypatch.setattr(_labs, "find", lambda _: (topology, None))
    (paths.private_dir(paths.lab_dir(topology.name)) / tasks.EXAM_FILE).write_text("{}")
    (tmp_path / "hosts.ini").write_text("m1")
    for file, reason in (("hosts.ini", "already exists"), ("lab.json", "during an exam")):
        assert cli.run(["status", "--save", str(tmp_path / file)]) == 2
        assert reason in capsys.readouterr().err
    assert (tmp_path / "hosts.ini").read_text() == "m1"
    assert not (tmp_path / "lab.json").exists()


def test_signed_url_in_the_settings_is_not_saved(tmp_path):
    flags = {"kubelet": {"manifest-url": f"https://store.test/pods.yaml?sig={SECRET}"}}
    inspection = save(recorded(), tmp_path / "first.json")
    topology = with_settings(inspection.topology, extra_args=flags)
    storage.write(tmp_path / "lab.json", replace(inspection, topology=topology), Redactor(None))
    assert "pods.yaml?sig=REDACTED" in (tmp_path / "lab.json").read_text()
