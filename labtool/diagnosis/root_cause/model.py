"""The data classes of a diagnosis.

A Symptom is something that does not work, and names the Parts of the lab that may be broken. A Clue
is something that could break a part. A Cause joins the two. A clue that breaks nothing is a Note.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from enum import IntEnum, StrEnum

from labtool.console import counted
from labtool.diagnosis.repair.model import Repair
from labtool.diagnosis.repair.remedies import Decision, Remedy

# Parts that are not components. HOST is the computer that runs labtool, and NODE is a whole node.
HOST = "this host"
NODE = "machine"
KERNEL = "kernel settings"
CERTIFICATES = "certificates"
ADMISSION = "admission"
KUBEADM = "kubeadm's objects"
API, ETCD, KUBELET = "kube-apiserver", "etcd", "kubelet"
BALANCER, PROXY, DNS = "haproxy", "kube-proxy", "coredns"
SCHEDULER, CONTROLLER_MANAGER = "kube-scheduler", "kube-controller-manager"
# A node's connections to other nodes, and an administrator's kubeconfig on a node.
NETWORK, KUBECTL = "network", "kubectl"
# Whatever serves the API's address, such as a load balancer that labtool cannot see.
ENDPOINT = "control-plane endpoint"
_DAY, _CLOCK_SECONDS = 24 * 3600, 60


@dataclass(frozen=True, slots=True, order=True)
class Part:
    """A part of a lab that can fail, usually one component on one node.

    Attributes:
        component: a name from `labtool.model.plan.components`, or one of the names above. In the
            subject or peer of a failure, an empty name stands for the component that the check
            tests.
        node: the node's name. Empty for a cluster-wide part, or for all instances together.
    """

    component: str
    node: str = ""


# Among the parts of a clue, this means that its effects can appear anywhere in the cluster.
EVERYTHING = Part("cluster")


class Kind(StrEnum):
    """How a check or a request failed. The values appear in the JSON report."""

    ABSENT = "absent"  # a file, process, object or node does not exist or is not running
    REFUSED = "refused"  # a connection could not be opened, or was closed
    TIMEOUT = "timeout"  # there was no response in time, or a wait reached its deadline
    TLS = "tls"  # a handshake failed
    REJECTED = "rejected"  # the server denied the request
    NOT_STARTED = "not-started"  # the container runtime or the CNI plugin cannot start a pod
    WRONG_VALUE = "wrong-value"


# The kinds of failure that do not reveal their reason.
NO_RESPONSE_KINDS = frozenset({Kind.REFUSED, Kind.TIMEOUT})


class Weight(IntEnum):
    """How much a clue proves without any symptom."""

    CHANGE = 1  # it differs from what labtool deployed, and may be harmless
    DEFECT = 2  # it cannot work, but a running component may not have noticed yet
    FAULT = 3  # something is broken now


@dataclass(frozen=True, slots=True)
class Clue:
    """Something that could break parts of the lab.

    Attributes:
        what: a sentence that says what is wrong or different, and where.
        parts: the parts that it can break, the most directly affected first.
        node: the node on which it was found.
        command: a command that shows it.
        terms: words that tie an error of upstream to it.
        details: further lines of evidence.
        fix: how to fix it, in one line.
        down: whether a FAULT makes its parts unavailable.
        outlook: what a DEFECT leads to. None means that its parts fail, now or at a restart.
        loaded: False if it is not in effect, because the component has not restarted since.
        active: whether it is known to have an effect, such as a firewall rule that dropped packets
            or a broken kubeconfig that its component has loaded.
        file: the path of a changed file, if the clue cannot say what changed in it.
        is_state: whether it is the state of an object, which a changed setting may have produced.
        age: the seconds since the change, if known.
        is_note: whether a CHANGE that breaks nothing is worth reporting.
        is_imminent: whether it breaks nothing yet, but will by itself, such as an expiry.
        remedy: the kind of change that undoes it, from which the commands of a repair are derived.
    """

    weight: Weight
    what: str
    parts: tuple[Part, ...]
    node: str
    command: str
    terms: tuple[str, ...] = ()
    details: tuple[str, ...] = ()
    fix: str = ""
    down: bool = False
    outlook: str | None = None
    loaded: bool = True
    active: bool = False
    file: str = ""
    is_state: bool = False
    age: float | None = None
    is_note: bool = True
    is_imminent: bool = False
    remedy: Remedy | None = field(default=None, compare=False)

    @property
    def pattern(self) -> str:
        """Its sentence with NUL for its node. Twins, which differ only in their node, share it."""
        return re.sub(rf"(?<= on ){re.escape(self.node or chr(0))}(?![\w-])", "\0", self.what)

    def supersedes(self, node: str) -> bool:
        """Return whether it must be dealt with before any other cause on a node."""
        comes_first = isinstance(self.remedy, Decision) and self.remedy.precedes_others
        return comes_first and (EVERYTHING in self.parts or node == self.node)

    def as_warning(self) -> Clue:
        """Return a copy that is always reported, but never as a cause."""
        return replace(self, weight=Weight.DEFECT, parts=(), outlook="", loaded=False)

    def precedes(self, failure_age: float | None) -> bool:
        """Return whether it is a change from the day before a failure began, by default now."""
        return self.age is not None and -_CLOCK_SECONDS < self.age - (failure_age or 0) < _DAY


class Confidence(StrEnum):
    """How well the evidence supports a cause. The values appear in JSON."""

    CONFIRMED = "confirmed"
    LIKELY = "likely"  # the broken part was changed, but no error names the change
    POSSIBLE = "possible"  # only another part was changed, or the host is overloaded
    UNKNOWN = "unknown"  # only the symptoms are known


@dataclass(frozen=True, slots=True)
class Note:
    """A harmless change (level `note`), or something that may cause a failure (level `warning`).

    Attributes:
        urgent: whether a component will fail unless the user acts.
    """

    level: str
    what: str
    command: str
    urgent: bool = False


@dataclass(frozen=True, slots=True)
class Cause:
    """A root cause, as shown in reports. The field names are JSON keys.

    Attributes:
        component: the upstream name of the broken component. Empty for a failed user test.
        nodes: the affected nodes. Empty if the cause is cluster-wide.
        what: a sentence that names the component and the nodes.
        next_step: a command that fixes the problem or shows more detail.
        shown_by: IDs of the failed checks of the component itself.
        untried: IDs of the checks that could not run because of it.
        follow: IDs of the other checks that failed as a result.
        evidence: lines that support it, such as the component's own error.
        command: a command that shows the evidence without labtool's diagnosis.
        quorum_loss: in the first cause, a sentence that says that etcd has no quorum, if so.
        repair: the wrong settings and the commands that correct them, or why there are none.
    """

    component: str
    nodes: tuple[str, ...]
    what: str
    next_step: str = ""
    shown_by: tuple[str, ...] = ()
    untried: tuple[str, ...] = ()
    follow: tuple[str, ...] = ()
    confidence: Confidence = Confidence.CONFIRMED
    evidence: tuple[str, ...] = ()
    command: str = ""
    quorum_loss: str = ""
    repair: Repair | None = None


@dataclass(frozen=True, slots=True)
class Diagnosis:
    """The causes of all symptoms, most severe first, and the clues that explain none."""

    causes: tuple[Cause, ...] = ()
    notes: tuple[Note, ...] = ()


def count_faults(causes: Sequence[Cause], notes: Sequence[Note] = ()) -> str:
    """Count the causes and urgent warnings, such as `1 fault and 2 suspected faults`."""
    confirmed = sum(cause.confidence is Confidence.CONFIRMED for cause in causes)
    counts = {
        "fault": confirmed,
        "suspected fault": len(causes) - confirmed,
        "urgent warning": sum(note.urgent for note in notes),
    }
    return " and ".join(counted(count, noun) for noun, count in counts.items() if count)


@dataclass(frozen=True, slots=True)
class Symptom:
    """A failed check or an observed failure, and the parts that may have caused it.

    Attributes:
        id: the check's ID, or the same as `what`.
        what: the failure message, without the fix command.
        suspects: the part under test, then the parts that the check's requests pass through.
        down: whether the first suspect is completely unavailable.
        uses_objects: whether the check uses test objects, which may involve any node.
        timed_out: whether the failure may be only a slow response.
        next_step: the suggested command.
        kind: how the check failed.
        fix: the command that fixes the problem.
        rejected_object: the kind of the test object that the API server rejected, such as `Pod`.
        observed: whether it comes from the observation rather than from a check.
        error: the response or error of the component or the kernel.
        starting: whether the component has only just started, and may yet become ready.
        sender: the node whose probes observed it, if any.
    """

    id: str
    what: str
    suspects: tuple[Part, ...]
    down: bool = False
    uses_objects: bool = False
    timed_out: bool = False
    next_step: str = ""
    kind: Kind = Kind.WRONG_VALUE
    fix: str = ""
    rejected_object: str = ""
    observed: bool = False
    error: str = ""
    starting: bool = False
    sender: str = ""


@dataclass(frozen=True, slots=True)
class UnavailableNode:
    """The state of a node that is not running.

    Attributes:
        state: the provider's name for the state, such as `exited`.
        seconds: how long the node has been in that state, or None if unknown.
    """

    state: str
    seconds: float | None = None


@dataclass(frozen=True, slots=True)
class Facts:
    """Context for the analysis, besides check results. The field names are JSON keys.

    Attributes:
        machines: the nodes that are not running, by name.
        changed: for each set of test objects (`labtool.verify.resources.manifests`), a description
            of how admission mutated one of them.
        changers: the cluster's mutating webhooks and policies.
        load: this host's load average per CPU.
    """

    machines: dict[str, UnavailableNode] = field(default_factory=dict)
    changed: dict[str, str] = field(default_factory=dict)
    changers: tuple[str, ...] = ()
    load: float = 0.0

    @property
    def stopped_nodes(self) -> dict[str, UnavailableNode]:
        """The nodes that are not running, by name. Their JSON key is `machines`."""
        return self.machines


@dataclass(frozen=True, slots=True)
class CheckResults:
    """The results of `labtool verify`, which supplement an observation.

    Attributes:
        symptoms: the failed checks.
        passed_runs: for each failed check's name, the parts involved in each run of it that passed.
    """

    symptoms: tuple[Symptom, ...] = ()
    passed_runs: dict[str, list[tuple[Part, ...]]] = field(default_factory=dict)
    facts: Facts = field(default_factory=Facts)
