"""What each API server writes into its audit log, and how the log is kept."""

from __future__ import annotations

import json

from labtool.verify.check_registry import check
from labtool.verify.model import expect, masters
from labtool.verify.node.answers import said
from labtool.verify.node.node_jobs import AUDIT_LOG, AUDIT_MARK
from labtool.verify.node.node_view import NodeView
from labtool.verify.suite.test_apiserver import base_url, flags

ROTATION = ("--audit-log-maxage=", "--audit-log-maxbackup=", "--audit-log-maxsize=")


@check(
    "APISERVER-AUDIT-LOG",
    "the audit log records a request and its user",
    component="kube-apiserver",
    on=masters,
)
def test_audit_log(node: NodeView) -> None:
    call, search = node["own_call"]["answers"]
    mark = f"{AUDIT_MARK}-{node.name}"
    tried = f"DELETE configmaps/{mark} at {base_url(node)}, then grep in {AUDIT_LOG}"
    expect(
        call.get("status") == 404,  # noqa: PLR2004
        f"kube-apiserver on {node.name} did not respond to the test request",
        tried=tried,
        got=said(call),
    )
    expect(
        search["code"] == 0,
        f"the audit log on {node.name} has no entry for the test request",
        tried=tried,
        got=search["err"] or "no matching entry",
    )
    entry = json.loads(search["out"].splitlines()[-1])
    found = (entry.get("verb"), entry.get("user", {}).get("username"), entry.get("stage"))
    wanted = ("delete", "kubernetes-admin", "ResponseComplete")
    expect(
        found == wanted,
        "the audit log entry has the wrong verb, user or stage",
        tried=tried,
        got=found,
    )


@check(
    "APISERVER-AUDIT-FILE",
    "only root can read the audit log, and it is rotated by age, count and size",
    component="kube-apiserver",
    on=masters,
)
def test_audit_file(node: NodeView) -> None:
    info = node["files"].get(AUDIT_LOG)
    expect(info, f"{AUDIT_LOG} is missing on {node.name}", tried=f"stat {AUDIT_LOG}")
    expect(
        info["mode"] == "0600" and info["uid"] == 0,
        f"{AUDIT_LOG} on {node.name} has mode {info['mode']}",
        tried=f"stat {AUDIT_LOG}",
        got=info,
    )
    found = flags(node)
    for flag in ROTATION:
        value = found.get(flag.rstrip("="), "")
        expect(
            value.isdigit() and int(value) > 0,
            f"kube-apiserver on {node.name} runs without {flag.rstrip('=')}",
            tried="read the process arguments",
            got=value or "the flag is not set",
        )
    expect("--audit-policy-file" in found, "no audit policy is configured", got=sorted(found))
