"""Runs an action concurrently, usually on several nodes."""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterable, Iterator, Sequence
from concurrent.futures import FIRST_COMPLETED, Future, ThreadPoolExecutor, wait
from typing import Any, TypeVar

_T = TypeVar("_T")
_R = TypeVar("_R")
WORKERS = 8


def each(action: Callable[[_T], _R], items: Iterable[_T]) -> list[_R]:
    """Call `action` on all items concurrently. Raise the first error after all have finished."""
    todo = list(items)
    if not todo:
        return []
    pool = ThreadPoolExecutor(max_workers=min(WORKERS, len(todo)))
    try:
        futures = [pool.submit(action, item) for item in todo]
        wait(futures)
    except BaseException:  # after Ctrl-C, start no more actions
        pool.shutdown(wait=False, cancel_futures=True)
        raise
    pool.shutdown()
    return [future.result() for future in futures]


def start(action: Callable[..., _R], *arguments: Any) -> Future[_R]:
    """Call `action` in a daemon thread, which does not delay the program's exit if it hangs."""
    future: Future[_R] = Future()

    def run() -> None:
        try:
            future.set_result(action(*arguments))
        except BaseException as error:  # noqa: BLE001 - `Future.result` raises it again
            future.set_exception(error)

    threading.Thread(target=run, daemon=True).start()
    return future


def completed(action: Callable[[_T], object], items: Sequence[_T]) -> Iterator[_T]:
    """Like `each`, but yield each item when its action succeeds. Ctrl-C abandons the others.

    A single action runs in the calling thread, so that it can handle Ctrl-C itself.
    """
    if len(items) == 1:
        action(items[0])
        yield items[0]
        return
    queued, errors = [*reversed(items)], []
    running: dict[Future[object], _T] = {}
    while queued or running:
        while queued and len(running) < WORKERS:
            item = queued.pop()
            running[start(action, item)] = item
        for future in wait(running, return_when=FIRST_COMPLETED).done:
            item = running.pop(future)
            if error := future.exception():
                errors.append(error)
            else:
                yield item
    if errors:
        raise errors[0]
