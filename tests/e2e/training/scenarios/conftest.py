"""The lab of the scenarios that need a virtual machine."""

from __future__ import annotations

import pytest


@pytest.fixture(scope="module")
def vm_worker_lab(labs):
    options = ("--vm", "worker", "--addon", "gvisor")
    lab = labs.create("1-master-1-worker", "sandbox", *options, timeout=2400)
    yield lab
    lab.delete()
