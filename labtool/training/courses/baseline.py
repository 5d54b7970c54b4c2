"""Keeps the save that a reset loads, because course scenarios have no cleanup scripts.

The save is reused for the next scenario unless the lab has changed since, in which case a reset
would discard the user's own work.
"""

from __future__ import annotations

import hashlib
import itertools
import json
from pathlib import Path

from labtool import parallel, paths
from labtool.console import Console
from labtool.model.plan.topology import Topology
from labtool.operations.saves import catalog
from labtool.provision.providers import Provider
from labtool.training.courses.scripts import PRELUDE

NAME = "before-scenario"
# Lists what a user may have changed on a node: files outside the system's own data, and images.
_NODE_STATE = r"""
find /root /home /opt /srv /mnt /etc/kubernetes /etc/systemd/system /usr/local \
  /var/lib/dpkg/status /var/lib/kubelet/config.yaml -xdev \
  \( -path /root/.kube/cache -o -path /opt/cni \) -prune -o \
  -type f ! -name .bash_history -printf '%p %s %Ts\n' 2>/dev/null | sort
crictl images -q | sort
"""
# Workloads have a generation, which their status updates do not change.
_CLUSTER_STATE = r"""
get() { kubectl get "$1" -A --request-timeout=20s -o "jsonpath={range .items[*]}$2{'\n'}{end}"; }
get deploy,ds,sts,job,cj,ing,netpol,hpa,pdb,crd '{.metadata.uid} {.metadata.generation}' &&
get ns,svc,cm,secret,sa,pv,pvc,sc,pc,quota,limits,role,rolebinding,clusterrole,clusterrolebinding \
  '{.metadata.uid} {.metadata.resourceVersion}' &&
get node '{.metadata.labels} {.spec}' &&
get pod '{.metadata.namespace} {.metadata.name}' | { grep -v '^kube-' || true; }
"""


def ensure(topology: Topology, provider: Provider, console: Console) -> str:
    """Save the lab unless the existing save still matches it, and return the save's name."""
    from labtool.operations.saves.create import save_lab  # noqa: PLC0415 - the Docker SDK is slow to import

    with console.step(f"Compare the lab with the save {NAME}", summary=False):
        fingerprint = _fingerprint(topology, provider)
    if not fingerprint or fingerprint != _saved_fingerprint(topology.name):
        _keep_users_save(topology.name, console)
        save = save_lab(topology, console, NAME, replace=True)
        # A save of a lab that was not ready is not reused.
        reusable = "" if save.lacks else fingerprint
        paths.write_private(_fingerprint_file(topology.name), reusable.encode())
    return NAME


def _keep_users_save(lab: str, console: Console) -> None:
    """Rename a save that has the baseline's name but no fingerprint, as the user created it."""
    taken = catalog.names(lab)
    if NAME in taken and not _fingerprint_file(lab).exists():
        free = next(name for n in itertools.count(1) if (name := f"{NAME}-{n}") not in taken)
        catalog.save_dir(lab, NAME).rename(catalog.save_dir(lab, free))
        console.warn(f"your save {NAME} is now named {free}, because scenarios use that name")


def restore(lab: str, name: str, console: Console) -> Topology:
    """Load the save, which also ends the running scenario."""
    from labtool.operations.saves.restore import load  # noqa: PLC0415 - the Docker SDK is slow to import

    return load(catalog.find(lab, name), console).topology


def _fingerprint_file(lab: str) -> Path:
    # This is beside the save, because a load replaces the lab's state directory.
    return catalog.save_dir(lab, NAME) / "fingerprint"


def _saved_fingerprint(lab: str) -> str:
    try:
        return _fingerprint_file(lab).read_text(encoding="utf-8")
    except OSError:
        return ""


def _fingerprint(topology: Topology, provider: Provider) -> str:
    """Return a digest of the lab's configuration, files and objects, or "" if one is unreadable."""
    jobs = [(node, _NODE_STATE) for node in topology.cluster_nodes]
    jobs.append((topology.masters[0], _CLUSTER_STATE))
    results = parallel.each(
        lambda job: provider.execute(topology, job[0], ["bash", "-c", PRELUDE + job[1]]), jobs
    )
    if any(result.code for result in results):
        return ""
    state = [topology.spec, *(result.output for result in results)]
    return hashlib.sha256(json.dumps(state, sort_keys=True).encode()).hexdigest()
