"""Tests build time estimates."""

from __future__ import annotations

import pytest

from labtool.model.spec.versions import Versions
from labtool.provision.artifacts.binaries import build_time
from labtool.provision.artifacts.binaries.build_time import BuildTime
from labtool.provision.artifacts.binaries.parts import parts


def test_build_estimate_doubles_on_host_half_as_fast(
    monkeypatch: pytest.MonkeyPatch, versions: Versions
) -> None:
    todo = parts(versions)
    monkeypatch.setattr(build_time, "_benchmark", lambda: 0.1)
    quick = BuildTime().estimate(todo)
    monkeypatch.setattr(build_time, "_benchmark", lambda: 0.2)
    assert BuildTime().estimate(todo) == pytest.approx(2 * quick)


def test_build_estimate_is_corrected_by_long_builds_only(versions: Versions) -> None:
    by_name = {part.name: part for part in parts(versions)}
    times = BuildTime()
    before = times.estimate([by_name["kubernetes"]])
    times.record(by_name["pause"], 60)
    assert times.estimate([by_name["kubernetes"]]) == before
    times.record(by_name["flannel"], 3 * by_name["flannel"].seconds)
    assert times.estimate([by_name["kubernetes"]]) == pytest.approx(
        3 * by_name["kubernetes"].seconds, rel=0.5
    )
