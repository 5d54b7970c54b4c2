"""A lab, removed without a trace."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress

from labtool import paths
from labtool.ansible import inventory
from labtool.ansible.playbook import Playbook
from labtool.console import Console, Step
from labtool.errors import AnsibleError, LabBusyError, LabtoolError, UsageError
from labtool.machines import Provider
from labtool.plan.topology import Topology
from labtool.state import lab, operations


def delete(
    name: str, providers: Sequence[Provider], console: Console, *, forget: bool = False
) -> None:
    """Remove a lab: containers, volumes, network, kubeconfig entry, state folder.

    Args:
        name: the lab.
        providers: all that may have something of it.
        console: where progress goes.
        forget: leave machines over SSH alone, since they are gone.
    """
    from labtool.kubeconfig import user_config  # noqa: PLC0415 - yaml of the user's file, only here

    with operations.lock(name, operations.EVERY), console.step(f"Delete {name}") as step:
        remote = next((t for t in lab.known() if t.name == name and t.over_ssh), None)
        if remote and not forget:
            _reset(remote, step)
        remarks = [remark for provider in providers for remark in provider.delete(name)]
        try:
            user_config.remove(f"labtool-{name}")
        except LabBusyError:
            raise
        except LabtoolError as error:  # a file that is broken would keep the rest for ever
            remarks.append(f"context labtool-{name} may still be in your kubeconfig: {error}")
        if kept := user_config.rescue(paths.lab_dir(name) / "pki/admin.conf", f"labtool-{name}"):
            remarks.append(f"other clusters in the lab's kubeconfig were saved to {kept}")
        lab.forget(name)
    for lock in (f".{name}.lock", f".{name}.verify.lock"):
        (paths.labs_dir() / lock).unlink(missing_ok=True)
    for remark in remarks:
        console.warn(remark)


def _reset(topology: Topology, step: Step) -> None:
    """Take a lab off machines that stay."""
    state = lab.state(topology)
    # One that was there will do where keys can't be read any more: none is needed here.
    with suppress(UsageError):
        inventory.write(topology, state)
    try:
        Playbook("reset", state).start().follow(step.update)
    except AnsibleError as error:
        error.next_step = (
            f"fix it and retry; if the hosts are gone: labtool delete {topology.name} --forget"
        )
        raise
