"""Tests three-way merges and the parser for encryption configurations."""

import base64

import pytest
import yaml
from hypothesis import given, settings
from hypothesis import strategies as st

from labtool.model import merge
from labtool.model.pki import encryption
from labtool.model.pki.kubeconfigs import compose_kubeconfig
from tests.helpers.checkout import ROOT

POD = """\
kind: Pod
spec:
  containers:
  - name: api
    image: api:1
    command:
    - api
    - --a=1
    - --b=1
"""
SECRET = base64.b64encode(b"k" * 32).decode()
CONFIG = f"""\
resources:
- resources:
  - '*.*'
  - configmaps
  providers:
  - aescbc:
      keys:
      - name: mine
        secret: {SECRET}
"""
KEY = encryption.Key("aescbc", "mine", SECRET)
QUICK = settings(derandomize=True, max_examples=60, deadline=None)


def merged(base, edited, new):
    content, conflict = merge.file("/f", base.encode(), edited.encode(), new.encode(), keep=True)
    return content.decode(), conflict


@QUICK
@given(st.lists(st.sampled_from(["same", "user", "labtool"]), min_size=1, max_size=12))
def test_drift_merge_keeps_all_edits_to_different_lines(editors):
    def text(*who):
        return "".join(f"{n} {e if e in who else ''}\n" for n, e in enumerate(editors))

    assert merged(text(), text("user"), text("labtool")) == (text("user", "labtool"), False)


@pytest.mark.parametrize(
    "save",
    [
        str,
        lambda text: "\ufeff" + text.replace("\n", "\r\n"),
        lambda text: yaml.safe_dump(yaml.safe_load(text), indent=4),
    ],
)
def test_drift_merge_keeps_added_flag_in_reformatted_manifest(save):
    new = POD.replace("api:1", "api:2").replace("--b=1", "--b=2")
    text, conflict = merged(POD, save(POD + "    - --v=4\n"), new)
    assert (yaml.safe_load(text), conflict) == (yaml.safe_load(new + "    - --v=4\n"), False)


def test_drift_merge_parses_manifests_like_kubectl():
    assert merge.documents("kind: A\nenum: [=, 2026-01-01]")[0]["enum"] == ["=", "2026-01-01"]
    manifests = list(ROOT.glob("tests/golden/**/addons/**/*.yaml"))
    assert manifests
    assert [path for path in manifests if not merge.documents(path.read_bytes())] == []


def test_drift_merge_conflict_loses_only_the_conflicting_value():
    edited = "# mine\n" + POD.replace("=1", "=mine")
    text, conflict = merged(POD, edited, POD.replace("--b=1", "--b=2"))
    assert (text, conflict) == (edited.replace("--b=mine", "--b=2"), True)


def test_drift_repair_keeps_added_kubeconfig_entries_and_restores_the_context():
    ours = compose_kubeconfig(b"ca", "https://api", {"token": "a"}, "default-auth")
    config = yaml.safe_load(ours)
    config["users"].append({"name": "dev", "user": {"token": "b"}})
    edited = yaml.safe_dump(config | {"current-context": "dev"}).encode()
    content, lost = merge.file("/etc/kubernetes/admin.conf", None, edited, ours, keep=False)
    assert (yaml.safe_load(content), lost) == (config, True)


def test_drift_repair_never_overwrites_a_file_with_an_unknown_encryption_key():
    edited = CONFIG.encode()
    assert merge.file(encryption.PATH, b"", edited, b"resources: []", keep=False) == (edited, False)


@QUICK
@given(st.binary(max_size=30))
def test_encryption_keys_are_parsed_from_damaged_file(garbage):
    config = encryption.parse(CONFIG.encode() + b"#\n" + garbage)
    assert KEY in config.keys
    assert "configmaps" in config.resources


def test_encryption_key_of_invalid_length_is_ignored():
    assert not encryption.parse(CONFIG.replace(SECRET, "c2hvcnQ=").encode()).keys


def test_retained_encryption_keys_persist_and_wildcard_resources_sort_last(tmp_path):
    assert encryption.retain(tmp_path, "own", [encryption.parse(CONFIG.encode())], KEY) == [KEY]
    assert encryption.retain(tmp_path, "own", [], None) == []
    assert encryption.load(tmp_path) == encryption.Config((KEY,), ("configmaps", "*.*"), KEY)
