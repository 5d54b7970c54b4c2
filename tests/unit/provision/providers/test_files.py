"""Tests transferring files to and from a node."""

from __future__ import annotations

import os
from pathlib import Path
from typing import cast

from labtool.model.plan.topology import Topology
from labtool.provision.providers import Provider, files


class LocalProvider:
    """A fake provider that runs commands on the local host."""

    def argv(self, _topology: Topology, _node: object, argv: list[str]) -> list[str]:
        """Return the command unchanged."""
        return argv


def test_put_file_creates_private_copy_on_node_and_reports_failure(
    three_masters: Topology, tmp_path: Path
) -> None:
    provider, node = cast("Provider", LocalProvider()), three_masters.nodes[0]
    source, target = tmp_path / "source", tmp_path / "a b" / "target"
    source.write_bytes(b"\x00\xff" * 100_000)
    assert files.put_file(provider, three_masters, node, source, str(target)).code == 0
    assert target.read_bytes() == source.read_bytes()
    assert target.stat().st_mode & 0o777 == 0o600
    assert [p.name for p in target.parent.iterdir()] == ["target"]
    failed = files.put_file(provider, three_masters, node, source, f"{target}/below")
    assert failed.code
    assert failed.error


def test_node_command_output_is_written_to_a_file_and_stderr_is_returned(
    three_masters: Topology, tmp_path: Path
) -> None:
    provider, node, file = (
        cast("Provider", LocalProvider()),
        three_masters.nodes[0],
        tmp_path / "out",
    )
    argv = ["sh", "-c", "printf '\\377'; echo no >&2; exit 3"]
    result = files.get_output(provider, three_masters, node, argv, file)
    assert (result.code, result.error, file.read_bytes()) == (3, "no\n", b"\xff")


def test_capturing_node_command_output_does_not_consume_labtools_stdin(
    three_masters: Topology, tmp_path: Path
) -> None:
    """`labtool kubectl -- apply -f - < pod.yaml` may first need to copy kubectl from a node."""
    provider, node, file = (
        cast("Provider", LocalProvider()),
        three_masters.nodes[0],
        tmp_path / "out",
    )
    (tmp_path / "pod.yaml").write_text("kind: Pod", encoding="utf-8")
    saved_stdin, piped = os.dup(0), os.open(tmp_path / "pod.yaml", os.O_RDONLY)
    try:
        os.dup2(piped, 0)
        files.get_output(provider, three_masters, node, ["cat"], file)
        assert os.read(0, 99) == b"kind: Pod"
    finally:
        os.dup2(saved_stdin, 0)
        os.close(saved_stdin)
        os.close(piped)
    assert file.read_bytes() == b""
