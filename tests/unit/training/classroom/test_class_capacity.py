"""The memory and inotify limits that a class needs on its host."""

from __future__ import annotations

from dataclasses import replace
from unittest.mock import Mock

import pytest

from labtool.console import Console
from labtool.errors import PreflightError
from labtool.model.spec import lab_yaml
from labtool.preflight.findings import Level
from labtool.provision.host.engine import EngineFacts, PingResult
from labtool.training.classroom import capacity
from tests.helpers.plans import HOST, plan


def test_class_memory_check_counts_every_lab_and_says_how_many_fit():
    assert capacity.check_memory(5, 500, 4000).level is Level.OK
    finding = capacity.check_memory(6, 500, 4000)
    assert finding.level is Level.FAIL
    assert "4800 MiB needed" in finding.what
    assert "room for 5 more" in finding.advice


def test_class_that_lacks_memory_changes_no_host_setting(monkeypatch):
    daemon = Mock(is_local=True, root_dir="/", owners=(), stopped=())
    monkeypatch.setattr(capacity, "engine", Mock(facts=lambda: daemon))
    monkeypatch.setattr(capacity.host_facts, "gather", lambda: replace(HOST, inotify_instances=128))
    monkeypatch.setattr(capacity.inspection, "apply_fixes", fixes := Mock())
    with pytest.raises(PreflightError, match="40 x 1860 MiB"):
        capacity.require(lab_yaml.build({"topology": "3-master"}), 40, 40, Console())
    fixes.assert_not_called()


def test_class_start_raises_the_inotify_limit_for_all_labs_together(monkeypatch):
    daemon = EngineFacts("", PingResult.READY)
    monkeypatch.setattr(capacity, "engine", Mock(require_supported=lambda: daemon))
    monkeypatch.setattr(capacity.host_facts, "gather", lambda: replace(HOST, inotify_instances=128))
    monkeypatch.setattr(capacity.inspection, "apply_fixes", fixes := Mock(return_value=[]))
    for count in (1, 12):
        capacity.restore_limits([plan("1-node")] * count, Console())
    commands = [[f.fix[-1] for f in call.args[0] if f.fix] for call in fixes.call_args_list]
    assert commands == [[], ["fs.inotify.max_user_instances=1024"]]
