"""Tests that a save and a lab from an earlier release of labtool still work."""

from __future__ import annotations

import json
from collections.abc import Iterator

import pytest

from labtool.model.spec import versions
from tests.helpers.checkout import ROOT
from tests.helpers.e2e import earlier_releases
from tests.helpers.e2e.harness import CommandLine, Lab, Labs, docker_cli, execute, until

pytestmark = [
    pytest.mark.e2e,
    pytest.mark.compatibility,
    pytest.mark.feature("labtool-0.2"),
    pytest.mark.release("variant"),
]

OLD_COMMIT = "1b655f1"
SAVE = ROOT / "tests/released/0.1-early/kept-first.labtool"
SUBNET = "172.30.0.0/24"  # fixed by the certificates in the save


@pytest.fixture
def loaded_lab(cli: CommandLine) -> Iterator[Lab]:
    """The lab loaded from the old save. Its subnet must be free."""
    networks = docker_cli("network", "ls", "-q").out.split()
    if SUBNET in docker_cli("network", "inspect", *networks).out:
        pytest.fail(f"another lab uses {SUBNET}, which this save's certificates require")
    result = cli.run("load", "--from", str(SAVE), "--yes", timeout=600)
    yield Lab(cli, "kept", (), result)
    cli.run("delete", "kept", "--yes", code=None)


def assert_user_data_intact(lab: Lab) -> None:
    """Assert that the user's objects exist and that the Deployment is available."""
    assert lab.kubectl("get", "configmap", "mine", "-o", "json").data["data"]
    assert lab.kubectl("get", "secret", "hidden", "-o", "json").data["data"]
    lab.kubectl("rollout", "status", "deployment/web", "--timeout=120s", timeout=150)


def test_save_from_an_earlier_release_loads_with_its_data(loaded_lab: Lab) -> None:
    """The save's node image can no longer be built, so loading upgrades the patch version."""
    assert "restoring onto the current" in " ".join(loaded_lab.created.err.split())
    assert_user_data_intact(loaded_lab)
    assert loaded_lab.topology["versions"]["kubernetes"] == versions.DEFAULT
    loaded_lab.verified()
    # A lab that was unhealthy when it was saved is not upgraded, and keeps its old version.
    metadata_file = loaded_lab.cli.home / "state" / "saves" / "kept" / "first" / "save.json"
    save = json.loads(metadata_file.read_text(encoding="utf-8"))
    metadata_file.write_text(json.dumps({**save, "lacks": ["something"]}), encoding="utf-8")
    loaded_lab.cli.run("load", "kept", "first", "--yes", timeout=600)
    assert loaded_lab.topology["versions"]["kubernetes"] == "v1.37.2"
    until(lambda: loaded_lab.run("start", code=None).code == 0, 120, "the lab starts")
    assert_user_data_intact(loaded_lab)
    loaded_lab.cli.run("node", "add", "kept", "worker", timeout=600)
    assert loaded_lab.ready_nodes() == {"m1", "w1"}
    loaded_lab.verified("KUBELET", "RUNTIME", "ETCD", "APISERVER")
    loaded_lab.run("upgrade", "--to", versions.DEFAULT, timeout=900)
    assert_user_data_intact(loaded_lab)


@pytest.fixture(scope="module")
def old_cli(cli: CommandLine, tmp_path_factory: pytest.TempPathFactory) -> CommandLine:
    """The old labtool with the current pinned releases, because its own can no longer be built."""
    directory = tmp_path_factory.mktemp("then")
    command = earlier_releases.install(OLD_COMMIT, directory)
    execute("rm", "-r", str(directory / "artifacts"))
    execute("cp", "-r", str(ROOT / "pins"), str(directory / "artifacts"))
    releases = {name: v.as_dict() for name, v in versions.RELEASES.items()}
    with (directory / "labtool" / "versions.py").open("a", encoding="utf-8") as code:
        code.write(
            f"\n_TODAY = {releases!r}\n"
            "RELEASES = {name: Versions(**{k: row[k] for k in Versions.__dataclass_fields__})\n"
            "            for name, row in _TODAY.items()}\n"
            f"DEFAULT = {versions.DEFAULT!r}\n"
        )
    return CommandLine(cli.home, cli.cache, command)


def test_lab_from_the_first_release_is_updated_once_and_keeps_its_edits(
    labs: Labs, old_cli: CommandLine
) -> None:
    old_lab = labs.create("1-node", "first", cli=old_cli, timeout=900)
    lab = Lab(labs.cli, old_lab.name, old_lab.create_args, old_lab.created)
    earlier_releases.edit_by_hand(lab)
    assert "host isolation" in lab.run("start", timeout=600).err
    earlier_releases.assert_edits_kept(lab)
    assert not (lab.state / "applied.yaml").exists()
    lab.cli.run("addon", "add", lab.name, "storage", timeout=900)
    assert (lab.state / "applied.yaml").exists()
    containers = lab.machines()
    lab.run("start")
    assert lab.machines() == containers
    earlier_releases.assert_edits_kept(lab)
    lab.delete()


def test_current_commands_work_on_a_lab_from_an_earlier_release(
    labs: Labs, old_cli: CommandLine
) -> None:
    old_lab = labs.create("1-node", "then", cli=old_cli, timeout=900)
    lab = Lab(labs.cli, old_lab.name, old_lab.create_args, old_lab.created)
    lab.kubectl("create", "configmap", "mine", "--from-literal=kept=yes")
    lab.verified()
    lab.create()
    assert "0 changed" in lab.create().err
    lab.run("stop")
    lab.run("start")
    lab.cli.run("create", "1-node", "--name", lab.name, "--set", "extra_args.scheduler.v=3")
    lab.cli.run("node", "add", lab.name, "worker", timeout=600)
    assert lab.ready_nodes() == {"m1", "w1"}
    lab.cli.run("node", "remove", lab.name, "w1", "--yes", timeout=600)
    lab.cli.run("certs", "renew", lab.name, timeout=600)
    lab.cli.run("etcd", "status", lab.name)
    assert "already" in lab.run("upgrade", "--to", versions.DEFAULT).err
    lab.run("save", "whole")
    lab.kubectl("delete", "configmap", "mine")
    lab.run("load", "whole", "--yes")
    assert lab.kubectl("get", "configmap", "mine", "-o", "jsonpath={.data.kept}").out == "yes"
    lab.verified()
    lab.delete()
