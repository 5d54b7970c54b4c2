"""Records and restores a node's firewall and network sysctls, for a quick reset."""

from __future__ import annotations

import contextlib
import os
import re
import subprocess

from labtool.node_scripts.helpers import command_output, read_text
from labtool.node_scripts.kernel_state import DERIVED_RULES, LIST_RULESET, firewall_facts

_IPTABLES = {"ip": "iptables", "ip6": "ip6tables"}
# The kernel changes these by itself, or shares them with the host.
_FOREIGN = re.compile(
    r"fastopen_key|nf_conntrack_(count|max|expect_max|buckets)$|nf_hooks|allowed_congestion"
)


def read_sysctls() -> dict[str, str]:
    """Return the values by path. Those that overwrite the values of each interface come first."""
    paths = [f"{top}/{name}" for top, _, names in os.walk("/proc/sys/net") for name in names]
    paths.sort(key=lambda path: (path.count("/"), "/all/" not in path, "/default/" not in path))
    return {path: read_text(path) for path in paths if not _FOREIGN.search(path)}


def restore_sysctls(saved: dict[str, str]) -> None:
    """Write the values that have changed. The final comparison reports any failure."""
    for path, value in saved.items():
        if read_text(path) != value:
            with contextlib.suppress(OSError), open(path, "w") as file:
                file.write(value)


def read_firewall() -> dict[str, tuple[list[str], list[str], str]]:
    """Return each table's facts, and the command and the input that restore it."""
    dumps = {family: command_output(f"{name}-save") for family, name in _IPTABLES.items()}
    ruleset, tables = command_output("sh", "-c", LIST_RULESET), {}
    for text, table, family, name in re.findall(r"(?ms)^((table (\w+) (\S+)) \{.*?^\})", ruleset):
        command, script = ["nft", "-f", "-"], f"add {table}\ndelete {table}\n{text}\n"
        # nft cannot restore the extensions that iptables uses.
        if dump := re.search(rf"(?ms)^\*{re.escape(name)}$.*?^COMMIT\n", dumps.get(family, "")):
            # iptables-save also lists the built-in chains that do not exist yet.
            chains = "|".join(map(re.escape, re.findall(r"\tchain (\S+)", text)))
            script = re.sub(rf"(?m)^:(?!({chains}) ).*\n", "", dump[0])
            command = [f"{_IPTABLES[family]}-restore"]
        facts = sorted(fact for fact in firewall_facts(text) if not DERIVED_RULES.search(fact))
        tables[table] = (facts, command, script)
    return tables


def restore_firewall(saved: dict[str, tuple[list[str], list[str], str]]) -> bool:
    """Replace the tables that have changed, and return whether kube-proxy has rules in any."""
    current, restored = read_firewall(), ""
    for table, (facts, command, script) in saved.items():
        if table not in current or current[table][0] != facts:
            subprocess.run(command, input=script.encode(), timeout=60, check=True)
            restored += script
    return "kube-proxy {" in restored or "KUBE-SERVICES" in restored
