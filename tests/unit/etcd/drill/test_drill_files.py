"""Tests the drill's input files: etcd settings and sites."""

from __future__ import annotations

import shlex
from contextlib import suppress

import pytest
import yaml
from hypothesis import given, settings
from hypothesis import strategies as st

from labtool.errors import UsageError
from labtool.etcd.drill import faults
from labtool.etcd.drill.settings import deployment, settings_file, sites
from labtool.etcd.drill.timing import Timing
from labtool.node_scripts.shaper import Shape

FLAGS = {"election-timeout": "5000", "heartbeat-interval": "250", "pre-vote": "true"}
FORMATS = {
    "manifest": """kind: Pod
spec:
  containers:
  - name: etcd
    command: [etcd, --election-timeout, 5000, --pre-vote]
    env: [{name: ETCD_HEARTBEAT_INTERVAL, value: "250"}]
""",
    "environment": """ETCD_ELECTION_TIMEOUT=5000
# ETCD_ELECTION_TIMEOUT=1
export ETCD_HEARTBEAT_INTERVAL="250"  # tuned
ETCD_PRE_VOTE='true'
ETCD_WAL_DIR=
ETCDCTL_ENDPOINTS=https://127.0.0.1:2379
""",
    "config": "election-timeout: 5000\nheartbeat-interval: 250\npre-vote: true\nwal-dir:\n",
    "unit": """# /etc/systemd/system/etcd.service
[Unit]
Description=the team's etcd
[Service]
Environment="ETCD_PRE_VOTE=true" TAG=a#b BEAT=250
Environment='OPTIONS=--election-timeout 5000'
ExecStartPre=/usr/bin/etcd --version
ExecStart=/usr/bin/etcd \\
# --election-timeout=1 \\
\t-heartbeat-interval ${BEAT} \\\x20
  $OPTIONS
""",
    "unit with a drop-in": """[Service]
Environment=ETCD_SNAPSHOT_COUNT=1
ExecStart=/usr/bin/etcd --max-wals=1
[Service]
Environment=
Environment=ETCD_PRE_VOTE=true
ExecStart=
ExecStart=-/bin/bash -c "GOMAXPROCS=$(nproc) /usr/bin/etcd --election-timeout=\\"5000\\" \\
  --heartbeat-interval 250"
""",
    "unit that runs a container": """[Service]
ExecStart=/usr/bin/docker run --rm --name etcd -v /srv/etcd:/etcd -e ETCD_PRE_VOTE=true \\
  --net=host example.test/etcd:v3.6.0 --election-timeout=5000 --heartbeat-interval=250
""",
    "Compose": """x-common: &common
  image: example.test/etcd:v3.6.0
  environment: {ETCD_PRE_VOTE: true}
services:
  placement:
    image: example.test/pd
    command: --initial-cluster=pd=http://pd:2380 --election-timeout=7
    environment: [ETCD_ENDPOINTS=store:2379]
  store:
    <<: *common
    command: >
      --election-timeout ${TIMEOUT:-5000}
      --heartbeat-interval=250
""",
    "Compose with a script": """services:
  store:
    build: .
    environment: [BEAT=250]
    entrypoint: [sh, -ec]
    command:
    - |
      # the member's settings
      export ETCD_PRE_VOTE=true
      exec etcd --heartbeat-interval=$$BEAT \\
        --election-timeout 5000;
""",
    "Compose version 1": """etcd:
  image: store
  command: [--election-timeout, 5000, --heartbeat-interval=250, --pre-vote]
""",
}
TWO = "sites: {A: 2, B: 1}\n"
WORDS = st.sampled_from(
    [
        "kind",
        "spec",
        "containers",
        "name",
        "etcd",
        "command",
        "env",
        "value",
        "pre-vote",
        "sites",
        "links",
        "default",
        "between",
        "rtt",
        "loss",
        "A",
        "B",
        "1",
        "5ms",
    ]
)
TREES = st.recursive(
    st.none() | st.booleans() | WORDS,
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(WORDS, inner, max_size=3),
    max_leaves=8,
)


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
@pytest.mark.parametrize("kind", FORMATS)
def test_drill_reads_the_same_etcd_flags_from_every_settings_file_format(tmp_path, kind, encoding):
    (tmp_path / "f").write_text(FORMATS[kind], encoding, newline="\r\n")
    assert settings_file.read(tmp_path / "f").flags == FLAGS


def read(directory, text):
    (directory / "f").write_text(text)
    return settings_file.read(directory / "f")


@pytest.mark.parametrize(
    "text",
    [
        "token: x\netcd-arg:\n- heartbeat-interval=250\n- --max-wals=9\n",
        "etcd-arg: heartbeat-interval=250\netcd-arg+: [max-wals=9]\n",
        "kind: Cluster\nspec: {config: {etcd-arg: [heartbeat-interval=250, max-wals=9]}}",
        "[Service]\nExecStart=k3s server --etcd-arg 'heartbeat-interval=250' --etcd-arg=max-wals=9",
    ],
)
def test_drill_applies_k3s_etcd_arg_on_top_of_k3s_defaults(tmp_path, text):
    flags = read(tmp_path, text).flags
    assert (Timing.of(flags), flags["max-wals"]) == (Timing(250, 5000), "9")


@pytest.mark.parametrize(
    "text",
    [
        "etcd-arg: [--config-file=/db/config, max-wals=9, pre-vote]",
        (
            "[Service]\nExecStart=k3s server --etcd-arg=config-file=/db/config "
            "--etcd-arg max-wals=9 --etcd-arg pre-vote"
        ),
    ],
)
def test_drill_reports_the_etcd_arg_items_that_k3s_ignores(tmp_path, text):
    source = read(tmp_path, text)
    assert source.flags["max-wals"] == "9"
    assert source.flags.keys().isdisjoint({"config-file", "pre-vote"})
    assert "config-file=/db/config" in str(source)
    assert "pre-vote" in str(source)


def test_drill_reads_environment_file_next_to_a_unit_or_reports_it_missing(tmp_path):
    unit = """[Service]
EnvironmentFile=-/etc/etcd/tuning.env
Environment=ETCD_MAX_WALS=1
ExecStart=/usr/bin/etcd $EXTRA
"""
    source = read(tmp_path, unit)
    assert (source.unread, set(source.flags)) == (("/etc/etcd/tuning.env",), {"max-wals", "$EXTRA"})
    (tmp_path / "tuning.env").write_text('ETCD_MAX_WALS=2\nEXTRA="--pre-vote"\n')
    source = read(tmp_path, unit)
    assert (source.flags, source.unread) == ({"max-wals": "2", "pre-vote": "true"}, ())


def test_drill_reads_compose_env_files_and_reports_members_that_differ(tmp_path):
    (tmp_path / ".env").write_text("WALS=7\n")
    (tmp_path / "member.env").write_text("ETCD_PRE_VOTE=true\nETCD_MAX_WALS=1\n")
    text = """services:
  a: &a {image: etcd, env_file: member.env, environment: ["ETCD_MAX_WALS=${WALS:-3}"]}
  b: *a
  c: {image: etcd, env_file: [{path: member.env}]}
"""
    source = read(tmp_path, text)
    assert (source.flags, source.services) == ({"pre-vote": "true", "max-wals": "7"}, 3)
    assert source.omitted["services whose settings differ from those of a"] == ["c"]


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("", "expected an etcd Pod manifest"),
        (TWO, "no etcd settings found"),
        ("etcd-expose-metrics: true\ncni: calico", "no etcd settings found"),
        ("log-level: debug\nport: 80", "no etcd settings found"),
        ("etcd-arg: --max-wals 9", "k3s and RKE2 ignore '--max-wals 9'; write each setting as"),
        ("etcd-arg: []", "no etcd settings found"),
        ("etcd-arg:\n- election-timeout: 5000", "etcd-arg: expected items such as"),
        ("services: {etcd: {image: etcd}}", "no etcd settings found"),
        ("services: {etcd: {image: etcd, env_file: a.env}}", "may be in a.env"),
        ("services: {etcd: {image: etcd, command: a'b}}", "service etcd: No closing quotation"),
        ("[Service]\nExecStart=/bin/worker --heartbeat-interval=5", "no etcd settings found"),
        ("[Service]\nEnvironmentFile=/etc/etcd.env\nExecStart=etcd", "may be in /etc/etcd.env"),
        ("[Service]\nExecStart=etcd --config-file /etc/etcd.yml", "pass that file"),
        ("[Service]\nExecStart=etcd --max-wals=1\n--pre-vote", "line 3: the previous line"),
        ("[Service]\nExecStart=etcd \\\n'", "line 2: ExecStart: No closing quotation"),
        pytest.param(
            f"[Service]\nEnvironment=A={'a' * 9000}\nExecStart=etcd{' $A' * 9000}",
            "more than 1 MiB",
            id="expansion",
        ),
        ("kind: ClusterConfiguration", "not a Pod"),
        ("ETCD_CONFIG_FILE=/etc/etcd.yml", "pass that file"),
        ('ETCD_NAME="a', "ETCD_NAME: No closing quotation"),
        ("ETCD_ELECTION_TIMEOUT={{ timeout }}", "positive number of milliseconds"),
        ("heartbeat-interval: 500", "at least 5 times"),
        pytest.param("#" * 300_000, "larger than", id="oversized"),
    ],
)
def test_invalid_drill_settings_file_is_rejected_with_the_cause(tmp_path, text, message):
    (tmp_path / "f").write_text(text)
    with pytest.raises(UsageError, match=message):
        deployment.load(tmp_path / "f", tmp_path / "etcd")


@given(st.text(st.characters(min_codepoint=32, max_codepoint=126), min_size=1))
@settings(max_examples=40)
def test_quoted_variable_in_drill_settings_file_keeps_its_value(tmp_path_factory, value):
    assignment = f"ETCD_METRICS={shlex.quote(value)}"
    for text in (assignment, f"[Service]\nEnvironment={assignment}"):
        assert read(tmp_path_factory.getbasetemp(), text).flags == {"metrics": value}


@given(first=TREES, second=TREES)
@settings(max_examples=40)
def test_arbitrary_drill_settings_or_sites_yaml_is_parsed_or_cleanly_rejected(
    tmp_path_factory, first, second
):
    container = {"name": "etcd", "command": first, "env": second}
    pod = {"kind": "Pod", "spec": {"containers": [container]}}
    service = {"image": "etcd", "command": first, "environment": second, "env_file": second}
    for content in (first, pod, {"services": {"a": service, "b": first}}, {"etcd-arg": first}):
        with suppress(ValueError):
            flags = read(tmp_path_factory.getbasetemp(), yaml.dump(content)).flags
            assert all(isinstance(value, str) for value in flags.values())
    text = yaml.dump({"sites": {"A": first, "B": 1}, "default": {"rtt": second}})
    with suppress(UsageError):
        assert load(tmp_path_factory.getbasetemp(), text).shapes


def load(directory, text, members=None):
    (directory / "sites.yaml").write_text(text)
    return sites.load(directory / "sites.yaml", members)


def test_drill_sites_accept_member_names_or_counts(tmp_path):
    text = """sites: {A: 2, B: [m1], C: 1}
links: [{between: [B, A], rtt: 0.04s, jitter: 4 ms, loss: 1%}]
default: {rtt: 10ms}"""
    parsed = load(tmp_path, text, ["m1", "m2", "m3", "m4"])
    assert parsed.members == {"A": ("m2", "m3"), "B": ("m1",), "C": ("m4",)}
    assert parsed.shapes["m3", "m1"] == parsed.shapes["m1", "m2"] == Shape(0.02, 0.002, 0.01)
    assert parsed.shapes["m4", "m1"] == Shape(0.005)
    assert ("m2", "m3") not in parsed.shapes
    losses = faults.select(["X15"], [], 4, parsed, local=False)
    assert [(f.site, bool(f.rounds)) for f in losses] == [("A", False), ("B", True), ("C", True)]


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("", "must be a mapping"),
        (TWO, "no link between A and B"),
        (TWO + "default: {rtt: 40}", "2:11: default.rtt: must be a duration with a unit"),
        (TWO + "default: {rtt: 9s}", "at most 1000ms"),
        (TWO + "default: {rtt: 1ms, loss: 0.1}", "must be a percentage"),
        (TWO + "default: {rtt: 1ms, jitter: 2ms}", "must not exceed rtt"),
        (TWO + "links: [{between: [A, X], rtt: 1ms}]", "not two of the sites A, B"),
        (TWO + "link: []", "did you mean links"),
        ("sites: {A: 1, A: 2}", "1:15"),
        ("sites: {A: [m1], B: [m1]}", "m1 is listed more than once"),
        ("sites: {A: ['a,b'], B: 1}", "a list of names"),
        ("sites: {A: [m9], B: 2}\ndefault: {rtt: 0}", "does not match the lab's etcd members"),
    ],
)
def test_invalid_drill_sites_file_is_rejected_with_the_cause(tmp_path, text, message):
    with pytest.raises(UsageError, match=message):
        load(tmp_path, text, ["m1", "m2", "m3"])


def test_drill_fault_duration_and_outage_limit_scale_with_the_election_timeout():
    assert (Timing().fault_seconds, Timing().outage_limit(2)) == (5, 10)
    assert (Timing.of(FLAGS).fault_seconds, Timing.of(FLAGS).outage_limit(2)) == (11, 26)
    assert Timing(300, 3000).outage_limit(2, patience=3) == 30
