"""Shell lines of a solution, as a learner can type them on a machine."""

from __future__ import annotations

import re
from collections.abc import Iterable
from functools import cache
from pathlib import Path

from labtool import paths

# In their order: a name of scenarios/words.sh, and what it stands for in a shell of one's own.
_PLAIN = (
    (r'\bAPI="?\$(\w+)"? kc\b', r'kubectl --server="https://$\1:6443"'),
    (r"(?<![\w/-])kc(?= )", "kubectl"),
    (r"\$PKI\b", "/etc/kubernetes/pki"),
    (r"\$MANIFESTS\b", "/etc/kubernetes/manifests"),
    (r"\$\(\((\d+) \* PACE\)\)", r"\1"),
)
_FACT = re.compile(
    r"\$\{?((?:M|W|LB)\d+|NODE|ADDRESS|MASTERS|ETCD_PEERS|API_ENDPOINT|"
    r"POD_CIDR|SERVICE_CIDR|VERSION|DOMAIN|AGNHOST)\b"
)


def words() -> Path:
    """Where the functions and facts that remain are explained."""
    return paths.asset("scenarios") / "words.sh"


def plain(lines: str, namespace: str) -> str:
    """With kubectl, folders and the namespace by their real names."""
    for short, long in _PLAIN:
        lines = re.sub(short, long, lines)
    return re.sub(r'"\$NS"|\$NS\b', namespace, lines)


def remaining(steps: Iterable[str]) -> list[str]:
    """The functions and facts of labtool in such lines, which a shell of one's own lacks."""
    text = "\n".join(steps)
    used = set(re.findall(r"(?<![\w$/.-])\w+(?![\w/.-])", text))
    functions = [name for name in _functions() if name in used]
    return [*functions, *sorted({f"${name}" for name in _FACT.findall(text)})]


@cache
def _functions() -> list[str]:
    return re.findall(r"^(\w+)\(\)", words().read_text(encoding="utf-8"), re.MULTILINE)
