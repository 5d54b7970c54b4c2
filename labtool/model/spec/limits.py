"""The `limits` section of lab.yaml. templates/node/usr/local/sbin/labtool-limits.j2 applies it."""

from __future__ import annotations

from typing import Annotated

from pydantic import Field, ValidationInfo, field_validator

from labtool.model.spec.fields import Strict
from labtool.model.spec.vm import IN_MIB

# The system pods of a control-plane node request 1.05 CPUs.
_MINIMUM = {"memory": (1536, "MiB"), "cpus": (1.5, "CPUs"), "processes": (2048, "processes")}


class Limits(Strict):
    """The resources that each container node may use."""

    memory: Annotated[int, IN_MIB] = Field(
        0, le=1 << 24, description="MiB for each container node, or such as 2Gi; 0 is unlimited"
    )
    cpus: float = Field(0, le=1024, description="CPUs for each container node, such as 1.5")
    processes: int = Field(
        0, le=1 << 22, description="processes and threads for each container node"
    )

    @field_validator("*")
    @classmethod
    def _require_minimum(cls, value: float, info: ValidationInfo) -> float:
        minimum, unit = _MINIMUM[str(info.field_name)]
        if value and value < minimum:
            raise ValueError(f"a control plane needs at least {minimum} {unit}; 0 is unlimited")
        return value
