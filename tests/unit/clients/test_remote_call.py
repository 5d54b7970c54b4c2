"""Tests reading the results of scripts that ran on a node."""

import pytest

from labtool.clients.nodes import remote_call
from labtool.errors import ProviderError
from labtool.process import ExecResult


@pytest.mark.parametrize(("traceback", "cause"), [(True, "Traceback:\n  line 1"), (False, "")])
def test_script_without_a_result_is_reported_with_its_last_line(traceback, cause):
    result = ExecResult(1, "", "Traceback:\n  line 1\nKeyError: 'files'\n")
    with pytest.raises(ProviderError) as caught:
        remote_call.json_of(result, "failed on m1", "labtool status", traceback=traceback)
    assert (caught.value.what, caught.value.cause) == ("failed on m1: KeyError: 'files'", cause)
