"""Predicts kubeadm's check and migration of the Corefile, from corefile_migration.json."""

from __future__ import annotations

import functools
import json
import re
from collections.abc import Iterator, Sequence
from pathlib import Path

from labtool.diagnosis.facts import corefile
from labtool.diagnosis.facts.corefile import Directive
from labtool.diagnosis.facts.setup import SYSTEM, Setup
from labtool.diagnosis.workloads.labels import labels_of
from labtool.model import Json
from labtool.model.spec.versions import Versions, minor, series
from labtool.rehearsal.check import differences
from labtool.rehearsal.check.add_ons import is_managed
from labtool.rehearsal.check.edits import value_at
from labtool.rehearsal.check.result import Finding, Gap, Outcomes, Severity

DATA = Path(__file__).with_name("corefile_migration.json")
_CONFIG_MAP = "configmap/kube-system/coredns"
_IGNORE = "--ignore-preflight-errors=CoreDNSUnsupportedPlugins"
# From this minor version, kubeadm migrates to the version in dns.imageTag instead of its default.
_MIGRATES_TO_IMAGE_TAG = 38
# The arguments that kubeadm writes in the places that a former default leaves open.
_USUAL = {"forward": [".", "/etc/resolv.conf"], "proxy": [".", "/etc/resolv.conf"]}


@functools.cache
def _tables() -> Json:
    return dict(json.loads(DATA.read_bytes()))


def findings(setup: Setup, target: Versions, previous: Versions | None) -> Outcomes:
    """Check one step. `previous` is the step before it, if there is one."""
    text = setup.stored("coredns", "Corefile")
    deployments = [
        obj
        for obj in setup.objects.get("deployments", ())
        if obj["metadata"].get("namespace") == SYSTEM
        and labels_of(obj).get("k8s-app") == "kube-dns"
    ]
    if not text or "deployments" not in setup.objects:
        return
    if len(deployments) > 1:
        names = " and ".join(obj["metadata"]["name"] for obj in deployments)
        what = f"kubeadm will stop, because the Deployments {names} have the label k8s-app=kube-dns"
        advice = "keep that label only on the Deployment coredns; its pods can keep it"
        yield Finding("upgrade-coredns-unknown", Severity.BLOCKER, what, advice, field="k8s-app")
        return
    table = _tables().get(series(target.kubernetes))
    if not table:
        yield Gap(f"whether kubeadm {target.kubernetes} can migrate the Corefile")
        return
    is_replaced = is_managed(setup.cluster_configuration, "coredns")
    pinned = value_at(setup.cluster_configuration, ("dns", "imageTag"))
    running = previous.coredns if previous and is_replaced and not pinned else _tag(deployments)
    follows_tag = pinned and minor(target.kubernetes) >= _MIGRATES_TO_IMAGE_TAG
    wanted = str(pinned) if follows_tag else target.coredns
    servers = corefile.parse(text)
    # kubeadm checks the Corefile even if it does not manage CoreDNS.
    if running is not None and running.lstrip("v") != wanted.lstrip("v"):
        if _can_migrate(running, wanted, table["versions"].split()):
            yield from _unsupported(servers, table["plugins"], target.kubernetes)
        else:
            yield _unknown_version(running, wanted, target.kubernetes)
    if is_replaced and not previous:
        yield from _reset(servers, table["defaults"])


def _tag(deployments: Sequence[Json]) -> str | None:
    """Return the tag of CoreDNS's image, or None if it was not read."""
    if not deployments:
        return ""
    image = differences.container(deployments[0]["spec"]["template"], "").get("image")
    return image and "".join(re.findall(r":([\w.-]+)$", image.partition("@")[0]))


def _can_migrate(running: str, wanted: str, newest_first: list[str]) -> bool:
    """Return whether kubeadm knows both versions, and the running one is earlier."""
    first, last = running.lstrip("v"), wanted.lstrip("v")
    return last in newest_first and first in newest_first[newest_first.index(last) :]


def _unknown_version(running: str, wanted: str, kubernetes: str) -> Finding:
    return Finding(
        "upgrade-coredns-unknown",
        Severity.BLOCKER,
        f"kubeadm {kubernetes} will stop, because it cannot migrate CoreDNS from the "
        f"version {running or '(none)'} to {wanted}",
        f"check that the Corefile works with CoreDNS {wanted}, and set that image tag in "
        "the Deployment coredns first",
        object="deployment/kube-system/coredns",
        field="image",
    )


def _unsupported(servers: list[Directive], plugins: Json, version: str) -> Iterator[Finding]:
    unknown: dict[str, int] = {}
    for plugin in (plugin for server in servers for plugin in server.children):
        if plugin.name not in plugins:
            unknown.setdefault(plugin.name, plugin.line)
            continue
        known = plugins[plugin.name].split()
        for option in plugin.children:
            # An option with a backslash or a bracket is a pattern.
            patterns = (name for name in known if not re.fullmatch(r"[\w-]+", name))
            if option.name not in known and not any(re.search(p, option.name) for p in patterns):
                unknown.setdefault(f"{plugin.name} {option.name}", option.line)
    if unknown:
        yield Finding(
            "upgrade-corefile-unsupported",
            Severity.BLOCKER,
            f"kubeadm {version} will stop, because it cannot migrate these parts of the Corefile: "
            + ", ".join(unknown),
            f"check that the new CoreDNS supports them, and pass {_IGNORE} to kubeadm upgrade",
            line=min(unknown.values()),
            object=_CONFIG_MAP,
            field=", ".join(unknown),
        )


def _reset(servers: list[Directive], defaults: Sequence[str]) -> Iterator[Finding]:
    """Yield the upstream server of a Corefile that kubeadm takes for a former default."""
    if not any(_matches(servers, corefile.parse(text)) for text in defaults):
        return
    for plugin in corefile.plugins(servers, *_USUAL):
        if plugin.arguments != _USUAL[plugin.name]:
            yield Finding(
                "upgrade-discards-edit",
                Severity.BLOCKER,
                f"kubeadm upgrade will discard `{' '.join(plugin.tokens)}`, because it takes this "
                "Corefile for a former default, and replaces it",
                "make the Corefile differ in another way too: change `cache 30` to `cache 31`",
                line=plugin.line,
                object=_CONFIG_MAP,
                field=plugin.name,
            )


def _matches(directives: list[Directive], patterns: list[Directive]) -> bool:
    """Compare as the library does. `*` stands for one argument, and `***` for the rest."""

    def fits(directive: Directive, pattern: Directive) -> bool:
        words = (re.escape(token) if token != "*" else r"\S+" for token in pattern.tokens)  # noqa: S105
        expression = " ".join(words).replace(r" \*\*\*", ".*")
        is_alike = re.fullmatch(expression, " ".join(directive.tokens))
        return bool(is_alike) and _matches(directive.children, pattern.children)

    has_all = all(any(fits(item, pattern) for pattern in patterns) for item in directives)
    return len(directives) == len(patterns) and has_all
