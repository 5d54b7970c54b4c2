"""Rules about kubeconfigs that are missing or do not work."""

from __future__ import annotations

import re
from collections.abc import Iterator

from labtool.diagnosis.facts import upstream_errors
from labtool.diagnosis.facts.model import API, KUBECTL, KUBELET, NO_RESPONSE_KINDS
from labtool.diagnosis.facts.parts import (
    HOME_CERTIFICATE,
    HOME_KUBECONFIG,
    Kubeconfig,
    address_of,
    certificates_dir,
    kubeconfigs,
)
from labtool.diagnosis.findings.model import Finding, Weight
from labtool.diagnosis.findings.node_view import NodeView
from labtool.diagnosis.findings.rules.credentials import (
    client_name,
    issuer_problem,
    parse_chain,
    validity_problem,
)
from labtool.model import Json
from labtool.model.plan import api_urls
from labtool.model.spec.networks import host_port


def findings(view: NodeView) -> Iterator[Finding]:
    """Yield the node's kubeconfigs that cannot work."""
    for path, kubeconfig in kubeconfigs(view.topology, view.node).items():
        user = kubeconfig.component
        if path in view.facts.kubeconfigs:
            yield from _existing(view, path, kubeconfig)
        elif view.facts.paths.get(path) == "absent" and _was_installed(view, path):
            yield view.missing_file(path, [user], (path,), _weight(user))


def _weight(user: str) -> Weight:
    # Nothing else shows that an administrator's kubeconfig is broken.
    return Weight.FAULT if user == KUBECTL else Weight.DEFECT


def _existing(view: NodeView, path: str, kubeconfig: Kubeconfig) -> Iterator[Finding]:
    facts, user = view.facts.kubeconfigs[path], kubeconfig.component
    if facts.get("foreign"):
        yield _foreign_server(view, path, user)
    if user == KUBELET and (owner := _other_owner(view, path)):
        yield view.finding(
            "kubeconfig-of-other-node",
            Weight.FAULT,
            f"{path} on {view.name} uses the client certificate of Node {owner}",
            [user],
            f"kubectl --kubeconfig {path} auth whoami",
            terms=(f"system:node:{owner}",),
            down=True,
            file=path,
            actual=owner,
            expected=view.name,
        )
        return
    id_, actual = "certificate-expired", _expired_certificate(view, path, user)
    what = f"the client certificate in {path} on {view.name} {actual}"
    if not actual:
        if not (problem := _failed_request(view, path)):
            return
        id_, actual, what = "kubeconfig-unusable", problem, f"{path} on {view.name} {problem}"
        if server := _wrong_server(view, path):
            id_, actual = "kubeconfig-server", server
    error = facts["error"]
    yield view.finding(
        id_,
        _weight(user),
        what,
        [user],
        f"kubectl --kubeconfig {path} get --raw {kubeconfig.resource}",
        details=(f"a request with it fails: {error}",) if error else (),
        terms=(path, *facts["servers"]),
        active=bool(error) and _has_loaded(view, user, facts),
        file=path,
        actual=actual,
    )


def _other_owner(view: NodeView, path: str) -> str:
    """Return the other node that a kubelet authenticates as, such as on a clone of its disk."""
    prefix, _, name = client_name(view, path).partition("system:node:")
    others = (node.name for node in view.topology.cluster_nodes)
    return name if name and not prefix and name != view.name and name in others else ""


def _expired_certificate(view: NodeView, path: str, user: str) -> str:
    facts = view.facts.kubeconfigs[path]
    if user == KUBECTL and not facts["error"]:  # the current context may have another user
        return ""
    chain = parse_chain(facts["pem"][:1])
    return validity_problem(view, chain[0]) if chain else ""


def _failed_request(view: NodeView, path: str) -> str:
    api_works = view.observation.api is not None and not view.observation.api.error
    if not api_works or not view.facts.kubeconfigs[path]["error"]:
        return ""
    return _kubeconfig_problem(view, path)


def _foreign_server(view: NodeView, path: str, user: str) -> Finding:
    """Describe a kubeconfig that was not tested, because its server is outside the cluster."""
    facts, command = view.facts.kubeconfigs[path], f"grep server: {path}"
    servers, age = facts["servers"], view.facts.time - facts["modified"]
    expected = view.api_url if view.layout.local_api else api_urls.published_api(view.topology)
    what = f"{path} on {view.name} has the server {servers[0]}, not {expected}"
    return view.finding(
        "kubeconfig-server",
        Weight.CHANGE,
        what,
        [user],
        command,
        terms=tuple(servers),
        age=age,
        file=path,
        actual=servers[0],
    )


def _was_installed(view: NodeView, path: str) -> bool:
    """Return whether the node should have a kubeconfig. labtool 0.1 gave root none."""
    if path == HOME_KUBECONFIG and view.topology.owns_pki:
        return view.facts.paths.get(HOME_CERTIFICATE) != "absent"
    is_optional = path.endswith("/admin.conf") and not view.topology.is_lab
    return view.topology.expects(view.node) and not is_optional


def _has_loaded(view: NodeView, component: str, kubeconfig: Json) -> bool:
    """Return whether a running component uses an edited kubeconfig. It reads it only at start."""
    process = view.facts.process(component)
    return bool(process and kubeconfig["recent"] and process["started"] > kubeconfig["modified"])


def _wrong_server(view: NodeView, path: str) -> str:
    """Return the server of a kubeconfig whose request fails, if that is not the cluster's API."""
    facts, topology = view.facts.kubeconfigs[path], view.topology
    port = address_of(topology, topology.masters[0], API)[1]
    endpoints = [
        topology.endpoint,
        *(host_port(a, port) for a in (view.node.address, topology.loopback)),
    ]
    if local := view.layout.local_api:
        endpoints += [f"{host}:{local.rpartition(':')[2]}" for host in ("localhost", "127.0.0.1")]
    unusual = [url for url in facts["servers"] if url.removeprefix("https://") not in endpoints]
    has_failed = upstream_errors.classify(facts["error"]) or topology.creates_cluster
    is_wrong = len(facts["servers"]) == 1 and not upstream_errors.is_forbidden(facts["error"])
    return str(unusual[0]) if unusual and is_wrong and has_failed else ""


def _kubeconfig_problem(view: NodeView, path: str) -> str:
    """Say why a request with a kubeconfig fails, or return "" if the server is to blame."""
    facts, topology = view.facts.kubeconfigs[path], view.topology
    error, kind = facts["error"], upstream_errors.classify(facts["error"])
    if upstream_errors.is_forbidden(error):
        user = re.search(r'User "(system:(node:[^"]+|anonymous))"', error)
        is_wrong = user and facts["recent"] and path != view.layout.kubelet_kubeconfig
        return f"has the credentials of {user[1]}" if user and is_wrong else ""
    if server := _wrong_server(view, path):
        return f"has the wrong server, {server}, instead of {view.api_url}"
    if upstream_errors.has_no_server(error):
        return "has no server for its current context; check the names and the indentation"
    is_proxy_down = view.proxy and view.fails_to_connect(view.proxy.name)
    is_unanswered = kind in NO_RESPONSE_KINDS or is_proxy_down
    # The file that holds its certificate can disappear while the kubeconfig stays the same.
    is_changed = facts["recent"] or "unable to read" in error
    if is_unanswered or not is_changed or upstream_errors.is_server_error(error):
        return ""
    chain, pki = parse_chain(facts["pem"][:1]), certificates_dir(topology, view.node)
    if problem := chain and issuer_problem(view, chain, f"{pki}/ca.crt"):
        return f"has a client certificate that {problem}"
    return f"does not work: {error}"
