"""Detects whether the Docker host can run virtual machines with KVM."""

from __future__ import annotations

import platform
import re
from pathlib import Path


def is_available(root: Path = Path("/")) -> bool:
    """Return whether the kernel offers KVM. This needs no access to /dev/kvm.

    Some sandboxes offer the device although their CPU has no virtualization extensions.
    """
    if not (root / "sys/class/misc/kvm").exists():
        return False
    cpu = (root / "proc/cpuinfo").read_text(encoding="utf-8")
    return platform.machine() != "x86_64" or bool(re.search(r"\b(vmx|svm)\b", cpu))
