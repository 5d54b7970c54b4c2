"""Converts a page's Markdown to text for a terminal.

Lines are not rewrapped, so commands can be copied. Control characters are removed.
"""

from __future__ import annotations

import html
import re
from collections.abc import Iterator, Sequence

from rich.text import Text

from labtool.training.courses import files
from labtool.training.courses.model import HOST_MARKER

_FENCE = re.compile(r"\s*(`{3,}|~{3,})([^`]*)$")
# Killercoda's markers: `{{exec}}` after code, and `{{TRAFFIC_HOST1_80}}` for a link to a port.
_ACTION = re.compile(r"(?<=`)\{\{(?:(?:exec|execute|copy|open)\b[^{}]{0,40})?\}\}")
_TRAFFIC = re.compile(r"\{\{TRAFFIC_(?:HOST(\d)_(\d{1,5})|SELECTOR)\}\}")
# Inline code, which may contain angle brackets, or one of the tags that authors use for layout.
# Other text in angle brackets is usually a placeholder, such as <pod-name>.
_TOKEN = re.compile(
    r"(`[^`]+`|</?(?:a|b|br|center|code|details|div|em|font|h[1-6]|hr|i|img|li|ol|p|pre|span"
    r"|strong|summary|u|ul)(?:\s[^<>]{0,500})?/?>)",
    re.IGNORECASE,
)
_BOLD = re.compile(r"(?<![\w*/])\*\*(\w[^*]{0,200}?)(?<! )\*\*(?![\w*/])")
_TAG_NAME = re.compile(r"</?\w+")
_LINK = re.compile(r"""\b(?:href|src)=["']([^"']*)""")


class _Page:
    """Tracks whether the text is inside a collapsed section, such as a hint or a solution."""

    def __init__(self, *, expand: bool) -> None:
        self.expand = expand
        self.depth = 0  # the number of open <details> elements
        self.in_summary = False
        self.collapsed = 0  # the number of sections hidden so far

    @property
    def visible(self) -> bool:
        return self.expand or not self.depth or (self.in_summary and self.depth == 1)

    def prose(self, line: str) -> Iterator[tuple[str, str]]:
        """Yield the visible parts of a line outside a code block, each with its style."""
        style = "bold" if line.startswith("#") else ""
        line = line.removesuffix(f" {HOST_MARKER}")
        for position, token in enumerate(_TOKEN.split(_ACTION.sub("", line))):
            is_markup = position % 2 == 1  # `split` alternates between text and matches
            if is_markup and token.startswith("<"):
                yield self._tag(token), "bold"
            elif is_markup and self.visible:
                yield token, "cyan"
            elif self.visible:
                for index, part in enumerate(_BOLD.split(files.printable(html.unescape(token)))):
                    yield part, "bold" if index % 2 or self.in_summary else style

    def _tag(self, tag: str) -> str:
        """Enter or leave a section, and return the text that stands for an HTML tag."""
        name = _TAG_NAME.findall(tag)[0][1:].lower()
        if name == "details":
            self.depth += 1
            if not self.expand:
                self.collapsed += 1
        elif name == "/details":
            self.depth, self.in_summary = max(self.depth - 1, 0), False
        elif name == "summary":
            self.in_summary = True
            return "▸ " if self.visible else ""
        elif name == "/summary":
            visible, self.in_summary = self.visible, False
            return "\n" if visible else ""
        if not self.visible:
            return ""
        if link := _LINK.search(tag):
            return f"[{link[1]}] "
        return "\n" if name == "br" else ""


def render(markdown: str, addresses: Sequence[str], *, expand: bool = False) -> tuple[Text, int]:
    """Return the text of a page, and the number of sections that are collapsed in it.

    Args:
        markdown: the page's source.
        addresses: the addresses of host 1 and, if there is one, host 2, for links to their ports.
        expand: whether to include the contents of `<details>` sections.
    """
    page, text = _Page(expand=expand), Text()
    after_blank_line = True
    for line, is_code in _lines(_with_links(files.printable(markdown), addresses)):
        if is_code and not page.visible:
            continue
        parts = [(line, "cyan")] if is_code else list(page.prose(line))
        if any(part.strip() for part, _ in parts):
            text.append_tokens([*parts, ("\n", "")])
            after_blank_line = False
        elif page.visible and (is_code or not after_blank_line):  # only code repeats blank lines
            text.append_tokens([("\n", "")])
            after_blank_line = True
    text.rstrip()
    return text, page.collapsed


def _lines(markdown: str) -> Iterator[tuple[str, bool]]:
    """Yield each line except the fences of code blocks, and whether it is in such a block."""
    open_fence = ""
    for line in markdown.split("\n"):
        fence = _FENCE.match(line)
        if fence and not open_fence:
            open_fence = fence[1]
        elif fence and fence[1].startswith(open_fence):
            open_fence = ""
        else:
            yield line, bool(open_fence)


def _with_links(markdown: str, addresses: Sequence[str]) -> str:
    def link(match: re.Match[str]) -> str:
        host = int(match[1] or 1)
        if not 1 <= host <= len(addresses):
            return match[0]
        return f"http://{addresses[host - 1]}:{match[2] or 'PORT'}"

    return _TRAFFIC.sub(link, markdown)
