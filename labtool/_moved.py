"""Keeps the modules of labtool 0.3 importable under their former names, with a warning."""

from __future__ import annotations

import importlib
import sys
import warnings
from importlib.machinery import ModuleSpec
from pathlib import Path
from types import CodeType, ModuleType

_CHECKED_ADD_ONS = ("cloud_controller", "dashboard", "gateway", "metrics", "monitoring", "storage")
_OTHER_ADD_ONS = ("builder", "gvisor", "load_balancer", "registry", "security_tools", "tools")
# Names below `labtool`. A package's entry also applies to those of its modules that have none.
MOVED = {
    **{f"model.plan.addons.{n}": "model.plan.addons" for n in (*_CHECKED_ADD_ONS, *_OTHER_ADD_ONS)},
    **{f"verify.suite.test_{name}": f"addons.{name}.checks" for name in _CHECKED_ADD_ONS},
    "ansible": "provision.ansible",
    "artifacts": "provision.artifacts",
    "certs": "operations.certs",
    "certs.observe": "operations.certs.inspection",
    "classroom": "training.classroom",
    "commands": "cli.commands",
    "commands._lab_argument": "cli.commands._labs",
    "controller": "provision.in_container",
    "courses": "training.courses",
    "diagnosis.probes": "node_scripts",
    "drift": "diagnosis.drift",
    "drift.keys": "operations.manual_changes.keys",
    "drift.members": "operations.manual_changes.members",
    "drift.merge": "model.merge",
    "drift.node_probe": "node_scripts.drift_probe",
    "drift.repair": "operations.manual_changes.repair",
    "drift.signers": "operations.manual_changes.signers",
    "etcd.backup": "operations.etcd.backup",
    "etcd.drill.judge": "etcd.drill.checkers.consistency",
    "etcd.drill.rehearsal": "etcd.drill.comparison",
    "etcd.drill.shaper": "node_scripts.shaper",
    "etcd.drill.stages": "etcd.drill.clusters",
    "etcd.drill.timed_faults": "operations.timed_faults",
    "etcd.executables": "operations.etcd.executables",
    "etcd.health.node_probe": "node_scripts.etcd_probe",
    "etcd.health.observe": "clients.etcd.cluster_status",
    "etcd.health.quorum": "clients.etcd.quorum",
    "etcd.maintenance": "operations.etcd.maintenance",
    "etcd.quantities": "operations.etcd.quantities",
    "etcd.remote_call": "clients.nodes.remote_call",
    "etcd.replace": "operations.etcd.replace",
    "etcd.start": "operations.etcd.start",
    "etcd.target": "clients.etcd.target",
    "etcd_client": "clients.etcd",
    "etcd_client.port_probe": "node_scripts.port_probe",
    "host": "provision.host",
    "host.kvm": "model.plan.kvm",
    "kube": "clients.kube",
    "kubeconfig": "model.kubeconfig",
    "lab_ops": "operations",
    "lab_ops.addon_change": "operations.addons.addon_change",
    "lab_ops.blank": "clients.kube.blank",
    "lab_ops.cloud_nodes": "operations.addons.cloud_nodes",
    "lab_ops.host_ports": "provision.providers.host_ports",
    "lab_ops.local_registry": "operations.addons.local_registry",
    "lab_ops.managed_objects": "diagnosis.drift.managed_objects",
    "lab_ops.manual_upgrade": "clients.kube.manual_upgrade",
    "lab_ops.stock": "operations.lifecycle.stock",
    "lifecycle": "operations.lifecycle",
    "machines": "provision.providers",
    "machines.remote.probe": "node_scripts.host_probe",
    "nodes": "operations.nodes",
    "nodes.etcd_members": "clients.etcd.etcd_members",
    "observe": "diagnosis",
    "observe.agent": "clients.nodes.agent",
    "observe.api": "clients.kube.json_client",
    "observe.node_agent": "node_scripts.node_agent",
    "pki": "model.pki",
    "plan": "model.plan",
    "render": "model.render",
    "restart": "operations.restart",
    "saves": "operations.saves",
    "scenarios": "training.scenarios",
    "scenarios.stage": "training.scenarios.script_runner",
    "spec": "model.spec",
    "state": "model.state",
    "ui": "training.ui",
    "upgrade": "operations.upgrade",
    "verify.probing": "clients.nodes",
    "verify.probing.balancer_jobs": "verify.node.node_jobs",
    "verify.probing.etcd_jobs": "verify.node.node_jobs",
    "verify.probing.probe": "node_scripts.probe",
    "verify.probing.tools_jobs": "verify.node.node_jobs",
    "verify.resources.autoscaling": "addons.metrics.objects",
    "verify.resources.load_balancer_services": "addons.load_balancer.objects",
    "verify.resources.routes": "addons.gateway.objects",
    "verify.resources.volumes": "addons.storage.objects",
    "verify.suite.test_metallb": "addons.load_balancer.checks",
    "verify.suite.test_registry": "addons.registry.checks",
    "verify.suite.test_tools": "verify.suite.test_addons",
}
_DRILL = ("checkers", "faults", "injectors", "reports", "settings", "workloads")
# The packages that were split, and the packages that now have their modules under the same names.
_SPLIT = {
    "diagnosis": ["diagnosis.root_cause"],
    "observe": ["diagnosis.diagram"],
    "etcd.drill": [f"etcd.drill.{name}" for name in _DRILL],
}


def _exists(name: str) -> bool:
    path = Path(__file__).parent.joinpath(*name.split("."))
    return path.with_suffix(".py").exists() or (path / "__init__.py").exists()


def _after_split(name: str) -> str | None:
    package, _, module = name.rpartition(".")
    candidates = (f"{target}.{module}" for target in _SPLIT.get(package, ()))
    return next((new for new in candidates if not _exists(name) and _exists(new)), None)


def current_name(former: str) -> str | None:
    """Return the name that a module has now, or None if it has not moved."""
    package, *parts = former.split(".")
    for length in range(len(parts), 0, -1) if package == "labtool" else ():
        name = ".".join(parts[:length])
        if moved := MOVED.get(name) or _after_split(name):
            return ".".join([package, moved, *parts[length:]])
    return None


class Importer:
    """An import hook (`sys.meta_path`) for the former names."""

    def find_spec(self, name: str, *_: object) -> ModuleSpec | None:
        if not (current := current_name(name)):
            return None
        from importlib.util import find_spec  # noqa: PLC0415 - rarely needed

        if not (spec := find_spec(current)):
            return None
        is_package = spec.submodule_search_locations is not None
        return ModuleSpec(name, self, is_package=is_package)  # type: ignore[arg-type]

    def get_code(self, name: str) -> CodeType:
        """Support `python -m`, which a server that was started before an upgrade still runs."""
        run = f"import runpy; runpy.run_module({current_name(name)!r}, run_name='__main__')"
        return compile(run, name, "exec")

    def create_module(self, _spec: ModuleSpec) -> None:
        return None

    def exec_module(self, alias: ModuleType) -> None:
        current = current_name(alias.__name__) or ""
        warnings.warn(f"{alias.__name__} has moved to {current}", DeprecationWarning, stacklevel=2)
        module = importlib.import_module(current)
        if hasattr(alias, "__path__"):
            # A package keeps its former name, because some of its modules have moved elsewhere.
            vars(alias)["__getattr__"] = lambda name: getattr(module, name)
        else:
            sys.modules[alias.__name__] = module
