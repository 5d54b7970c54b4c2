"""Finds the images, downloads, programs, addresses and node names that a scenario uses.

This matches patterns in its texts, scripts and assets, so it can miss a name that a script
computes, and can list one that a text only mentions.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass

from labtool.model.spec.image_names import normalized
from labtool.training.courses import files
from labtool.training.courses.model import NODE_NAMES, CourseError, Scenario

_MAX_LINE = 2000
# An image's name, unless a variable or a placeholder completes it, as in `nginx:$TAG`.
_NAME = r"""["'`]?([a-z0-9][\w./:@-]*)(?![\w./:@$<{-])"""
_IMAGES = (
    # YAML, such as `- image: nginx` and `{name: web, image: "nginx"}`.
    re.compile(rf"""(?:^[ \t-]*|[{{,] ?)["']?image["']?: +{_NAME}["']?\s*(?:$|[#,}}])"""),
    re.compile(rf'"image":{_NAME}'),
    re.compile(rf"--image[= ]{_NAME}"),
    # `kubectl set image deployment/web web=nginx`
    re.compile(rf"\bset image \S+ (?:\S+ )*?[\w*-]+={_NAME}"),
    # Task descriptions, such as "use the image `nginx:1.25`" and "the `nginx` image".
    re.compile(rf"\b[Ii]mage\b[*: ]*(?=`){_NAME}`"),
    re.compile(rf"(?=`){_NAME}`(?:{{{{\w+}}}})?\** image\b"),
    # A name with a version as its tag, as in "update it to `nginx:1.28`". A port has no dot.
    re.compile(r"`([a-z][a-z0-9./-]*:v?\d+\.\d+(?:\.\d+)?(?:-[a-z][\w.]*)?)`"),
)
_FETCH = re.compile(r"\b(curl|wget|git clone|helm|kubectl|k|pip3?)\b")
_URL = re.compile(r"""(?:https?|oci)://([a-z0-9-]+(?:\.[a-z0-9-]+)*\.[a-z]{2,})(?![\w.-])""")
_INTERNAL_HOST = re.compile(
    r"(^|\.)(local|svc|internal|test|example|invalid|default|localhost|example\.(com|org|net))$"
)
_PUBLIC_HOST = re.compile(r"\.(com|org|net|io|dev|sh|co|ai|app|cloud|run|info|me|[a-z]{2})$")
# The tool and its first package, as in `apt-get -q install -y jq`.
_PACKAGES = re.compile(
    r"\b(apt|apt-get|snap|pip3?|npm|go|krew)(?: +-[\w-]+)* +install\b"
    r"(?: +-[\w-]+)* +([a-z][\w./@-]*)"
)
# Programs that Killercoda's hosts have, or that scenarios commonly expect.
_PROGRAMS = (
    "aa-status apparmor_parser argocd buildah cilium conftest cosign crictl docker etcdctl etcdutl "
    "falco flux gcc git go helm istioctl jq kube-bench kubeadm kubectx kubens kustomize make "
    "nerdctl npm pip pip3 podman python rsync runsc snap strace syft tmux trivy yq bc"
)
# One of them at the start of a command, as in `| jq .` and `sudo helm list`, but not `go = 1`.
_PROGRAM = re.compile(
    rf"(?:^|[|;&(`]|\bsudo |\bif |\bthen |\bdo )[ \t!]*({'|'.join(_PROGRAMS.split())})(?= +[^ =:])"
)
_FIXED_ADDRESS = re.compile(r"(?<![\d.])172\.30\.[12]\.2(?!\d)")
_NODE_NAME = re.compile(rf"\b({'|'.join(NODE_NAMES)})\b")
_CODE = re.compile(r"`[^`\n]+`")
_FENCE = re.compile(r"\s*(```|~~~)")


@dataclass(frozen=True, slots=True)
class Needs:
    """Lists the requirements that a scan of a scenario found.

    Attributes:
        images: full names, such as docker.io/library/nginx:latest.
        downloads: host names, and commands that install packages.
        addresses: the fixed addresses of Killercoda's hosts.
    """

    images: tuple[str, ...] = ()
    downloads: tuple[str, ...] = ()
    programs: tuple[str, ...] = ()
    addresses: tuple[str, ...] = ()
    node_names: tuple[str, ...] = ()


def scan(scenario: Scenario) -> Needs:
    """Return what a scenario's texts, scripts and text assets use."""
    sources = [script.text for page in scenario.pages for script in page.scripts.values()]
    code = [line for text in (*sources, *_text_assets(scenario)) for line in _lines(text)]
    code = [line for line in code if not line.lstrip().startswith("#")]
    prose = [line for page in scenario.pages for line in _lines(page.text)]
    commands = code + [line for page in scenario.pages for line in _code_in_markdown(page.text)]
    return Needs(
        images=_unique(_images(code + prose)),
        downloads=_unique(_downloads(commands)),
        programs=_unique(name for line in commands for name in _PROGRAM.findall(line)),
        addresses=_unique(a for line in code + prose for a in _FIXED_ADDRESS.findall(line)),
        node_names=_unique(name for line in code + prose for name in _NODE_NAME.findall(line)),
    )


def _unique(values: Iterable[str]) -> tuple[str, ...]:
    return tuple(sorted(set(values)))


def _lines(text: str) -> list[str]:
    return [line[:_MAX_LINE] for line in re.sub(r"\\\n\s*", " ", text).splitlines()]


def _text_assets(scenario: Scenario) -> Iterator[str]:
    for file in dict.fromkeys(asset.file for asset in scenario.assets):
        with suppress(CourseError):  # a binary or large file
            yield files.read_text(scenario.directory / file)


def _code_in_markdown(text: str) -> Iterator[str]:
    fenced = False
    for line in _lines(text):
        if _FENCE.match(line) and line.count("```") < 2:  # noqa: PLR2004 - not opened and closed
            fenced = not fenced
        elif fenced:
            yield line
        else:
            yield from (code.strip("`") for code in _CODE.findall(line))


def _images(lines: Iterable[str]) -> Iterator[str]:
    for line in lines:
        if "mage" not in line and "`" not in line:  # a shortcut; "mage" covers Image and image
            continue
        for name in (name for pattern in _IMAGES for name in pattern.findall(line)):
            with suppress(ValueError):  # not a name that can be preloaded
                yield normalized(name)


def _downloads(lines: Iterable[str]) -> Iterator[str]:
    for line in lines:
        yield from (f"{tool} install {package}" for tool, package in _PACKAGES.findall(line))
        if _FETCH.search(line) and "Host:" not in line:
            hosts = _URL.findall(line)
            yield from (h for h in hosts if _PUBLIC_HOST.search(h) and not _INTERNAL_HOST.search(h))
