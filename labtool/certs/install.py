"""One machine: write what the store has, restart what doesn't reload, see the new one served.

A step can be interrupted and repeated at any moment: what has to be restarted is seen from
the machine itself (a process older than a file that it reads at its start alone), not
remembered.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from cryptography import x509

from labtool.ansible.playbook import Playbook
from labtool.certs.observe import MachineCerts, look
from labtool.console import Console
from labtool.errors import LabtoolError, WaitTimeoutError
from labtool.kube import readiness
from labtool.machines import Provider
from labtool.pki import Store
from labtool.plan.node import API_PORT, Node
from labtool.plan.topology import Topology
from labtool.restart.pods_and_units import Restart
from labtool.state import lab
from labtool.verify.probing.ask import ask
from labtool.verify.probing.probe_job import ADMIN, web
from labtool.wait import poll

# Files are watched, and read again every minute whatever the watch says
# (k8s.io/apiserver, pkg/server/dynamiccertificates).
RELOAD_SECONDS = 75
REACH_SECONDS = 30
_POLL_SECONDS = 0.5


@dataclass(frozen=True, slots=True)
class InstallStep:
    """What is done on each machine, and what it is done with.

    Attributes:
        playbook: which one writes the files: `certs` or `rotation`.
        patient: wait until all that was restarted serves again before the next machine; not
            where the lab doesn't serve anyway, since then each may need the next one first.
    """

    provider: Provider
    topology: Topology
    store: Store
    playbook: str
    patient: bool

    @property
    def state(self) -> Path:
        """The lab's state folder."""
        return lab.state(self.topology)


def bring_up_to_date(step: InstallStep, node: Node, say: Callable[[str], None]) -> list[str]:
    """Have a machine hold and use what the store has for it.

    Args:
        step: with what.
        node: which.
        say: called with what is being done.

    Returns:
        The components that were restarted.

    Raises:
        AnsibleError: the files could not be written.
        WaitTimeoutError: something didn't serve again, or not with the new certificate.
    """
    say("writing files")
    play = Playbook(step.playbook, step.state, limit=[node.machine]).start()
    play.follow(lambda _: None)
    seen = look(step.provider, step.store, step.topology, node)
    if seen.error:
        raise LabtoolError(f"failed to query {node.name}", cause=seen.error)
    restarted = _restart(step, node).components({*seen.stale, *seen.absent}, say)
    say("handshakes")
    _wait_served(step, node)
    if step.patient and node in step.topology.masters:
        reach_kubelet(step, node)
    return restarted


def reach_kubelet(step: InstallStep, node: Node) -> None:
    """Have a master's API server talk to its kubelet, until it does.

    The first handshake with a new client certificate closes every connection that was made
    with the old one, and its own with them (client-go, transport/cert_rotation.go,
    loadClientCert). So somebody's first `kubectl logs` would fail; this takes its place.
    """
    url = f"https://{node.url_host}:{API_PORT}/api/v1/nodes/{node.name}/proxy/healthz"
    job = web(url, **ADMIN, until=200, seconds=REACH_SECONDS)
    answer = ask(step.provider, step.topology, node, {"reach": job})["reach"]
    if answer.get("status") != 200:  # noqa: PLR2004 - HTTP's OK
        raise WaitTimeoutError(
            f"the API server on {node.name} cannot reach its kubelet",
            cause=str(answer.get("error") or answer.get("body")),
            next_step=f"labtool verify {step.topology.name} {node.name}",
        )


def restart_stale(step: InstallStep, say: Callable[[str], None]) -> None:
    """Restart what still uses a file that was replaced, one machine after the other."""
    for node in step.topology.nodes:
        seen = look(step.provider, step.store, step.topology, node)
        say(node.name)
        _restart(step, node).components(seen.stale, say)


def use_new_keys(topology: Topology, provider: Provider, store: Store, console: Console) -> None:
    """Restart what doesn't notice a new certificate, such as that of one near its end."""
    with console.step("Load new certificates") as shown:
        restart_stale(
            InstallStep(provider, topology, store, "certs", patient=readiness.serves(topology)),
            shown.update,
        )


def _restart(step: InstallStep, node: Node) -> Restart:
    return Restart(step.provider, step.topology, node, step.patient)


def _wait_served(step: InstallStep, node: Node) -> None:
    """Wait until each port shows the certificate that lies on the machine, by handshakes."""
    for _ in poll(RELOAD_SECONDS, every=_POLL_SECONDS):
        other = not_served(look(step.provider, step.store, step.topology, node))
        if not other:
            return
        if not step.patient and all(shown is None for _, shown in other.values()):
            return  # nothing answers there yet; the lab as a whole is waited for
    raise WaitTimeoutError(
        f"{node.name} does not serve the certificates on its disk",
        cause="\n".join(f"port {p}: {path}" for p, (path, _) in other.items()),
        next_step=f"labtool certs show {step.topology.name}",
    )


def not_served(seen: MachineCerts) -> dict[int, tuple[str, x509.Certificate | None]]:
    """The ports that don't show the certificate in their file: that file, and what they show."""
    return {
        port: (path, seen.served[port])
        for port, path in seen.serving_files.items()
        if port in seen.served and path in seen.files and seen.served[port] != seen.files[path][0]
    }
