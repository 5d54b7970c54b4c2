"""Replays the recordings of clusters that labtool did not create."""

from tests.helpers.recordings import DIRECTORY, SUFFIX, Recording


def load(name):
    return Recording.load(DIRECTORY / f"{name}{SUFFIX}")


def status(recording):
    return recording.diagnoses()["status"]
