"""Parses the Markdown of scenarios in Killercoda's format, and separates its code from its prose.

Code never passes through HTML. The output has a numbered placeholder for each `Snippet`, with a
random prefix, so the author's raw HTML can neither imitate a snippet nor change its text.

For example, "`ls`{{exec}}" becomes `<code data-snippet="PREFIX-0"></code>` and a snippet that runs.
"""

from __future__ import annotations

import re
import secrets
import unicodedata
from collections.abc import Iterator
from dataclasses import dataclass
from itertools import pairwise
from typing import Literal

from markdown_it import MarkdownIt
from markdown_it.rules_block import StateBlock, fence
from markdown_it.token import Token

PLACEHOLDER = "data-snippet"

# Follows code, and sets what a click does: `{{copy}}`, `{{exec interrupt}}`, or `{{}}` for nothing.
# Katacoda's `T2` selects a second terminal, and `HOST2` a terminal on the second host.
_MARKER = re.compile(
    r"\{\{ *(?:(?P<copy>copy)|(?P<run>exec(?:ute)?)"
    r"(?P<options>(?: +(?:interrupt|no-newline|(?:T|HOST)[1-9])){0,3}))? *\}\}",
    re.IGNORECASE,
)
# A fence, its marker and any text after it, such as "```{{exec}} and wait".
_CLOSING_FENCE = re.compile(r"(`{3,}|~{3,})[ \t]*(?:(\{\{[^{}]*\}\})(.*))?")
_HIGHLIGHT = re.compile(r"\{([\d, -]+)\}")
_LINE_RANGE = re.compile(r"(\d{1,6})(?: *- *(\d{1,6}))?")
_HINT_TAG = re.compile(r"</?(?:details|summary)[ >]|(?:<br ?/?> *)+$", re.IGNORECASE)
# Letters, marks, numbers, punctuation and symbols have glyphs. Other characters act on a terminal,
# reorder text, or look like a space although a shell treats them as part of a word.
_GLYPH_CATEGORIES = "LMNPS"
_BLANK_GLYPHS = re.compile(
    # These categories' part of Default_Ignorable_Code_Point, a property that `unicodedata` lacks.
    r"[\u034f\u115f\u1160\u17b4\u17b5\u180b-\u180f\u3164\ufe00-\ufe0f\uffa0\U000e0100-\U000e01ef"
    # Blanks, fillers and joiners, which no property identifies.
    r"\u2800\u2d7f\u303f\ufffc\U0001107f\U00013441\U00013442\U00016fe4\U0001d159]"
)
# Matches each character other than visible ASCII, with the selector that makes it an emoji, if any.
_NOT_PLAIN = re.compile(r"(?:[^\w\x00-\x7f]|\u2139|[0-9](?=.\u20e3))\ufe0f|[^ -~\n\t]")


@dataclass(frozen=True, slots=True)
class Snippet:
    """Inline code or a code block.

    Attributes:
        text: what is shown, and also what is copied or run.
        action: the effect of a click. `unsafe` has none, because the code contains invisible
            characters, which `text` shows as escapes.
        interrupt: whether Ctrl-C precedes the command.
        enter: whether Enter follows the command.
        host: the number of the host to run on, or 0 for the terminal that is open.
        terminal: the number of the terminal on that host, or 0 for the one that is open.
        highlight: the numbers of the highlighted lines, from 1.
    """

    text: str
    block: bool
    action: Literal["none", "copy", "run", "unsafe"]
    interrupt: bool = False
    enter: bool = True
    host: int = 0
    terminal: int = 0
    highlight: tuple[int, ...] = ()


def to_html(source: str) -> tuple[str, dict[str, Snippet]]:
    """Return HTML that is not yet sanitized, and the snippet for each placeholder in it."""
    snippets: dict[str, Snippet] = {}
    prefix = secrets.token_hex(16)

    def replace(token: Token, snippet: Snippet) -> None:
        key = f"{prefix}-{len(snippets)}"
        snippets[key] = snippet
        token.type, token.content = "html_inline", f'<code {PLACEHOLDER}="{key}"></code>'

    parser = _parser()
    tokens = parser.parse(source)
    for token in tokens:
        if token.type in {"fence", "code_block"}:
            text, marker = token.content.removesuffix("\n"), token.meta.get("marker", "")
            replace(token, _snippet(text, _MARKER.match(marker), token.info, block=True))
        for child, snippet in _inline_snippets(token):
            replace(child, snippet)
    return parser.renderer.render(tokens, parser.options, {}), snippets


def _inline_snippets(token: Token) -> Iterator[tuple[Token, Snippet]]:
    """Yield each piece of inline code, and remove its marker from the text that follows it."""
    end = Token("text", "", 0)
    for child, following in pairwise([*(token.children or ()), end]):
        if child.type == "code_inline":
            marker = _MARKER.match(following.content) if following.type == "text" else None
            if marker:
                following.content = following.content[marker.end() :]
            yield child, _snippet(child.content, marker, info="", block=False)


def _parser() -> MarkdownIt:
    parser = MarkdownIt("commonmark").enable(["table", "strikethrough"])
    interrupts = ["paragraph", "reference", "blockquote", "list"]
    parser.block.ruler.at("fence", _fence_with_marker, {"alt": interrupts})
    parser.block.ruler.before("code", "hint_tag", _hint_tag)
    return parser


def _snippet(text: str, marker: re.Match[str] | None, info: str, *, block: bool) -> Snippet:
    visible = _NOT_PLAIN.sub(_escape_if_invisible, text)
    highlight = _highlighted_lines(info, text.count("\n") + 1)
    if visible != text:
        return Snippet(visible, block, "unsafe", highlight=highlight)
    if not marker or not marker["run"]:
        disabled = marker and not marker["copy"]
        return Snippet(text, block, "none" if disabled else "copy", highlight=highlight)
    options = marker["options"].lower()
    numbers = {name: int(number) for name, number in re.findall(r" (t|host)(\d)", options)}
    return Snippet(
        text,
        block,
        "run",
        interrupt="interrupt" in options,
        enter="no-newline" not in options,
        host=numbers.get("host", 0),
        terminal=numbers.get("t", 0),
        highlight=highlight,
    )


def _escape_if_invisible(match: re.Match[str]) -> str:
    base = match[0][0]
    if unicodedata.category(base)[0] in _GLYPH_CATEGORIES and not _BLANK_GLYPHS.match(base):
        return match[0]
    return "".join(f"<U+{ord(character):04X}>" for character in match[0])


def _highlighted_lines(info: str, count: int) -> tuple[int, ...]:
    """Return the lines that a fence's info string selects, such as `yaml{2,5-7}`."""
    selection = _HIGHLIGHT.search(info[:200])
    lines: set[int] = set()
    for first, last in _LINE_RANGE.findall(selection[1] if selection else ""):
        lines.update(range(max(int(first), 1), min(int(last or first), count) + 1))
    return tuple(sorted(lines))


def _line(state: StateBlock, number: int) -> str:
    return state.src[state.bMarks[number] + state.tShift[number] : state.eMarks[number]]


def _fence_with_marker(state: StateBlock, start: int, end: int, silent: bool) -> bool:  # noqa: FBT001
    """Parse a code block whose closing fence may have a marker, which CommonMark does not allow.

    markdown-it's own rule, `fence`, does the parsing, but only up to a line with a marker. A
    `silent` call only asks whether a block begins at line `start`.
    """
    is_fence = fence(state, start, end, True)  # noqa: FBT003
    if silent or not is_fence:
        return is_fence
    opening = _line(state, start)
    delimiter = opening[: len(opening) - len(opening.lstrip(opening[0]))]
    for number in range(start + 1, end):
        line = _line(state, number)
        closing = _CLOSING_FENCE.fullmatch(line)
        if closing and line.startswith(delimiter):
            _, marker, text_after = closing.groups()
            if marker:
                fence(state, start, number, silent)
                state.tokens[-1].meta["marker"] = marker
                state.line = number + 1
                _push_inline(state, text_after.strip())
                return True
            if not state.is_code_block(number):
                break
        if line and state.sCount[number] < state.blkIndent:  # the list item has ended
            break
    return fence(state, start, end, silent)


def _hint_tag(state: StateBlock, start: int, _end: int, _silent: bool) -> bool:  # noqa: FBT001
    """Parse a line that starts with a tag such as `<summary>`.

    CommonMark would treat everything up to the next blank line as HTML, including a code block.
    """
    if not _HINT_TAG.match(line := _line(state, start)):
        return False
    _push_inline(state, line)
    state.line = start + 1
    return True


def _push_inline(state: StateBlock, text: str) -> None:
    token = state.push("inline", "", 0)
    token.content, token.children = text, []
