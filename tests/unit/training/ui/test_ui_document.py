"""How the web UI renders and sanitizes the Markdown of other authors' scenarios."""

from __future__ import annotations

import json
import time

import pytest
from hypothesis import given
from hypothesis import strategies as st

from labtool.errors import UsageError
from labtool.model.plan.component_types import Role
from labtool.model.plan.node import Node
from labtool.training.ui import document

HOSTS = [
    Node("controlplane", Role.MASTER, "lab-m1", "192.0.2.11"),
    Node("node01", Role.WORKER, "lab-w1", "2001:db8::31"),
]
ATTRIBUTES = {"href", "open", "start", "colspan", "rowspan"}


def render(source):
    return document.render("step.md", source, HOSTS, lambda path: f"found/{path}")


def walk(content):
    for node in content:
        yield node
        if isinstance(node, dict):
            yield from walk(node.get("children", ()))


def nodes(source, key):
    return [n for n in walk(render(source)["content"]) if isinstance(n, dict) and key in n]


def snippets(source):
    return [node["snippet"] for node in nodes(source, "snippet")]


def actions(source):
    return [(snippet["text"], snippet["action"]) for snippet in snippets(source)]


def prose(source):
    return "".join(n for n in walk(render(source)["content"]) if isinstance(n, str)).strip()


@pytest.mark.parametrize("code", ["`uptime`", "```\nuptime\n```", "~~~sh\nuptime\n~~~"])
@pytest.mark.parametrize(
    ("marker", "expected"),
    [
        ("", {"action": "copy"}),
        ("{{copy}}", {"action": "copy"}),
        ("{{}}", {"action": "none"}),
        ("{{exec}}", {"action": "run", "interrupt": False, "enter": True, "host": 0}),
        ("{{ EXECUTE }}", {"action": "run"}),
        ("{{exec interrupt}}", {"action": "run", "interrupt": True}),
        ("{{execute no-newline}}", {"action": "run", "enter": False}),
        ("{{execute HOST2}}", {"action": "run", "host": 2, "terminal": 0}),
        ("{{execute interrupt T2}}", {"interrupt": True, "host": 0, "terminal": 2}),
    ],
)
def test_marker_after_code_selects_its_action(code, marker, expected):
    source = f"{code}{marker}\n\nAfterwards"
    (snippet,) = snippets(source)
    assert snippet.items() >= {"text": "uptime", **expected}.items()
    assert prose(source) == "Afterwards"


def test_unknown_marker_runs_nothing_and_text_after_a_marker_is_kept():
    assert actions("`a`{{ .Values.x }} and\n```\nb\n```{{exce}}") == [("a", "copy"), ("b", "copy")]
    assert prose("`a`{{ .Values.x }}") == "{{ .Values.x }}"
    assert prose("```\nb\n```{{exec}} and wait") == "and wait"


@pytest.mark.parametrize(
    "source",
    [
        "1. First\n   ```\n   a\n\n    b\n   ```{{exec}}\n2. `c`{{exec}}",
        "- First\n  ```\n  a\n\n   b\n```{{exec}}\n`c`{{exec}}",
        "> ```\n> a\n>\n>  b\n> ```{{exec}}\n\n| x |\n|--|\n| `c`{{exec}} |",
        "<details><summary>Hint</summary>\n```\na\n\n b\n```{{exec}}\n<br>\n`c`{{exec}}</details>",
        "<details>\n    <summary>H</summary>\n\n```\r\na\r\n\r\n b\r\n```{{exec}}  \r\n`c`{{exec}}",
    ],
)
def test_markers_work_in_lists_quotes_tables_and_hints(source):
    assert actions(source) == [("a\n\n b", "run"), ("c", "run")]


def test_longer_fence_shows_markers_as_code():
    assert actions("````\n```\na\n```{{exec}}\n````") == [("```\na\n```{{exec}}", "copy")]


def test_hint_contains_its_markdown():
    source = "<details><summary>A **tip**</summary>\n`a`\n</details>\n\n`b`"
    (details,) = [node for node in nodes(source, "tag") if node["tag"] == "details"]
    inner = [node for node in walk(details["children"]) if isinstance(node, dict)]
    assert [n.get("tag") or n["snippet"]["text"] for n in inner] == ["summary", "strong", "p", "a"]


@pytest.mark.parametrize(
    ("info", "lines"),
    [("yaml{2,4}", (2, 4)), ("json {1-2, 4-999999}", (1, 2, 4)), ("{0,3-1}", ()), ("sh", ())],
)
def test_fence_info_highlights_existing_lines(info, lines):
    assert snippets(f"```{info}\na\nb\nc\nd\n```")[0]["highlight"] == lines


@pytest.mark.parametrize(
    "character",
    "\x03\x08\x1b\x7f\x9b\u200b\u202e\u2028\U000e0041"  # control and format characters
    "\u034f\u17b4\u180b\u3164\ufe00\ufe0f\U000e0100"  # letters and marks that fonts ignore
    "\xa0\u200a\u3000\u2800\U0001d159"  # blanks that a shell does not treat as a space
    "\ue000\u2065\U000e0fff",  # private use and unassigned
)
def test_code_with_an_invisible_character_shows_it_and_cannot_be_run(character):
    source = f"```\nls{character}x\n```{{{{exec}}}}"
    assert actions(source) == [(f"ls<U+{ord(character):04X}>x", "unsafe")]


@pytest.mark.parametrize(
    "text",
    [
        "«Привет», ёж — №1 и\u0306",
        "你好。 नमस्ते สวัสดี café",
        "✅ ⚠\ufe0f \u2139\ufe0f 1\ufe0f\u20e3 🚀 ├─ ⠋",
    ],
)
def test_code_with_visible_text_of_any_script_can_be_run(text):
    assert actions(f"`echo {text}`{{{{exec}}}}") == [(f"echo {text}", "run")]


def test_emoji_selector_is_accepted_only_once_and_only_in_an_emoji():
    assert actions("`⚠\ufe0f\ufe0f я\ufe0f #\ufe0f`") == [
        ("⚠\ufe0f<U+FE0F> я<U+FE0F> #<U+FE0F>", "unsafe")
    ]


@pytest.mark.parametrize(
    "source",
    [
        "<code>id</code>{{exec}}",
        '<code data-snippet="0">id</code>',
        '<button class="copy run" onclick="run()">id</button>',
        '<div class="snippet"><pre>ls<span hidden>; id</span></pre></div>',
        '<a title="`id`{{exec}}">x</a>',
        '<div title="\n\n`id`{{exec}}\n\n">x</div>',
        "<!--\n\n`id`{{exec}}\n\n-->",
    ],
)
def test_raw_html_cannot_imitate_a_command(source):
    assert snippets(source) == []
    assert not [node for node in nodes(source, "tag") if node["attributes"]]


def test_active_elements_are_removed_and_reported_and_placeholders_stay_text():
    source = "Use <pod-name> in <ns>.<script>alert(1)</script><iframe src=x></iframe> `<svg>`"
    assert prose(source) == "Use <pod-name> in <ns>."
    assert render(source)["removed"] == ["iframe", "script"]


@pytest.mark.parametrize(
    "href",
    ["javascript:x", " java\tscript:x", "data:text/html,x", "api/lab", "//x", "#x", "http:x", ""],
)
def test_links_to_scripts_or_the_web_ui_are_not_links(href):
    assert [node["tag"] for node in nodes(f'<a href="{href}">x</a>', "tag")] == ["p", "span"]


def test_images_are_looked_up_only_if_they_are_local():
    source = (
        "![a](./my%20map.png?raw=1) ![b](https://example.org/b.png) ![c](//example.org/c.png) "
        '<img src="d.svg" srcset="https://example.org/d" style="height: 80px; position: fixed">'
    )
    images = nodes(source, "image")
    assert [image["image"] for image in images] == ["found/./my map.png", None, None, "found/d.svg"]
    assert images[3] == {"image": "found/d.svg", "source": "d.svg", "alt": "", "height": 80}


@pytest.mark.parametrize(
    ("source", "target"),
    [
        ("[app]({{TRAFFIC_HOST1_30080}}/a?b=1#c)", ("controlplane", 30080, "/a?b=1#c")),
        ("See {{TRAFFIC_HOST1_80}}//docs.", ("controlplane", 80, "/docs")),
        ("[app]({{TRAFFIC_HOST2_8080}})", ("node01", 8080, "/")),
        ('<a href="{{TRAFFIC_HOST2_81}}">app</a>', ("node01", 81, "/")),
        (
            "https://[[HOST_SUBDOMAIN]]-82-[[KATACODA_HOST]].environments.katacoda.com/x",
            ("controlplane", 82, "/x"),
        ),
        ("[ports]({{TRAFFIC_SELECTOR}})", None),
        ("Open {{TRAFFIC_SELECTOR}}.", None),
    ],
)
def test_traffic_placeholder_becomes_a_port_link(source, target):
    (link,) = nodes(source, "port")
    assert (link["port"] and tuple(link["port"].values())) == target


def test_traffic_placeholder_in_a_command_is_a_url_that_works_on_the_node():
    assert actions("`curl {{TRAFFIC_HOST1_80}}`{{exec}}") == [("curl http://192.0.2.11:80", "run")]
    assert nodes("{{TRAFFIC_HOST3_80}} {{TRAFFIC_HOST1_99999}}", "port") == []


@pytest.mark.parametrize(
    "unit", ["<div>", "<b><p>", "```\n```{{exec}}\n", "> ", "- ```\n", "http://"]
)
def test_largest_page_renders_quickly_and_a_larger_one_is_rejected(unit):
    count = document.MAX_CHARACTERS // len(unit)
    started = time.process_time()
    json.dumps(render(unit * min(count, document.MAX_TAGS // 2 if "<" in unit else count)))
    assert time.process_time() - started < 20
    with pytest.raises(UsageError, match=r"step\.md"):
        render(unit * (count + 1))


FRAGMENTS = st.sampled_from(
    [
        *(f"<{tag}" for tag in ("a", "img", "code", "svg", "math", "table", "style", "noscript")),
        *("<details>", "<summary>", "</details>", "</a>", "</code>", "<td>", "<pre>", "<!--"),
        *("-->", ">", '"', "'", " href=", " src=", " onerror=x", " class=run", " style=top:0"),
        *(" id=top", " hidden", " data-snippet=", "javascript:x", "https://example.org/", "&lt;"),
        *("\n", "\n\n", "    ", "> ", "- ", "`", "```", "{{exec}}", "[", "](", ")", "![", "x"),
        *("{{TRAFFIC_HOST1_80}}", "{{TRAFFIC_SELECTOR}}", "\x1b", "\0", "\r", "<![CDATA["),
    ]
)
NOISE = st.lists(FRAGMENTS | st.text(max_size=2), max_size=40).map("".join)


@given(NOISE)
def test_any_page_yields_only_allowed_elements_attributes_and_urls(source):
    for node in walk(render(source)["content"]):
        if isinstance(node, str):
            continue
        if "tag" in node:
            assert node["tag"] in document.TAGS - {"img"}
            assert node["attributes"].keys() <= ATTRIBUTES
            assert (
                node["attributes"].get("href", "http:").startswith(("http:", "https:", "mailto:"))
            )
        elif "snippet" in node:
            assert "\x1b" not in node["snippet"]["text"]
        elif "port" in node:
            assert node["port"] is None or not node["port"]["path"].startswith("//")
        else:
            assert not (node["image"] or "").startswith(("found///", "found/https:"))


@given(NOISE.map(lambda text: text.replace("`", "")))
def test_page_without_markdown_code_has_no_command(source):
    assert "run" not in [snippet["action"] for snippet in snippets(source)]


@given(st.lists(st.text("ab <>&\"'\\*_{}$#|\t;é", min_size=1), min_size=1).map("\n".join))
def test_command_is_exactly_the_text_of_its_code_block(command):
    source = f"<details><summary>Hint</summary>\n```\n{command}\n```{{{{exec}}}}\n</details>"
    assert actions(source) == [(command, "run")]
