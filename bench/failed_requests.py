"""Counts the API requests that fail during an operation of bench/speed.py."""

from __future__ import annotations

import threading
import time
from collections.abc import Callable
from dataclasses import replace

from measurement import Measurement
from nodes import NAME

from labtool import parallel, paths
from labtool.model.state import lab
from labtool.rehearsal.upgrade import availability

_POLL_SECONDS = 0.2


def counted(operation: Callable[[], Measurement]) -> Measurement:
    """Measure an operation while a client writes through the load balancer, without retries.

    The client reconnects if the lab's kubeconfig changes, as it must during a CA rotation.
    """
    topology, kubeconfig = lab.find(NAME), paths.admin_kubeconfig(NAME)
    samples: list[availability.Sample] = []
    finished = threading.Event()

    def write() -> None:
        while not finished.is_set():
            credentials = kubeconfig.read_bytes()
            with availability.client(topology) as sent:
                while not finished.wait(_POLL_SECONDS) and kubeconfig.read_bytes() == credentials:
                    pass
            samples.extend(sent)

    writing = parallel.start(write)
    try:
        measurement = operation()
    finally:
        finished.set()
    writing.result()
    return replace(measurement, requests=availability.Availability.of(samples, time.monotonic()))
