"""Runs upstream's conformance specs on a lab with three control-plane nodes."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.helpers.checkout import ROOT
from tests.helpers.e2e import conformance_suite
from tests.helpers.e2e.harness import Lab

pytestmark = [
    pytest.mark.e2e,
    pytest.mark.conformance,
    pytest.mark.before_lab("ha_lab"),
    pytest.mark.feature("conformance"),
    pytest.mark.release("conformance"),
]

# Twelve processes saturate two cores. Twenty are barely faster, and the load balancer then marks
# overloaded control-plane nodes as down.
PROCESSES = 12
# The number of specs that run. docs/labs/verify.md states it.
SPECS = 460


@pytest.mark.parametrize("serial", [False, True], ids=["parallel", "serial"])
def test_lab_passes_every_kubernetes_conformance_spec(serial, ha_lab: Lab, tmp_path: Path) -> None:
    """Specs that fail are retried once, alone. A spec that skips itself does not pass."""
    binaries, archive = conformance_suite.ensure_binaries(), tmp_path / "images.tar"
    conformance_suite.write_images(binaries, archive)
    ha_lab.cli.run("image", "load", ha_lab.name, str(archive), timeout=600)
    kubeconfig = ha_lab.state / "pki" / "admin.conf"
    outcomes = conformance_suite.run(binaries, kubeconfig, tmp_path, 1 if serial else PROCESSES)
    selected = [name for name in outcomes if ("[Serial]" in name) == serial]
    failed = [f"{name}: {outcomes[name]}" for name in selected if outcomes[name] != "passed"]
    assert not failed, "\n".join(failed)
    assert selected
    assert len(outcomes) == SPECS
    assert f"{SPECS} " in (ROOT / "docs/labs/verify.md").read_text(encoding="utf-8")
