"""Converts the scripts of a practice scenario's solution to commands that a learner can type.

The scripts use shorthands, such as `kc` for kubectl, from the shell library scenarios/helpers.sh,
which a learner's shell does not load.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterable, Mapping
from functools import cache
from pathlib import Path

from rich.text import Text

from labtool import paths
from labtool.training.scenarios.fault_library import substitute
from labtool.training.scenarios.model import Scenario
from labtool.training.scenarios.phrases import say

# Each shorthand from scenarios/helpers.sh and its expansion, applied in this order.
_SHORTHANDS = (
    (r'\bAPI="?\$(\w+)"? kc\b', r'kubectl --server="https://$\1:6443"'),
    (r"(?<![\w/-])kc(?= )", "kubectl"),
    (r"\$PKI\b", "/etc/kubernetes/pki"),
    (r"\$MANIFESTS\b", "/etc/kubernetes/manifests"),
    (r"\$\(\((\d+) \* PACE\)\)", r"\1"),
)
_ETCDCTL = (
    "etcdctl --cacert $PKI/etcd/ca.crt --cert $PKI/etcd/healthcheck-client.crt "
    "--key $PKI/etcd/healthcheck-client.key"
)
# The helper functions that the repair of a library fault may use, and their plain equivalents.
_PLAIN_COMMANDS = (
    (r"(?m)(?:^|(?<=\$\()|(?<=; )|(?<=until ))member(?= )", _ETCDCTL),
    (r"\bapi_ready\b( \d+)?", "until curl -skf https://$ADDRESS:6443/readyz; do sleep 2; done"),
    (r"\brestart_unit (\S+)", r"systemctl reset-failed \1; systemctl restart \1"),
)
# Matches the variables that labtool sets for scripts, such as $M1 (the address of node m1).
_LAB_VARIABLE = re.compile(
    r"\$\{?((?:M|W|LB)\d+|NODE|ADDRESS|MASTERS|ETCD_PEERS|API_ENDPOINT|"
    r"POD_CIDR|SERVICE_CIDR|VERSION|DOMAIN|AGNHOST|RUNTIME|RUNTIME_CONFIG)\b"
)


def helpers_file() -> Path:
    """Return the path of helpers.sh, which documents the helper functions and variables."""
    return paths.asset("scenarios") / "helpers.sh"


def expand(script: str, namespace: str) -> str:
    """Expand `kc`, the directory variables and the namespace in a script."""
    for pattern, expansion in _SHORTHANDS:
        script = re.sub(pattern, expansion, script)
    return re.sub(r'"\$NS"|\$NS\b', namespace, script)


def describe(scenario: Scenario, selected: int, language: str, namespace: str) -> Text:
    """Format a solution's steps, the explanation, common mistakes and alternatives."""
    if scenario.challenge:  # its explanation has the steps
        return Text(scenario.explanation.in_language(language))
    chosen = scenario.solutions[selected - 1]
    text = Text(f"{say('solution', language)}: {chosen.name.in_language(language)}\n", style="bold")
    steps = [(step.where, expand(step.do, namespace)) for step in chosen.steps]
    for where, lines in steps:
        text.append(f"\n{where}:\n", style="bold")
        for line in lines.splitlines():
            text.append(f"    {line}\n", style="cyan not bold")
    if helpers := helpers_used(lines for _, lines in steps):
        location = f"{say('defined in', language)} {helpers_file()}"
        text.append(f"\n{', '.join(helpers)}: {location}\n", style="dim not bold")
    text.append(f"\n{scenario.explanation.in_language(language).strip()}\n", style="not bold")
    for mistake in scenario.mistakes:
        name = mistake.name.in_language(language)
        text.append(f"\n{say('common mistake', language)}: {name}", style="not bold")
    for number, other in enumerate(scenario.solutions, start=1):
        if number != selected:
            text.append(f"\n{say('alternative', language)}: {other.name.in_language(language)}"
                        f" (--solution {number})", style="not bold")  # fmt: skip
    return text


def for_typing(script: str, variables: Mapping[str, str]) -> str:
    """Return a script that needs no helper function or lab variable, except for `$NS`."""
    for pattern, expansion in _PLAIN_COMMANDS:
        script = re.sub(pattern, expansion, script)
    values = {name: value for name, value in variables.items() if name != "NS"}
    script = substitute(expand(script, "$NS"), values)
    # What is left has an operator, as in ${ADDRESS%.*}.
    remaining = dict.fromkeys(_LAB_VARIABLE.findall(script))
    assignments = [f"{name}={shlex.quote(values[name])}" for name in remaining if name in values]
    return "\n".join([*assignments, script])


def helpers_used(steps: Iterable[str]) -> list[str]:
    """Return the helpers.sh functions and lab variables that these scripts still use."""
    text = "\n".join(steps)
    # Find whole words, except those that are part of a variable, path or option.
    used = set(re.findall(r"(?<![\w$/.-])\w+(?![\w/.-])", text))
    functions = [name for name in _functions() if name in used]
    return [*functions, *sorted({f"${name}" for name in _LAB_VARIABLE.findall(text)})]


@cache
def _functions() -> list[str]:
    return re.findall(r"^(\w+)\(\)", helpers_file().read_text(encoding="utf-8"), re.MULTILINE)
