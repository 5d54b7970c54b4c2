"""Reads the cluster that is checked, copied or rehearsed: the *original*."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import UTC, datetime

from labtool import parallel
from labtool.clients.kube import blank
from labtool.diagnosis import diagnose
from labtool.diagnosis.facts import collect, setup_reader
from labtool.diagnosis.facts.manifests import manifest_flags
from labtool.diagnosis.facts.observation import Observation
from labtool.diagnosis.facts.setup import NodeSetup, Setup
from labtool.diagnosis.root_cause.model import Cause
from labtool.diagnosis.saved.model import Inspection, Overview
from labtool.errors import LabtoolError, UsageError
from labtool.model.plan import api_urls
from labtool.model.plan.topology import Topology
from labtool.provision.providers import NodeAccess


@dataclass(frozen=True)
class Original:
    """A cluster whose API responded, and that has kubeadm's stored configuration.

    Some nodes or lists may be missing: see `setup.unread` and `observation.unobserved`.
    """

    topology: Topology
    observation: Observation
    setup: Setup
    observed_at: datetime

    @property
    def cidrs(self) -> tuple[str, str]:
        """The pod and Service CIDRs, or "". A manifest's flags override the stored values."""
        stored = self.setup.cluster_configuration.get("networking") or {}
        node = self.setup.nodes.get(self.topology.masters[0].name, NodeSetup())
        pods = manifest_flags(node.manifest("kube-controller-manager")).get("cluster-cidr")
        services = manifest_flags(node.manifest("kube-apiserver")).get("service-cluster-ip-range")
        return pods or stored.get("podSubnet") or "", services or stored.get("serviceSubnet") or ""

    def caveat(self, cause: Cause) -> str:
        """Return why a fault may end without a repair, or ""."""
        notes = diagnose.caveats(self.topology, self.observation, [cause])
        return "; ".join(note.what for note in notes)

    def as_inspection(self) -> Inspection:
        """Return it in the form of a saved observation."""
        topology = self.topology
        url = api_urls.published_api(topology)
        overview = Overview("running", topology.versions.kubernetes, url)
        return Inspection(self.observed_at, overview, topology, self.observation, setup=self.setup)


def read(topology: Topology, access: NodeAccess, patches: str = "") -> Original:
    """Observe a lab or a user's cluster. For `patches`, see `setup_reader.read`.

    Raises:
        LabtoolError: its API does not respond, or kubeadm cannot upgrade it.
    """
    now = datetime.now(UTC).replace(microsecond=0)
    if topology.is_lab:  # kubeadm may have upgraded it
        topology = blank.require_cluster(topology, access)
    observer = collect.Observer(topology, access)
    survey = parallel.start(observer.survey)
    setup = setup_reader.read(topology, access, patches)
    return _checked(Original(topology, survey.result(), setup, now))


def from_file(inspection: Inspection, path: str) -> Original:
    """Like `read`, for a saved observation."""
    if not inspection.setup:
        raise UsageError(
            f"the observation in {path} lacks the cluster's configuration",
            cause="labtool 0.6 saved it, or the API did not respond at the time",
            next_step=f"labtool status {inspection.topology.selector} --save FILE",
        )
    setup, moment = inspection.setup, inspection.observed_at
    return _checked(Original(inspection.topology, inspection.observation, setup, moment))


def _checked(original: Original) -> Original:
    topology, setup = original.topology, original.setup
    for needed in ("nodes", "configmaps"):
        if needed not in setup.objects:
            raise LabtoolError(
                f"cannot read the objects of {topology.name}",
                cause=setup.unread.get(needed) or setup.unread.get(setup_reader.GROUPS, ""),
                next_step=f"labtool status {topology.selector}",
            )
    if not setup.cluster_configuration:
        raise UsageError(
            f"kubeadm cannot manage {topology.name}: it has no stored ClusterConfiguration",
            cause="the ConfigMap kubeadm-config in kube-system is missing or invalid",
            next_step="if kubeadm created the cluster, run this on a control-plane node with your "
            "configuration: kubeadm init phase upload-config kubeadm --config FILE",
        )
    return original
