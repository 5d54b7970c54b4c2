"""Detects hosts that already run another user's lab of the same name.

A host records only its lab's name, which two users may share, so the CAs are compared.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from pathlib import Path

from labtool.errors import PreflightError
from labtool.node_scripts.helpers import pem_certificates
from labtool.provision.providers.remote.facts import InspectedHost


def reject_foreign_cluster(hosts: Sequence[InspectedHost], lab: str, pki_dir: Path) -> None:
    """Fail if creating the lab would overwrite the keys of a running cluster.

    Args:
        hosts: the inspected hosts.
        lab: the name of the requested lab.
        pki_dir: the local directory that holds the lab's keys, if this user owns it.

    Raises:
        PreflightError: the hosts run a lab of this name whose keys are not in that directory.
    """
    # `facts.lab` is the lab name that a host records, and `facts.authority` its CA certificates.
    claimed = [m for m in hosts if m.facts.lab == lab]
    # During a CA rotation, both the directory and the hosts have an old and a new CA.
    local_cas = _certificates(file.read_text(encoding="ascii") for file in pki_dir.glob("ca*.crt"))
    remote_cas = _certificates(m.facts.authority for m in claimed)
    keys_not_installed_yet = local_cas and not remote_cas
    shared_cas = local_cas & remote_cas
    if not claimed or keys_not_installed_yet or shared_cas:
        return
    raise PreflightError(
        f"{', '.join(m.host.machine for m in claimed)} already run a lab {lab} with different "
        "keys; nothing was changed",
        cause=f"the CA of that cluster is not in {pki_dir}",
        next_step="run labtool as the user and on the computer that created the lab, or use "
        f"other hosts. If the state directory is lost, restore {pki_dir.parent} from a backup or "
        "remove the lab manually (docs/labs/ssh.md)",
    )


def _certificates(texts: Iterable[str]) -> set[str]:
    return {pem for text in texts for pem in pem_certificates(text)}
