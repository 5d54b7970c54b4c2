"""Provides the fake node on which the collection's modules run."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.fakes.collection_node import (
    WANTS_LINK,
    FakeNode,
    apply,
    commands,
    crash_loops,
    deploy,
    kubelet,
    records,
    steps,
    systemd,
    unchanged,
    wait_static_pods,
)


@pytest.fixture
def node(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> FakeNode:
    """Make every module use a fake node, with its records in a temporary directory."""
    node = FakeNode()
    for plugin in (apply, wait_static_pods):
        monkeypatch.setattr(plugin, "AnsibleModule", lambda **_: node)
    monkeypatch.setattr(crash_loops, "POD_LOGS", tmp_path / "pods")
    monkeypatch.setattr(crash_loops, "MANIFESTS", tmp_path / "manifests")
    monkeypatch.setattr(crash_loops, "KUBELET", tmp_path)
    monkeypatch.setattr(crash_loops, "_output", lambda *argv: node.run(*argv).stdout)
    monkeypatch.setattr(apply, "admin_tls_context", lambda: None)
    monkeypatch.setattr(apply, "API_SERVER", tmp_path)
    node.masters = str(tmp_path / "no-masters.json")
    Path(node.masters).write_text('{"items": []}', encoding="ascii")
    monkeypatch.setattr(wait_static_pods, "MANIFESTS", tmp_path)
    monkeypatch.setattr(wait_static_pods, "PROC", tmp_path)
    monkeypatch.setattr(deploy, "import_steps", lambda _: steps)
    monkeypatch.setattr(kubelet, "CLIENT_CERTIFICATE", tmp_path / "client.crt")
    for plugin in (commands, unchanged):
        monkeypatch.setattr(plugin, "run", node.run)
    for plugin in (records, unchanged):
        monkeypatch.setattr(plugin, "RECORDS", tmp_path / "records")
    for plugin in (systemd, unchanged):
        monkeypatch.setattr(plugin, "UNITS", tmp_path / "units")
    monkeypatch.setattr(unchanged, "DIGEST_FILE", tmp_path / "records" / "settled")
    (tmp_path / "units" / "multi-user.target.wants").mkdir(parents=True)
    (tmp_path / WANTS_LINK).touch()
    return node
