"""Tests the linearizability checker against known histories, brute force and Porcupine."""

from __future__ import annotations

import itertools
import json
import math
import random
import shutil
import subprocess
import time
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import pytest
from click.testing import CliRunner
from hypothesis import given, settings
from hypothesis import strategies as st

from labtool import paths
from labtool.cli.commands.etcd.judge import command
from labtool.console import Console
from labtool.errors import UsageError
from labtool.etcd.drill.checkers import history
from labtool.etcd.drill.checkers.consistency import check_history
from labtool.etcd.drill.checkers.history import Operation
from labtool.etcd.drill.checkers.linearizability import Verdict, linearize


def op(kind: str, value: Any, start: float, end: float | None, **extra: Any) -> Operation:
    """Return an operation on key k."""
    fields = {"client": 1, "key": "k", "op": kind, "value": value, "start": start, "end": end}
    return Operation.model_validate({**fields, **extra})


def verdict(*operations: Operation) -> Verdict:
    """Return the verdict of the linearizability search."""
    return linearize(operations, time.monotonic() + 30).verdict


# -- Known histories

W1, W2 = op("write", 1, 0, 1), op("write", 2, 2, 3)
INVALID_HISTORIES = {
    "stale read": (W1, W2, op("read", 1, 4, 5)),
    "lost update": (W1, op("cas", 2, 2, 3, expected=1), op("read", 1, 4, 5)),
    "lost acknowledged write": (W1, op("read", None, 2, 3)),
    "read from the future": (op("read", 2, 0, 1), op("write", 2, 2, 3)),
    "a value that no client wrote": (W1, op("read", 9, 2, 3)),
    "non-monotonic reads": (W1, op("write", 2, 2, 9), op("read", 2, 3, 4), op("read", 1, 5, 6)),
    "two swaps of one value": (
        W1,
        op("cas", 2, 2, 5, expected=1),
        op("cas", 3, 2, 5, expected=1, client=2),
    ),
    "cas fails despite a match": (W1, op("cas", 2, 2, 3, expected=1, ok=False)),
    "unknown write is observed, then lost": (
        W1,
        op("write", 2, 2, None),
        op("read", 2, 3, 4),
        op("read", 1, 5, 6),
    ),
    "unknown write is applied twice": (
        W1,
        op("write", 2, 2, None),
        op("read", 2, 3, 4),
        op("write", 3, 5, 6),
        op("read", 2, 7, 8),
    ),
    "true differs from 1": (op("write", 1, 0, 1), op("read", value=True, start=2, end=3)),
}
VALID_HISTORIES = {
    "empty history": (),
    "sequential operations": (W1, op("read", 1, 1.5, 1.6), W2, op("read", 2, 4, 5)),
    "reads concurrent with a write": (
        op("write", 1, 0, 9),
        op("read", None, 1, 2),
        op("read", 1, 3, 4),
    ),
    "unknown write is never applied": (W1, op("write", 2, 2, None), op("read", 1, 5, 6)),
    "unknown write is applied late": (
        W1,
        op("write", 2, 2, None),
        op("read", 1, 5, 6),
        op("read", 2, 7, 8),
    ),
    "a failed write": (W1, op("write", 2, 2, 3, ok=False), op("read", 1, 4, 5)),
    "a failed read": (W1, op("read", 7, 2, 3, ok=False), op("read", 1, 4, 5)),
    "a stale serializable read": (W1, W2, op("read", 1, 4, 5, serializable=True)),
    "a deletion": (W1, op("write", None, 2, 3), op("read", None, 4, 5)),
    "a failed cas": (W1, op("cas", 3, 2, 3, expected=2, ok=False)),
    "appends with cas": (
        op("write", [], 0, 1),
        op("cas", [1], 2, 3, expected=[]),
        op("cas", [1, 2], 4, 5, expected=[1]),
        op("read", [1, 2], 6, 7),
    ),
}


@pytest.mark.parametrize("name", INVALID_HISTORIES)
def test_history_with_known_anomaly_is_not_linearizable(name: str) -> None:
    assert verdict(*INVALID_HISTORIES[name]) is Verdict.NO


@pytest.mark.parametrize("name", VALID_HISTORIES)
def test_valid_history_is_linearizable(name: str) -> None:
    assert verdict(*VALID_HISTORIES[name]) is Verdict.YES


def test_failed_linearizability_search_reports_longest_order_and_stuck_operations() -> None:
    result = linearize([W1, W2, op("read", 1, 4, 5)], time.monotonic() + 5)
    assert [o.value for o in result.order] == [1, 2]
    assert [str(o) for o in result.stuck] == ["client 1 read k 1 [4, 5]"]


def test_linearizability_search_that_times_out_gives_unknown_verdict() -> None:
    """Forty concurrent writes, then reads of two values that cannot both be the last."""
    writes = [op("write", n, n / 100, 50, client=n) for n in range(40)]
    reads = [op("read", n, 60 + n, 60.5 + n) for n in (1, 2)]
    result = linearize([*writes, *reads], time.monotonic() + 0.2)
    assert result.verdict is Verdict.UNKNOWN


# -- Revision guarantees


def contradiction_messages(*operations: Operation) -> list[str]:
    """Return the message of each contradiction in a history."""
    return [c.what for c in check_history(operations).contradictions]


R2 = op("write", 1, 0, 1, revision=2, header=2)
R3 = op("write", 2, 2, 3, revision=3, header=3)


@pytest.mark.parametrize(
    ("operations", "message"),
    [
        ((R2, op("write", 2, 2, 3, revision=2)), "two writes of k have the same revision"),
        ((op("write", 1, 0, 1, revision=3), op("write", 2, 2, 3, revision=2)),
         "a later revision completed before an earlier one started"),
        ((R2, R3, op("read", 2, 4, 5, revision=3, header=2)),
         "the store went back from revision 3 to 2"),
        ((R2, op("read", 7, 2, 3, revision=2, header=2)),
         "k differs from the value written at its revision"),
        ((op("read", 1, -3, -2, revision=2, header=2), R2), "k was read before it was written"),
        ((R2, op("read", 7, 2, 3, revision=9, header=9)), "k has a value that no client wrote"),
        ((R2, R3, op("read", 1, 4, 5, revision=2, header=3)),
         "k was read at store revision 3 without the last write"),
        ((R2, op("read", None, 4, 5, revision=0, header=3)),
         "k was read at store revision 3 without the last write"),
        ((R2, R3, op("read", 1, 4, 5, revision=2, header=2, client=2)),
         "a linearizable read returned revision 2, older than an acknowledged write"),
    ],
)  # fmt: skip
def test_judge_reports_revision_violation_and_fails_the_history(
    operations: Sequence[Operation], message: str
) -> None:
    assert message in contradiction_messages(*operations)
    assert check_history(operations).verdict is Verdict.NO


@pytest.mark.parametrize(
    "operations",
    [
        (R2, R3, op("read", 2, 4, 5, revision=3, header=3)),
        (R2, R3, op("read", 1, 4, 5, revision=2, header=2, serializable=True)),
        (R2, op("write", 2, 2, None), op("read", 2, 4, 5, revision=3, header=3)),
        (R2, op("write", None, 2, 3, revision=3, header=3), op("read", None, 4, 5, revision=0,
                                                               header=3)),
        (R2, op("write", None, 2, None), op("read", None, 4, 5, revision=0, header=3)),
        (op("write", 1, 0, 9, revision=2), op("write", 2, 1, 2, revision=3, client=2)),
        (op("write", 1, 0, 9, revision=2), op("read", None, 1, 2, revision=0, header=1)),
    ],
)  # fmt: skip
def test_judge_reports_no_contradiction_for_valid_revisions(
    operations: Sequence[Operation],
) -> None:
    """The cases cover serializable reads, unknown outcomes, deletions and concurrent writes."""
    assert contradiction_messages(*operations) == []


# -- Generated histories


def seeded_rng(seed: int) -> random.Random:
    return random.Random(seed)  # noqa: S311 - not used for security


def generate_history(
    rng: random.Random, count: int, *, key: str = "k", clients: int = 5
) -> list[Operation]:
    """Generate a linearizable history: each operation takes effect within its time span."""
    state: Any = None
    free = dict.fromkeys(range(clients), 0.0)
    operations, moment, serial = [], 0.0, itertools.count()
    for _ in range(count):
        moment += rng.random()
        client = min(free, key=lambda c: (free[c], rng.random()))
        moment = max(moment, free[client])
        start = max(free[client], moment - rng.random() * 3)
        end = moment + rng.random() * 3
        free[client] = end
        kind, value = rng.choice(["read", "write", "cas"]), next(serial)
        fields: dict[str, Any] = {"client": client, "key": key}
        if kind == "read":
            operations.append(op("read", state, start, end, **fields))
        elif kind == "write":
            lost = rng.random() < 0.03
            happens = not lost or rng.random() < 0.5
            operations.append(op("write", value, start, None if lost else end, **fields))
            state = value if happens else state
        else:
            expected = state if rng.random() < 0.7 else -1
            holds = expected == state
            operations.append(op("cas", value, start, end, expected=expected, ok=holds, **fields))
            state = value if holds else state
    return operations


def brute_force(operations: Sequence[Operation]) -> bool:
    """Check linearizability by trying every order, with every subset of the unknown operations."""
    known = [o for o in operations if o.end is not None]
    unknown = [o for o in operations if o.end is None]
    chosen = itertools.chain.from_iterable(
        itertools.combinations(unknown, n) for n in range(len(unknown) + 1)
    )
    return any(
        is_valid_order(order)
        for subset in chosen
        for order in itertools.permutations([*known, *subset])
    )  # fmt: skip


def is_valid_order(order: Sequence[Operation]) -> bool:
    """Return whether an order respects real time and is valid for a single register."""
    state: Any = None
    for index, operation in enumerate(order):
        if any(later.returned < operation.start for later in order[index + 1 :]):
            return False
        if operation.op == "read" and operation.value != state:
            return False
        if operation.op == "cas" and (operation.expected == state) is not operation.ok:
            return False
        if operation.writes:
            state = operation.value
    return True


@given(st.integers(0, 2**32), st.integers(1, 80))
@settings(max_examples=150, deadline=None)
def test_generated_register_history_is_linearizable(seed: int, count: int) -> None:
    rng = seeded_rng(seed)
    assert verdict(*generate_history(rng, count)) is Verdict.YES


@given(st.integers(0, 2**32), st.integers(5, 60))
@settings(max_examples=100, deadline=None)
def test_history_that_reads_an_unwritten_value_is_not_linearizable(seed: int, count: int) -> None:
    rng = seeded_rng(seed)
    operations = generate_history(rng, count)
    reads = [o for o in operations if o.op == "read"]
    if not reads:
        return
    bad = rng.choice(reads)
    other = bad.model_copy(update={"value": -7})
    assert verdict(*(other if o is bad else o for o in operations)) is Verdict.NO


@given(st.integers(0, 2**32), st.integers(1, 6))
@settings(max_examples=250, deadline=None)
def test_linearizability_checker_agrees_with_brute_force(seed: int, count: int) -> None:
    """The histories are short, and most have one value changed."""
    rng = seeded_rng(seed)
    operations = generate_history(rng, count, clients=3)
    if rng.random() < 0.8:
        changed = rng.randrange(len(operations))
        value = rng.choice([None, *range(len(operations))])
        operations[changed] = operations[changed].model_copy(update={"value": value})
    assert (verdict(*operations) is Verdict.YES) is brute_force(operations)


def test_judge_fails_only_the_key_with_one_bad_read_among_ten_thousand_operations() -> None:
    rng = seeded_rng(7)
    operations = [o for n in range(10) for o in generate_history(rng, 1000, key=f"k{n}", clients=8)]
    assert check_history(operations, 60).verdict is Verdict.YES
    bad = next(i for i, o in enumerate(operations) if o.key == "k3" and o.op == "read" and i > 3500)
    operations[bad] = operations[bad].model_copy(update={"value": -1})
    judgement = check_history(operations, 60)
    assert [k for k, e in judgement.keys.items() if e.verdict is not Verdict.YES] == ["k3"]


# -- Comparison with Porcupine

PORCUPINE = Path(__file__).with_name("porcupine")


@pytest.fixture(scope="module")
def porcupine() -> Path:
    """Build the Porcupine driver, and return its path."""
    if shutil.which("go") is None:
        pytest.skip("Go is required to build Porcupine")
    binary = paths.private_dir(paths.cache_dir()) / "tests" / "porcupine"
    binary.parent.mkdir(exist_ok=True)
    argv = ["go", "build", "-o", str(binary), "."]
    result = subprocess.run(argv, cwd=PORCUPINE, capture_output=True, text=True, check=False)
    assert result.returncode == 0, result.stderr
    return binary


@pytest.mark.drill
@pytest.mark.feature("local-drill")
def test_linearizability_checker_agrees_with_porcupine(porcupine: Path) -> None:
    """Half of the histories have one read changed."""
    histories = []
    for seed in range(60):
        rng = seeded_rng(seed)
        operations = generate_history(rng, 40)
        if seed % 2:
            changed = rng.choice([i for i, o in enumerate(operations) if o.op == "read"])
            value = rng.choice([o.value for o in operations if o.writes])
            operations[changed] = operations[changed].model_copy(update={"value": value})
        histories.append(operations)
    ours = [verdict(*operations) is Verdict.YES for operations in histories]
    lines = "\n".join(json.dumps([porcupine_operation(o) for o in h]) for h in histories)
    argv = [str(porcupine)]
    result = subprocess.run(argv, input=lines, capture_output=True, text=True, check=True)
    assert [outcome == "Ok" for outcome in result.stdout.split()] == ours
    assert {True, False} == set(ours)


def porcupine_operation(operation: Operation) -> dict[str, Any]:
    """Convert an operation to the input of ./porcupine, where -2 is an absent key."""
    data = operation.model_dump(include={"op", "ok", "start", "end"})
    data["value"] = -2 if operation.value is None else operation.value
    data["expected"] = -2 if operation.expected is None else operation.expected
    data["end"] = 1e12 if operation.end is None else operation.end
    return data


# -- The judge command


def to_jsonl(*operations: Operation) -> str:
    """Return a history in JSON Lines format."""
    return "\n".join(o.model_dump_json(exclude_none=True) for o in operations)


@pytest.mark.parametrize(
    ("operations", "code", "message"),
    [
        ((W1, op("read", 1, 2, 3)), 0, "linearizable: 2 operations on 1 keys"),
        (INVALID_HISTORIES["stale read"], 1, "cannot be next: client 1 read k 1 [4, 5]"),
        ((R2, op("read", 7, 2, 3, revision=9)), 1, "k has a value that no client wrote:"),
    ],
)
def test_judge_command_prints_verdict_and_sets_exit_code(
    operations: Sequence[Operation], code: int, message: str, tmp_path: Path
) -> None:
    file = tmp_path / "history.jsonl"
    file.write_text(to_jsonl(*operations) + "\n\n")
    console = Console(quiet=True)
    result = CliRunner().invoke(command, [str(file)], obj=console)
    assert (result.exit_code, message in result.stdout) == (code, True)
    result = CliRunner().invoke(command, [str(file), "--json"], obj=console)
    assert json.loads(result.stdout)["verdict"] == ["linearizable", "not linearizable"][code]


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("{", "line 1: invalid JSON"),
        ('{"client": 1}', "line 1: op: Field required"),
        ('{"client":1,"op":"put","key":"k","start":0}', "line 1: op: Input should be"),
        ('{"client":1,"op":"read","key":"k","start":2,"end":1}', "is before start"),
        ('{"client":1,"op":"read","key":"k","start":2,"colour":1}', "line 1: colour: Extra"),
    ],
)
def test_judge_rejects_invalid_history_with_line_and_field(
    text: str, message: str, tmp_path: Path
) -> None:
    file = tmp_path / "history.jsonl"
    file.write_text(text)
    with pytest.raises(UsageError, match=message.replace("(", r"\(")):
        history.read(file)
    with pytest.raises(UsageError, match="cannot read"):
        history.read(tmp_path / "none")


def test_history_operation_without_response_has_infinite_end_time() -> None:
    assert op("write", 1, 0, None).returned == math.inf


def test_unobserved_unknown_writes_do_not_slow_the_linearizability_search() -> None:
    """An outage leaves hundreds of such writes. One that the order needs must still be found."""
    unknown = [
        Operation(client=i, op="write", key="k", value=1000 + i, start=1 + i / 1000)
        for i in range(300)
    ]
    known = [
        Operation(client="w", op="write", key="k", value=1, start=0, end=0.5),
        Operation(client="r", op="read", key="k", value=1, start=0.6, end=0.7),
        Operation(client="r", op="read", key="k", value=1, start=5, end=6),
        Operation(client="w", op="write", key="k", value=2, start=7, end=8),
        Operation(client="r", op="read", key="k", value=2, start=9, end=10),
    ]
    deadline = time.monotonic() + 60
    assert linearize([*known, *unknown], deadline).verdict is Verdict.YES
    # Only one of the unknown writes can explain this failed comparison.
    failed = Operation(
        client="c", op="cas", key="k", value=3, expected=1, start=6.1, end=6.2, ok=False
    )
    assert linearize([*known, *unknown[:3], failed], deadline).verdict is Verdict.YES
    assert linearize([*known, failed], deadline).verdict is Verdict.NO
