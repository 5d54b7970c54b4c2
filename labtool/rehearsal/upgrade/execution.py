"""Runs the upgrade procedure on a copy."""

from __future__ import annotations

import shlex
from concurrent.futures import wait
from dataclasses import replace

from labtool import parallel
from labtool.console import Console, Step
from labtool.errors import CrashLoopError
from labtool.model import Json
from labtool.model.plan.node import Node
from labtool.model.spec.versions import Versions
from labtool.operations.lifecycle.crash_watch import CrashWatch
from labtool.operations.upgrade import packages
from labtool.process import ExecResult
from labtool.provision.providers import Provider
from labtool.rehearsal.check import patches_directory
from labtool.rehearsal.copy import images
from labtool.rehearsal.original import Original
from labtool.rehearsal.upgrade import procedure

# After an API outage, a kubelet can take a minute to watch its pods again. They then have their
# grace period, by default 30 seconds.
_DRAIN_SECONDS = 180
_WORKER_IMAGES = ("coredns", "kube-proxy", "pause")
_DEFAULT_REPOSITORY = "registry.k8s.io"
# kubectl prints this while a PodDisruptionBudget rejects an eviction.
_BUDGET_ERROR = "would violate the pod's disruption budget"
_STOPPED = "Stopped at: "
_PRELUDE = f"""trap 'echo "{_STOPPED}$BASH_COMMAND"' ERR"""


class Upgrade:
    """Upgrades a copy by one version.

    Args:
        has_fewer_nodes: whether the original has more nodes than the copy.

    Attributes:
        not_rehearsed: what the copy cannot show, as sentences.
    """

    def __init__(
        self,
        copy: Original,
        provider: Provider,
        console: Console,
        *,
        has_fewer_nodes: bool,
    ) -> None:
        self._copy, self._provider, self._console = copy, provider, console
        self._topology = copy.topology
        self._has_fewer_nodes = has_fewer_nodes
        self.not_rehearsed: list[str] = []

    def prepare(self, target: Versions) -> None:
        """Provide the packages and images, which the copy cannot download."""
        topology = self._topology
        packages.add(topology, self._provider, self._console, target)
        names = _image_names(self._copy.setup.cluster_configuration, target)

        def tag_images(node: Node) -> None:
            used = names if node in topology.masters else _WORKER_IMAGES
            lines = [shlex.join(images.alias(target, image, names[image])) for image in used]
            # Debian's repositories are unreachable, which would delay each `apt-get update`.
            result = self._execute(node.name, "\n".join([*lines, ": >/etc/apt/sources.list"]))
            result.require(
                f"failed to tag the images on {node.name}", f"labtool status {topology.name}"
            )

        parallel.each(tag_images, topology.cluster_nodes)
        if own := [
            name for name in names.values() if not name.startswith(f"{_DEFAULT_REPOSITORY}/")
        ]:
            self.not_rehearsed.append(f"whether your registry has {', '.join(own)}")

    def run(self, version: str) -> None:
        """Run every stage.

        Raises:
            LabtoolError: a command failed, or a component keeps exiting.
        """
        watch = CrashWatch(self._topology, self._provider)
        seconds = _DRAIN_SECONDS * self._topology.patience
        patches = {name: patches_directory(self._copy, name) for name in self._copy.setup.nodes}
        for stage in procedure.stages(self._copy, version, patches, seconds):
            with self._console.step(stage.title) as progress:
                for step in stage.steps:
                    result = self._run_step(step, watch, progress)
                    if result.code and self._has_fewer_nodes and _BUDGET_ERROR in result.output:
                        result = self._drain_anyway(step, watch, progress)
                    output, _, command = result.output.rpartition(_STOPPED)
                    failure = f"`{_shortened(command) or 'a command'}` failed on {step.node}"
                    replace(result, output=output).require(failure)
                progress.update("")

    def _drain_anyway(self, step: procedure.Step, watch: CrashWatch, progress: Step) -> ExecResult:
        """Ignore the budgets. The original has more nodes to which the pods could move."""
        self.not_rehearsed.append(
            f"the drain of {step.drains}: a PodDisruptionBudget blocks it on the copy, which has "
            "fewer nodes than the original"
        )
        forced = tuple(f"{command} --disable-eviction" for command in step.commands)
        return self._run_step(replace(step, commands=forced), watch, progress)

    def _run_step(self, step: procedure.Step, watch: CrashWatch, progress: Step) -> ExecResult:
        """Run a step. Stop it if a component keeps exiting, instead of waiting for a timeout."""
        running = parallel.start(self._execute, step.node, "\n".join([_PRELUDE, *step.script]))
        try:
            while not wait([running], timeout=1).done:
                progress.update(_shortened(step.commands[-1]))
                watch.check()
        except CrashLoopError, KeyboardInterrupt:
            # SIGKILL leaves kubeadm no time to roll back, so the failure can be inspected.
            self._execute(step.node, "pkill -KILL -x 'kubeadm|kubectl' || true")
            raise
        return running.result()

    def _execute(self, node: str, script: str) -> ExecResult:
        argv = ["bash", "-ec", f"exec 2>&1\n{script}"]
        return self._provider.execute(self._topology, self._topology.node(node), argv)


def _shortened(command: str) -> str:
    words = command.partition(";")[0].removeprefix("echo ").split()
    return " ".join(word for word in words if not word.startswith("-"))


def _image_names(config: Json, target: Versions) -> dict[str, str]:
    """Return the name under which kubeadm looks for each image (cmd/kubeadm/app/images)."""
    repository = config.get("imageRepository") or _DEFAULT_REPOSITORY

    def image(section: Json | None, default_repository: str, name: str, tag: str) -> str:
        own = section or {}
        prefix = own.get("imageRepository") or default_repository
        return f"{prefix}/{name}:{own.get('imageTag') or tag}"

    dns_repository = f"{repository}/coredns" if repository == _DEFAULT_REPOSITORY else repository
    components = ("kube-apiserver", "kube-controller-manager", "kube-scheduler", "kube-proxy")
    return {
        **{name: image(None, repository, name, target.kubernetes) for name in components},
        "pause": image(None, repository, "pause", target.pause),
        "etcd": image(
            (config.get("etcd") or {}).get("local"), repository, "etcd", target.etcd_kubeadm_tag
        ),
        "coredns": image(config.get("dns"), dns_repository, "coredns", target.coredns),
    }
