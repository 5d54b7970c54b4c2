"""Tests which of kubectl's errors end the installation of a user's add-on."""

from __future__ import annotations

import pytest

from labtool.errors import LabtoolError
from labtool.operations.addons import own_addons
from labtool.process import ExecResult
from tests.helpers.plans import plan

FILES = {"manifests/crd.yaml": b"", "manifests/item.yaml": b""}
# kubectl printed this for an object whose CRD was in the same installation.
UNAVAILABLE = (
    'error: error validating "manifests/item.yaml": error validating data: '
    "the server is currently unable to handle the request"
)


def apply(*errors):
    """Apply the files while kubectl fails with each error in turn. Return each call's files."""
    calls, remaining = [], iter(errors)

    def kubectl(files, *_):
        calls.append(list(files))
        error = next(remaining, "")
        return ExecResult(int(bool(error)), "", error)

    own_addons._apply(plan("1-node"), "shop", kubectl, FILES)
    return calls


def test_unavailable_api_is_awaited():
    assert apply(UNAVAILABLE) == [list(FILES), list(FILES)]


def test_error_that_no_single_file_repeats_does_not_fail_the_installation():
    assert apply("error: unexpected EOF")[1:] == [[file] for file in FILES]


def test_rejected_file_is_named():
    with pytest.raises(LabtoolError, match=r"rejected manifests/item\.yaml of add-on shop"):
        apply("unknown field datta", "", "unknown field datta")
