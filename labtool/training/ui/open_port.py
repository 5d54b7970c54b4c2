"""The endpoint through which the page asks for a listener for a node's port (see node_ports.py)."""

from __future__ import annotations

import asyncio
import re
from http import HTTPStatus
from typing import Any

from labtool.errors import LabtoolError, UsageError
from labtool.model.plan.host import in_controller
from labtool.model.plan.node import Node
from labtool.training.ui.security import Guarded
from labtool.training.ui.session import Parameters, UiSession
from labtool.training.ui.site import MAX_PORT

# The controller container notices a new listener within half a second, and then forwards it.
_FORWARDING_SECONDS = 1


class OpenPort(Guarded):
    """Unlike the other endpoints, it runs in the event loop, which owns the listeners."""

    def nodes(self) -> dict[str, Node]:
        """Return the nodes whose ports can be opened."""
        return {node.name: node for node in self.settings["session"].topology.cluster_nodes}

    async def post(self) -> None:
        """Respond with the listener's port and entry path."""
        session: UiSession = self.settings["session"]
        nodes = self.nodes()
        parameters = Parameters({name: self.get_argument(name, "") for name in ("node", "port")})
        connection: Any = self.request.connection
        try:
            listener = await session.node_ports.open(
                nodes[parameters.choice("node", nodes)],
                _port(parameters["port"]),
                self.settings["site"],
                ui_port=connection.stream.socket.getsockname()[1],
            )
        except LabtoolError as error:
            invalid = isinstance(error, UsageError)
            self.set_status(HTTPStatus.BAD_REQUEST if invalid else HTTPStatus.SERVICE_UNAVAILABLE)
            self.write({"error": str(error)})
            return
        if in_controller():
            await asyncio.sleep(_FORWARDING_SECONDS)
        self.write(
            {"port": listener.local_port, "entry": listener.entry, "origin": listener.origin}
        )


def _port(text: str) -> int:
    if not re.fullmatch(r"[1-9][0-9]{0,4}", text) or int(text) > MAX_PORT:
        raise UsageError(f"invalid port {text!r}: expected a number from 1 to {MAX_PORT}")
    return int(text)
