"""How the trainer's computer handles invalid responses of a class's host."""

from __future__ import annotations

import asyncio
import json
import re
import shutil
from contextlib import suppress
from types import SimpleNamespace

import pytest
from hypothesis import HealthCheck, Phase, given, seed, settings
from hypothesis import strategies as st

from labtool import paths
from labtool.errors import ProviderError
from labtool.training.classroom import exams, record, scores
from labtool.training.classroom.hosts import mirror, proxy, remote, ssh, tunnel
from labtool.training.classroom.record import Classroom, Host, Student
from labtool.training.scenarios import exam, score, score_history
from labtool.training.ui import site
from labtool.training.ui.security import path_prefix
from tests.helpers.class_material import SCENARIO
from tests.helpers.class_server import STUDENT_ROUTES, WEBSOCKET, serving, statuses

ANNA = Student(name="Anna", lab="k8s-1", host="a", ready=True, builds=1)
BORIS = Student(name="Boris", lab="k8s-2", host="b", ready=True, builds=1)
EXAM = exam.Exam(1, 5, (SCENARIO,), began=1, ended=61, supervised=True)
TIME, LATER = "20260101T100000Z", "20260101T110000Z"


def lab_state(time=TIME):
    task = {"id": "task", "title": "Task", "seconds": 1, "hints": 0}
    failing = {"check": "Check", "detail": "", "times": 1, "stuck": False}
    row = {"student": "Other", "lab": "k8s-2", "state": "running", "ports": ["1:1/tcp"]}
    row |= {"current": task | {"kind": "exam", "failing": failing}, "solved": [task | {"at": ""}]}
    report = {"time": time, "data": json.loads(score.documents(EXAM, "k8s-1", "en")[0]), "page": ""}
    results = {"solved": {"task": task | {"at": ""}}, "reports": [report]}
    return {
        "ready": True, "builds": 1, "stopped": 0, "rows": {"en": row}, "saves": ["save"],
        "nodes": {"m1": "192.0.2.1"}, "exam": 0, "exam_problem": "", "results": results,
    }  # fmt: skip


def store(host, labs):
    """Store a snapshot, with the `data` of its reports encoded as JSON."""

    def encode(fields):
        return fields | {"data": json.dumps(fields["data"])} if "data" in fields else fields

    mirror.store("k8s", host, json.dumps(json.loads(json.dumps(labs), object_hook=encode)))


@pytest.fixture(autouse=True)
def _class_with_scores(_isolated_home, monkeypatch):
    monkeypatch.setattr(remote, "sync_host", lambda *_: None)
    monkeypatch.setattr("os.fsync", lambda _: None)
    hosts = Host(name="a"), Host(name="b")
    record.write(Classroom(name="k8s", spec={}, students=(ANNA, BORIS), hosts=hosts))
    exams.announce("k8s", EXAM)
    for student in (ANNA, BORIS):
        paths.private_dir(record.host_directory("k8s", student.host))
        store(student.host, {student.lab: lab_state()})


def places(value):
    """Yield the container and the key of every value in a JSON document."""
    for key, item in value.items() if isinstance(value, dict) else enumerate(value):
        yield value, key
        if isinstance(item, dict | list):
            yield from places(item)


BAD_TEXT = st.text(max_size=8) | st.sampled_from([
    "../k8s-2", f"x/../../k8s-2/k8s-2_{LATER}", f"{LATER}\n", "\x1b[2J\x9b\x07\r\0\u202e", "[/b]",
    "\ud800", "k8s-2",
])  # fmt: skip
BAD_VALUES = BAD_TEXT | st.sampled_from([None, True, -1, 1, 10**400, float("nan"), 1e308, (), "1"])


def test_host_changes_neither_other_labs_nor_copied_reports(run, tmp_path):
    state = paths.state_dir()
    original = shutil.copytree(state, tmp_path / "original")
    own = re.compile(
        r"classes/k8s/(class|mirror/k8s-1\.\w+)\.json|progress/k8s-1\.json"
        rf"|(exams/k8s-1|classes/k8s/mirror)/k8s-1_{LATER}\.(json|html)"
    )

    def protected(root):
        files = {str(f.relative_to(root)): f for f in root.rglob("*") if f.suffix != ".lock"}
        return {n: f.read_bytes() for n, f in files.items() if f.is_file() and not own.fullmatch(n)}

    @seed(98)
    @settings(max_examples=60, phases=[Phase.generate], suppress_health_check=list(HealthCheck))
    @given(st.data())
    def check(data):
        shutil.rmtree(state)
        shutil.copytree(original, state)
        lab = lab_state(data.draw(st.sampled_from([LATER, TIME])))
        lab["results"]["reports"][0]["page"] = "rewritten"
        slots = list(places(lab))
        for index in data.draw(st.lists(st.sampled_from(range(len(slots))), max_size=3)):
            container, key = slots[index]
            container[key] = data.draw(BAD_VALUES)
        with suppress(ProviderError):
            store("a", {"k8s-1": lab, "k8s-2": lab | {"ready": False}, data.draw(BAD_TEXT): lab})
        assert protected(state) == protected(original)
        anna, boris = record.read("k8s").students
        assert (anna.token, anna.host, boris) == (ANNA.token, "a", BORIS)
        output = "".join((*run("status"), *run("exam", "scores")))
        assert not re.search("[\0-\x08\x0b-\x1f\x7f-\x9f\u202e]", output)
        assert "Other" not in output
        assert scores.read(record.read("k8s")).scores[1].state == "finished"

    check()


def test_control_characters_are_removed_from_a_row(run):
    lab = lab_state()
    lab["rows"]["en"]["current"]["title"] = "[/b]\x1b[2J\x9b\rend"
    store("a", {"k8s-1": lab})
    assert "[/b]end" in run("status").out


@pytest.mark.parametrize("part", ["report", "number of reports"])
def test_oversized_response_is_rejected(monkeypatch, part):
    lab = lab_state(LATER)
    if part == "report":
        lab["results"]["reports"][0]["page"] = "x" * (2 << 20)
    else:
        monkeypatch.setattr(mirror, "MAX_REPORTS", 0)
    with pytest.raises(ProviderError):
        store("a", {"k8s-1": lab})
    assert len(score_history.files("k8s-1")) == 1


@pytest.mark.parametrize("time", ["../x", f"{LATER}/../x", f"{LATER}\n", ""])
def test_report_with_an_invalid_file_name_is_rejected(time):
    with pytest.raises(ProviderError, match="invalid"):
        store("a", {"k8s-1": lab_state(time)})


def test_copied_report_cannot_run_scripts():
    assert "default-src 'none'" in score_history.files("k8s-1")[0].with_suffix(".html").read_text()


@pytest.fixture
def proxied(host, monkeypatch):
    """A class server whose hosts send `response`, and record their `requests`."""
    state = SimpleNamespace(response="", requests=[])

    async def respond(reader, writer):
        state.requests.append((await reader.readuntil(b"\r\n\r\n")).decode())
        writer.write(state.response.replace("\n", "\r\n").encode())
        writer.close()

    async def connect(self):
        async with await asyncio.start_unix_server(respond, self._socket) as server:
            self.connected = True
            try:
                await server.serve_forever()
            finally:
                self._socket.unlink(missing_ok=True)

    monkeypatch.setattr(tunnel.Tunnel, "_keep_connected", connect)
    monkeypatch.setattr(ssh, "MAX_OUTPUT_BYTES", 1000)
    with serving(host, site.Site()) as state.ask:
        assert any(state.ask(ANNA.token, "api/lab") and state.requests for _ in range(100))
        state.requests.clear()
        yield state


def test_host_cannot_serve_pages_scripts_or_headers(proxied):
    kinds = ("text/html", "text/javascript", "text/css", "image/png, text/html", "image/svg+xml")
    for kind in kinds:
        proxied.response = (
            f"HTTP/1.1 200 OK\nContent-Type: {kind}\nSet-Cookie: a=b\nRefresh: 0\n"
            "Content-Security-Policy: default-src *\nContent-Length: 2\n\n{}"
        )
        for path in ("api/lab", "image"):
            response = proxied.ask(ANNA.token, path)
            headers = response.headers
            assert response.text == "{}"
            assert headers["Content-Type"] == (kind if "svg" in kind else "application/json")
            assert headers["X-Content-Type-Options"] == "nosniff"
            assert "sandbox" in headers["Content-Security-Policy"]
            assert not {"set-cookie", "refresh"} & set(headers)
    proxied.requests.clear()
    assert all(proxied.ask(ANNA.token, path).is_success for path in ("", "app.js"))
    assert not proxied.requests


def test_redirect_of_a_host_is_neither_followed_nor_passed_on(proxied):
    proxied.response = "HTTP/1.1 302 Found\nLocation: /other\nContent-Length: 0\n\n"
    for path, headers in (("api/lab", {}), ("terminal?node=m1", WEBSOCKET)):
        response = proxied.ask(ANNA.token, path, headers=headers)
        assert response.is_error
        assert "location" not in response.headers
    assert len(proxied.requests) == 2


def test_malformed_or_oversized_http_response_counts_as_unreachable(proxied):
    for proxied.response in (
        "",
        "HTTP/1.1 999 Unknown\nContent-Length: 0\n\n",
        "HTTP/1.1 200 OK\nContent-Length: 9\n\n{}",
        f"HTTP/1.1 200 OK\nContent-Length: 2000\n\n{'x' * 2000}",
        "not HTTP\n\n",
    ):
        response = proxied.ask(ANNA.token, "api/lab")
        assert (response.status_code, response.json()["error"]) == (503, proxy.UNREACHABLE)


def test_host_receives_only_authorized_requests_and_no_secret_of_the_browser(proxied):
    assert statuses(proxied.ask, ANNA.token, STUDENT_ROUTES, BORIS.token) == {403}
    assert not proxied.requests
    prefix = path_prefix(ANNA.token)
    headers = {"Cookie": "a=private", "Referer": f"{proxied.ask.origin}{prefix}/"}
    proxied.ask(ANNA.token, "api/lab", headers=headers)
    headers |= WEBSOCKET | {"Sec-WebSocket-Protocol": f"labtool, {ANNA.token}"}
    proxied.ask(ANNA.token, "terminal?node=m1", headers=headers)
    assert len(proxied.requests) == 2
    assert not [text for text in (ANNA.token, prefix, "private") if text in str(proxied.requests)]


@pytest.mark.parametrize("damage", [{"time": "99999999T999999Z"}, {"data": "damaged"}])
def test_invalid_report_does_not_hide_a_recorded_score(run, damage):
    lab = lab_state(LATER)
    lab["results"]["reports"][0] |= damage
    with suppress(ProviderError):
        store("a", {"k8s-1": lab})
    assert scores.read(record.read("k8s")).scores[0].state == "finished"
    assert "report of Anna does not count" in (warnings := run("exam", "scores").err)
    assert "Boris" not in warnings


def test_oversized_row_affects_neither_its_host_nor_its_scores(run):
    lab = lab_state(LATER)
    lab["rows"]["en"]["problem"] = "x" * (1 << 20)
    store("a", {"k8s-1": lab})
    assert "description is too large" in run("status").out
    assert len(score_history.files("k8s-1")) == 2
