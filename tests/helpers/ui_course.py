"""Writes a small course in Killercoda's format, for the tests of the web UI."""

from __future__ import annotations

import json
from pathlib import Path

INTRO = """\
# A notice board

You will publish a page from a node, and open it in your browser.

![The route of a request](./images/route.svg)

![A remote badge](https://badges.invalid/badge.png) ![A file elsewhere](../../outside.svg)

![The logo of the course](../assets/logo.svg)

| Host | Role |
|--|--|
| `host01`{{}} | Serves the page on port <number> |

<script>window.hacked = true</script>
<img src="missing.png" onerror="window.hacked = true">
<button class="copy run" onclick="window.hacked = true">forged</button>

<code>touch /tmp/board/forged</code>{{exec}} [A script link](javascript:window.hacked=true)
"""
WRITE = """\
Write the notice to `/tmp/board/notice.txt`{{copy}}. It must contain the second line of this file:

```yaml{2}
board:
  notice: open-today
```

> The check reads the file on the first node.

<details><summary>Solution</summary>
```bash
cat >/tmp/board/notice.txt <<EOF
open-today
EOF
```{{exec}}
</details>

1. Count the pages that were prepared: `wc -l </tmp/board/foreground | sed s/^/runs=/`{{execute}}
2. Tabs stay tabs: `printf 'a\tb' | od -An -c | tr -d ' '`{{exec}}
3. This one hides something: `echo safe\u202e`{{exec}}
"""
SERVE = """\
Wait with `sleep 600`{{exec}}, and then serve the directory:

```
python3 -m http.server 8123 -d /tmp/board
```{{exec interrupt}}

Request it from a second terminal: `curl -s {{TRAFFIC_HOST1_8123}}/notice.txt`{{execute T2}}

[Open the board]({{TRAFFIC_HOST1_8123}}/index.html?from=lesson), or
[choose a port]({{TRAFFIC_SELECTOR}}).
"""
ROUTE = """\
<svg xmlns="http://www.w3.org/2000/svg" width="360" height="60" font-family="sans-serif">
<script>window.hacked = true</script>
<rect width="360" height="60" rx="10" fill="#2563eb"/>
<text x="180" y="36" fill="#fff" text-anchor="middle">browser → relay → node</text>
</svg>
"""
INDEX = {
    "title": "Publish a notice board",
    "description": "Serve a file from a node",
    "backend": {"imageid": "kubernetes-kubeadm-1node"},
    "details": {
        "intro": {"text": "intro.md", "background": "prepare.sh", "foreground": "wait.sh"},
        "steps": [
            {"title": "Write the notice", "text": "write/text.md", "verify": "write/verify.sh"},
            {"title": "Serve it", "text": "serve.md", "background": "fails.sh"},
        ],
        "finish": {"text": "finish.md"},
    },
}
FILES = {
    "../outside.svg": ROUTE,
    "assets/logo.svg": ROUTE,
    "broken/index.json": "{",
    "board/index.json": json.dumps(INDEX),
    "board/intro.md": INTRO,
    "board/images/route.svg": ROUTE,
    "board/write/text.md": WRITE,
    "board/serve.md": SERVE,
    "board/finish.md": "The board is open.",
    "board/prepare.sh": "sleep 3; mkdir -p /tmp/board\n"
    "echo '<h1>Notice board</h1>' >/tmp/board/index.html\n",
    "board/wait.sh": "until [ -e /tmp/board/index.html ]; do sleep 0.2; done\n"
    "echo ran >>/tmp/board/foreground; echo The board is prepared\n",
    "board/fails.sh": "echo '<b>no paint</b>'; exit 3\n",
    "board/write/verify.sh": "grep -x open-today /tmp/board/notice.txt\n",
}


def write(parent: Path) -> Path:
    """Create the course, and return its directory."""
    course = parent / "boards"
    for name, text in FILES.items():
        (course / name).parent.mkdir(parents=True, exist_ok=True)
        (course / name).write_text(text, encoding="utf-8")
    (course / "board/images/link.svg").symlink_to(parent / "outside.svg")
    (course / "assets/parent").symlink_to(parent)
    (course / "assets/index.svg").symlink_to(course / "board/index.json")
    return course
