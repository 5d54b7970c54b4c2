"""The default namespace of a lab's context, as `labtool kubectl` and `trace` use it."""

from __future__ import annotations

import os

import pytest

from labtool.cli.commands.kubectl import _subcommand
from labtool.model import pki
from labtool.model.kubeconfig import namespace, user_config
from labtool.model.kubeconfig.namespace import default_namespace
from labtool.model.plan import api_urls
from labtool.model.state import lab
from tests.helpers.plans import plan

CONTEXT = "labtool-blue"


def config(value):
    return f"# mine\ncontexts:\n- name: {CONTEXT}\n  context:\n    namespace: {value}\n"


@pytest.fixture
def admin(tmp_path, monkeypatch):
    """The lab's kubeconfig. KUBECONFIG lists the files `a` and `b`, which do not exist."""
    monkeypatch.setenv("KUBECONFIG", os.pathsep.join(["", f"{tmp_path}/a", f"{tmp_path}/b"]))
    planned = plan("1-node", name="blue")
    pki.write_admin_kubeconfig(
        pki.Store(lab.save(planned) / "pki"), "blue", api_urls.api_server(planned)
    )
    return lab.kubeconfig(planned)


@pytest.mark.parametrize(
    ("first", "expected"),
    [("", "second"), (config("007"), "007"), (config("null"), "default"), (config(""), "default")],
)
@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_first_file_with_the_context_sets_the_namespace(admin, tmp_path, first, expected, encoding):
    (tmp_path / "a").write_text(first, encoding=encoding, newline="\r\n")
    (tmp_path / "b").write_text(config("second"))
    assert default_namespace(admin, CONTEXT, pytest.fail) == expected


def test_invalid_kubeconfig_is_skipped_with_a_warning(admin, tmp_path):
    (tmp_path / "a").write_text(config("["))
    warnings = []
    assert default_namespace(admin, CONTEXT, warnings.append) == "default"
    assert str(tmp_path / "a") in warnings[0]


def test_kubectl_gets_the_namespace_without_a_change_to_the_labs_kubeconfig(admin, tmp_path):
    before = admin.read_bytes()
    assert namespace.search_path(admin, CONTEXT, pytest.fail) == str(admin)
    (tmp_path / "b").write_text(config("shop"))
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("KUBECONFIG", namespace.search_path(admin, CONTEXT, pytest.fail))
        assert default_namespace(admin, CONTEXT, pytest.fail) == "shop"
    assert admin.read_bytes() == before


@pytest.mark.parametrize("new", ["shop", "old", ""])
def test_namespace_from_kubectl_config_moves_to_the_users_kubeconfig(admin, tmp_path, new):
    (tmp_path / "b").write_text(config("old"))
    with namespace.editable(admin, CONTEXT, pytest.fail):
        assert "namespace: old" in admin.read_text()
        user_config.set_namespace(admin, CONTEXT, new)
    assert (tmp_path / "b").read_text() == config(new or '""')
    (tmp_path / "b").unlink()
    assert default_namespace(admin, CONTEXT, pytest.fail) == "default"


def test_labs_kubeconfig_keeps_the_namespace_if_no_other_file_has_the_context(admin):
    with namespace.editable(admin, CONTEXT, pytest.fail):
        user_config.set_namespace(admin, CONTEXT, "shop")
    assert default_namespace(admin, CONTEXT, pytest.fail) == "shop"


@pytest.mark.parametrize("update", [user_config.merge, user_config.refresh])
def test_updating_the_users_kubeconfig_keeps_its_namespace(admin, tmp_path, update):
    (tmp_path / "b").write_text(config("shop"))
    user_config.set_namespace(admin, CONTEXT, "other")
    update(admin, CONTEXT)
    assert default_namespace(admin, CONTEXT, pytest.fail) == "shop"


@pytest.mark.parametrize(
    ("line", "expected"),
    [
        ("config view", True),
        ("--context x -v=1 config view", True),
        ("-n config get pods", False),
        ("get configmap config", False),
        ("", False),
    ],
)
def test_kubectl_config_is_recognized_after_flags(line, expected):
    assert (_subcommand(line.split()) == "config") is expected
