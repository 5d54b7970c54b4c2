"""Checks the content and permissions of each API server's audit log."""

from __future__ import annotations

import json

from labtool.diagnosis.root_cause.model import API, Kind
from labtool.diagnosis.root_cause.upstream_errors import response_kind
from labtool.verify import configuration
from labtool.verify.check_registry import check
from labtool.verify.model import expect, masters
from labtool.verify.node.audit_policy import records_test_request
from labtool.verify.node.http_assertions import summarise_response
from labtool.verify.node.inspection import (
    expect_private,
    flags,
    in_container,
    locate,
    read_yaml,
)
from labtool.verify.node.node_jobs import AUDIT_MARK
from labtool.verify.node.node_view import NodeView
from labtool.verify.suite.test_apiserver import base_url


@check(
    "APISERVER-AUDIT-LOG",
    "the audit log records a request and its user",
    component="kube-apiserver",
    on=masters,
)
def test_audit_log(node: NodeView) -> None:
    # The results of a test request, and of a search for it in the audit log.
    call, search = node["own_call"]["answers"]
    mark = f"{AUDIT_MARK}-{node.name}"
    tried = f"DELETE configmaps/{mark} at {base_url(node)}, then search the audit log"
    expect(
        call.get("status") == 404,  # noqa: PLR2004
        f"kube-apiserver on {node.name} did not respond to the test request",
        tried=tried,
        got=summarise_response(call),
        kind=response_kind(call),
    )
    if search["code"] != 0 and not _policy_records_test_request(node):
        return
    expect(
        search["code"] == 0,
        f"the audit log on {node.name} has no entry for the test request",
        tried=tried,
        got=search["err"] or "no matching entry",
    )
    if configuration.flag(node.running, "apiserver", "audit-log-format") == "legacy":
        return
    entry = json.loads(search["out"].splitlines()[-1])
    actual = (entry.get("verb"), entry.get("user", {}).get("username"))
    expect(
        actual in {("delete", "kubernetes-admin"), ("delete", "kubernetes-super-admin")},
        "the audit log entry has the wrong verb or user",
        tried=tried,
        got=actual,
    )


def _policy_records_test_request(node: NodeView) -> bool:
    """Return whether the policy should log the request. A log without a policy is a fault."""
    path = flags(node, API).get("--audit-policy-file")
    return not path or records_test_request(read_yaml(node, in_container(node, API, path)))


@check(
    "APISERVER-AUDIT-FILE",
    "only root can read the audit log, and it has a policy",
    component="kube-apiserver",
    on=masters,
)
def test_audit_file(node: NodeView) -> None:
    server_flags = flags(node, "kube-apiserver")
    path = configuration.audit_log(node.running)
    expect(path, f"kube-apiserver on {node.name} writes no audit log", kind=Kind.ABSENT)
    expect_private(node, locate(node, API, path))
    expect(
        "--audit-policy-file" in server_flags,
        "no audit policy is configured",
        got=sorted(server_flags),
    )
