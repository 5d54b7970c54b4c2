# Copyright: the labtool authors
# SPDX-License-Identifier: Apache-2.0
"""The main logic of the Ansible module labtool.node.deploy, which installs a role on a node.

It writes the role's rendered files, runs the commands that depend on them, and then starts or
restarts the systemd units. A `Row` is a dict that describes one file (see files.py), and the
"record" lists what the previous run deployed (see records.py).
"""

from __future__ import annotations

import base64
import json
import zlib
from pathlib import Path
from typing import Any

from ansible_collections.labtool.node.plugins.module_utils.deployment import (
    commands,
    comments,
    files,
    records,
    static_pods,
    systemd,
)
from ansible_collections.labtool.node.plugins.module_utils.deployment.edits import Edits
from ansible_collections.labtool.node.plugins.module_utils.deployment.files import Row


def deploy(arguments: dict[str, Any], *, check_mode: bool, diff: bool = False) -> dict[str, Any]:
    """Deploy one role and return the module's result."""
    record = records.load(arguments["name"])
    previous = record["files"]
    rendered = json.loads(zlib.decompress(base64.b64decode(arguments["payload"])))
    edits = Edits(arguments, comments.keep_deployed(rendered, previous), previous)
    if edits.unmerged:
        return {"changed": False, "unmerged": edits.unmerged}
    result: dict[str, Any] = {"diff": files.diffs(edits.rows)} if diff else {}
    obsolete = records.obsolete_paths(arguments["name"], edits.entries, previous)
    removed = [*arguments["absent"], *obsolete]

    kubelet_stopped = False
    if not check_mode:
        overwritten, kubelet_stopped = _prepare(arguments, edits, removed, previous)
        result |= {"overwritten": overwritten} if overwritten else {}
    changed = [row["path"] for row in edits.rows if files.write(row, check_mode=check_mode)]
    changed += [path for path in removed if files.remove(Path(path), check_mode=check_mode)]

    # Commands and units also react to the files that an interrupted run wrote.
    pending = records.unrecorded_paths(edits.rows, previous) + changed
    disabled = [unit["name"] for unit in arguments["units"] if not systemd.is_enabled(unit["name"])]
    if not check_mode:
        systemd.enable_and_reload(disabled, pending)
        for command in arguments["commands"]:
            if not command.get("before"):
                commands.run_if_changed(command, pending)
    if kubelet_stopped:
        commands.systemctl("start", "kubelet.service")
    started, stale = _record_and_start_units(
        arguments, edits.entries, pending, record["stale"], check_mode=check_mode
    )

    changed_units = list(dict.fromkeys([*disabled, *started]))
    result |= {"stale_units": stale} if arguments.get("watch") else {}
    result |= {"changed_paths": changed, "changed_units": changed_units}
    return {"changed": bool(changed or changed_units or stale), **result}


def _prepare(
    arguments: dict[str, Any], edits: Edits, removed: list[str], previous: list[Row]
) -> tuple[dict[str, str], bool]:
    """Run the steps that must precede any file change.

    Returns:
        The backup path of each file that loses an edit, and whether the kubelet was stopped.
    """
    overwritten, kubelet_stopped = {}, False
    if previous:
        replaced = [row["path"] for row in edits.rows if files.write(row, check_mode=True)]
        for command in arguments["commands"]:
            if command.get("before"):
                exempt = edits.preserved if command.get("unless_merged") else set()
                commands.run_if_changed(command, [path for path in replaced if path not in exempt])
        overwritten = edits.back_up([*replaced, *removed])
        kubelet_stopped = static_pods.stop(replaced)
    else:
        for argv in arguments["first"]:
            commands.run_or_fail(*argv)
    records.save_originals(edits.rows)
    return overwritten, kubelet_stopped


def _record_and_start_units(
    arguments: dict[str, Any],
    entries: list[Row],
    changed: list[str],
    previously_stale: dict[str, str],
    *,
    check_mode: bool,
) -> tuple[list[str], list[str]]:
    """Save the role's record, then start stopped units and restart outdated ones.

    The record comes first and lists the outstanding restarts. If a restart fails or is interrupted,
    the next run repeats it, and does not mistake the new files for manual edits.

    Returns:
        The units that were started or restarted, and the units of `watch` that need a restart.
    """
    units = [unit for unit in arguments["units"] if not unit.get("enable_only")]
    watch = arguments.get("watch", {})
    restart_on = {unit["name"]: unit["restart_on"] for unit in units if "restart_on" in unit}
    outdated = systemd.find_stale(restart_on, changed, previously_stale)
    watched_stale = systemd.find_stale(watch, changed, previously_stale)
    names = list(dict.fromkeys([*(unit["name"] for unit in units), *watch]))

    def save_record() -> None:
        if not check_mode:
            records.save(arguments["name"], entries, names, outdated | watched_stale)

    save_record()
    started = []
    for unit in units:
        name = unit["name"]
        if name not in outdated and systemd.is_active(name):
            continue
        started.append(name)
        if check_mode:
            continue
        if name in outdated:
            # An outstanding restart may be due to a unit file, which a reload does not apply.
            outstanding = previously_stale.get(name) == outdated[name]
            systemd.restart(unit, reload=systemd.can_reload(unit, changed) and not outstanding)
            del outdated[name]
            save_record()
        else:
            systemd.start(unit)
    return started, list(watched_stale)
