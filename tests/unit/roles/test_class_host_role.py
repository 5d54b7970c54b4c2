"""Tests the class_host role's archive, and its bundle tasks on local hosts with a fake labtool."""

from __future__ import annotations

import json
import runpy
import sys
import tarfile
from pathlib import Path

from labtool import paths, process
from tests.helpers import pace
from tests.helpers.checkout import ROOT

PACK = runpy.run_path(str(paths.asset("roles") / "class_host/files/pack.py"))
INSTALLED = ".local/share/labtool"
# With the installed Ansible imported first, a module does not compile its own copy for each task.
RUN_MODULE = "import ansible, runpy, sys; runpy.run_path(sys.argv.pop(), run_name='__main__')"
FAKE_LABTOOL = """
echo "$1 $2" >>calls
case "$1 $2" in
"bundle create") echo "$LABTOOL_SOURCE $5" >"$3" ;;
"bundle load") [ ! -e broken ] && cp "$3" loaded ;;
esac
"""


def write_script(path: Path, text: str = "") -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(f"#!/bin/sh\n{text}\n")
    path.chmod(0o755)


def test_source_archive_is_reproducible_and_has_the_assets() -> None:
    first = PACK["pack"]().read_bytes()
    archive = PACK["pack"]()
    assert archive.read_bytes() == first
    with tarfile.open(archive) as tar:
        assert tar.getmember("labtool").mode == 0o755
        assert {
            "requirements.lock",
            "src/scenarios/secret-unreadable/scenario.yaml",
            "src/templates/node_image/root/.bashrc",
        } <= {*tar.getnames()}


def test_no_module_has_a_name_that_the_archive_and_the_wheel_take_for_a_secret() -> None:
    modules = {path.relative_to(ROOT) for path in ROOT.glob("labtool/**/*.py")}
    assert modules - set(PACK["source_files"](ROOT, ".")) == set()


def test_source_archive_omits_keys_and_untracked_files(tmp_path: Path) -> None:
    for name in ("roles/a.yml", "roles/ca.key", "roles/.venv/x", "inventory/hosts", "labtool/a.py"):
        write_script(tmp_path / name)
    expected = [Path("labtool/a.py"), Path("roles/a.yml")]
    assert PACK["source_files"](tmp_path, ".") == expected
    process.run(["sh", "-ec", "git init; git add -f roles"], cwd=tmp_path)
    write_script(tmp_path / "roles/passwords.txt")
    assert PACK["source_files"](tmp_path, ".") == expected


def test_first_host_creates_the_bundle_and_the_others_load_it_once(tmp_path: Path) -> None:
    """A host that fails does not stop the others, and the next run retries only that host."""
    hosts, bundle = {}, tmp_path / "my class.bundle"
    for name in ("first", "broken", "other"):
        home = tmp_path / name
        write_script(home / "python", f'HOME={home} exec {sys.executable} -c "{RUN_MODULE}" "$@"')
        write_script(home / INSTALLED / "labtool", FAKE_LABTOOL)
        write_script(home / INSTALLED / "venv/bin/python", "cat >/dev/null")
        hosts[name] = {"ansible_python_interpreter": str(home / "python")}
    first, broken, other = (tmp_path / name / INSTALLED for name in hosts)
    variables = {"class_host_bundle": str(bundle), "class_host_lab": {"kubernetes": "v1.99"}}
    (tmp_path / "hosts.json").write_text(json.dumps({"all": {"hosts": hosts, "vars": variables}}))
    env = process.clean_environment(
        {
            "ANSIBLE_HOME": str(tmp_path),
            "ANSIBLE_REMOTE_TMP": str(tmp_path / "tmp"),
            "ANSIBLE_ROLES_PATH": str(paths.asset("roles")),
            "LABTOOL_SOURCE": "build",
            "PATH": f"{Path(sys.executable).parent}:/usr/bin:/bin",
        }
    )
    argv = [sys.executable, "-m", "ansible", "playbook", "-clocal", "-ihosts.json", "-tbundle"]
    argv.append(str(paths.asset("playbooks") / "class_hosts.yml"))

    (broken / "broken").touch()
    result = process.run(argv, env=env, cwd=tmp_path, timeout=pace.scaled(180), check=False)
    assert result.returncode
    assert (other / "loaded").exists(), result.stdout + result.stderr
    assert bundle.read_text() == (other / "loaded").read_text() == "build --kubernetes=v1.99\n"
    assert bundle.stat().st_mode & 0o777 == 0o600
    assert not [*tmp_path.rglob("class.bundle"), *tmp_path.glob("*.partial")]

    (broken / "broken").unlink()
    process.run(argv, env=env, cwd=tmp_path, timeout=pace.scaled(180))
    assert (broken / "loaded").exists()
    assert (other / "calls").read_text() == "bundle load\n"
    assert (first / "calls").read_text() == "create --file\nbundle create\ndelete labtool-bundle\n"
