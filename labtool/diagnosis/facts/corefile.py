"""Parses CoreDNS's Corefile, and finds the directives that can change the answer for a name."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field

_TOKEN = re.compile(r'"(?:[^"\\]|\\.)*"|#[^\n]*|\n|[^\s#]+')
# The parts of a regular expression that are not literal text: escapes, classes, groups, counts and
# optional characters.
_NOT_LITERAL = re.compile(r"\\.|\[[^\[\]]*\]|\([^()]*\)|\{[^{}]*\}|\w[?*]")
# The options with which the kubernetes plugin serves only some Services.
FILTERS = ("namespaces", "labels", "namespace_labels")


@dataclass(eq=False, slots=True)
class Directive:
    """A server block, a plugin or an option, with its first and last line, counted from 1."""

    tokens: list[str]
    line: int
    last_line: int
    children: list[Directive] = field(default_factory=list)

    @property
    def name(self) -> str:
        """The first token."""
        return self.tokens[0]

    @property
    def arguments(self) -> list[str]:
        """The other tokens."""
        return self.tokens[1:]

    def named(self, *names: str) -> list[Directive]:
        """Return the children that have one of the names."""
        return [child for child in self.children if child.name in names]


def parse(text: str) -> list[Directive]:
    """Return the server blocks. Invalid syntax is not an error, because CoreDNS reports it."""
    root = Directive([""], 0, 0)
    blocks = [root]
    line, starts_directive = 1, True
    for token in _TOKEN.findall(text):
        siblings = blocks[-1].children
        if token == "{" and siblings:  # noqa: S105 - not a credential
            blocks.append(siblings[-1])
        elif token == "}" and len(blocks) > 1:  # noqa: S105
            blocks.pop().last_line = line
        elif not token.startswith(("#", "\n")):
            if starts_directive or not siblings:
                siblings.append(Directive([], line, line))
            siblings[-1].tokens.append(token.strip('"'))
        starts_directive = token in {"{", "}", "\n"}
        line += token.count("\n")
    return root.children


def plugins(servers: Iterable[Directive], *names: str) -> list[Directive]:
    """Return the uses of some plugins in all server blocks."""
    return [plugin for server in servers for plugin in server.named(*names)]


def upstreams(forward: Directive) -> list[str]:
    """Return a forward plugin's servers as its metrics name them, or none if it reads a file."""
    servers = []
    for argument in forward.arguments[1:]:
        scheme, _, address = argument.rpartition("://")
        port = 853 if scheme == "tls" else 53
        if re.fullmatch(r"([\d.]+|\[.*\]):\d+", address):
            servers.append(address)
        elif re.fullmatch(r"[\d.]+", address):
            servers.append(f"{address}:{port}")
        elif re.fullmatch(r"[\da-f:]+", address):
            servers.append(f"[{address}]:{port}")
        else:
            return []
    return servers


def overrides(servers: list[Directive], name: str, record_type: str) -> Iterator[Directive]:
    """Yield what may keep the kubernetes plugin from answering, in CoreDNS's order of plugins."""
    server = server_for(servers, name)
    if server is None:
        return
    yield from (rule for rule in server.named("rewrite") if _rewrites(rule, name))
    yield from (rule for rule in server.named("template") if _templates(rule, name, record_type))
    for hosts in server.named("hosts"):
        yield from _host_entries(hosts, name)
    for plugin in server.named("kubernetes"):
        if not _in_zones(name, plugin.arguments):
            yield plugin
        namespace = name.split(".")[1]
        yield from (
            option for option in plugin.named(*FILTERS) if namespace not in option.arguments
        )
    if not server.named("kubernetes", "import"):
        yield server


def _normalized(zone: str) -> str:
    return zone.lower().removeprefix("dns://").rstrip(",").removesuffix(":53").strip(".")


def _in_zones(name: str, zones: list[str]) -> bool:
    """Return whether a name is in one of the zones. Without zones, a plugin serves all names."""
    suffixes = [_normalized(zone) for zone in zones or ["."]]
    return any(not suffix or f".{name}".endswith(f".{suffix}") for suffix in suffixes)


def server_for(servers: list[Directive], name: str) -> Directive | None:
    """Return the server block that handles a name."""
    by_zone = {_normalized(zone): server for server in servers for zone in server.tokens}
    zones = [zone for zone in by_zone if _in_zones(name, [zone])]
    return by_zone[max(zones, key=len)] if zones else None


def _may_match(expression: str, name: str) -> bool:
    """Return whether a name has the literal words of a regular expression, in their order.

    The expression is not evaluated: unlike Go's engine, Python's can take exponential time.
    """
    for alternative in _NOT_LITERAL.sub(" ", expression).split("|"):
        rest = name
        for word in re.findall(r"[a-z0-9-]+", alternative.lower()):
            _, match, rest = rest.partition(word)
            if not match:
                break
        else:
            return True
    return False


def _rewrites(rule: Directive, name: str) -> bool:
    tokens = [*rule.arguments, *(token for child in rule.children for token in child.tokens)]
    if tokens[:1] in (["stop"], ["continue"]):
        del tokens[0]
    match tokens:
        case ["name", "prefix", prefix, *_]:
            return name.startswith(prefix)
        case ["name", "suffix", suffix, *_]:
            return name.endswith(suffix.rstrip("."))
        case ["name", "substring", substring, *_]:
            return substring in f"{name}."
        case ["name", "regex", expression, *_]:
            return _may_match(expression, name)
        case ["name", "exact", exact, *_] | ["name", exact, *_]:
            return name == _normalized(exact)
    return False


def _templates(rule: Directive, name: str, record_type: str) -> bool:
    types, zones = rule.arguments[1:2], rule.arguments[2:]
    if types not in (["ANY"], [record_type]) or not _in_zones(name, zones):
        return False
    return _template_matches(rule, name) or not _falls_through(rule, name)


def _template_matches(rule: Directive, name: str) -> bool:
    expressions = [expression for match in rule.named("match") for expression in match.arguments]
    return not expressions or any(_may_match(expression, name) for expression in expressions)


def lacks_fallthrough(rule: Directive, name: str) -> bool:
    """Return whether one of a name's `overrides` is meant for other names, but ends its query."""
    if rule.named("fallthrough"):
        return False
    return rule.name == "hosts" or (rule.name == "template" and not _template_matches(rule, name))


def _host_entries(hosts: Directive, name: str) -> list[Directive]:
    """Return the entries for a name, or else the plugin if it does not pass the name on."""
    if not _in_zones(name, hosts.arguments[1:]):
        return []
    entries = [entry for entry in hosts.children if name in map(_normalized, entry.arguments)]
    return entries if entries or _falls_through(hosts, name) else [hosts]


def _falls_through(plugin: Directive, name: str) -> bool:
    return any(_in_zones(name, option.arguments) for option in plugin.named("fallthrough"))
