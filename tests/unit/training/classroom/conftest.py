"""Fixtures that the classroom's unit tests share with its browser tests."""

from tests.fakes.class_exam import world
from tests.fakes.class_labs import host, run

__all__ = ["host", "run", "world"]
