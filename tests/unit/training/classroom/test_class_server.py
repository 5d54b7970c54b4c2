"""The access rules of a class, on a real server for labs that have no containers."""

from __future__ import annotations

import asyncio
import datetime as dt
import ipaddress
import json
import re
import socket
import ssl

import httpx2
import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from tornado.httpclient import HTTPRequest
from tornado.websocket import websocket_connect

from labtool.diagnosis.translations import RUSSIAN
from labtool.errors import UsageError
from labtool.model.state import lab
from labtool.training.classroom import record
from labtool.training.classroom.server import STATIC
from labtool.training.classroom.trainer import ENDPOINTS as TRAINER_ENDPOINTS
from labtool.training.scenarios import exam, progress
from labtool.training.ui import site
from labtool.training.ui.security import path_prefix
from labtool.training.ui.shell import TAKEN
from tests.helpers.class_server import STUDENT_ROUTES, WEBSOCKET, serving, statuses

STUDENT_ROUTES.append(("GET", "terminal?node=m1", WEBSOCKET))
TRAINER_ROUTES = [(*key.replace(" ", " api/").split(), {}) for key in TRAINER_ENDPOINTS]


@pytest.fixture
def tokens(run):
    """The tokens of the trainer and of two students."""
    run("create", "k8s", "1-node", "--students", 2)
    classroom = record.read("k8s")
    return classroom.token, *(student.token for student in classroom.students)


@pytest.fixture
def ask(host, tokens):
    with serving(host, site.Site()) as request:
        yield request


def test_student_link_opens_only_that_students_lab(ask, tokens):
    trainer, first, second = tokens
    assert [ask(token, "api/lab").json()["name"] for token in (first, second)] == ["k8s-1", "k8s-2"]
    assert ask(first, "api/lab?lab=k8s-2&name=k8s-2").json()["name"] == "k8s-1"
    for other in (first, trainer):
        assert statuses(ask, second, STUDENT_ROUTES, other) == {403}
        protocol = {"Authorization": "", "Sec-WebSocket-Protocol": f"labtool, {other}"}
        assert statuses(ask, second, STUDENT_ROUTES, **protocol) == {403}
    assert ask(first, "terminal?node=k8s-2-m1", headers=WEBSOCKET).status_code == 404
    assert ask(first, "api/cluster/log?node=k8s-2-m1&component=etcd").status_code == 503


def test_student_token_reaches_neither_the_trainers_page_nor_the_class_file(ask, tokens):
    trainer, first, _ = tokens
    assert statuses(ask, trainer, TRAINER_ROUTES, first) == {403}
    assert statuses(ask, first, TRAINER_ROUTES) == {404}
    assert "class.js" in ask(trainer, "").text
    assert "class.js" not in ask(first, "").text
    escaped = str(record.file("k8s")).replace("/", "%2F")
    for path in ("class.js", escaped, f"..%2F..%2F{escaped}", f"image?path={escaped}"):
        assert ask(first, path).status_code in {403, 404}
    assert ask("unknown", "").json() == {
        "error": "Access denied. Open the link that your trainer gave you."
    }


def test_trainers_page_shows_progress_and_presence_but_no_tokens(ask, tokens):
    trainer, first, _ = tokens
    progress.record("service-refuses", 90, 1, "k8s-1")
    ask(first, "api/lab")
    response = ask(trainer, "api/progress")
    rows = response.json()["students"]
    assert [(row["online"], len(row["solved"])) for row in rows] == [(True, 1), (False, 0)]
    assert not [token for token in tokens if token in response.text]
    assert ask(trainer, "api/reset?lab=--help", verb="POST").status_code == 400


def test_trainer_opens_a_lab_without_its_link_and_the_student_stays_offline(ask, tokens, run):
    trainer, _, second = tokens
    visit = ask(trainer, "api/link?lab=k8s-2").json()["path"].partition("#token=")[2]
    assert visit not in tokens
    assert ask(visit, "api/lab").json()["name"] == "k8s-2"
    assert not [row for row in ask(trainer, "api/progress").json()["students"] if row["online"]]
    record.update_fields("k8s", origin=ask.origin)
    run("links", "--replace-trainer")
    assert [ask(token, "api/lab").status_code for token in (visit, second)] == [403, 200]


def test_class_server_follows_resets_new_students_and_deletion(ask, tokens, run):
    trainer, first, second = tokens
    assert ask(first, "api/lab").status_code == 200
    record.update_student("k8s", "k8s-1", ready=False)
    assert statuses(ask, first, STUDENT_ROUTES) == {503}
    assert statuses(ask, first, STUDENT_ROUTES, second) == {403}
    assert ask(first, "app.js").status_code == 200
    run("reset", "k8s-1", "--yes", "--new-link")
    run("create", "k8s", "--students", 3)
    assert ask(first, "api/lab").status_code == 403
    for student in record.read("k8s").students:
        assert ask(student.token, "api/lab").json()["name"] == student.lab
    run("delete", "--yes")
    assert {ask(token, "").status_code for token in (trainer, second)} == {403}


def test_new_link_ends_the_old_links_terminal_even_if_the_reset_fails(ask, tokens, run, host):
    _, first, second = tokens
    hang_ups = []
    host.provider.argv = lambda *_, **__: ["cat"]
    host.provider.execute = lambda topology, *_: hang_ups.append(topology.name)
    host.fail_at = "k8s-1"

    async def terminal(token):
        url = f"ws{ask.origin[4:]}{path_prefix(token)}/terminal?node=m1"
        headers = {"Origin": ask.origin, "Authorization": f"Bearer {token}"}
        return await websocket_connect(HTTPRequest(url, headers=headers))

    async def check():
        old, other = await terminal(first), await terminal(second)
        await asyncio.to_thread(run, "reset", "k8s-1", "--yes", "--new-link", code=130)
        assert ask(first, "api/lab").status_code == 403
        try:
            assert await asyncio.wait_for(old.read_message(), 20) is None
            await other.write_message(b"a", binary=True)
            assert await other.read_message() == b"a"
        finally:
            old.close()
            other.close()
        assert await other.read_message() is None
        async with asyncio.timeout(20):
            while "k8s-1" not in hang_ups:  # noqa: ASYNC110
                await asyncio.sleep(0.02)

    asyncio.run(check())


@pytest.mark.parametrize(
    ("state", "echo"),
    [
        ({"supervised": True, "spent": 301}, b"exam has ended"),
        ({"supervised": True, "ended": 1}, b"exam has ended"),
        ({"supervised": True, "spent": 299}, b"work"),
        ({"spent": 301}, b"work"),
    ],
)
def test_terminal_takes_no_input_while_a_class_exam_awaits_grading(ask, tokens, host, state, echo):
    host.provider.argv = lambda *_, **__: ["cat"]
    host.provider.execute = lambda *_: None
    url = f"ws{ask.origin[4:]}{path_prefix(tokens[1])}/terminal?node=m1"
    headers = {"Origin": ask.origin, "Authorization": f"Bearer {tokens[1]}"}

    async def type_before_and_after_grading():
        terminal, replies = await websocket_connect(HTTPRequest(url, headers=headers)), []
        exam.save("k8s-1", exam.Exam(1, 5, ("task",), **state))
        for text in (b"work", b"later"):
            await terminal.write_message(text, binary=True)
            replies.append(await asyncio.wait_for(terminal.read_message(), 20))
            exam.end("k8s-1")
        terminal.close()
        await terminal.read_message()
        return replies

    before, after = asyncio.run(type_before_and_after_grading())
    assert echo in before
    assert after == b"later"


def test_request_that_started_before_its_link_was_replaced_is_not_run(ask, tokens):
    first, address = tokens[1], httpx2.URL(ask.origin)
    head = (
        f"POST {path_prefix(first)}/api/port?node=m1&port=80 HTTP/1.1\r\n"
        f"Host: {address.netloc.decode()}\r\nOrigin: {ask.origin}\r\n"
        f"Authorization: Bearer {first}\r\nExpect: 100-continue\r\nContent-Length: 1\r\n\r\n"
    )
    with socket.create_connection((address.host, address.port), 20) as connection:
        connection.sendall(head.encode())
        assert connection.recv(100).startswith(b"HTTP/1.1 100")
        record.update_student("k8s", "k8s-1", token="n" * 32)
        assert ask(first, "api/lab").status_code == 403
        assert ask("n" * 32, "api/lab").status_code == 200
        connection.sendall(b"x")
        assert connection.recv(100).startswith(b"HTTP/1.1 503")


def test_class_server_reads_no_body_without_the_token_of_the_link(ask, tokens):
    trainer, first, second = tokens
    for page, token in [("unknown", ""), (trainer, first), (first, second)]:
        with socket.create_connection(("127.0.0.1", httpx2.URL(ask.origin).port), 20) as connection:
            connection.sendall(
                f"POST {path_prefix(page)}/api/reset HTTP/1.1\r\nHost: localhost\r\n"
                f"Authorization: Bearer {token}\r\nContent-Length: 9\r\n\r\n".encode()
            )
            assert connection.recv(100).startswith(b"HTTP/1.1 403")


def test_student_link_does_not_open_another_lab_that_took_the_name(ask, tokens):
    topology = lab.find("k8s-1")
    assert ask(tokens[1], "api/lab").status_code == 200
    lab.delete_state("k8s-1")
    lab.save(topology)
    assert statuses(ask, tokens[1], STUDENT_ROUTES) == {503}


def certificate(directory, *names, days=1, passphrase=None):
    """Write a self-signed certificate and its key, and return both paths."""
    key, now = ec.generate_private_key(ec.SECP256R1()), dt.datetime.now(dt.UTC)
    subject = x509.Name.from_rfc4514_string("CN=class")
    alternatives = [
        x509.IPAddress(ipaddress.ip_address(name)) if name[-1].isdigit() else x509.DNSName(name)
        for name in names
    ]
    signed = (
        x509.CertificateBuilder(subject, subject, key.public_key(), 1)
        .not_valid_before(now - dt.timedelta(days=9))
        .not_valid_after(now + dt.timedelta(days=days))
        .add_extension(x509.SubjectAlternativeName(alternatives), critical=False)
        .sign(key, hashes.SHA256())
    )
    encryption = passphrase and serialization.BestAvailableEncryption(passphrase)
    pem, files = serialization.Encoding.PEM, (directory / "crt", directory / "key")
    directory.mkdir(exist_ok=True)
    files[0].write_bytes(signed.public_bytes(pem))
    files[1].write_bytes(
        key.private_bytes(
            pem, serialization.PrivateFormat.PKCS8, encryption or serialization.NoEncryption()
        )
    )
    return files


def test_class_server_with_tls_accepts_only_its_host_and_https_origin(host, tokens, tmp_path):
    files, (trainer, first, _) = certificate(tmp_path, "127.0.0.2"), tokens
    trust = ssl.create_default_context(cafile=files[0])
    with serving(host, site.configure("127.0.0.2", None, *files), trust) as ask:
        assert ask.origin.startswith("https://127.0.0.2:")
        assert ask(first, "api/lab").json()["name"] == "k8s-1"
        assert ask(trainer, "api/progress").status_code == 200
        for headers in (
            {"Origin": ask.origin.replace("https", "http")},
            {"Origin": "https://127.0.0.2:1"},
            {"Host": "localhost", "Origin": "https://localhost"},
            {"Host": "other.example", "Origin": "https://other.example"},
        ):
            assert statuses(ask, first, STUDENT_ROUTES, **headers) == {403}
            assert statuses(ask, trainer, TRAINER_ROUTES, **headers) == {403}
        with pytest.raises(httpx2.TransportError):
            httpx2.get(ask.origin.replace("https", "http"), trust_env=False)


@pytest.mark.parametrize(
    ("address", "host", "message"),
    [
        ("0.0.0.0", "labs.example", "requires TLS"),  # noqa: S104 - never bound
        ("::", None, "requires TLS"),
        ("192.0.2.1", "localhost", "requires TLS"),
        ("127.0.0.1", "labs.example", "requires --tls-cert"),
        ("labs.example", None, "expected an IP address"),
        ("127.0.0.1", "localhost:80", "without a port"),
    ],
)
def test_web_ui_is_not_served_without_tls_beyond_loopback(address, host, message):
    with pytest.raises(UsageError, match=message):
        site.configure(address, host, None, None)


def test_unusable_certificate_is_rejected_before_the_server_listens(tmp_path):
    everywhere = "0.0.0.0"  # noqa: S104 - never bound
    crt, key = certificate(tmp_path, "*.labs.example", "::1")
    assert site.configure(everywhere, "A.Labs.example", crt, key).is_named("a.labs.example")
    assert site.configure("0:0::1", None, crt, key).origin(1) == "https://[::1]:1"
    expired = certificate(tmp_path / "old", "labs.example", days=-1)
    encrypted = certificate(tmp_path / "locked", "labs.example", passphrase=b"secret")
    for message, arguments in {
        "--host NAME": (None, crt, key),
        "used together": ("a.labs.example", crt, None),
        "not valid for labs.example": ("labs.example", crt, key),
        "not in PEM format": ("a.labs.example", key, crt),
        "as the key of": ("a.labs.example", crt, expired[1]),
        "expired on": ("labs.example", *expired),
        "is encrypted": ("labs.example", *encrypted),
    }.items():
        with pytest.raises(UsageError, match=message):
            site.configure(everywhere, *arguments)


def test_trainers_page_is_translated_and_never_parses_text_as_html():
    source = "".join(file.read_text("utf-8") for file in STATIC.glob("*.js"))
    labels = set(re.findall(r'\bt\(\s*"([^"]+)"', source))
    assert "Student" in labels
    assert labels - json.loads(RUSSIAN.read_bytes()).keys() == set()
    assert not re.search("innerHTML|outerHTML|insertAdjacentHTML", source)


def test_shell_outlives_its_connection_but_belongs_to_one_lab(ask, tokens, host):
    _, first, second = tokens
    host.provider.argv = lambda *_, **__: ["cat"]
    host.provider.execute = lambda *_: None

    async def terminal(token):
        url = f"ws{ask.origin[4:]}{path_prefix(token)}/terminal?node=m1&id=same"
        headers = {"Origin": ask.origin, "Authorization": f"Bearer {token}"}
        connection = await websocket_connect(HTTPRequest(url, headers=headers))
        await connection.write_message(token[:1].encode(), binary=True)
        return connection, await connection.read_message()

    async def check():
        page, echo = await terminal(first)
        page.close(1001)
        (other, new), (reloaded, marker) = await terminal(second), await terminal(first)
        assert (new, marker) == (second[:1].encode(), "replay")
        assert await reloaded.read_message() == echo
        assert await reloaded.read_message() == echo
        duplicate, _ = await terminal(first)
        assert (await reloaded.read_message(), reloaded.close_code) == (None, TAKEN)
        duplicate.close(1000)
        while await duplicate.read_message():
            pass
        fresh, output = await terminal(first)
        assert output == echo
        for connection in (other, fresh, reloaded):
            connection.close()
        assert [await other.read_message(), await fresh.read_message()] == [None, None]

    asyncio.run(asyncio.wait_for(check(), 30))


def test_stopped_students_link_says_so_and_the_trainer_lists_only_supported_tasks(ask, tokens):
    trainer, first, _ = tokens
    record.update_student("k8s", "k8s-1", stopped=1.0)
    assert statuses(ask, first, STUDENT_ROUTES) == {503}
    assert "Your lab is stopped" in ask(first, "api/lab").json()["error"]
    offered = {task["id"] for group in ask(trainer, "api/tasks").json().values() for task in group}
    assert {"tour/first-pod", "set-namespace-limits"} <= offered
    assert "tour/quorum" not in offered
    for task in ("--help", "/etc", ""):
        assert ask(trainer, f"api/assign?task={task}", verb="POST").status_code == 400
