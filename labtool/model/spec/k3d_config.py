"""Prints the `create` command that is equivalent to a k3d configuration."""

from __future__ import annotations

import re
import shlex
from typing import Any

from labtool.errors import UsageError
from labtool.model.spec import kind_config, names
from labtool.model.spec.kind_translation import scalars


def error(source: str, values: dict[str, Any]) -> UsageError:
    """Return the error for a k3d file. It names the fields that the command does not cover."""
    fields = {".".join(k): v for k, v in scalars(values) if k[0] not in {"kind", "apiVersion"}}

    def take(key: str, pattern: str) -> list[str]:
        """Remove the matching values of a field, and return the pattern's group in each."""
        taken = []
        for name in list(fields):
            if not re.fullmatch(key, name):
                continue
            match = re.fullmatch(pattern, str(fields[name]), re.ASCII)
            if not match:
                continue
            value = fields.pop(name)
            if value:
                taken.append(match[1])
        return taken

    servers = take("servers", "([1-9])") or ["1"]
    agents = take("agents", r"(\d\d?)") or ["0"]
    command = ["labtool", "create", kind_config.topology_name(int(servers[0]), int(agents[0]))]
    for name in take(r"(metadata\.)?name", r"([a-zA-Z0-9][\w.-]*)"):
        command += ["--name", names.suggestion(name)]
    for version in take("image", r".*k3s:(v1\.\d+)\b.*"):
        command += ["--kubernetes", kind_config.nearest_version(version)]
    settings = {
        "api_port": take(r"kubeAPI\.hostPort", r"(\d+)"),
        "ports": take(r"ports\.\d+\.port", r"(?:[\d.]{7,}:)?(\d+:\d+(?:/(?:tcp|udp))?)"),
        "mounts": take(r"volumes\.\d+\.volume", r"([/.~][^\s:,$]*:/[^\s:,]+(?::r[ow])?)"),
    }
    for field, items in settings.items():
        if items:
            command += ["--set", f"{field}={','.join(items)}"]
    omitted = dict.fromkeys(re.sub(r"\.\d+\.(port|volume)$|\.\d+\b", "", name) for name in fields)
    return UsageError(
        f"{source} is a k3d configuration, and a lab does not run k3s",
        cause=f"this command has no equivalent of {', '.join(omitted)}" if omitted else "",
        next_step=shlex.join(command),
    )
