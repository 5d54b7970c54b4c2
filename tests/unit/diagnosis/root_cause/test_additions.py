"""Tests that a harmless addition changes neither the cause of a recording nor its plan.

By default, each recording gets all additions together, with seeded nodes and ages.
LABTOOL_TEST_ADDITIONS=N tries N seeds, and `each` tries each addition by itself.
"""

import os
import pickle
import re
from functools import partial

import pytest

from labtool.diagnosis.diagnose import diagnose
from labtool.diagnosis.facts.flows import failed_tunnels
from labtool.diagnosis.facts.observation import Observation
from labtool.diagnosis.root_cause.model import Confidence
from tests.helpers.additions import Flags, additions, aged
from tests.helpers.recordings import DIRECTORY, SUFFIX, Recording

RECORDINGS = sorted(
    str(path.relative_to(DIRECTORY)).removesuffix(SUFFIX) for path in DIRECTORY.rglob(f"*{SUFFIX}")
)
FLAGS = [c for addition in additions().values() for c in addition.changes if isinstance(c, Flags)]
# A script that rewrites a list or a whole manifest repeats these, in order to keep them.
KEPT = [
    *(f"{item}," for change in FLAGS for item in change.extend.values()),
    *(f"--{flag}={value}" for change in FLAGS for flag, value in change.add.items()),
]


def choices(name, names):
    """Return the additions to try on a recording, by the seed of their ages and nodes."""
    rounds = os.environ.get("LABTOOL_TEST_ADDITIONS", "1")
    if rounds == "each":
        return {f"{name} {addition}": [addition] for addition in names}
    return {f"{name} {number}": names for number in range(int(rounds))}


def takes_part(addition, cause):
    """Return whether an addition would change the accident itself.

    It does if it edits a file whose former content is lost, or replaces a value that the failed
    flow needs, such as the address of the DNS Service.
    """
    return any(
        (finding.file == path and finding.id in {"file-missing", "file-modified"})
        or finding.expected in pattern.replace(r"\n", " ").replace("\\", "").split()
        for finding in cause.findings
        for path, pattern in addition.files()
    )


def is_rival(addition, cause, unread):
    """Return whether no evidence tells an addition from the suspects of an unexplained failure.

    That is so if it edits the failed component's own settings, or one of the `unread` ConfigMaps,
    of which an older recording knows only that they changed.
    """
    paths = [path for path, _ in addition.files()]
    is_alike = any(cause.component in path or f"configmap/{path}" in unread for path in paths)
    return is_alike and not is_explained(cause)


def causes_with(original, names=(), seed=None):
    recording = pickle.loads(pickle.dumps(original))  # noqa: S301 - a fast deep copy
    topology = recording.cluster()
    for name in names:
        additions()[name].record(recording, topology, seed)
    return diagnose(recording.cluster(), Observation.from_dict(recording.observation)).causes


def plan(cause):
    """Return a cause's script, without what an addition shifts: line numbers, times and digests."""
    script = cause.repair.script if cause.repair else ""
    for text in KEPT if script else ():
        assert not any(text in s.actual and text not in s.expected for s in cause.repair.settings)
        script = script.replace(f"    - {text}\n", "").replace(text, "")
    return re.sub(r"[\da-f]{16,}|\b\d{10}\b|(?<=-e )'?[\d,]+", "N", script)


def is_untried(cause):
    """Return whether a component is down, and nothing shows that it ever ran with an addition."""
    notes = cause.repair.notes if cause.repair else ()
    return any("would also load" in note for note in notes)


def statement(cause):
    places = {(f.id, f.node, f.file, f.object, f.field) for f in cause.findings}
    return cause.component, cause.nodes, cause.confidence, places


def is_explained(cause):
    """Return whether evidence supports a cause. Otherwise, it names at most some suspects."""
    return cause.confidence is Confidence.CONFIRMED or bool(plan(cause))


@pytest.mark.parametrize("name", RECORDINGS)
def test_additions_change_neither_the_cause_nor_the_plan(name):
    recording = aged(Recording.load(DIRECTORY / f"{name}{SUFFIX}"))
    expected = causes_with(recording)

    def selected(rule):
        return [
            n for n, addition in additions().items() if any(rule(addition, c) for c in expected)
        ]

    objects = (recording.observation["api"] or {}).get("objects") or ()
    unread = {obj["name"] for obj in objects if "data" not in obj}
    involved = selected(takes_part)
    rivals = [
        addition
        for addition in selected(partial(is_rival, unread=unread))
        if addition not in involved
    ]
    harmless = [addition for addition in additions() if addition not in {*involved, *rivals}]
    for seed, names in choices(name, harmless).items():
        causes = causes_with(recording, names, seed)
        assert [*map(statement, causes)] == [*map(statement, expected)], seed
        for cause, original in zip(causes, expected, strict=True):
            assert plan(cause) == plan(original) or is_untried(cause), seed
    # A rival may be a suspect too, but never gets a command.
    for seed, names in choices(name, rivals).items() if rivals else ():
        for cause, original in zip(causes_with(recording, names, seed), expected, strict=True):
            assert (cause.component, cause.nodes) == (original.component, original.nodes), seed
            outcomes = [(plan(one), is_explained(one)) for one in (cause, original)]
            assert outcomes[0] == outcomes[1] or is_untried(cause)


@pytest.mark.parametrize(
    ("rule", "may_drop_test"),
    [
        ("-A INPUT -p tcp -m tcp --dport 22 -j DROP", False),
        ("-P FORWARD DROP", False),
        ("-A INPUT -p tcp -m tcp --dport 10250 -j DROP", True),
        ("-A INPUT -m set --match-set banned src -j DROP", True),
        ("-A INPUT -i flannel+ -j DROP", True),
        ("-P INPUT DROP", True),
    ],
)
def test_tunnel_fails_only_if_no_rule_may_have_dropped_its_test(rule, may_drop_test):
    recording = Recording.load(DIRECTORY / f"kubeadm-flannel-mac-changed{SUFFIX}")
    for facts in recording.observation["nodes"].values():
        facts["firewall"] = [{"rule": f"iptables {rule}", "packets": 7}]
    observation = Observation.from_dict(recording.observation)
    assert any(failed_tunnels(recording.cluster(), observation, "m1")) != may_drop_test


@pytest.mark.parametrize(("accepted", "is_cause"), [("172.16.0.0/12", False), ("10.0.0.0/8", True)])
def test_default_deny_is_a_cause_only_if_no_rule_accepts_the_failed_request(accepted, is_cause):
    recording = Recording.load(DIRECTORY / f"firewall-blocks-kubelet-port{SUFFIX}")
    exceptions = ["ct state established accept", f"ip saddr {{ 192.0.2.0/24, {accepted} }} accept"]
    policy = {"rule": "nft table perimeter: type filter hook input priority filter; policy drop;"}
    policy |= {"packets": None, "command": "nft list ruleset", "accepted": exceptions}
    facts = recording.observation["nodes"]["w1"]
    facts["firewall"] = [policy | {"chain": ["inet", "perimeter", "input"], "handle": ""}]
    for test in recording.observation["nodes"]["m1"]["connections"]:
        test["error"] = test["error"] and "timed out"
    findings = [finding.id for cause in causes_with(recording) for finding in cause.findings]
    assert ("firewall-rule" in findings) == is_cause
