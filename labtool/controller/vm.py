"""Changes kernel settings of the daemon's VM, in which the user has no shell."""

from __future__ import annotations

from collections.abc import Sequence

from labtool.controller import image
from labtool.errors import LabtoolError
from labtool.host import engine


def run_as_root(argv: Sequence[str]) -> None:
    """Run modprobe or sysctl in a temporary container."""
    from docker.errors import DockerException  # noqa: PLC0415 - slow to import

    script = 'umount /proc/sys; exec "$@"'  # the runtime's read-only bind mount
    try:
        engine.client().containers.run(
            image.tag(),
            entrypoint=["sh", "-c", script, "sh", *argv],
            network_mode="host",
            cap_add=["SYS_ADMIN", "SYS_MODULE", "NET_ADMIN"],
            security_opt=["apparmor=unconfined", "label=disable"],
            volumes=["/lib/modules:/lib/modules:ro"],
            remove=True,
        )
    except DockerException as error:
        raise LabtoolError("failed to configure the Docker VM", cause=str(error)) from error
