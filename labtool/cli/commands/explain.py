"""labtool explain: Find out why an object does not work, or describe a component."""

from __future__ import annotations

import re
from contextlib import closing, suppress
from dataclasses import asdict, replace
from itertools import groupby
from typing import Any

import click
from rich.console import RenderableType
from rich.table import Column
from rich.text import Text

from labtool.cli.commands import _causes, _inventory, _labs
from labtool.cli.commands.scenario import language_option
from labtool.clients.kube import json_client
from labtool.console import Console, escaped, table
from labtool.diagnosis import commands
from labtool.diagnosis.diagram import explain
from labtool.diagnosis.diagram.diagram_text import route_table, watch_list
from labtool.diagnosis.diagram.monitor import observe
from labtool.diagnosis.translations import translator
from labtool.diagnosis.workloads import chain
from labtool.diagnosis.workloads.link import Link, LinkStatus
from labtool.diagnosis.workloads.names import in_namespace
from labtool.diagnosis.workloads.reader import LabReader
from labtool.errors import UsageError
from labtool.model.kubeconfig.namespace import default_namespace
from labtool.model.plan.topology import Topology
from labtool.model.state import lab, tasks
from labtool.provision.providers import NodeAccess
from labtool.training.scenarios import phrases
from labtool.verdict import Verdict

_EXAMPLE = "labtool explain service/web"
_INTRODUCTION = (
    "A cluster is a group of computers, called nodes, that run applications in pods. You describe "
    "what you want as objects, and these components make it so."
)
# Objects of these kinds are often named after a component, as in `sa coredns`.
_COMPONENT_KINDS = re.compile(
    r"(?i)sa|cm|ep|pdb|hpa|netpol|networkpolic(y|ies)|(serviceaccount|configmap|secret|endpoint"
    r"|lease|(cluster)?role(binding)?|poddisruptionbudget|horizontalpodautoscaler)s?"
)
_STYLES = {
    LinkStatus.OK: "green",
    LinkStatus.WARNING: "yellow",
    LinkStatus.UNKNOWN: "dim",
    LinkStatus.WAITING: "bold yellow",
    LinkStatus.BROKEN: "bold red",
}


@click.command(
    epilog="""\b
Examples:
  labtool explain
  labtool explain service/web
  labtool explain 3-master deploy web -n shop
  labtool explain serviceaccount/deployer
  labtool explain -i hosts.ini pod/web
  labtool explain etcd
  labtool explain 3-master scheduler --lang ru"""
)
@click.argument("args", nargs=-1, metavar="[[LAB] KIND/NAME|COMPONENT]")
@click.option(
    "-n", "--namespace", help="Set the object's namespace (default: that of the lab's context)."
)
@click.option(
    "--from", "client", metavar="[NAMESPACE/]POD", help="Connect to a Service from this pod."
)
@language_option
@click.option("--json", "as_json", is_flag=True, help="Print JSON.")
@_inventory.options
@click.pass_obj
def command(  # noqa: PLR0913 - one per option
    console: Console,
    /,
    args: tuple[str, ...],
    *,
    namespace: str | None,
    client: str | None,
    lang: str | None,
    as_json: bool,
    **cluster: Any,
) -> int:
    """Find out why your own object does not work, or describe a component.

    Without an argument, print an overview of a cluster's components.

    For an object, check each link that it depends on, and stop with exit code 1 at the first one
    that does not work. Exit with 4 if a link could not be checked. KIND is any name that kubectl
    accepts. Nothing is created or changed.

    For a component, describe what it does and what fails without it. If a lab exists, also show
    where it runs, its certificates and its peers.
    """
    lab_name, kind, name = parse(args) if args else (None, "", "")
    if client is not None and chain.plural_of(kind) != "services":
        raise UsageError("--from applies only to a Service", next_step=_EXAMPLE)
    if not kind:
        if namespace is not None:
            raise UsageError("--namespace applies only to KIND/NAME", next_step=_EXAMPLE)
        if _inventory.is_selected(None, cluster):
            raise UsageError("--inventory applies only to KIND/NAME", next_step=_EXAMPLE)
        if args:
            _explain_component(console, lab_name, name, lang, as_json=as_json)
        else:
            _overview(console, phrases.language(lang), as_json=as_json)
        return 0
    topology, provider = _inventory.find(console, lab_name, cluster)
    if topology.is_lab and not namespace:
        namespace = default_namespace(lab.kubeconfig(topology), topology.context, console.warn)
    target = chain.ObjectTarget(kind, namespace or "default", name, client or "")
    return _explain_object(console, topology, provider, target, as_json=as_json)


def _explain_object(
    console: Console,
    topology: Topology,
    provider: NodeAccess,
    target: chain.ObjectTarget,
    *,
    as_json: bool,
) -> int:
    """Print what an object depends on, up to the first link that fails. Return the exit code."""
    with (
        _causes.reporting_quorum_loss(topology, provider),
        console.step("Follow the links", summary=False),
        closing(json_client.connect(topology, nodes=provider)) as api,
    ):
        data = chain.collect(target, LabReader(topology, provider, api))
    links = hide_fixes(topology, chain.diagnose(target, data))
    stopped_at = links[-1].id if links[-1].stops else ""
    # A fault of the cluster can look like a fault of the object.
    causes = _causes.diagnosis(topology, provider).causes if stopped_at else ()
    unknown = [link.id for link in links if link.state is LinkStatus.UNKNOWN and not link.skipped]
    verdict = Verdict.of(failures=stopped_at, gaps=unknown)
    if as_json:
        subject = chain.subject(target, data)
        rows = [asdict(link) for link in links]
        result = {"lab": topology.name, **subject, "health": verdict, "stopped_at": stopped_at}
        console.data({**result, "links": rows, "causes": [asdict(cause) for cause in causes]})
    else:
        show_links(console, links, commands.further_checks(topology))
        if causes and not links[-1].cluster:
            console.show("The cluster also has a fault, which may be the reason:")
        _causes.show(console, topology, causes)
        console.show(Text(verdict.summary(_reason(stopped_at, unknown)), verdict.style))
    return verdict.exit_code


def _reason(stopped_at: str, unknown: list[str]) -> str:
    if stopped_at:
        return f"the chain stops at {stopped_at}"
    if unknown:
        return f"labtool could not check {', '.join(dict.fromkeys(unknown))}"
    return "no link is broken"


def hide_fixes(topology: Topology, links: list[Link]) -> list[Link]:
    """Remove the fixes during an exam or an unsolved task, when the web UI hides diagnoses."""
    if not topology.is_lab or not any(link.fix for link in links):
        return links
    return list(map(_without_fix, links)) if tasks.is_unsolved(topology.name) else links


def _without_fix(link: Link) -> Link:
    return replace(link, fix="hidden during a task", fix_commands=()) if link.fix else link


def parse(args: tuple[str, ...]) -> tuple[str | None, str, str]:
    """Return the lab, the kind, and the name. A component has no kind.

    After an optional lab, the accepted forms are `pod/web`, `pod web` and `etcd`.

    Raises:
        UsageError: the arguments have none of the accepted forms.
    """
    *before, name = args
    kind = None
    if "/" in name:
        kind, _, name = name.partition("/")
    elif _may_end_with_kind(before, name):
        # A lab may be named like a kind.
        if len(before) > 1 or before[0] not in {topology.name for topology in lab.known()}:
            kind = before.pop()
    elif chain.plural_of(name):
        kind, name = name, ""  # a kind without a name, which is rejected below
    if len(before) > 1 or kind == "":
        raise UsageError("expected one component or object", next_step=_EXAMPLE)
    if kind is not None and (not name or "/" in name):
        raise UsageError(f"expected the name of one {kind}", next_step=_EXAMPLE)
    lab_name = before[0] if before else None
    return lab_name, kind or "", name


def _may_end_with_kind(before: list[str], name: str) -> bool:
    """Return whether the last argument before `name` could be its kind."""
    if not before:
        return False
    if chain.plural_of(before[-1]) or _COMPONENT_KINDS.fullmatch(before[-1]):
        return True
    return len(before) > 1 or not _is_component(name)


def _is_component(name: str) -> bool:
    with suppress(UsageError):
        return bool(explain.find_component(name, None))
    return False


def show_links(console: Console, links: list[Link], next_step: str) -> None:
    """Print the links under the objects that they belong to."""
    for (subject, namespace), group in groupby(links, lambda link: (link.subject, link.namespace)):
        console.show(Text.assemble((escaped(subject), "bold"), (in_namespace(namespace), "dim")))
        for link in group:
            _show_link(console, link)
    if any(link.fix_commands for link in links):
        console.show_unwrapped(Text(f"To confirm the fix: {console.command_line()}"))
    last = links[-1]
    if last.cluster:
        console.show("The fault is in the cluster, not in your object.")
        console.show(Text(f"next: {next_step}"))
    elif last.state is LinkStatus.WAITING:
        console.show(
            Text(f"No error has been reported yet. To check again: {console.command_line()}")
        )
    elif not last.identified:
        console.show("The evidence does not identify a cause. Continue with the commands above.")


def _show_link(console: Console, link: Link) -> None:
    columns = (Column(width=9), Column(width=13), Column(overflow="fold"))
    state = Text(f"  {link.state}", _STYLES[link.state])
    console.show(table(columns, [(state, link.id, _details(link))]))
    # A table would wrap the commands, which could then not be pasted.
    for line in link.fix_commands:
        console.show_unwrapped(Text(f"  {line}", "cyan"))


def _details(link: Link) -> Text:
    lines = [
        (link.summary, "bold" if link.stops else ""),
        *((f"  {line}", "dim") for line in link.evidence),
        *((f"see: {command}", "cyan") for command in link.commands),
        *([(f"fix: {link.fix}", "")] if link.fix else []),
    ]
    return Text("\n").join(Text(text, style) for text, style in lines)


def _overview(console: Console, language: str, *, as_json: bool) -> None:
    groups = {
        group: [explain.explain(explain.find_component(name, None), language) for name in names]
        for group, names in explain.OVERVIEW.items()
    }
    if as_json:
        console.data([{"group": group, **asdict(c)} for group in groups for c in groups[group]])
        return
    translate = translator(language)
    console.show(Text(translate(_INTRODUCTION)))
    for group, components in groups.items():
        console.show(Text(f"\n{translate(group)}", "bold"))
        columns = (Column(style="cyan", min_width=23), Column(overflow="fold"))
        console.show(table(columns, ((item.component, item.purpose) for item in components)))
    console.show(Text(f"\n{translate('One component in detail')}: labtool explain etcd"))
    console.show(Text(f"{translate('Guided tour')}: labtool learn --tour"))


def _explain_component(
    console: Console, lab_name: str | None, name: str, lang: str | None, *, as_json: bool
) -> None:
    language = phrases.language(lang)
    if lab_name is not None or lab.known():
        topology, provider = _labs.find(lab_name)
        component = explain.find_component(name, topology)
        with console.step("Inspect the lab", summary=False):
            snapshot = observe(topology, provider)
            node = explain.first_running_node(component, snapshot)
            certificates = (
                explain.read_certificates(topology, provider, component, node) if node else ()
            )
            result = explain.explain(component, language, snapshot, tuple(certificates))
    else:
        result = explain.explain(explain.find_component(name, None), language)
    if as_json:
        console.data(asdict(result))
    else:
        _show(console, result, language)


def _show(console: Console, result: explain.Explanation, language: str) -> None:
    translate = translator(language)
    ports = [
        (f"{p.number}/{p.protocol}", "TLS" if p.tls else "", translate(p.purpose))
        for p in result.ports
    ]
    certificates = [
        (f"{item.node}:{item.path}", item.subject, f"{translate('expires')} {item.expires}")
        for item in result.certificates
    ]
    sections: dict[str, RenderableType] = {
        result.component: result.purpose,
        "If it fails": result.without_it,
        "Runs as": f"{translate(result.runs_as)}: {result.defined_in}",
        "Nodes": _rows(
            [(item.node, translate(item.state), translate(item.role)) for item in result.instances]
        ),
        "Ports": _rows(ports),
        "Certificates": _rows(certificates),
        "Connections": route_table(result.peers, translate) if result.peers else "",
        "Watches": watch_list(result.watches),
    }
    for title, content in sections.items():
        if content:
            console.show(Text(translate(title), "bold"))
            console.show(content)
            console.show("")


def _rows(rows: list[tuple[str, str, str]]) -> RenderableType:
    return table(("", "", ""), rows) if rows else ""
