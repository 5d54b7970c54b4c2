# Copyright: the labtool authors
# SPDX-License-Identifier: Apache-2.0
"""Waits until static pods are healthy and run from their current manifests."""

from __future__ import annotations

import contextlib
import json
import re
import ssl
import time
import urllib.request
from pathlib import Path
from typing import Any

from ansible.module_utils.basic import AnsibleModule
from ansible_collections.labtool.node.plugins.module_utils import crash_loops
from ansible_collections.labtool.node.plugins.module_utils.deployment.files import MANIFESTS

DOCUMENTATION = """
module: wait_static_pods
short_description: Wait for static pods to be ready after a manifest change
description:
  - Waits until each pod runs from its current manifest and is healthy. Use it for rolling updates.
  - Fails immediately, with the last log lines, if a container keeps crashing.
  - Does not wait for a pod that has C(skip_if_failing) and rejects its configuration.
  - Restarts the kubelet once if a pod has C(skip_backoff), and backs off after a temporary error.
    A leader exits if it loses its Lease while the API server restarts.
author: the labtool authors
options:
  pods:
    description:
      - static pods, each with C(name) and C(health), a URL that returns 200
    type: list
    elements: dict
    required: true
  timeout: {description: "seconds to wait for all of them", type: int, default: 240}
  patience: {description: "timeout multiplier for slow nodes", type: int, default: 1}
"""

EXAMPLES = """
- name: Wait for the scheduler
  labtool.node.wait_static_pods:
    pods:
      - name: kube-scheduler
        health: https://127.0.0.1:10259/readyz
"""

RETURN = """
waited: {description: "pods that were not ready at first", type: list, returned: always}
"""

PROC = Path("/proc")
# Within this time, the kubelet stops a container whose manifest changed, or marks it unready.
KUBELET_REACTION_SECONDS = 10.0
REQUEST_SECONDS = 5
POLL_SECONDS = 0.5


def readiness_error(module: AnsibleModule, pod: dict[str, Any]) -> str:
    """Return why a static pod is not ready with its current manifest, or an empty string."""
    name = pod["name"]
    written = (MANIFESTS / f"{name}.yaml").stat().st_mtime
    argv = ["crictl", "ps", "--name", f"^{name}$", "-o", "json"]
    code, out, err = module.run_command(argv)
    if code:
        return f"crictl: {err.strip()}"
    containers = json.loads(out)["containers"]
    age = (time.time() - written) / module.params["patience"]
    was_restarted = any(int(container["createdAt"]) / 1e9 > written for container in containers)
    kubelet_has_reacted = age > KUBELET_REACTION_SECONDS
    if was_restarted or (kubelet_has_reacted and matches_manifest(module, containers, name)):
        return health_error(pod["health"], REQUEST_SECONDS * module.params["patience"])
    return f"{name} is not running, or still uses the previous manifest"


def matches_manifest(module: AnsibleModule, containers: list[dict[str, Any]], name: str) -> bool:
    """Return whether a container has exactly the command and image of the manifest.

    A container can be older than its manifest and still be correct, if a change was reverted before
    the kubelet saw it.
    """
    text = (MANIFESTS / f"{name}.yaml").read_text(encoding="utf-8")
    # Nodes have no YAML parser, so extract the items of the `command:` list by indentation.
    command_block = re.search(r"^  [ -] command:\n((?:    - .+\n)+)", text, re.MULTILINE)
    command = (
        [line.removeprefix("    - ") for line in command_block[1].splitlines()]
        if command_block
        else []
    )
    image = re.search(r"^    image: (\S+)$", text, re.MULTILINE)
    for container in containers:
        # The `image` field is the resolved digest, so compare the name from the manifest.
        if image and container["image"].get("userSpecifiedImage", image[1]) != image[1]:
            continue
        out = module.run_command(["crictl", "inspect", "-o", "json", container["id"]])[1]
        pid = json.loads(out)["info"]["pid"] if out else 0
        # The process may exit at any time.
        with contextlib.suppress(OSError):
            line = (PROC / str(pid) / "cmdline").read_text(encoding="utf-8")
            if line.split("\0")[:-1] == command:
                return True
    return False


def health_error(url: str, seconds: int) -> str:
    """Return why a local health URL does not respond with 200, or an empty string."""
    # The component's certificate may be self-signed.
    context = ssl._create_unverified_context() if url.startswith("https") else None  # noqa: S323, SLF001
    # Ignore any proxy in the node's /etc/environment.
    handlers = [urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=context)]
    try:
        with urllib.request.build_opener(*handlers).open(url, timeout=seconds) as response:
            response.read()
    except OSError as error:
        return f"{url}: {error}"
    return ""


def wait_for(module: AnsibleModule, pod: dict[str, Any], deadline: float) -> bool:
    """Return whether a pod needed a wait. Fail the module on a crash loop or at the deadline."""
    name, had_to_wait = pod["name"], False
    states: dict[str, Any] = {}  # `crash_loops.check` records each component's exits here
    can_skip_backoff = pod.get("skip_backoff")
    while reason := readiness_error(module, pod):
        had_to_wait = True
        crash_loops.check(module, ["kubelet", name], states)
        state = states.get(name, {})
        if pod.get("skip_if_failing") and state.get("failing"):
            break
        # Only an exited container has a log. Its first restart is not delayed.
        if can_skip_backoff and state.get("log") and state["restarts"] and not state["failing"]:
            module.run_command(["systemctl", "restart", "kubelet.service"])
            can_skip_backoff = False
        if time.monotonic() > deadline:
            module.fail_json(
                msg=f"timed out waiting for static pod {name}: {reason}",
                last_log_lines=crash_loops.last_log(name),
            )
        time.sleep(POLL_SECONDS * module.params["patience"])
    return had_to_wait


def main() -> None:
    """Wait for each pod in turn."""
    module = AnsibleModule(
        argument_spec={
            "pods": {"type": "list", "elements": "dict", "required": True},
            "timeout": {"type": "int", "default": 240},
            "patience": {"type": "int", "default": 1},
        },
        supports_check_mode=True,
    )
    deadline = time.monotonic() + module.params["timeout"] * module.params["patience"]
    pods = [] if module.check_mode else module.params["pods"]
    waited = []
    for pod in pods:
        had_to_wait = wait_for(module, pod, deadline)
        if had_to_wait and pod["name"] not in waited:
            waited.append(pod["name"])
    module.exit_json(changed=False, waited=waited)


if __name__ == "__main__":
    main()
