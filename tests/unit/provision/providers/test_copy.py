"""Tests `labtool cp` with local paths, which suffices because nodes run the same scripts."""

from pathlib import Path

import pytest

from labtool.errors import LabtoolError
from labtool.provision.providers.copy import Location, copy
from tests.helpers.plans import plan


@pytest.fixture(autouse=True)
def _files(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("in/sub").mkdir(parents=True)
    Path("out").mkdir()
    Path("in/key").touch(0o600)
    Path("in/key").write_text("secret")
    Path("link").symlink_to("in/key")


def cp(*paths):
    *sources, target = (Location(None, path) for path in paths)
    copy(None, None, sources, target)


@pytest.mark.parametrize(
    ("source", "target", "result"),
    [
        ("in/key", "out", "out/key"),
        ("in/key", "new", "new"),
        ("in", "new", "new/key"),
        ("in/", "out", "out/in/key"),
        ("in/.", "out", "out/key"),
        ("in/sub/..", "out", "out/key"),
        ("link", "out", "out/link"),
    ],
)
def test_node_copy_resolves_target_like_cp_and_keeps_mode(source, target, result):
    cp(source, target)
    assert Path(result).read_text() == "secret"
    assert Path(result).stat().st_mode & 0o777 == 0o600


@pytest.mark.parametrize("name", ["-rf", "a b", "$(echo x)", "a\\nb", "ключ", "*"])
def test_node_copy_treats_special_characters_in_names_literally(name):
    Path(name).write_text("x")
    cp(name, "out")
    assert [path.name for path in Path("out").iterdir()] == [name]


@pytest.mark.parametrize(
    "paths", [("typo", "in/key"), ("out", "in/key"), ("link", "link", "in/key")]
)
def test_failed_node_copy_leaves_target_unchanged(paths):
    with pytest.raises(LabtoolError, match="cannot"):
        cp(*paths)
    assert Path("in/key").read_text() == "secret"


@pytest.mark.parametrize(
    ("typed", "parsed"),
    [
        ("m1:", "m1:/root/"),
        ("root@m2:~/a", "m2:/root/a"),
        ("m1:/a:b", "m1:/a:b"),
        ("./a:b", "./a:b"),
    ],
)
def test_cp_location_parses_node_and_local_paths(typed, parsed):
    assert str(Location.parse(plan(), typed)) == parsed
