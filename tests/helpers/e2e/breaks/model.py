"""The data model of a fault: how to inject it, how to revert it, and which checks must fail."""

from __future__ import annotations

from dataclasses import dataclass, field

PREFIX = "V-"
MASTERS = ("m1", "m2", "m3")


@dataclass(frozen=True, slots=True)
class Step:
    """Shell commands for one node. They can use the functions in `shell.PRELUDE`.

    Attributes:
        do: Injects the fault.
        undo: Reverts the fault. Runs even if an earlier phase failed.
        wait: Returns once the fault has taken effect.
        healed: Returns once the node has recovered.
    """

    node: str
    do: str
    undo: str = ""
    wait: str = ""
    healed: str = ""


@dataclass(frozen=True, slots=True)
class Fault:
    """One fault, and the failures that verify must report for it.

    Attributes:
        name: A short description of the fault.
        expects: The rows that must fail, each with a pattern for its message.
        also: Other rows, or whole checks, that may fail too, depending on where pods run.
        why: The reason that the rows in `also` fail.
    """

    name: str
    steps: tuple[Step, ...]
    expects: dict[str, str]
    also: tuple[str, ...] = ()
    why: str = ""


@dataclass(frozen=True, slots=True)
class Batch:
    """Independent faults that are injected together and detected by one verify run.

    Attributes:
        only: The checks that verify runs. If empty, it runs all of them.
        restart: Restarts that are needed after injecting the faults, and after reverting them.
    """

    name: str
    faults: tuple[Fault, ...]
    only: tuple[str, ...] = ()
    restart: tuple[Step, ...] = field(default=())

    @property
    def expects(self) -> dict[str, tuple[str, ...]]:
        """The rows that must fail, by full ID, with the patterns for their messages."""
        patterns: dict[str, tuple[str, ...]] = {}
        for fault in self.faults:
            for row, pattern in fault.expects.items():
                patterns[PREFIX + row] = (*patterns.get(PREFIX + row, ()), pattern)
        return patterns

    @property
    def also(self) -> frozenset[str]:
        """The IDs of the other rows and checks that are allowed to fail."""
        return frozenset(PREFIX + row for fault in self.faults for row in fault.also)


def expect_on_nodes(check: str, pattern: str, labels: tuple[str, ...] = MASTERS) -> dict[str, str]:
    """Expect one pattern for several rows of a check. `{}` is replaced by each row's label."""
    return {f"{check}[{label}]": pattern.replace("{}", label) for label in labels}


def expect_on_paths(check: str, pattern: str, *paths: str) -> dict[str, str]:
    """Expect one pattern for several paths between nodes, such as `m1>m2`."""
    return {f"{check}[{path}]": pattern for path in paths}
