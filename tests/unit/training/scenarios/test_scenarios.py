"""Scenarios without a live lab: validation, lookup, lab requirements, output and reset."""

from __future__ import annotations

import json
import os
import re
import shutil
import subprocess
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from typing import NoReturn, cast

import pytest
import yaml
from click.testing import CliRunner

from labtool import cli, paths, verify
from labtool.cli.commands import _labs, _practice, _scenario_text
from labtool.cli.commands.scenario import command
from labtool.console import Console, Step
from labtool.errors import LabBusyError, LabtoolError, ProviderError, SpecError, UsageError
from labtool.model.plan import planning
from labtool.model.plan.node import Node
from labtool.model.plan.topology import Topology
from labtool.model.state import operations
from labtool.model.state.operations import OperationKind
from labtool.operations import lookup
from labtool.process import ExecResult
from labtool.provision.providers.docker import DockerProvider
from labtool.training.scenarios import (
    attempts,
    curriculum,
    exam,
    grading,
    library,
    phrases,
    play,
    progress,
    solution_text,
)
from labtool.training.scenarios.attempts import Attempt
from labtool.training.scenarios.exam import Exam
from labtool.training.scenarios.model import FILE, Fault, Scenario, TaskCheck, read
from labtool.training.scenarios.script_runner import ScriptRunner
from tests.helpers.plans import plan

ALL = library.all_scenarios()
EXAMPLE_YAML = (paths.asset("scenarios") / "service-refuses" / FILE).read_text(encoding="utf-8")


def all_scripts(scenario: Scenario) -> list[tuple[str, str]]:
    """Return every script of a scenario, paired with its node selector."""
    steps = [*scenario.requires, *scenario.prepare, *scenario.faults]
    steps += [
        step for solution in (*scenario.solutions, *scenario.mistakes) for step in solution.steps
    ]
    scripts = [(step.where, step.do) for step in steps]
    scripts += [(item.where, item.undo) for item in scenario.reverted if item.undo]
    scripts += [(item.where, item.look) for item in scenario.checks if item.look]
    if scenario.symptom:
        scripts.append((scenario.symptom.where, scenario.symptom.shows))
    return [*scripts, (scenario.begin, ":")]


@pytest.mark.parametrize("scenario", ALL, ids=lambda scenario: scenario.id)
def test_lab_suggested_by_a_scenario_meets_its_requirements(scenario: Scenario) -> None:
    runtime = "cri-o" if "--runtime cri-o" in scenario.lab else "containerd"
    vms = {"vm": {"roles": ["worker"]}} if "--vm worker" in scenario.lab else {}
    options = {"lb": scenario.balancers, "blank": scenario.blank, "runtime": runtime, **vms}
    lab = plan(scenario.topology, **options)
    lab = planning.with_addons(lab, scenario.addons)
    runner = ScriptRunner(lab, DockerProvider.__new__(DockerProvider), "shop")
    assert not runner.unmet_requirements(scenario)
    for where, _ in all_scripts(scenario):
        assert runner.nodes(where)


def test_scenario_reports_too_small_lab_as_unsupported() -> None:
    lab = plan("1-node")
    runner = ScriptRunner(lab, DockerProvider.__new__(DockerProvider), "shop")
    unmet = runner.unmet_requirements(library.find("node-reboot-causes-outage"))
    assert unmet == "1 of 3 control-plane nodes, 0 of 1 load balancers"
    for topology_, balancers in (("3-master", 2), ("1-master-1-worker", 1), ("1-master-3-etcd", 1)):
        scenario = ALL[0].model_copy(update={"topology": topology_, "balancers": balancers})
        assert runner.unmet_requirements(scenario)
    assert not runner.unmet_requirements(
        ALL[0].model_copy(update={"topology": "1-node", "addons": (), "blank": False})
    )


@pytest.mark.parametrize(
    ("name", "topology_", "settings", "lacking"),
    [
        ("etcd-member-cannot-reach-peers", "3-master-3-etcd", {}, "external etcd"),
        ("secret-unreadable", "3-master-3-etcd", {}, "external etcd"),
        ("kubectl-logs-fails-intermittently", "3-master-3-etcd", {}, "external etcd"),
        ("node-reboot-causes-outage", "5-master", {}, "more than 3 control-plane nodes"),
        ("network-not-ready", "1-node", {"cni": "calico"},
         "a CNI plugin other than Flannel"),
        ("cross-node-pod-traffic-fails", "3-master", {"cni": "cilium"},
         "a CNI plugin other than Flannel"),
        ("dns-fails-in-one-namespace", "3-master", {"network_policies": "none"},
         "no NetworkPolicy enforcement"),
        ("service-refuses", "3-master", {"network": {"family": "ipv6"}},
         "IPv6 as its primary IP family"),
        ("service-refuses", "3-master", {"network": {"family": "dual"}}, ""),
        ("service-refuses", "3-master", {"stock": True}, ""),
        ("secret-unreadable", "3-master", {"stock": True}, "kubeadm's default settings"),
        ("find-who-deleted-a-configmap", "3-master", {"stock": True}, "kubeadm's default settings"),
    ],
)  # fmt: skip
def test_scenario_reports_incompatible_lab_configuration_as_unsupported(
    name: str, topology_: str, settings: dict[str, object], lacking: str
) -> None:
    """These labs have enough nodes, but the fault would have no effect or be irreversible."""
    lab = plan(topology_, **settings)  # type: ignore[arg-type]
    runner, scenario = ScriptRunner(lab, cast("DockerProvider", None), "shop"), library.find(name)
    assert runner.unmet_requirements(scenario) == lacking
    if lacking:
        assert runner.remedy(scenario) == f"labtool create {scenario.lab} --name practice"


def test_scenario_reports_lab_with_other_node_names_as_unsupported() -> None:
    """SSH hosts can have any name, but scenario texts and scripts refer to m1 and w1."""
    lab = plan("1-master-1-worker")
    nodes = tuple(replace(node, name=node.name.replace("w1", "rack-7")) for node in lab.nodes)
    runner = ScriptRunner(replace(lab, nodes=nodes), cast("DockerProvider", None), "shop")
    scenario = library.find("service-refuses").model_copy(update={"addons": ()})
    assert not runner.unmet_requirements(scenario.model_copy(update={"topology": "1-node"}))
    with_worker = scenario.model_copy(update={"topology": "1-master-1-worker"})
    assert runner.unmet_requirements(with_worker) == "no node named w1"
    assert runner.remedy(with_worker) == "labtool create 1-master-1-worker --name practice"


def test_unmet_scenario_requirement_suggests_adding_an_addon_or_creating_a_larger_lab() -> None:
    lab = plan("1-node")
    lab = planning.with_addons(lab, ["storage"])
    runner = ScriptRunner(lab, DockerProvider.__new__(DockerProvider), "shop")
    requirements = {"topology": "1-node", "balancers": 1, "addons": ("storage", "metrics")}
    scenario = library.find("service-refuses").model_copy(update=requirements)
    assert runner.unmet_requirements(scenario) == "no add-on metrics"
    assert runner.remedy(scenario) == "labtool addon add 1-node metrics"
    large = scenario.model_copy(update={"topology": "3-master"})
    assert runner.remedy(large) == (
        "labtool create 3-master --addon storage --addon metrics --name practice"
    )


def test_create_command_suggested_by_a_scenario_gives_the_new_lab_another_name() -> None:
    """`create 3-master --set lb=2` fails if lab 3-master exists with one load balancer."""
    runner = ScriptRunner(plan("3-master"), cast("DockerProvider", None), "shop")
    scenario = library.find("duplicate-virtual-ip")
    assert runner.unmet_requirements(scenario) == "1 of 2 load balancers"
    assert runner.remedy(scenario) == "labtool create 3-master --set lb=2 --name practice"


def test_scenario_with_unknown_addon_is_rejected(tmp_path: Path) -> None:
    text = EXAMPLE_YAML.replace("minutes: 5", "minutes: 5\naddons: [metric]")
    with pytest.raises(SpecError) as caught:
        read(write_scenario(tmp_path / "mine", text))
    assert "unknown add-on metric;" in caught.value.mistakes[0]


def syntax_errors(*scripts: str) -> str:
    """Parse each script separately, as `bash -n` does, but start bash only once."""
    loop = 'for script; do out=$(eval "set -n\n$script" 2>&1) || echo "$out in: $script"; done'
    return subprocess.check_output(["bash", "-c", loop, "bash", *scripts], text=True)


@pytest.mark.parametrize("script", ["if true", "echo 'open", "}"])
def test_syntax_check_reports_an_invalid_script_and_runs_none(script: str) -> None:
    assert syntax_errors("exit 3", script, "true").endswith(f"in: {script}\n")
    assert not syntax_errors("exit 3")


@pytest.mark.parametrize("scenario", ALL, ids=lambda scenario: scenario.id)
def test_scenario_scripts_are_valid_bash(scenario: Scenario) -> None:
    helpers = (paths.asset("scenarios") / "helpers.sh").read_text(encoding="utf-8")
    assert not syntax_errors(helpers, *(script for _, script in all_scripts(scenario)))


@pytest.mark.parametrize("scenario", ALL, ids=lambda scenario: scenario.id)
def test_scenario_texts_are_in_english_and_russian(scenario: Scenario) -> None:
    texts = [scenario.title, scenario.story, scenario.explanation, *scenario.hints]
    texts += [text for item in scenario.checks for text in (item.claim, item.advice)]
    texts += [item.name for item in (*scenario.solutions, *scenario.mistakes)]
    assert [item.en for item in texts if not re.search(r"[\u0400-\u04ff]", item.ru)] == []
    assert [item.en for item in texts if re.search(r"[\u0400-\u04ff]", item.en)] == []


def test_every_exam_competency_has_a_build_task_scenario():
    builds = [scenario for scenario in ALL if scenario.kind == "build"]
    covered = {name for scenario in builds for name in scenario.competencies}
    assert covered == set(curriculum.load().competencies)
    assert [scenario.id for scenario in builds if not scenario.mistakes] == []
    assert [scenario.id for scenario in ALL if scenario.domain and not scenario.competencies] == []


@pytest.mark.parametrize(
    ("change", "message"),
    [
        ({"symptom": {"where": "m1", "shows": "true"}}, "require each other"),
        ({"faults": [{"where": "m1", "do": "true"}]}, "require each other"),
        ({"competencies": ["rbak"]}, "unknown competency rbak"),
        ({"domain": "design"}, "unknown CKA domain design"),
        ({"exams": {"cka": ["rbac"]}}, "outside `exams`"),
        ({"exams": {"kcna": ["rbac"]}}, "unknown exam kcna; available: ckad, cks"),
        ({"exams": {"ckad": ["rbac"]}}, "unknown CKAD competency rbac"),
        ({"exams": {"cks": []}}, "at least one competency"),
        ({"blank": True}, "cannot be `isolated`"),
        ({"checks": yaml.safe_load(EXAMPLE_YAML)["checks"]}, "check numbers from 1 to 1"),
    ],
)
def test_inconsistent_build_task_scenario_is_rejected(tmp_path, change, message):
    data = yaml.safe_load((library.find("set-namespace-limits").directory / FILE).read_bytes())
    with pytest.raises(SpecError) as caught:
        read(write_scenario(tmp_path / "mine", yaml.safe_dump(data | change)))
    assert message in caught.value.mistakes[0]


def test_blank_and_managed_labs_support_different_scenarios():
    init, service = library.find("initialize-a-cluster"), library.find("service-refuses")
    managed, blank = (ScriptRunner(plan(blank=value), None, "shop") for value in (False, True))
    assert managed.unmet_requirements(init) == "a cluster managed by labtool"
    assert managed.remedy(init) == "labtool create 1-node --blank --name practice"
    assert blank.unmet_requirements(service) == "no cluster managed by labtool"


def write_scenario(directory: Path, text: str) -> Path:
    """Write a user-defined scenario and return its directory."""
    directory.mkdir(parents=True)
    (directory / FILE).write_text(text, encoding="utf-8")
    return directory


def test_all_scenario_validation_errors_are_reported_with_line_numbers(tmp_path: Path) -> None:
    text = EXAMPLE_YAML.replace("minutes: 5", "minutes: soon").replace(
        "  - points: 3", "  - points: 0"
    )
    with pytest.raises(SpecError) as caught:
        read(write_scenario(tmp_path / "mine", text))
    lines = text.splitlines()
    minutes = next(n for n, line in enumerate(lines, 1) if line.startswith("minutes"))
    points = next(n for n, line in enumerate(lines, 1) if "points: 0" in line)
    places = [message.partition(": ")[0] for message in caught.value.mistakes]
    assert places == [f"{minutes}:1", f"{points}:5"]
    assert "docs/teach/write-scenarios.md" in caught.value.next_step


def test_scenario_check_without_script_or_verify_is_rejected(tmp_path: Path) -> None:
    """Such a check would always pass."""
    text = re.sub(r"    look: \|\n(      .*\n)+", "", EXAMPLE_YAML)
    with pytest.raises(SpecError, match="validation error") as caught:
        read(write_scenario(tmp_path / "mine", text))
    assert "either `look` or `verify`" in caught.value.mistakes[0]


def test_scenario_file_with_bom_and_crlf_is_read(tmp_path: Path) -> None:
    directory = tmp_path / "mine"
    directory.mkdir()
    (directory / FILE).write_bytes(b"\xef\xbb\xbf" + EXAMPLE_YAML.replace("\n", "\r\n").encode())
    assert read(directory).title == library.find("service-refuses").title


def test_user_scenarios_are_found_and_override_built_in_ones(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    text = EXAMPLE_YAML.replace("minutes: 5", "minutes: 9")
    write_scenario(tmp_path / "a" / "service-refuses", text)
    write_scenario(tmp_path / "b" / "another", text)
    assert library.find("service-refuses", [tmp_path / "a"]).minutes == 9
    assert library.find("service-refuses").minutes == 5
    monkeypatch.setenv(library.PATH_VARIABLE, f"{tmp_path}/b")
    assert library.find("another").minutes == 9
    with pytest.raises(UsageError, match="similar names: service-refuses"):
        library.find("service-refused")


def test_directory_without_scenarios_is_rejected(tmp_path: Path) -> None:
    with pytest.raises(UsageError, match="no scenario found"):
        library.all_scenarios([tmp_path])


def test_new_scenario_passes_lint_until_a_translation_is_removed(tmp_path: Path) -> None:
    run, directory = CliRunner().invoke, tmp_path / "mine"
    assert (
        run(command, ["new", str(directory)], obj=Console(), catch_exceptions=False).exit_code == 0
    )
    assert (
        run(command, ["lint", str(directory)], obj=Console(), standalone_mode=False).return_value
        == 0
    )
    text = (directory / FILE).read_text(encoding="utf-8")
    (directory / FILE).write_text(re.sub(r"  ru: .*\n", "", text, count=1), encoding="utf-8")
    result = run(command, ["lint", str(directory)], obj=Console(), standalone_mode=False)
    assert result.return_value == 1
    assert "mine: title: no Russian text" in result.output


def test_scenario_lint_reports_errors_of_all_scenarios_with_file_and_line(tmp_path: Path) -> None:
    for name, line in (("a", "minutes: soon"), ("b", "minutes: 2026-13-45"), ("c", "minutes: 7")):
        write_scenario(tmp_path / name, EXAMPLE_YAML.replace("minutes: 5", line))
    row = next(
        n for n, line in enumerate(EXAMPLE_YAML.splitlines(), 1) if line.startswith("minutes")
    )
    result = CliRunner().invoke(
        command, ["lint", str(tmp_path)], obj=Console(), standalone_mode=False
    )
    assert result.return_value == 2
    for name in ("a", "b"):
        assert f"{tmp_path / name / FILE}:{row}:1: minutes: " in result.output
    assert "3 scenarios, 2 problems" in result.output


def test_scenario_command_suggested_with_yes_keeps_the_path_option(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    """Without --path, the suggested command would not find the user's scenario."""
    directory = write_scenario(tmp_path / "my own" / "mine", EXAMPLE_YAML).parent
    monkeypatch.setattr(_labs, "split_lab", lambda args, *_, **__: (plan(), None, args))
    assert cli.run(["scenario", "test", "mine", "--path", str(directory)]) == 2
    stderr = capsys.readouterr().err
    assert f"next: labtool scenario test mine --path '{directory}' --yes" in stderr


def test_scenario_translation_table_has_exactly_the_phrases_in_use() -> None:
    package = Path(phrases.__file__).parents[2]
    sources = [*package.glob("cli/commands/*.py"), *package.glob("training/scenarios/*.[pj]*")]
    sources += package.glob("training/challenges/*.py")
    text = "".join(p.read_text(encoding="utf-8") for p in sources if p.name != "phrases.py")
    used = {
        *re.findall(r"""(?<!console\.)say\(\s*["']([^"']+)["']""", text),
        *re.findall(r'"(\w+ (?:claim|advice)|repair each fault)"', text),
        "found",
        "could not check",
    }
    assert used == phrases._RUSSIAN.keys()


def test_scenario_symptom_that_selects_several_nodes_is_a_usage_error() -> None:
    scenario = library.find("service-refuses")
    invalid = scenario.model_copy(
        update={"symptom": scenario.symptom.model_copy(update={"where": "masters"})}
    )
    runner = ScriptRunner(plan("3-master"), cast("DockerProvider", None), "shop")
    with pytest.raises(UsageError, match="on one node, but `where` selects 3"):
        play._wait_for_symptom(runner, invalid, invalid.symptom, cast("Step", None))


def test_scenario_task_text_lists_the_protected_objects(tmp_path: Path) -> None:
    """Recreating the Service would fix it but earn no points, so the learner must be warned."""
    scenario, page = library.find("service-refuses"), tmp_path / "tasks.html"
    for language, expected in (
        ("en", "must not be deleted: deployment/web, service/web"),
        ("ru", "нельзя удалять: deployment/web, service/web"),
    ):
        assert expected in _scenario_text.task(scenario, plan(), language).plain
        args = ["sheet", scenario.id, "--lang", language, "-o", str(page)]
        CliRunner().invoke(command, args, obj=Console(), catch_exceptions=False)
        assert expected in page.read_text(encoding="utf-8")
    unprotected = scenario.model_copy(update={"keeps": ()})
    assert "deleted" not in _scenario_text.task(unprotected, plan(), "en").plain


def test_scenario_sheet_includes_solutions_only_on_request(tmp_path: Path) -> None:
    scenario = library.find("service-refuses")
    page = tmp_path / "paper" / "tasks.html"
    args = ["sheet", scenario.id, "--lang", "ru", "-o", str(page)]
    CliRunner().invoke(command, args, obj=Console(), catch_exceptions=False)
    tasks = page.read_text(encoding="utf-8")
    assert scenario.title.ru in tasks
    assert scenario.solutions[0].name.ru not in tasks
    CliRunner().invoke(command, [*args, "--solutions"], obj=Console(), catch_exceptions=False)
    answers = page.read_text(encoding="utf-8")
    assert all(solution.name.ru in answers for solution in scenario.solutions)
    assert "<code>kubectl get endpointslices</code>" in answers
    assert "kubectl -n shop patch service web" in answers


@pytest.mark.parametrize(
    ("script", "expected"),
    [
        ('kc -n "$NS" get pods', "kubectl -n shop get pods"),
        ("API=$M2 kc get nodes", 'kubectl --server="https://$M2:6443" get nodes'),
        ('rm "/srv/$NS/kc.yaml" $PKI/sa.key', 'rm "/srv/shop/kc.yaml" /etc/kubernetes/pki/sa.key'),
        ("kc wait --timeout=$((90 * PACE))s", "kubectl wait --timeout=90s"),
    ],
)
def test_scenario_solution_shorthands_are_expanded_for_display(script: str, expected: str) -> None:
    assert solution_text.expand(script, "shop") == expected


def test_scenario_solution_lists_the_helpers_that_it_uses() -> None:
    helpers = solution_text.helpers_used(
        ["edit /etc/edit.conf s/a/$M1/", "restart_pod etcd; echo $HOME"]
    )
    assert helpers == ["edit", "restart_pod", "$M1"]
    text = solution_text.describe(library.find("connection-refused-on-m1"), 1, "en", "shop")
    assert f"edit, api_ready: defined in {solution_text.helpers_file()}" in text.plain


def test_scenario_list_json_has_every_cka_scenario() -> None:
    result = CliRunner().invoke(
        command, ["list", "--json", "--lang", "ru"], obj=Console(), standalone_mode=False
    )
    rows = {row["id"]: row for row in json.loads(result.stdout)}
    assert rows.keys() == {scenario.id for scenario in ALL if scenario.domain}
    assert rows["service-refuses"]["title"].startswith("Поды исправны")
    assert rows["service-refuses"]["points"] == 3


def test_scenario_help_example_names_an_existing_scenario() -> None:
    (name,) = re.findall(r"scenario start (\w\S+)", cast("str", command.epilog))
    assert library.find(name)


def test_learn_picks_the_shortest_unsolved_scenario(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(lookup, "provider_for", lambda _: cast("DockerProvider", None))
    lab = plan("3-master")
    lesson = _practice.Practice(Console(), lab, (), "en")
    first = lesson._next_scenario()
    assert first.id == "service-refuses"
    progress.record(first.id, 90, hints=0)
    second = lesson._next_scenario()
    assert second.id != first.id
    assert second.minutes == first.minutes


def test_scenario_progress_keeps_the_fastest_solve_time() -> None:
    progress.record("service-refuses", 90.4, hints=1)
    progress.record("service-refuses", 120, hints=0)
    assert progress.solved()["service-refuses"]["seconds"] == 90


@pytest.mark.parametrize(
    ("body", "code", "message"),
    [
        ("found wrong value", 1, "wrong value"),
        ("cannot no response", 75, "no response"),
        ("soon 5 true", 0, ""),
        (r"printf '\xef\xbb\xbfb \r\n\r\na' >$FILE; expect_lines $FILE $'a\nb'", 0, ""),
        (r"expect_lines $FILE $'a\nb'", 1, ""),
        ("soon 0 false", 1, "timed out waiting for: false"),
        ("edit $FILE s/a/b/; cat $FILE", 0, "b"),
        ("edit $FILE s/a/b/ s/nothing/c/", 9, "nothing to change"),
    ],
)
def test_scenario_shell_helpers_return_the_expected_code_and_message(
    tmp_path: Path, body: str, code: int, message: str
) -> None:
    helpers = (paths.asset("scenarios") / "helpers.sh").read_text(encoding="utf-8")
    (tmp_path / "file").write_text("a\n")
    script = f"PACE=1 FILE={tmp_path}/file\n{helpers}\n{body}"
    result = subprocess.run(["bash", "-c", script], capture_output=True, text=True, check=False)
    assert (result.returncode, result.stdout.strip()[: len(message)]) == (code, message)
    assert [path.name for path in tmp_path.iterdir()] == ["file"]


class LocalProvider:
    """A provider that runs commands on this host and records their arguments."""

    def __init__(self) -> None:
        self.seen: list[str] = []

    def argv(self, _lab: object, _node: object, argv: list[str]) -> list[str]:
        self.seen += argv
        return argv

    def execute(self, lab: object, node: object, argv: list[str]) -> ExecResult:
        result = subprocess.run(
            self.argv(lab, node, argv), capture_output=True, text=True, check=False
        )
        return ExecResult(result.returncode, result.stdout, result.stderr)


def test_scenario_file_backup_is_restored_without_appearing_on_a_command_line(
    tmp_path: Path,
) -> None:
    """Backups can contain private keys, and any user on a node can read command lines."""
    lab = plan()
    provider, key = LocalProvider(), tmp_path / "sa.key"
    runner = ScriptRunner(lab, provider, "shop")  # type: ignore[arg-type]
    key.write_text("private")
    packed = runner.pack(lab.masters[0], [str(key)])
    key.write_text("another")
    assert runner.unpack(lab.masters[0], packed)
    assert key.read_text() == "private"
    assert not runner.unpack(lab.masters[0], packed)
    assert not [arg for arg in provider.seen if packed in arg]


_KUBECTL = """#!/bin/bash
cd "${0%/*}"
if [ -e asked ]; then grep -v Terminating names || true; else cat names; touch asked; fi
"""


@pytest.mark.parametrize(
    ("namespaces", "srv_entries", "expected"),
    [
        ("namespace/default", "other", "shop shop"),
        ("namespace/default\nnamespace/shop", "", "shop-2 shop-2"),
        ("namespace/shop", "shop-2 shop-4", "shop-3 shop-3"),
        ("namespace/shop Terminating", "", "shop-2 shop"),
        ("namespace/shop-ops Terminating\npv/shop-2-data 1Gi Terminating", "", "shop-3 shop"),
    ],
)
def test_namespace_avoids_names_in_use_and_only_own_scenarios_wait_for_a_terminating_one(
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    namespaces: str,
    srv_entries: str,
    expected: str,
) -> None:
    """Reset deletes both the namespace and /srv/NAME, so neither may belong to the learner."""
    (tmp_path / "names").write_text(namespaces)
    (tmp_path / "kubectl").write_text(_KUBECTL)
    (tmp_path / "kubectl").chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")

    class Provider(LocalProvider):
        def execute(self, lab: object, node: object, argv: list[str]) -> ExecResult:
            if "ls /srv" in argv[-1]:
                return ExecResult(0, srv_entries)
            return super().execute(lab, node, argv)

    runner = ScriptRunner(plan(), cast("DockerProvider", Provider()), "")
    built_in = play._free_namespace(runner, ALL[0])
    (tmp_path / "asked").unlink()
    own = play._free_namespace(runner, ALL[0].model_copy(update={"directory": tmp_path}))
    assert f"{built_in} {own}" == expected


def test_scenario_texts_name_the_namespace_that_was_allocated() -> None:
    """If the learner already has a namespace `shop`, the scenario uses another name."""
    item = library.find("kubeadm-join-fails")
    assert "/srv/shop/join" in item.story.en
    attempt = Attempt(str(item.directory), "shop-2", began=1)
    assert "/srv/shop-2/join" in _scenario_text.task(attempt.scenario, plan(), "en").plain
    for scenario in ALL:
        text = (scenario.directory / FILE).read_text(encoding="utf-8")
        data = yaml.load(text, yaml.CSafeLoader)
        texts = [data["title"], data["story"], data["explanation"], *data["hints"]]
        texts += [item[part] for item in data["checks"] for part in ("claim", "advice")]
        assert not [entry for entry in texts if re.search(r"\bshop\b(?!\.example)", str(entry))]


def test_sandbox_scenario_takes_its_missing_image_from_an_unreachable_registry() -> None:
    """With registry.k8s.io, a node with internet access would pull it and show no symptom."""
    text = (paths.asset("scenarios") / "pod-sandbox-creation-fails" / FILE).read_text(
        encoding="utf-8"
    )
    registries = re.findall(r"([\w.]+)/pause:3\.1\b", text)
    assert set(registries) == {"registry.old.example"}


def test_scenario_check_is_inconclusive_while_another_verify_runs(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """A concurrent `verify` must not fail a reset, which retries inconclusive checks."""
    lab = plan()
    runner = ScriptRunner(lab, cast("DockerProvider", None), play.NAMESPACE)
    text = {"en": "x"}
    check = TaskCheck.model_validate({"claim": text, "advice": text, "verify": ["DNS"]})

    def busy(*_: object) -> NoReturn:
        raise LabBusyError("another `labtool verify` is running on lab 3-master")

    monkeypatch.setattr(verify, "run", busy)
    answer = grading.run_check(runner, check)
    assert answer.state is grading.CheckState.UNKNOWN
    assert "another `labtool verify`" in answer.detail


def test_running_scenario_is_found_after_its_directory_moves(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """This happens when labtool is upgraded, or a save is loaded on another host."""
    assert (
        Attempt("/usr/lib/python3.11/scenarios/service-refuses", "shop").scenario.id
        == "service-refuses"
    )
    user_attempt = Attempt(str(tmp_path / "before" / "mine"), "shop")
    with pytest.raises(UsageError, match=r"no longer in .*before") as caught:
        _ = user_attempt.scenario
    assert caught.value.next_step.startswith("LABTOOL_SCENARIOS=")
    write_scenario(tmp_path / "now" / "mine", EXAMPLE_YAML)
    monkeypatch.setenv(library.PATH_VARIABLE, str(tmp_path / "now"))
    assert user_attempt.scenario.directory == tmp_path / "now" / "mine"


class NoOpProvider:
    """A provider on which every command succeeds. It records the nodes that were used."""

    def __init__(self) -> None:
        self.seen: list[str] = []

    def states(self, lab: Topology) -> dict[str, str]:
        return {node.name: "running" for node in lab.nodes}

    def execute(self, _lab: object, node: Node, argv: list[str]) -> ExecResult:
        del argv
        self.seen.append(node.name)
        return ExecResult(0, "")


def test_scenario_reset_works_after_its_directory_is_deleted(tmp_path: Path) -> None:
    directory, lab = write_scenario(tmp_path / "mine", EXAMPLE_YAML), plan("3-master")
    paths.lab_dir(lab.name).mkdir(parents=True)
    provider, quiet = cast("DockerProvider", NoOpProvider()), Console(quiet=True)
    play.start(lab, provider, read(directory), quiet)
    shutil.rmtree(directory)
    play.reset(lab, provider, attempts.require_started(lab), quiet)
    assert attempts.current(lab.name) is None


def test_scenario_reset_skips_nodes_that_were_removed() -> None:
    """Otherwise the scenario could never be reset, and would block all others."""
    scenario = library.find("service-refuses")
    fault = Fault(where="m2, m3", do="x", undo="y")
    check = scenario.checks[0].model_copy(update={"where": "m3"})
    broken = scenario.model_copy(
        update={"faults": (fault,), "checks": (check,), "prepare": (), "isolated": False}
    )
    full_lab, idle = plan("3-master"), NoOpProvider()
    reduced_lab = replace(
        full_lab, nodes=tuple(node for node in full_lab.nodes if node.name != "m3")
    )
    runner = ScriptRunner(reduced_lab, cast("DockerProvider", idle), "shop")
    attempt = Attempt(str(scenario.directory), "shop", began=1, held=(0, 7))
    play._undo(runner, broken, attempt)
    assert idle.seen == ["m2"]
    assert play._baseline_checks(runner, broken, attempt) == []
    answer = grading.run_check(runner, check)
    assert (answer.state, answer.detail) == (
        grading.CheckState.UNKNOWN,
        "lab 3-master has no node 'm3'",
    )


@pytest.mark.parametrize("state", ["exited", "running"])
def test_scenario_start_and_reset_suggest_starting_a_stopped_lab(
    monkeypatch: pytest.MonkeyPatch, state: str
) -> None:
    lab = plan("3-master")
    paths.lab_dir(lab.name).mkdir(parents=True)

    def fails(*_: object) -> NoReturn:
        raise ProviderError("3-master-m1 is unreachable")

    states = {node.name: state for node in lab.nodes}
    provider = cast("DockerProvider", SimpleNamespace(states=lambda _: states, execute=fails))
    scenario, quiet = library.find("pods-stay-pending"), Console(quiet=True)
    attempt = Attempt(str(scenario.directory), "shop", began=1)
    monkeypatch.setattr(play, "_undo", fails)
    for action in (
        lambda: play.start(lab, provider, scenario, quiet),
        lambda: play.reset(lab, provider, attempt, quiet),
    ):
        with pytest.raises(LabtoolError) as caught:
            action()
        suggests_start = caught.value.next_step == "labtool start 3-master"
        assert suggests_start == (state == "exited")


def test_scenario_start_is_rejected_during_ca_rotation() -> None:
    """Its reset would restore certificates from the old CA."""
    lab = plan("3-master")
    (paths.lab_dir(lab.name) / "pki").mkdir(parents=True)
    operations.record(lab.name, OperationKind.ROTATION, {"authorities": ["ca"]})
    scenario = library.find("certificates-have-expired")
    with pytest.raises(UsageError, match="unfinished CA rotation; finish it first") as caught:
        play.start(lab, cast("DockerProvider", None), scenario, Console(quiet=True))
    assert caught.value.next_step == "labtool certs renew 3-master --ca kubernetes"


@pytest.fixture
def lesson(monkeypatch: pytest.MonkeyPatch) -> _practice.Practice:
    """A `labtool learn` screen on a fake lab, where scenarios start instantly."""
    lab = plan("3-master")
    paths.lab_dir(lab.name).mkdir(parents=True)
    monkeypatch.setattr(lookup, "provider_for", lambda _: cast("DockerProvider", NoOpProvider()))
    monkeypatch.setattr(
        play,
        "start",
        lambda _, __, scenario, ___: Attempt(str(scenario.directory), "shop", began=1).save(
            lab.name
        ),
    )
    monkeypatch.setattr(
        play, "reset", lambda *_: operations.finish(lab.name, OperationKind.SCENARIO)
    )
    return _practice.Practice(Console(), lab, (), "en")


@pytest.mark.parametrize(("typed", "key"), [("\u0420", "h"), ("\u0439", "q"), ("\u0435", "t")])
def test_learn_accepts_keys_of_the_russian_layout(
    monkeypatch: pytest.MonkeyPatch, typed: str, key: str
) -> None:
    monkeypatch.setattr("click.getchar", lambda: typed)
    assert _practice.read_key() == key


def test_learn_shows_hints_and_quits(
    lesson: _practice.Practice, capsys: pytest.CaptureFixture[str]
) -> None:
    lesson.open(library.find("service-refuses"))
    assert lesson.handle_key("h")
    assert "hint 1 / 3" in capsys.readouterr().out
    assert not lesson.handle_key("q")
    assert not lesson.handle_key("")  # the terminal was closed


def test_learn_offers_the_tour_until_something_is_solved(
    lesson: _practice.Practice, capsys: pytest.CaptureFixture[str]
) -> None:
    lesson.open(None)
    assert "Press t" in capsys.readouterr().out
    assert lesson.leave_for_tour()
    assert operations.find("3-master", OperationKind.SCENARIO) is None
    progress.record("service-refuses", 60, hints=0)
    lesson.open(None)
    assert "Press t" not in capsys.readouterr().out
    assert not lesson.leave_for_tour()
    assert operations.find("3-master", OperationKind.SCENARIO)


@pytest.mark.parametrize("key", ["c", "h", "s"])
def test_learn_shows_an_exam_task_but_rejects_hints_and_other_help(
    lesson: _practice.Practice, capsys: pytest.CaptureFixture[str], key: str
) -> None:
    scenario = library.find("service-refuses")
    lesson.open(scenario)
    exam.save("3-master", Exam(seed=1, minutes=9, tasks=(str(scenario.directory),), began=1))
    assert lesson.handle_key(key)
    output = capsys.readouterr().out
    assert scenario.title.en in output
    assert "not available during an exam" in output


@pytest.mark.parametrize("undone", [True, False])
def test_learn_reports_why_a_scenario_failed_to_start(
    lesson: _practice.Practice, monkeypatch: pytest.MonkeyPatch, *, undone: bool
) -> None:
    """The follow-on error, that no scenario is ready, would hide the cause."""
    lesson.open(library.find("service-refuses"))

    def start(*_: object) -> NoReturn:
        if not undone:
            Attempt(str(library.find("service-refuses").directory), "shop").save("3-master")
        raise LabtoolError("the symptom did not appear")

    monkeypatch.setattr(play, "start", start)
    with pytest.raises(LabtoolError, match="the symptom did not appear"):
        lesson.handle_key("x")


def test_learn_restarts_a_scenario_whose_setup_was_interrupted(lesson: _practice.Practice) -> None:
    lab = plan("3-master")
    interrupted = Attempt(str(library.find("pods-stay-pending").directory), "shop").save(lab.name)
    with pytest.raises(UsageError, match="was interrupted") as caught:
        attempts.require_ready(lab)
    assert caught.value.next_step == "labtool scenario reset 3-master"
    assert attempts.require_started(lab) == interrupted
    lesson.open(None)
    assert attempts.require_ready(lab) == replace(interrupted, began=1)


@pytest.mark.parametrize(
    ("name", "needs_pods", "awaited"),
    [
        ("nodeport-works-on-one-node", True, ()),
        ("ingress-returns-404", True, ()),
        ("nodeport-works-on-one-node", False, (0,)),
    ],
)
def test_reset_does_not_await_a_check_that_needs_the_prepared_pods(
    monkeypatch, name, needs_pods, awaited
):
    prepared = []
    monkeypatch.setattr(ScriptRunner, "run_step", lambda _, step: prepared.append(step))
    monkeypatch.setattr(play, "_passes", lambda *_: bool(prepared) or not needs_pods)
    runner = ScriptRunner(plan("3-master"), NoOpProvider(), "shop")
    assert play._prepare(runner, library.find(name), Attempt(name, "shop")).held == awaited


def test_every_helper_that_needs_the_namespace_is_recognized():
    text = re.sub(r"(?m)^ *#.*", "", (paths.asset("scenarios") / "helpers.sh").read_text())
    _, *parts = re.split(r"(?m)^(\w+)\(\)", text)
    unrecognized = {
        name
        for name, body in zip(parts[::2], parts[1::2], strict=True)
        if play._NAMESPACED.search(body) and not play._NAMESPACED.search(name)
    }
    # These are private, clean up, or work while the namespace does not exist.
    assert unrecognized == {
        *("_print_uids", "_query", "_network_change_age"),
        *("delete_cluster_objects", "remove_images"),
        *("back_up_control_plane", "restore_control_plane", "expect_node"),
    }
