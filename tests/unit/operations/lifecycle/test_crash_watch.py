"""Tests which exits of a component end the waits of `create`."""

import json
import runpy
import threading

import pytest

from labtool.errors import AnsibleError, CrashLoopError, ProviderError
from labtool.operations.lifecycle import crash_watch
from labtool.process import ExecResult
from tests.helpers.plans import plan

SCRIPT = runpy.run_path(str(crash_watch._SCRIPT))
BAD_FLAG = "Error: unknown flag: --no-such-flag"
# When the kubelet starts a container that exits at once.
BACK_OFF = (0, 1, 12, 33, 74, 155, 316)


def states(errors, code=1, duration=1, configured=0, patience=1):
    """Yield the state after each of several exits."""
    state = {}
    for restarts, (started, error) in enumerate(zip(BACK_OFF, errors, strict=False)):
        start = SCRIPT["Start"](started, configured, restarts, code, duration, (error,))
        state = SCRIPT["next_state"](state, start, started + duration, patience)
        yield state


def exits_until_loop(errors, **options):
    looping = [state["looping"] for state in states(errors, **options)]
    return looping.index(True) + 1 if any(looping) else None


def test_third_exit_with_the_same_error_is_a_crash_loop():
    errors = [f'E0103 10:00:0{n}.1 1 run.go:72] "command failed" err="bad"' for n in range(3)]
    assert exits_until_loop(errors) == 3
    assert exits_until_loop(['Error: invalid argument "x" for "--request-timeout" flag'] * 3) == 3
    assert exits_until_loop(["one", "two", "three"]) is None


@pytest.mark.parametrize(
    "error",
    [
        "Error creating leases: error creating storage factory: context deadline exceeded",
        'PostStartHook "rbac/bootstrap-roles" failed: unable to initialize roles',
        "failed to wait for apiserver being healthy: timed out waiting for the condition",
        "leaderelection lost",
        "listen tcp 127.0.0.1:10257: bind: address already in use",
        "validate CRI v1 runtime API: rpc error: code = Unavailable",
    ],
)
def test_exits_of_a_slow_start_are_tolerated_for_minutes(error):
    assert exits_until_loop([error] * 7) == 7
    assert exits_until_loop([error] * 7, patience=10) is None


@pytest.mark.parametrize("options", [{"code": 137}, {"code": 0}, {"code": None}, {"duration": 90}])
def test_running_or_killed_component_has_not_rejected_its_configuration(options):
    assert exits_until_loop([BAD_FLAG] * 6, **options) is None


def test_exits_before_a_fix_do_not_count():
    assert exits_until_loop([BAD_FLAG] * 7, configured=20) == 5


def test_one_exit_counts_once_however_often_it_is_observed():
    start, state = SCRIPT["Start"](1, 0, 9, 1, 1, (BAD_FLAG,)), {}
    for now in range(0, 300, 20):
        state = SCRIPT["next_state"](state, start, now, 1)
        assert not state["looping"]


class Nodes:
    """A provider on whose m2 the scheduler keeps exiting. The other nodes do not respond."""

    def __init__(self, configuration_age=0):
        *_, state = states([f"{BAD_FLAG} password=hunter2hunter2"] * 3)
        self.state = state | {"configuration_age": configuration_age}

    def execute(self, _topology, node, _argv):
        if node.name != "m2":
            raise ProviderError("not running")
        return ExecResult(0, json.dumps({"kube-scheduler": self.state}))


@pytest.fixture(autouse=True)
def _poll_quickly(monkeypatch):
    monkeypatch.setattr(crash_watch, "_POLL_SECONDS", 0)
    monkeypatch.setattr(crash_watch, "_SUSPECT_POLL_SECONDS", 0)


def test_crash_loop_stops_the_playbook_and_is_quoted_without_secrets():
    stopped = threading.Event()

    def playbook():
        assert stopped.wait(30)
        raise AnsibleError("interrupted")

    watch = crash_watch.CrashWatch(plan(stock=True), Nodes())
    with pytest.raises(CrashLoopError) as caught, watch.during_playbook(stopped.set):
        playbook()
    assert caught.value.what.startswith("kube-scheduler keeps exiting on node m2")
    assert BAD_FLAG in caught.value.cause
    assert "hunter2" not in caught.value.cause


def test_earlier_crash_loop_counts_only_after_the_roles_could_repair_it():
    watch = crash_watch.CrashWatch(plan(), Nodes(configuration_age=3600))
    watch.check(only_reconfigured=True)
    with pytest.raises(CrashLoopError):
        watch.wait_until_settled(settings_changed=False)
