"""Derives the configuration that all labs of a class share from the configuration of one lab."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

from labtool.console import Console
from labtool.errors import UsageError
from labtool.model.plan.planning import plan
from labtool.model.plan.topology import Topology
from labtool.model.spec import lab_yaml, networks
from labtool.model.spec.lab_spec import LabSpec
from labtool.model.state.lab import find
from labtool.provision.host import host_facts
from labtool.training.classroom.record import Student


def shared_fields(spec: LabSpec, console: Console) -> dict[str, Any]:
    """Return the fields of a lab without those that only one lab on a host can have.

    Raises:
        UsageError: the labs would share hosts or writable files.
    """
    if spec.provider != "docker":
        raise UsageError(
            "a class requires provider docker, because its labs cannot share SSH hosts",
            next_step="remove provider and ssh from the configuration",
        )
    if writable := [mount.host_path for mount in spec.mounts if not mount.read_only]:
        raise UsageError(
            f"every student could change the files in {', '.join(writable)}",
            next_step="make the mount read-only: HOST_PATH:NODE_PATH:ro",
        )
    if readable := [mount.host_path for mount in spec.mounts]:
        console.warn(f"every student can read {', '.join(readable)}")
    fields = spec.model_dump(mode="json", exclude_unset=True, exclude={"name", "api_port"})
    if spec.api_port or any(port.host_port for port in spec.ports):
        console.info("Labs cannot share host ports, so each gets free ones (labtool class status).")
    for port in fields.get("ports", ()):
        port["host_port"] = 0
    if spec.network.nodes != networks.AUTO:
        console.info(f"Labs cannot share the subnet {spec.network.nodes}, so each gets a free one.")
        fields["network"]["nodes"] = networks.AUTO
    if downloads := spec.downloads.model_dump(mode="json", exclude_unset=True):
        fields["downloads"] = downloads
    return fields


def credential_settings(fields: dict[str, Any]) -> list[str]:
    """Return the settings that put one of the trainer's logins on every student's nodes."""
    sections = {f"registries.{host}": entry for host, entry in fields.get("registries", {}).items()}
    sections["proxy"] = fields.get("proxy", {})
    return [f"{name}.credentials" for name, entry in sections.items() if entry.get("credentials")]


def lab_spec(fields: dict[str, Any], lab: str) -> LabSpec:
    """Return the configuration of one student's lab.

    Raises:
        SpecError: a file that the configuration names no longer exists.
    """
    return lab_yaml.build({**fields, "name": lab}, "the configuration of the class")


def topology(fields: dict[str, Any], student: Student) -> Topology:
    """Return a student's lab, or the plan of an equal one if it is on another host."""
    if not student.host:
        return find(student.lab)
    host = replace(host_facts.gather(), routes=())
    return plan(lab_spec(fields, student.lab), host, used_subnets=(), api_port=0)
