"""Runs upstream's conformance specs on a lab with three control-plane nodes."""

from __future__ import annotations

from pathlib import Path

import conformance_suite
import pytest
from harness import Lab

pytestmark = [pytest.mark.e2e, pytest.mark.conformance]

# Twelve processes saturate two cores. Twenty are barely faster, and the load balancer then marks
# overloaded control-plane nodes as down.
PROCESSES = 12


@pytest.mark.parametrize(
    ("focus", "processes", "at_least"),
    [
        # Most of the 462 specs, in about 15 minutes. Specs that time out are retried once.
        pytest.param(r"\[Conformance\]", PROCESSES, 400, id="parallel"),
        # The serial specs, in about 20 minutes.
        pytest.param(rf"\[Conformance\].*{conformance_suite.SERIAL}", 1, 25, id="serial"),
    ],
)
def test_lab_passes_every_kubernetes_conformance_spec(
    focus: str, processes: int, at_least: int, ha_lab: Lab, tmp_path: Path
) -> None:
    """Two specs are skipped, because they must pull from a registry."""
    binaries, archive = conformance_suite.ensure_binaries(), tmp_path / "images.tar"
    conformance_suite.write_images(binaries, archive)
    ha_lab.cli.run("image", "load", ha_lab.name, str(archive), timeout=600)
    kubeconfig = ha_lab.state / "pki" / "admin.conf"
    outcomes = conformance_suite.run(binaries, kubeconfig, tmp_path, focus, processes)
    failed = {name: outcome for name, outcome in outcomes.items() if outcome != "passed"}
    assert not failed, "\n".join(f"{name}: {outcome}" for name, outcome in failed.items())
    assert len(outcomes) > at_least
