"""Defines the container runtimes, and everything in which they differ.

Those of labs have a role of the same name, which writes their configuration and mirrors. Each runs
as the systemd unit `unit`, whose journal is its log.
"""

from __future__ import annotations

from dataclasses import dataclass
from pathlib import PurePosixPath

from labtool.model.plan.component_types import CLUSTER, Bind, Component, Port, RunsAs


@dataclass(frozen=True, slots=True)
class Runtime:
    """A container runtime.

    Attributes:
        name: its name in lab.yaml, which is also the scheme of its container IDs.
        unit: the name of its systemd unit, binary, component and volume.
        config: its main configuration file.
        data: the directory of its images and containers.
        import_argv: the command that imports the image archive in the next argument, which is a
            path or `-` for stdin.
    """

    name: str
    unit: str
    socket: str
    config: str
    data: str
    import_argv: tuple[str, ...]

    @property
    def endpoint(self) -> str:
        """The URL of its CRI socket."""
        return f"unix://{self.socket}"

    @property
    def component(self) -> Component:
        """Its entry in the component table."""
        streams = Port(10010, "exec and attach streams, for the kubelet", Bind.LOOPBACK, tls=False)
        return Component(
            name=self.unit,
            roles=CLUSTER,
            runs_as=RunsAs.SYSTEMD_UNIT,
            process=PurePosixPath(self.socket).stem,
            where=self.config,
            ports=(streams,),
            health=self.endpoint,
        )


CONTAINERD = Runtime(
    name="containerd",
    unit="containerd",
    socket="/run/containerd/containerd.sock",
    config="/etc/containerd/config.toml",
    data="/var/lib/containerd",
    import_argv=("ctr", "--namespace=k8s.io", "images", "import", "--local"),
)
CRI_O = Runtime(
    name="cri-o",
    unit="crio",
    socket="/run/crio/crio.sock",
    config="/etc/crio/crio.conf.d/10-crio.conf",
    data="/var/lib/containers",
    import_argv=("crio-images", "import"),
)
CRI_DOCKERD = Runtime(
    name="docker",
    unit="cri-docker",
    socket="/run/cri-dockerd.sock",
    config="/etc/docker/daemon.json",
    data="/var/lib/docker",
    import_argv=(),
)
# The runtimes that a lab can have.
RUNTIMES = {runtime.name: runtime for runtime in (CONTAINERD, CRI_O)}
LAB_UNITS = tuple(runtime.unit for runtime in RUNTIMES.values())
# Those that labtool recognizes in a user's own cluster.
KNOWN = {**RUNTIMES, CRI_DOCKERD.name: CRI_DOCKERD}
UNITS = tuple(runtime.unit for runtime in KNOWN.values())
