"""Decides which findings a repair undoes: only those that the evidence ties to the failure."""

from __future__ import annotations

from collections.abc import Sequence

from labtool.diagnosis.findings import catalog
from labtool.diagnosis.findings.model import Finding, Weight
from labtool.diagnosis.plans.model import NoRepairError
from labtool.diagnosis.root_cause.attribution import Explanation, Fit

# A component that restarts after an edit can need this long to log why it fails.
_FIRST_ERROR_SECONDS = 45
_UNUSABLE_FILES = {
    *("file-missing", "input-missing", "volume-type", "manifest-missing"),
    *("certificate-unusable", "kubeconfig-unusable"),
}


def blamed(explanation: Explanation, findings: Sequence[Finding]) -> list[Finding]:
    """Return the best finding and those that repeat it, the nodes with symptoms first.

    Raises:
        NoRepairError: it is only a suspect, or the user must decide something else first.
    """
    best = explanation.finding
    if best is None or explanation.fit < Fit.RELATED_DEFECT:
        reason = "no error or failed request ties this to the failure, so it may be deliberate"
        if best and best.age is not None and best.age < _FIRST_ERROR_SECONDS:
            reason += "; the change is new, so run status again in a minute"
        raise NoRepairError(reason)
    if explanation.origin and not catalog.entries()[best.id].decision:
        best = explanation.origin
    same = [finding for finding in findings if _is_same_fault(finding, best)] or [best]
    # Another node may have the same unusable file, and then others for the same component.
    files = {(finding.id, finding.file) for finding in same if finding.id in _UNUSABLE_FILES}
    same += [f for f in findings if (f.id, f.file) in files and f.weight > Weight.CHANGE]
    same = list(dict.fromkeys(same))
    for prior in (finding for finding in findings if finding.comes_first):
        if any(prior.supersedes(finding.node) for finding in same):
            raise NoRepairError(catalog.decision(prior))
    broken = {part.node for part in explanation.parts}
    return sorted(same, key=lambda finding: (finding.node not in broken, finding.node))


def _is_same_fault(finding: Finding, best: Finding) -> bool:
    """Return whether a finding repeats another, or the component needs both to be repaired."""
    are_defects = min(finding.weight, best.weight) > Weight.CHANGE
    if {finding.id, best.id} <= _UNUSABLE_FILES and are_defects:
        return finding.parts == best.parts or (finding.id, finding.file) == (best.id, best.file)
    if finding.id != best.id:
        return False
    # One component may wait for another that has lost its permissions too.
    are_rbac = all(one.object.startswith("clusterrole") for one in (finding, best))
    by_id = {
        "certificate-expired": True,  # they expire together
        "kubeconfig-server": finding.actual == best.actual,
        "binary-not-executable": finding.node == best.node,  # an error names only the first
        "firewall-rule": finding.active,  # a request must pass all of them
        "object-deleted": are_defects and (are_rbac or finding.parts == best.parts),
    }
    return finding is best or by_id.get(finding.id, finding.key == best.key)
