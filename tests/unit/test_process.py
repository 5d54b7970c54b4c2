"""Tests for the environment and error handling of child processes."""

from __future__ import annotations

import sys
from pathlib import Path

import pytest

from labtool import process
from labtool.errors import CommandError, LabtoolError, ProviderError


@pytest.mark.parametrize(
    "locale", [{"LANG": "xx_YY"}, {"LANG": "C"}, {"LC_ALL": "xx"}, {"LANGUAGE": "de"}, {}]
)
def test_child_process_gets_a_utf8_locale_regardless_of_the_users(
    locale: dict[str, str], monkeypatch: pytest.MonkeyPatch
) -> None:
    for name in ("LANG", "LC_ALL", "LANGUAGE", "LC_CTYPE"):
        monkeypatch.delenv(name, raising=False)
    for name, value in locale.items():
        monkeypatch.setenv(name, value)
    script = "import locale,sys; locale.setlocale(locale.LC_ALL, ''); print(sys.stdout.encoding)"
    assert process.run([sys.executable, "-c", script]).stdout.strip().lower() == "utf-8"
    assert "LANGUAGE" not in process.clean_environment()


@pytest.mark.parametrize(
    "name",
    ["ANSIBLE_STDOUT_CALLBACK", "ANSIBLE_ROLES_PATH", "KUBECONFIG", "PYTHONPATH", "PYTEST_ADDOPTS"],
)
def test_interfering_variables_are_removed_from_the_child_process_environment(
    name: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv(name, "x")
    assert name not in process.clean_environment()
    assert process.clean_environment({name: "ours"})[name] == "ours"


def test_subprocess_failure_reports_exit_code_and_output() -> None:
    with pytest.raises(CommandError) as caught:
        process.run(["sh", "-c", "echo out; echo err >&2; exit 3"])
    assert caught.value.code == 3
    assert "out" in str(caught.value)
    assert "err" in str(caught.value)


def test_running_a_missing_binary_reports_it_as_not_installed() -> None:
    with pytest.raises(LabtoolError, match="is not installed"):
        process.run(["no-such-program-here"])


def test_hanging_child_process_times_out() -> None:
    with pytest.raises(LabtoolError, match="timed out after"):
        process.run(["sleep", "10"], timeout=0.1)


def test_subprocess_run_passes_input_and_tolerates_invalid_utf8_output(tmp_path: Path) -> None:
    assert process.run(["cat"], input_text="héllo").stdout == "héllo"
    odd = tmp_path / "odd"
    odd.write_bytes(b"a\xffb")
    assert process.run(["cat", odd]).stdout == "a\ufffdb"


def test_failed_command_on_a_node_raises_with_the_end_of_its_output():
    assert process.ExecResult(0, "out", "warning").require("failed") == "out"
    result = process.ExecResult(1, "line\n" * 5000, "the cause\n")
    with pytest.raises(ProviderError) as raised:
        result.require("failed to copy", "retry", ProviderError)
    assert raised.value.cause.splitlines() == ["line"] * 11 + ["the cause"]
    assert (raised.value.what, raised.value.next_step) == ("failed to copy", "retry")


@pytest.mark.parametrize(("platform", "locale"), [("linux", "C.UTF-8"), ("darwin", "en_US.UTF-8")])
def test_ansible_gets_a_locale_that_every_release_of_the_system_has(monkeypatch, platform, locale):
    monkeypatch.setattr(sys, "platform", platform)
    assert process.ansible_locale() == locale
