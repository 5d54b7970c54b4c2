"""Runs an action concurrently, usually on several nodes."""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterable
from concurrent.futures import Future, ThreadPoolExecutor, wait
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
        except Exception as error:  # noqa: BLE001 - `Future.result` raises it again
            future.set_exception(error)

    threading.Thread(target=run, daemon=True).start()
    return future
