"""Converts a page of another author's scenario into a tree that is safe to show in the web UI.

The web UI holds a token for root terminals. nh3 therefore reduces the HTML to a list of harmless
elements, and the browser receives a tree instead of markup. A node of the tree is a string, or an
object with one of these keys:

    tag      an element, with `attributes` and `children`
    snippet  a `markdown.Snippet`
    image    the path of a file from the scenario's directory, or null if the image is not shown
    port     a link to a node's port, with `children`; null leaves the choice to the user
"""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from dataclasses import asdict
from html.parser import HTMLParser
from typing import Any
from urllib.parse import unquote, urlsplit

import nh3

from labtool.errors import UsageError
from labtool.model import Json
from labtool.model.plan.node import Node
from labtool.training.ui import markdown

MAX_CHARACTERS = 100_000
# An HTML parser's time grows with the square of the nesting depth.
MAX_TAGS = 10_000
_MAX_DEPTH = 60

_VOID_TAGS = {"br", "hr", "img"}
TAGS = _VOID_TAGS | {
    *("a", "b", "code", "del", "em", "i", "ins", "kbd", "mark", "s", "small", "span", "strong"),
    *("sub", "sup", "u", "blockquote", "details", "summary", "div", "p", "pre", "figure"),
    *("figcaption", "h1", "h2", "h3", "h4", "h5", "h6", "dl", "dt", "dd", "ol", "ul", "li"),
    *("table", "caption", "thead", "tbody", "tfoot", "tr", "th", "td"),
}
# These are removed, and the page reports it.
_ACTIVE_TAGS = {"script", "style", "iframe", "object", "embed", "video", "audio", "svg", "form"}
# Only their content is kept. Any other tag is shown as text: it is a placeholder such as `<name>`.
_LAYOUT_TAGS = {"html", "head", "body", "center", "font", "section", "article", "picture", "source"}
# A URL in the text of these does not become a link.
_LITERAL_TAGS = {"a", "code", "pre"}
_TAG = re.compile(r"</?([a-zA-Z][^\s/<>]*)")
_CLEANER = nh3.Cleaner(
    tags=TAGS,
    clean_content_tags=_ACTIVE_TAGS - {"form", "embed"},
    attributes={
        "*": set(),
        "a": {"href"},
        "code": {markdown.PLACEHOLDER},
        "details": {"open"},
        "img": {"src", "alt", "width", "height", "style"},
        "ol": {"start"},
        "td": {"colspan", "rowspan"},
        "th": {"colspan", "rowspan"},
    },
    filter_style_properties={"width", "height"},
    url_schemes={"http", "https", "mailto"},
    link_rel=None,
)

# A host's number and port: `{{TRAFFIC_HOST1_80}}`, or Katacoda's
# `https://[[HOST2_SUBDOMAIN]]-80-[[KATACODA_HOST]].environments.katacoda.com`.
_TRAFFIC = re.compile(
    r"\{\{TRAFFIC_HOST(\d)_(\d{1,5})\}\}"
    r"|https?://\[\[HOST(\d?)_SUBDOMAIN\]\]-(\d{1,5})-\[\[KATACODA_HOST\]\]"
    r"\.environments\.katacoda\.com"
)
_SELECTOR = "{{TRAFFIC_SELECTOR}}"
_BARE_LINK = re.compile(rf"""(https?://[^\s<>"]*[^\s<>"'.,:;!?)]|{re.escape(_SELECTOR)})""")


def render(
    name: str, source: str, hosts: Sequence[Node], find_image: Callable[[str], str | None]
) -> Json:
    """Return the page's tree as `content`, and the active elements that it lost as `removed`.

    Args:
        name: the Markdown file's name, for errors.
        source: its text.
        hosts: the nodes that `{{TRAFFIC_HOST1_80}}` counts.
        find_image: maps a relative path to the image's path in the scenario, or to None.

    Raises:
        UsageError: the page is too large.
    """
    if len(source) > MAX_CHARACTERS or len(_TAG.findall(source)) > MAX_TAGS:
        raise UsageError(
            f"cannot show {name}: it exceeds {MAX_CHARACTERS} characters or {MAX_TAGS} HTML tags",
            next_step="split it into several steps",
        )
    html, snippets = markdown.to_html(_expand_traffic(source, hosts))
    removed = {tag.lower() for tag in _TAG.findall(html)} & _ACTIVE_TAGS
    builder = _TreeBuilder(snippets, hosts, find_image)
    builder.feed(_CLEANER.clean(_TAG.sub(_escape_unknown_tag, html)))
    builder.close()
    return {"content": builder.content, "removed": sorted(removed)}


def _expand_traffic(source: str, hosts: Sequence[Node]) -> str:
    """Insert the nodes' own URLs. Commands can use them, and links to them are forwarded."""

    def url(match: re.Match[str]) -> str:
        number, port = int(match[1] or match[3] or 1), match[2] or match[4]
        exists = 1 <= number <= len(hosts)
        return f"http://{hosts[number - 1].url_host}:{port}" if exists else match[0]

    return _TRAFFIC.sub(url, source)


def _escape_unknown_tag(match: re.Match[str]) -> str:
    tag = match[1].lower()
    known = tag in TAGS or tag in _ACTIVE_TAGS or tag in _LAYOUT_TAGS
    return match[0] if known else f"&lt;{match[0][1:]}"


class _TreeBuilder(HTMLParser):
    """Reads nh3's output, in which every element is closed."""

    def __init__(
        self,
        snippets: dict[str, markdown.Snippet],
        hosts: Sequence[Node],
        find_image: Callable[[str], str | None],
    ) -> None:
        super().__init__()
        self._snippets, self._hosts, self._find_image = snippets, hosts, find_image
        self.content: list[Any] = []
        # The tag of each open element, and the list that receives its children.
        self._open: list[tuple[str, list[Any]]] = [("", self.content)]
        self._literal_depth = 0

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        attributes = {name: value or "" for name, value in attrs}
        _, siblings = self._open[-1]
        children = siblings  # the content of an element that is left out goes to its parent
        if snippet := self._snippets.pop(attributes.pop(markdown.PLACEHOLDER, ""), None):
            siblings.append({"snippet": asdict(snippet)})
        elif tag == "img":
            siblings.append(self._image(attributes))
        elif len(self._open) < _MAX_DEPTH:
            children = []
            element = {"tag": tag, "attributes": attributes}
            node = self._link(attributes.get("href", "")) if tag == "a" else element
            siblings.append({**node, "children": children})
        if tag not in _VOID_TAGS:
            self._open.append((tag, children))
            if tag in _LITERAL_TAGS:
                self._literal_depth += 1

    def handle_endtag(self, tag: str) -> None:
        open_tag, _ = self._open[-1]
        if open_tag == tag:
            self._open.pop()
            if tag in _LITERAL_TAGS:
                self._literal_depth -= 1

    def handle_data(self, data: str) -> None:
        _, siblings = self._open[-1]
        if self._literal_depth:
            siblings.append(data)
            return
        for index, part in enumerate(_BARE_LINK.split(data)):
            if index % 2 == 0:  # text and links alternate
                siblings.append(part)
            else:
                label = [] if part == _SELECTOR else [part]
                siblings.append({**self._link(part), "children": label})

    def _link(self, href: str) -> Json:
        """Return a link to a port or another site. Relative links would address the web UI."""
        if unquote(href) == _SELECTOR:
            return {"port": None}
        try:
            url = urlsplit(_unquote_brackets(href))
            port = url.port or 80
        except ValueError:
            return {"tag": "span", "attributes": {}}
        for node in self._hosts:
            if url.scheme == "http" and url.hostname == node.address:
                path = url._replace(scheme="", netloc="", path="/" + url.path.lstrip("/")).geturl()
                return {"port": {"node": node.name, "port": port, "path": path}}
        if url.scheme == "mailto" or (url.scheme in {"http", "https"} and url.hostname):
            return {"tag": "a", "attributes": {"href": url.geturl()}}
        return {"tag": "span", "attributes": {}}

    def _image(self, attributes: dict[str, str]) -> Json:
        source = attributes.get("src", "")
        is_url = re.match(r"[^/]*:|//", source)
        image = None
        if source and not is_url:
            path = re.split(r"[?#]", source)[0]
            image = self._find_image(unquote(path))
        alt = attributes.get("alt", "")
        return {"image": image, "source": source, "alt": alt, **_pixel_sizes(attributes)}


def _pixel_sizes(attributes: dict[str, str]) -> dict[str, int]:
    """Return an image's width and height, from `width="300"` or else `style="width: 300px"`."""
    sizes = {}
    for name in ("width", "height"):
        in_attribute = re.fullmatch(r"(\d{1,4})(?:px)?", attributes.get(name, ""))
        in_style = re.search(rf"{name}: ?(\d{{1,4}})px", attributes.get("style", ""))
        if match := in_attribute or in_style:
            sizes[name] = int(match[1])
    return sizes


def _unquote_brackets(href: str) -> str:
    """Restore the brackets of an IPv6 host, which Markdown encodes in a link."""
    return re.sub(r"^http://%5B([\da-f:]+)%5D", r"http://[\1]", href)
