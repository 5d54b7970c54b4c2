"""Tests when the checkpoint that follows a full load is known to equal the save."""

from __future__ import annotations

import datetime as dt
import json
from types import SimpleNamespace

import pytest

from labtool.operations.saves import checkpoint
from labtool.operations.saves.checkpoint import Checkpoint, unexpected
from labtool.operations.saves.stored_objects import Objects
from tests.fakes.kube_api import StoredApi

FILE, RULE = "file /opt/a on m1", "firewall table ip filter chain INPUT: drop on m1"
LAMP, LEASE = "/registry/example.test/lamps/a", "/registry/leases/default/a"


def recorded(objects=(), contents=(), unproven=()) -> Checkpoint:
    values = {key: json.dumps({"metadata": {}, **value}) for key, value in dict(objects).items()}
    stored = Objects(9, values, dict.fromkeys(values, 5))
    return Checkpoint("", {}, {}, stored, "", {}, dict(contents), [*unproven])


def test_first_checkpoint_of_a_save_needs_a_second_load_that_agrees():
    first = recorded({LAMP: {}}, {FILE: "1"})
    assert (reasons := unexpected(None, first))
    assert unexpected(recorded({LAMP: {}}, {FILE: "1"}, reasons), first) == []
    assert unexpected(recorded({LAMP: {}}, {FILE: "2"}, reasons), first) == [FILE]


@pytest.mark.parametrize(
    ("before", "after", "name"),
    [
        ({}, {"contents": {RULE: ""}}, RULE),
        ({"contents": {FILE: "1"}}, {"contents": {FILE: "2"}}, FILE),
        ({"contents": {FILE: "1"}}, {}, FILE),
        ({}, {"objects": {LEASE: {}}}, LEASE),
        ({"objects": {LAMP: {}}}, {}, LAMP),
        ({"objects": {LAMP: {}}}, {"objects": {LAMP: {"spec": 1}}}, LAMP),
        ({"objects": {LAMP: {}}}, {"objects": {LAMP: {"status": 1}}}, LAMP),
    ],
)
def test_change_during_a_load_is_named_until_the_next_load_undoes_it(before, after, name):
    assert unexpected(recorded(**before), recorded(**after)) == [name]
    assert unexpected(recorded(**after, unproven=[name]), recorded(**before)) == []


def test_events_and_renewed_leases_are_expected():
    after = {LEASE: {"spec": 1}, "/registry/events/default/a": {}}
    assert unexpected(recorded({LEASE: {}}), recorded(after)) == []


def test_addresses_of_the_api_servers_may_change_but_not_those_of_another_service():
    keys = [f"/registry/endpointslices/default/{name}" for name in ("kubernetes", "kubernetes-a")]
    before, after = ({key: {"spec": n} for key in keys} for n in (1, 2))
    assert unexpected(recorded(before), recorded(after)) == keys[1:]


def test_key_is_not_mistaken_for_a_renewed_resource_by_its_name():
    key = "/registry/configmaps/leases/ranges"
    assert unexpected(recorded({key: {}}), recorded()) == [key]


def test_pod_that_every_load_replaces_is_accepted_but_another_change_is_not():
    saved, first, second = (f"/registry/pods/a/dns-{end}" for end in ("x7k2p", "bcdfg", "zz456"))
    reasons = unexpected(recorded({saved: {}}), recorded({first: {}}))
    previous = recorded({first: {}}, unproven=reasons)
    assert unexpected(previous, recorded({second: {}})) == []
    assert unexpected(previous, recorded({second: {}}, {FILE: "1"})) == [FILE]


def test_checkpoint_waits_for_a_deleted_namespace_unless_it_is_stuck(three_masters):
    def namespace(name, seconds):
        deleted = dt.datetime.now(dt.UTC) - dt.timedelta(seconds=seconds)
        return {"metadata": {"name": name, "deletionTimestamp": deleted.isoformat()}}

    namespaces = [
        {"metadata": {"name": "default"}},
        namespace("stuck", 600),
        namespace("shop", -60),
    ]
    server, reports = StoredApi(namespaces=namespaces), []
    connection = SimpleNamespace(topology=three_masters, api=server.client())

    def report(text):
        reports.append(text)
        connection.api.delete("/api/v1/namespaces/shop")

    checkpoint._wait_for_deleted_namespaces(connection, report)
    assert reports == ["namespace shop is terminating"]
