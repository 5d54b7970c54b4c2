"""Views of nodes in a given state. testinfra's real modules run against scripted commands."""

import shlex

from testinfra.backend.base import BaseBackend
from testinfra.host import Host

from labtool.verify.node.node_view import NodeView


class Scripted(BaseBackend):
    """Responds from `text`, `files`, `unit`, `processes`, `listeners` and `ipv4_connections`."""

    NAME = "scripted"

    def __init__(self, state):
        super().__init__("node")
        self.state = state
        self.text = {"/etc/os-release": "", "/run/systemd/system/": "", **state.get("text", {})}
        self.files = dict.fromkeys(self.text) | state.get("files", {})

    def run(self, command, *args):
        """Run a scripted command. Its handler returns the output, or a boolean for success."""
        line = self.get_command(command, *args)
        name, *arguments = shlex.split(line)
        last = arguments[-1]
        out = {
            "uname": lambda: "Linux",
            "command": lambda: last,
            "realpath": lambda: last,
            "test": lambda: last in self.files,
            "cat": lambda: self.text[last],
            "grep": lambda: arguments[-2] in self.text[last],
            "find": lambda: "\n".join(p for p in self.files if p.startswith(arguments[1])),
            "stat": lambda: str(self.files[last]["mode" if "%a" in arguments else "uid"]),
            "sha256sum": lambda: self.files[arguments[0]]["sha256"],
            "sysctl": lambda: self.text[sysctl_path(last)],
            "systemctl": lambda: "\n".join(map("=".join, self.state["unit"].items())),
            "ps": self._ps,
            "ss": lambda: self._ss(arguments),
        }[name]()
        if "is-active" in arguments:
            return self.result(3 * (self.state["unit"]["ActiveState"] != "active"), b"", "", "")
        return self.result(int(out is False), b"", out if isinstance(out, str) else "", "")

    def _ps(self):
        lines = (
            f"{argv[0]} 0 7 0 Thu Jan 1 00:00:00 2026 {' '.join(argv)}"
            for argv in self.state.get("processes", ())
        )
        return "\n".join(["HEADER", *lines])

    def _ss(self, arguments):
        out = self.state["ipv4_connections" if "established" in arguments else "listeners"]["out"]
        return out if arguments[0].startswith("-H") else f"HEADER\n{out}"


def sysctl_path(name):
    """Return the /proc path of a sysctl."""
    return f"/proc/sys/{name.replace('.', '/')}"


class CannedView(NodeView):
    """A view that has some probe results already, by job key."""

    def __init__(self, topology, node, results):
        super().__init__(topology, node)
        self.results = results

    def __getitem__(self, key):
        return self.results[key] if key in self.results else super().__getitem__(key)


def view_of(topology, node, state):
    """Build a view whose probe results and commands both come from `state`."""
    view = CannedView(topology, node, state)
    view._host = Host(Scripted(state))
    return view
