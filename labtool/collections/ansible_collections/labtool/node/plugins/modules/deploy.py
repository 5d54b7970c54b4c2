#!/usr/bin/python
# Copyright: the labtool authors
# SPDX-License-Identifier: Apache-2.0
"""The node's half of labtool.node.deploy: files, then units, in one call.

It takes its arguments by the marker that Ansible replaces, and not by AnsibleModule, whose
imports cost five times what is done here: thirty runs of it make a three-master lab.
"""

from __future__ import annotations

import base64
import hashlib
import json
import os
import re
import subprocess
import sys
import time
import zlib
from pathlib import Path
from typing import Any, NoReturn

ARGUMENTS = r"""<<INCLUDE_ANSIBLE_MODULE_JSON_ARGS>>"""

DOCUMENTATION = """
module: deploy
short_description: Render a role's templates and write them to a node in one call
description:
  - Renders C(templates/<role>/) on the controller. A template's relative path is its path on the
    node. Files that differ are written atomically.
  - Removes files that the role no longer renders, unless another role also writes them.
  - Backs up manually edited files in C(/var/lib/labtool/backups) before overwriting them. If the
    variable C(keep_edits) is true, merges the edits instead.
  - With C(--diff), shows the changes to files that contain no secrets.
author: the labtool authors
options:
  role: {description: "directory in templates/", type: str}
  reads:
    description: other roles whose variables and rendered C(files[path]) the templates can use
    type: list
    elements: str
    default: []
  pki: {description: "also write this node's keys and certificates", type: bool, default: false}
  modes: {description: "file modes by path prefix, such as 0600", type: dict, default: {}}
  user_files:
    description: files that are never overwritten after a user has edited them
    aliases: [people]
    type: list
    elements: str
    default: []
  absent: {description: "paths to remove", type: list, elements: str, default: []}
  watch:
    description:
      - The role's systemd units, each with the path prefixes of the files that it reads at startup.
      - The module returns them in C(stale_units) until they restart, so a handler that was
        interrupted runs again in the next play.
    type: dict
    default: {}
  units:
    description:
      - systemd units that the module itself enables, starts and restarts, which saves a task.
      - Each has C(name), C(restart_on) (path prefixes) and C(wait_for) (a path that must appear).
      - C(reloads) reloads instead of restarting. C(adopts) waits for a kubelet to sync its pods.
    type: list
    elements: dict
    default: []
  first:
    description: commands to run before the role's first deployment
    type: list
    elements: list
    default: []
  commands:
    description:
      - Commands (C(argv)) to run if a file with the prefix C(when_changed) changes.
      - C(before) runs one before the files are replaced, which a handler cannot do.
      - C(takes_files) appends the changed paths. C(unless_merged) skips it if all edits are kept.
    type: list
    elements: dict
    default: []
  name: {description: "set by the action plugin", type: str}
  payload: {description: "set by the action plugin", type: str}
  backups: {description: "set by the action plugin; the backup directory", type: str}
  merged: {description: "set by the action plugin; merge results by path", type: dict}
  keep_edits: {description: "set by the action plugin; merge manual edits", type: bool}
  keep_changed: {description: "set by the action plugin; skip edited or deleted files", type: bool}
"""

EXAMPLES = """
- name: Write the kubelet configuration
  labtool.node.deploy:
    role: kubelet
    watch:
      kubelet.service: [/etc/systemd/system/kubelet.service, /var/lib/kubelet/config.yaml]
  register: _kubelet_files
  notify: Restart the kubelet
"""

RETURN = """
changed_paths:
  description: the files that were written or removed
  type: list
  returned: always
changed_units:
  description: the units that were enabled, started or restarted
  type: list
  returned: always
stale_units:
  description: the watched units that still run with outdated files
  type: list
  returned: if there are watched units
overwritten:
  description: the backup path of each file that lost a manual edit
  type: dict
  returned: if an edit was lost
"""

UNITS = Path("/etc/systemd/system")
WAIT_SECONDS = 60
RECORDS = Path("/var/lib/labtool")
# What API servers show to kubelets; on masters alone.
CLIENT = Path("/etc/kubernetes/pki/apiserver-kubelet-client")
KUBELET_FLAGS = Path("/var/lib/kubelet/kubeadm-flags.env")
ADOPT_SECONDS = 20
MANIFESTS = Path("/etc/kubernetes/manifests")
CGROUPS = Path("/sys/fs/cgroup")
PROC = Path("/proc")
RETIRE_SECONDS = 20
# Even a repair keeps the credentials and keys that users add to these files.
ALWAYS_MERGED = ("admin.conf", "/encryption-config.yaml")


def write(row: dict[str, Any], *, check_mode: bool) -> bool:
    """Make one file as it must be; return whether it was not."""
    path = Path(row["path"])
    if left_alone(row, path):
        return False
    if row["link"]:
        return link(path, row["link"], check_mode=check_mode)
    content = base64.b64decode(row["content"])
    if same(path, content, row["mode"]):
        return False
    if not check_mode:
        replace(path, content, row["mode"])
    return True


def left_alone(row: dict[str, Any], path: Path) -> bool:
    """Whether what is there belongs to the program that changes it from now on.

    A link becomes ours again when what it would point to is yet to be written: something
    newer for that program to begin with.
    """
    if not row["once"] or not os.path.lexists(path):
        return False
    return not row["link"] or Path(row["link"]).exists()


def difference(row: dict[str, Any]) -> dict[str, str]:
    """What `--diff` shows of a file that is about to change."""
    path = Path(row["path"])
    before = path.read_text("utf-8", "replace") if path.is_file() else ""
    after = base64.b64decode(row["content"]).decode("utf-8", "replace")
    header = {"before_header": row["path"], "after_header": row["path"]}
    return {**header, "before": before, "after": after}


def link(path: Path, target: str, *, check_mode: bool) -> bool:
    """Make a symbolic link as it must be; return whether it was not."""
    if path.is_symlink() and path.readlink() == Path(target):
        return False
    if not check_mode:
        path.parent.mkdir(parents=True, exist_ok=True)
        path.unlink(missing_ok=True)
        path.symlink_to(target)
    return True


def same(path: Path, content: bytes, mode: int) -> bool:
    """Whether a file already has this content, mode and owner."""
    try:
        stat = path.lstat()
        if (stat.st_mode & 0o7777) != mode or stat.st_uid != os.geteuid() or path.is_symlink():
            return False
        return path.read_bytes() == content
    except OSError:
        return False


def replace(path: Path, content: bytes, mode: int) -> None:
    """Write beside and rename: a watcher never sees half a file."""
    path.parent.mkdir(parents=True, exist_ok=True)
    # A leading dot: the kubelet passes over hidden files in its manifest folder.
    partial = path.with_name(f".labtool-{path.name}")
    partial.unlink(missing_ok=True)  # of a run that was interrupted
    try:
        partial.touch(mode=0o600, exist_ok=False)
        partial.write_bytes(content)
        partial.chmod(mode)
        partial.replace(path)
    except BaseException:
        partial.unlink(missing_ok=True)
        raise


def remove(path: Path, *, check_mode: bool) -> bool:
    """Make sure that a path does not exist; return whether it did."""
    if not os.path.lexists(path):
        return False
    if not check_mode:
        if path.is_dir() and not path.is_symlink():
            import shutil  # noqa: PLC0415 - as few imports as can be; a folder is rare

            shutil.rmtree(path)
        else:
            path.unlink()
    return True


def below(paths: list[str], prefixes: list[str]) -> bool:
    """Whether any path starts with any of the prefixes."""
    return any(path.startswith(tuple(prefixes)) for path in paths)


def kept(row: dict[str, Any]) -> dict[str, Any]:
    """What a record says of one file."""
    digest = hashlib.sha256(base64.b64decode(row["content"])).hexdigest()
    return {**{k: row[k] for k in ("path", "mode", "link", "once")}, "sha256": digest}


def last_record(name: str) -> dict[str, Any]:
    """The record of a role's last completed run."""
    try:
        return dict(json.loads((RECORDS / f"{name}.json").read_text(encoding="utf-8")))
    except (OSError, ValueError):
        return {"files": []}


def last_written(name: str) -> list[dict[str, Any]]:
    """What the last finished run noted of its files."""
    return list(last_record(name)["files"])


def unfinished(rows: list[dict[str, Any]], last: list[dict[str, Any]]) -> list[str]:
    """The files that no finished run has written like this.

    A run that was interrupted may have written a file and not restarted its unit; the
    next one finds the file in order and must restart the unit all the same.
    """
    known = {row["path"]: row for row in last}
    return [r["path"] for r in rows if not kept(r).items() <= known.get(r["path"], {}).items()]


def no_longer_written(
    name: str, rows: list[dict[str, Any]], last: list[dict[str, Any]]
) -> list[str]:
    """The files of the last run that this one has none of.

    But for those of other programs, and of other roles: a machine's keys may have been written
    with a role's files, and are those of the role pki all the same.
    """
    wanted = {row["path"] for row in rows}
    gone = [row["path"] for row in last if row["path"] not in wanted and not row["once"]]
    others = [path.stem for path in RECORDS.glob("*.json") if path.stem != name] if gone else []
    theirs = {row["path"] for other in others for row in last_written(other)}
    return [path for path in gone if path not in theirs]


def keep_owners(rows: list[dict[str, Any]]) -> None:
    """Keep what a machine's owner has where our files come; labtool.node.reset puts it back.

    Ours are noted before one is written: after an interruption they would be taken for the owner's.
    """
    noted = RECORDS / "files"
    if not (RECORDS / "lab").exists():  # a container, which has no owner
        return
    known = noted.read_text(encoding="utf-8").splitlines() if noted.exists() else []
    known += [row["path"] for path in RECORDS.glob("*.json") for row in last_written(path.stem)]
    new = [row["path"] for row in rows if not row["once"] and row["path"] not in known]
    for path in (path for path in new if os.path.lexists(path)):
        import shutil  # noqa: PLC0415 - as few imports as can be; such a file is rare

        place = RECORDS / "kept" / path.lstrip("/")
        place.parent.mkdir(parents=True, exist_ok=True)
        shutil.move(path, place)
    if new:
        with noted.open("a", encoding="utf-8") as file:
            file.write("".join(f"{path}\n" for path in new))


def changed_since(row: dict[str, Any]) -> bool:
    """Whether a file that the last run wrote was changed or removed by somebody."""
    if row["once"] or row["link"]:
        return False
    try:
        return hashlib.sha256(Path(row["path"]).read_bytes()).hexdigest() != row["sha256"]
    except OSError:
        return True


def back_up(path: Path, directory: str) -> str:
    """Copy a file into the backup directory; a directory in its place is moved there."""
    import shutil  # noqa: PLC0415 - edits are rare, and imports are slow

    Path(directory).mkdir(mode=0o700, parents=True, exist_ok=True)
    target = Path(f"{directory}{path}")
    target.parent.mkdir(parents=True, exist_ok=True)
    if path.is_file():
        shutil.copy2(path, target)
    else:
        shutil.move(path, target)
    return str(target)


def damaged_pem(row: dict[str, Any]) -> bool:
    """Whether a key or certificate file is no longer PEM, and so not an edit worth keeping."""
    pem = base64.b64decode(row["content"]).startswith(b"-----BEGIN")
    return pem and b"-----END" not in Path(row["path"]).read_bytes()


class Edits:
    """Decides what happens to a role's manually edited files (docs/manual-changes.md).

    Attributes:
        rows: the files to write.
        records: what to record. This is the rendered file, so that an edit remains a difference.
        unmerged: the files that the controller must merge first; nodes have no YAML parser.
        lost: the paths that lose an edit if they are written or removed.
        preserved: the paths whose edits were all merged.
    """

    def __init__(
        self, wanted: dict[str, Any], rows: list[dict[str, Any]], last: list[dict[str, Any]]
    ) -> None:
        self._wanted = wanted
        self.rows: list[dict[str, Any]] = []
        self.records: list[dict[str, Any]] = []
        self.unmerged: dict[str, dict[str, str | None]] = {}
        self.preserved: set[str] = set()
        edited = {row["path"]: row for row in last if changed_since(row)}
        self.lost = {path for path in edited if os.path.lexists(path)}
        for path, old in edited.items():
            users = path in wanted.get("user_files", []) and Path(path).exists()
            if users or wanted.get("keep_changed"):
                self.records.append({**old, "people": users})
        skipped = {row["path"] for row in self.records}
        for row in (row for row in rows if row["path"] not in skipped):
            self._add(row, edited.get(row["path"]))

    def _add(self, row: dict[str, Any], old: dict[str, Any] | None) -> None:
        path, keep = row["path"], self._wanted.get("keep_edits")
        # The content is the base of later merges. Private keys are never merged.
        entry = kept(row) | ({} if self._wanted["name"] == "pki" else {"content": row["content"]})
        self.records.append(entry)
        if not old or not Path(path).is_file() or damaged_pem(row):
            self.rows.append(row)
        elif keep and entry["sha256"] == old["sha256"]:
            entry.update(old)
        elif not changed_since(entry):
            self.lost.discard(path)
            self.rows.append(row)
        elif result := self._wanted.get("merged", {}).get(path):
            self.rows.append(row | {"content": result["content"]})
            if not keep:
                entry["accepted"] = kept(self.rows[-1])["sha256"]
            if not result["conflict"]:
                self.lost.discard(path)
                self.preserved.add(path)
        elif keep or path.endswith(ALWAYS_MERGED):
            content = base64.b64encode(Path(path).read_bytes()).decode()
            self.unmerged[path] = {"base": old.get("content"), "edited": content}
        else:
            self.rows.append(row)

    def back_up(self, paths: list[str]) -> dict[str, str]:
        """Back up the edited files among these; return the backups of those that lose an edit."""
        edited = sorted((self.lost | self.preserved) & {*paths})
        saved = {path: back_up(Path(path), self._wanted["backups"]) for path in edited}
        return {path: backup for path, backup in saved.items() if path in self.lost}


def stale_units(name: str, watch: dict[str, list[str]], changed: list[str]) -> dict[str, str]:
    """The running units that started before their files changed, with their invocation IDs."""
    before, stale = last_record(name).get("stale", {}), {}
    for unit, prefixes in watch.items():
        if (below(changed, prefixes) or unit in before) and is_active(unit):
            invocation = run("systemctl", "show", "-P", "InvocationID", unit).stdout
            if below(changed, prefixes) or before[unit] == invocation:
                stale[unit] = invocation
    return stale


def record(name: str, files: list[dict[str, Any]], units: list[str], stale: dict[str, str]) -> None:
    """Record what was written here, for labtool.node.unchanged and `labtool diff`."""
    content = json.dumps({"files": files, "units": units, "stale": stale})
    path = RECORDS / f"{name}.json"
    if not same(path, content.encode(), 0o600):
        replace(path, content.encode(), 0o600)


def run(*argv: str) -> subprocess.CompletedProcess[str]:
    """Run a command to its end."""
    return subprocess.run(argv, capture_output=True, text=True, check=False, errors="replace")


def fail(message: str, last_log_lines: list[str]) -> NoReturn:
    """Report a failure and end the module."""
    sys.stdout.write(json.dumps({"failed": True, "msg": message, "last_log_lines": last_log_lines}))
    sys.exit(1)


def require(*argv: str) -> None:
    """Run a command that must succeed."""
    done = run(*argv)
    if done.returncode:
        fail(f"{argv[0]} failed: {(done.stdout + done.stderr)[-2000:]}", [])


def systemctl(*argv: str) -> None:
    """Run systemctl; fail with the unit's last log lines."""
    done = run("systemctl", *argv)
    if not done.returncode:
        return
    log = run("journalctl", "-u", argv[-1], "-n", "15", "--no-pager", "-o", "cat").stdout
    said = (done.stderr or done.stdout).strip()
    fail(f"systemctl {' '.join(argv)} failed: {said}", log.splitlines())


def is_active(unit: str) -> bool:
    """Whether a unit runs, or is about to.

    `systemctl show` would read all properties, whichever it is asked for: see `is_enabled`.
    """
    return run("systemctl", "is-active", unit).stdout.strip() in {"active", "activating"}


def is_enabled(unit: str) -> bool:
    """Whether a unit starts at boot, by its links.

    systemd keeps the first answer that it gave while it has the unit loaded, and
    `enable --no-reload` doesn't change that (core/unit.c, unit_get_unit_file_state).
    """
    return any(UNITS.glob(f"*.wants/{unit}"))


def ensure(unit: dict[str, Any], changed: list[str], *, check_mode: bool) -> bool:
    """Enable and start a unit, or restart it where its files changed."""
    name = unit["name"]
    active, enabled = is_active(name), is_enabled(name)
    restart = active and below(changed, unit.get("restart_on", []))
    if active and enabled and not restart:
        return False
    if not check_mode:
        if not enabled:
            # Its file has been read already, and each reading is a tenth of a second. Of one that
            # runs, somebody may have asked whether it is enabled.
            systemctl("enable", "-q", *([] if active else ["--no-reload"]), name)
        if not active or restart:
            # What a unit's own files say holds from its next start on.
            reloads = unit.get("reloads") and not below(changed, [str(UNITS / name)])
            again = "reload-or-restart" if reloads else "restart"
            systemctl(again if restart else "start", name)
        wait(unit)
        if restart and unit.get("adopts"):
            wait_for_pods()
    return True


def wait(unit: dict[str, Any]) -> None:
    """Wait for the path that shows that the unit is ready, such as a socket."""
    path = Path(unit.get("wait_for") or "/")
    deadline = time.monotonic() + WAIT_SECONDS
    while not path.exists():
        if time.monotonic() > deadline:
            fail(f"{unit['name']} did not create {path} within {WAIT_SECONDS} s", [])
        time.sleep(0.05)


def wait_for_pods() -> None:
    """Wait until a restarted kubelet has heard from the API which pods are its own.

    If a static pod's manifest changes before that, it fails to end the old pod, and tries again
    after the two minutes in which it waits for that pod's volumes (kubelet.go, deletePod;
    volume_manager.go, podAttachAndMountTimeout). Where no API answers it hears nothing.
    """
    certificate, key = CLIENT.with_suffix(".crt"), CLIENT.with_suffix(".key")
    deadline = time.monotonic() + ADOPT_SECONDS
    while certificate.exists() and not knows_pods(certificate, key):
        if time.monotonic() > deadline:
            return
        time.sleep(0.2)


def pods_url() -> str:
    """The URL of the local kubelet's pod list."""
    flags = KUBELET_FLAGS.read_text("utf-8", "replace") if KUBELET_FLAGS.is_file() else ""
    ports = re.findall(r"--port[= ](\d+)", flags)
    return f"https://localhost:{ports[-1] if ports else 10250}/pods"


def knows_pods(certificate: Path, key: Path) -> bool:
    """Whether the kubelet lists a pod that the API told it of."""
    import ssl  # noqa: PLC0415 - as few imports as can be; a restart is rare
    import urllib.request  # noqa: PLC0415 - as above

    context = ssl._create_unverified_context()  # noqa: S323, SLF001 - on loopback
    context.load_cert_chain(certificate, key)
    # Never through a proxy that the machine's /etc/environment names.
    ways = [urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=context)]
    try:
        with urllib.request.build_opener(*ways).open(pods_url(), timeout=5) as answer:
            pods = json.load(answer)["items"] or []
    except (OSError, ValueError):
        return False
    source = "kubernetes.io/config.source"
    return any(pod["metadata"].get("annotations", {}).get(source) == "api" for pod in pods)


def retire(manifests: list[Path]) -> bool:
    """Have the kubelet be done with static pods before it is given others of their names.

    It would see that a pod of this name still runs, and look again only after 10 to 15 s (kubelet,
    pod_workers.go, allowPodStart). The last thing that it does for a pod is to remove its control
    group (kubelet.go, SyncTerminatedPod).

    Returns:
        Whether the kubelet was stopped for it, and has to be started.
    """
    names = [path.stem for path in manifests if path.exists()]
    certificate, key = CLIENT.with_suffix(".crt"), CLIENT.with_suffix(".key")
    if names and certificate.exists() and not knows_pods(certificate, key):
        end_without_kubelet(names)
        return True
    groups = [group for name in names for group in pod_groups(name)]
    for path in manifests:
        path.unlink(missing_ok=True)
    if not groups:
        return False
    of = ["--name", f"^({'|'.join(names)})$", "--label", "io.kubernetes.pod.namespace=kube-system"]
    # Requests under way are answered by then; watches would be waited for much longer.
    run("crictl", "stop", "-t", "3", *run("crictl", "ps", "-q", *of).stdout.split())
    deadline = time.monotonic() + RETIRE_SECONDS
    while any(group.exists() for group in groups) and time.monotonic() < deadline:
        time.sleep(0.05)
    time.sleep(0.1)  # then it notes that it is done
    return False


def end_without_kubelet(names: list[str]) -> None:
    """End static pods of a kubelet that has never heard from the API, and stop it.

    Until then it ends no pod (kubelet.go, deletePod), and starts none that has the name of another.
    Where the API is what a wrong flag keeps from starting, that would be for ever.
    """
    systemctl("stop", "kubelet.service")
    of = ["--namespace", "kube-system", "--name", f"^({'|'.join(names)})-"]
    if pods := run("crictl", "pods", "-q", *of).stdout.split():
        run("crictl", "rmp", "-f", *pods)


def pod_groups(program: str) -> list[Path]:
    """The control groups of the pods in which a program runs."""
    found = []
    for pid in run("pidof", program).stdout.split():
        try:
            lines = (PROC / pid / "cgroup").read_text(encoding="ascii").splitlines()
        except OSError:  # it has just ended
            continue
        pods = {line.partition(":/")[2].rpartition("/")[0] for line in lines if "kubepods" in line}
        found += [
            p for pod in pods for p in (CGROUPS / pod, *CGROUPS.glob(f"*/{pod}")) if p.exists()
        ]
    return found


def follow(
    changed: list[str], commands: list[dict[str, Any]], *, before: bool, check_mode: bool
) -> None:
    """Run the commands that go with these files, before they change or afterwards."""
    for command in commands:
        mine = [path for path in dict.fromkeys(changed) if path.startswith(command["when_changed"])]
        files = []
        if command.get("takes_files"):
            files = mine = [path for path in mine if Path(path).exists()]
        if mine and command.get("before", False) == before and not check_mode:
            require(*command["argv"], *files)


def differences(rows: list[dict[str, Any]]) -> list[dict[str, str]]:
    """Of all files that are about to change, but for those that may hold a secret."""
    public = [row for row in rows if row["public"] and not row["link"]]
    return [difference(row) for row in public if write(row, check_mode=True)]


def prepare(wanted: dict[str, Any], edits: Edits, gone: list[str]) -> tuple[dict[str, str], bool]:
    """Get ready to replace deployed files; return the backups and whether the kubelet stopped."""
    replaced = [row["path"] for row in edits.rows if write(row, check_mode=True)]
    for command in wanted["commands"]:
        exempt = edits.preserved if command.get("unless_merged") else set()
        follow([p for p in replaced if p not in exempt], [command], before=True, check_mode=False)
    overwritten = edits.back_up([*replaced, *gone])
    return overwritten, retire([Path(p) for p in replaced if Path(p).parent == MANIFESTS])


def deploy(wanted: dict[str, Any], *, check_mode: bool, diff: bool = False) -> dict[str, Any]:
    """Do all that the arguments ask for, in their order; return the report."""
    name, watch = wanted["name"], wanted.get("watch", {})
    last = last_written(name)
    edits = Edits(wanted, json.loads(zlib.decompress(base64.b64decode(wanted["payload"]))), last)
    if edits.unmerged:
        return {"changed": False, "unmerged": edits.unmerged}
    rows, stopped = edits.rows, False
    report: dict[str, Any] = {"diff": differences(rows)} if diff else {}
    gone = [*wanted["absent"], *no_longer_written(name, edits.records, last)]
    if not check_mode:
        for argv in [] if last else wanted["first"]:
            require(*argv)
        if last:
            overwritten, stopped = prepare(wanted, edits, gone)
            report |= {"overwritten": overwritten} if overwritten else {}
        keep_owners(rows)
    changed = [row["path"] for row in rows if write(row, check_mode=check_mode)]
    changed += [path for path in gone if remove(Path(path), check_mode=check_mode)]
    pending = unfinished(rows, last) + changed
    if below(pending, ["/etc/systemd/system/"]) and not check_mode:
        systemctl("daemon-reload")
    follow(pending, wanted["commands"], before=False, check_mode=check_mode)
    if stopped:
        systemctl("start", "kubelet.service")
    stale = stale_units(name, watch, pending)
    moved = [u["name"] for u in wanted["units"] if ensure(u, pending, check_mode=check_mode)]
    if not check_mode:
        units = dict.fromkeys([*(unit["name"] for unit in wanted["units"]), *watch])
        record(name, edits.records, list(units), stale)
    report |= {"stale_units": list(stale)} if watch else {}
    report |= {"changed_paths": changed, "changed_units": moved}
    return {"changed": bool(changed or moved or stale), **report}


def main() -> None:
    """Read the arguments, act, report."""
    arguments = json.loads(ARGUMENTS)
    check_mode, diff = (bool(arguments[f"_ansible_{name}"]) for name in ("check_mode", "diff"))
    report = deploy(arguments, check_mode=check_mode, diff=diff)
    sys.stdout.write(json.dumps(report))


if __name__ == "__main__":
    main()
