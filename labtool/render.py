"""Renders a folder of templates into the files of a node.

Runs on the controller with plain Jinja2, which caches compiled templates and needs neither Ansible
nor a node. In a play, unknown variables, filters and tests are passed on to Ansible.
A template that renders to nothing but white
space is left out, so `{% if %}` decides whether a file exists.
"""

from __future__ import annotations

import base64
import functools
import hashlib
import json
import re
from collections.abc import Iterator, KeysView, Mapping, ValuesView
from contextlib import suppress
from contextvars import ContextVar
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Protocol

import jinja2
import yaml
from jinja2 import meta
from jinja2.runtime import Context
from jinja2.utils import missing

from labtool.errors import LabtoolError
from labtool.paths import asset, cache_dir, private_dir
from labtool.spec.networks import in_url

EXTENSION = "labtool_extension"
_SUFFIX = ".j2"
# A folder of this name is written once for each registry of lab.yaml.
_EACH_REGISTRY = "{registry}"
# Objects for the API, whichever role they come from; some hold secrets.
_MODES = {"/etc/kubernetes/addons/": 0o600}
# The role whose folder has one for each add-on; those of add-ons that the lab lacks are left out.
_ADD_ONS = "addons"
# A folder like `templates/` in a lab's state: upstream CRDs of its add-ons and CNI plugin.
GIVEN = "templates"
_ADD_ON = re.compile(r"/etc/kubernetes/addons/([^/]+)/")


@dataclass(frozen=True, slots=True)
class NodeFile:
    """A file as it must be on a node.

    Attributes:
        path: absolute, on the node.
        mode: permission bits, as 0o600.
        link: the target, for a symbolic link; content is empty then.
        once: only made where it is missing: the program that owns it changes it later.
        public: it holds no secret, and never did: `ansible-playbook --diff` may show it.
    """

    path: str
    content: bytes = b""
    mode: int = 0o644
    link: str = ""
    once: bool = False
    public: bool = False


class Extension(Protocol):
    """Ansible's template engine. The context holds it under the name `EXTENSION`."""

    def variable(self, name: str) -> Any:
        """The value of a variable; raises KeyError if it is undefined."""

    def evaluate(self, expression: str, **values: Any) -> Any:
        """The result of a Jinja2 expression."""


class _Context(Context):
    def resolve_or_missing(self, key: str) -> Any:
        value = super().resolve_or_missing(key)
        if value is missing and (extension := _ACTIVE.get()):
            with suppress(KeyError):
                return extension.variable(key)
        return value


class _Plugins(dict[str, Any]):
    """Filters (operator `|`) or tests (`is`); the extension provides any that Jinja2 lacks."""

    def __init__(self, known: Mapping[str, Any], operator: str) -> None:
        super().__init__(known)
        self._operator = operator

    def get(self, name: str, _default: Any = None) -> Any:
        return self[name]

    def __missing__(self, name: str) -> Any:
        # Taking the context keeps Jinja2 from caching a result in the compiled template.
        @jinja2.pass_context
        def call(_: Context, value: Any, /, *args: Any, **kwargs: Any) -> Any:
            extension = _ACTIVE.get()
            if not extension or not re.fullmatch(r"[\w.]+", name):
                raise jinja2.TemplateRuntimeError(f"no filter or test named {name!r}")
            value, *rest = (_concrete(one) for one in (value, *args))
            expression = f"value {self._operator} {name}(*args, **kwargs)"
            return extension.evaluate(expression, value=value, args=rest, kwargs=kwargs)

        return call


def _concrete(value: Any) -> Any:
    """Expand Jinja2's lazy values; an undefined one raises its error."""
    return (
        list(value)
        if isinstance(value, Iterator | ValuesView | KeysView | jinja2.Undefined)
        else value
    )


_ACTIVE: ContextVar[Extension | None] = ContextVar("extension", default=None)


@functools.cache
def _environment(*folders: Path) -> jinja2.Environment:
    environment = jinja2.Environment(
        loader=jinja2.FileSystemLoader(folders),
        # Each task of each machine is a process of its own, where compiling takes most of the time.
        bytecode_cache=jinja2.FileSystemBytecodeCache(str(private_dir(cache_dir() / "templates"))),
        undefined=jinja2.StrictUndefined,
        trim_blocks=True,
        lstrip_blocks=True,
        keep_trailing_newline=True,
        autoescape=False,  # noqa: S701 - YAML and configuration files, not HTML
    )
    environment.context_class = _Context
    environment.filters = _Plugins(environment.filters, "|")
    environment.tests = _Plugins(environment.tests, "is")
    environment.filters["b64encode"] = lambda text: base64.b64encode(text.encode()).decode()
    environment.filters["from_yaml"] = yaml.safe_load
    # Written into a pod's template, it renews the pods when what they read once has changed.
    environment.filters["digest"] = _digest
    environment.filters["in_url"] = in_url
    environment.filters["yaml_text"] = _yaml_text
    return environment


def _digest(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()[:16]


def _yaml_text(text: str) -> str:
    """A text as YAML reads it back: quoted where it would be taken for something else."""
    try:
        return text if yaml.safe_load(text) == text else json.dumps(text)
    except yaml.YAMLError:
        return json.dumps(text)


def render_tree(
    name: str,
    context: Mapping[str, Any],
    modes: Mapping[str, int] | None = None,
    overrides: str = "",
    *,
    diff: bool = False,
) -> list[NodeFile]:
    """Render `templates/<name>/`; the path below it is the path on the node.

    Args:
        name: the folder, which is the role's name.
        context: what the templates may use: `lab`, `node`, `secrets` and the role's variables;
            besides, `digest_below` tells them of the role's other files.
        modes: permission bits by path prefix, the longest one wins; otherwise 0644, or
            0755 where the template itself is executable, and 0600 for objects of the API.
        overrides: a folder like `templates/`, whose files win over ours and add to them.
        diff: find out which files are public, too: it takes longer than to render them.

    Raises:
        LabtoolError: a template uses something undefined; names file and line. Or there is none.
    """
    roots = [asset("templates")]
    if (state := context.get("lab", {}).get("state_dir")) and Path(state, GIVEN, name).is_dir():
        roots.insert(0, Path(state, GIVEN))
    if overrides:
        roots.insert(0, _there(Path(overrides)))
    # A role's own folder first; the whole for what two roles share by `include`.
    environment = _environment(*(root / name for root in roots), *roots)
    files = []
    sources = _sources(name, roots)
    if name == _ADD_ONS:
        sources = {path: source for path, source in sources.items() if _is_had(path, context)}
    digest_below = functools.partial(_digest_below, environment, sources, context)
    context = {**context, "digest_below": digest_below}
    for path, source in sorted(sources.items()):
        for target, more in _instances(path, context):
            content = _render(environment, source, {**context, **more})
            if content.strip():
                mode = _mode(target, source.path, {**_MODES, **(modes or {})})
                public = diff and _is_public(environment, path, [root / name for root in roots])
                files.append(NodeFile(target, content.encode(), mode, public=public))
    return files


@dataclass(frozen=True, slots=True)
class _Source:
    """A file below a role's folder: where it lies, and its name for the loader."""

    path: Path
    relative: str


def _there(folder: Path) -> Path:
    if folder.is_dir():
        return folder
    raise LabtoolError(
        f"overrides directory not found: {folder}",
        next_step="restore it, or change overrides in lab.yaml and run labtool create again",
    )


def _sources(name: str, roots: list[Path]) -> dict[str, _Source]:
    """The files of a role by their path on the node; the first root has the last word.

    Raises:
        LabtoolError: there are none, so that nothing would be written for a misspelt role, and
            what the last run wrote would be removed.
    """
    found = {}
    for root in reversed(roots):
        folder = root / name
        for path in (p for p in folder.rglob("*") if p.is_file()):
            relative = path.relative_to(folder).as_posix()
            found["/" + relative.removesuffix(_SUFFIX)] = _Source(path, relative)
    if not found:
        raise LabtoolError(f"no templates found for role {name!r}")
    return found


def _is_had(path: str, context: Mapping[str, Any]) -> bool:
    """Whether the lab has the add-on that a file belongs to."""
    found = _ADD_ON.match(path)
    return not found or found[1] in context["lab"]["spec"].get("addons", ())


def _instances(path: str, context: Mapping[str, Any]) -> Iterator[tuple[str, dict[str, str]]]:
    """The paths on the node that one template makes, with what each has of its own."""
    if _EACH_REGISTRY not in path:
        yield path, {}
        return
    for registry in context["lab"]["spec"]["registries"]:
        yield path.replace(_EACH_REGISTRY, registry), {"registry": registry}


def _render(environment: jinja2.Environment, source: _Source, context: Mapping[str, Any]) -> str:
    if not source.relative.endswith(_SUFFIX):
        return source.path.read_text(encoding="utf-8")
    # Imported macros do not see the context.
    _ACTIVE.set(context.get(EXTENSION))
    try:
        return environment.get_template(source.relative).render(context)
    except jinja2.TemplateError as error:
        where = getattr(error, "lineno", None)
        spot = f"{source.path}" + (f":{where}" if where else "")
        raise LabtoolError(
            f"failed to render template {spot}: {error}",
            next_step="fix the template, or define the variable in the inventory",
        ) from error


def _digest_below(
    environment: jinja2.Environment,
    sources: Mapping[str, _Source],
    context: Mapping[str, Any],
    *places: str,
) -> str:
    """Of a role's files at some paths: as `digest` does, for what a pod reads from its node."""
    read = [source for path, source in sorted(sources.items()) if path.startswith(places)]
    return _digest("".join(_render(environment, source, context) for source in read))


def is_public(role: str, path: str, overrides: str) -> bool:
    """Whether a role's file can be shown, because its templates use no secrets."""
    roots = [*([Path(overrides)] if overrides else []), asset("templates")]
    folders = [root / role for root in roots]
    return _is_public(_environment(*folders, *roots), path, folders)


def _is_public(environment: jinja2.Environment, path: str, folders: list[Path]) -> bool:
    """Whether a file holds no secret, and held none before somebody's template won over ours.

    Of files that a user added nobody knows what is in them.

    Args:
        environment: finds what templates include.
        path: the file's, on the node.
        folders: the role's, where its templates may lie; the user's own may be the first.
    """
    ours = asset("templates") / folders[0].name
    if not any((ours / f"{path[1:]}{end}").is_file() for end in ("", _SUFFIX)):
        return False
    templates = [folder / f"{path[1:]}{_SUFFIX}" for folder in folders]
    texts = [template.read_text("utf-8") for template in templates if template.is_file()]
    return not any(_reads_secrets(environment, text) for text in texts)


def _reads_secrets(environment: jinja2.Environment, text: str) -> bool:
    """Whether a template, or one that it includes, uses `secrets`, whatever the lab has now."""
    tree = environment.parse(text)
    included = meta.find_referenced_templates(tree)
    return "secrets" in meta.find_undeclared_variables(tree) or any(
        name is None or _reads_secrets(environment, _text(environment, name)) for name in included
    )


def _text(environment: jinja2.Environment, template: str) -> str:
    loader = environment.loader
    return loader.get_source(environment, template)[0] if loader else ""


def _mode(path: str, source: Path, modes: Mapping[str, int]) -> int:
    fitting = [prefix for prefix in modes if path.startswith(prefix)]
    if fitting:
        return modes[max(fitting, key=len)]
    return 0o755 if source.stat().st_mode & 0o100 else 0o644
