"""The web UI's access rules, on a real server for a lab that has no nodes."""

from __future__ import annotations

import asyncio
import socket
import threading
from contextlib import ExitStack
from dataclasses import replace
from unittest.mock import Mock

import httpx2
import pytest

from labtool import paths
from labtool.console import Console
from labtool.model.state import lab
from labtool.provision.artifacts.releases import xterm
from labtool.training.courses import attempts, lab_config, loader
from labtool.training.scenarios import exam
from labtool.training.scenarios.attempts import Attempt
from labtool.training.ui import actions, connections
from labtool.training.ui.security import path_prefix
from labtool.training.ui.server import ENDPOINTS, STATIC, application, listen
from labtool.training.ui.session import Parameters, UiSession
from labtool.training.ui.site import Site
from tests.helpers import ui_course
from tests.helpers.plans import plan

TOKEN = "test-token"
SCENARIO = str(paths.asset("scenarios") / "service-refuses")
WEBSOCKET = {
    "Connection": "Upgrade",
    "Upgrade": "websocket",
    "Sec-WebSocket-Version": "13",
    "Sec-WebSocket-Key": "AAAAAAAAAAAAAAAAAAAAAA==",
}
ROUTES = [(*key.replace(" ", " api/").split(), {}) for key in ENDPOINTS]
ROUTES += [("GET", "terminal?node=m1", WEBSOCKET), ("POST", "api/port", {})]


@pytest.fixture
def session():
    session = UiSession(plan(), Mock(), "en", None)
    lab.save(session.topology)
    return session


@pytest.fixture
def client(session):
    """An authorized client. No request of these tests may reach a node or start a command."""
    site, done = Site(), threading.Event()
    sockets = site.bind(0)
    origin = f"http://127.0.0.1:{sockets[0].getsockname()[1]}"

    async def serve():
        server = listen(application(session, TOKEN, site), site, sockets)
        await asyncio.to_thread(done.wait)
        session.node_ports.close()
        server.stop()
        await server.close_all_connections()

    thread = threading.Thread(target=asyncio.run, args=(serve(),))
    thread.start()
    headers = {"Authorization": f"Bearer {TOKEN}", "Origin": origin}
    url = origin + path_prefix(TOKEN)
    with httpx2.Client(base_url=url, headers=headers, trust_env=False, timeout=60) as http:
        yield http
    done.set()
    thread.join()
    assert not session.provider.mock_calls
    assert not session.jobs.latest


def statuses(client, routes):
    return {client.request(verb, path, headers=more).status_code for verb, path, more in routes}


@pytest.mark.parametrize(
    "headers",
    [
        {"Authorization": ""},
        {"Authorization": "Bearer wrong"},
        {"Authorization": "", "Sec-WebSocket-Protocol": "labtool, wrong"},
        {"Authorization": "", "Cookie": f"token={TOKEN}"},
        {"Origin": "http://127.0.0.1:1"},
        {"Origin": "null"},
        {"Host": "localhost.example", "Origin": "http://localhost.example"},
    ],
    ids=str,
)
def test_every_web_ui_route_rejects_a_wrong_token_host_or_origin(client, headers):
    assert client.get("api/lab").json()["name"] == "3-master"
    client.headers.update(headers)
    assert statuses(client, ROUTES) == {403}


def test_web_ui_post_requests_and_terminals_require_an_origin_header(client):
    del client.headers["Origin"]
    assert client.get("api/lab").status_code == 200
    assert statuses(client, [route for route in ROUTES if route[0] == "POST" or route[2]]) == {403}


def test_web_ui_static_files_require_the_secret_prefix_and_a_local_host(client):
    origin = client.headers.pop("Origin")
    for name in ("", "app.js", "ru.json"):
        response = client.get(name)
        assert response.status_code == 200
        assert "default-src 'self'" in response.headers["Content-Security-Policy"]
        assert client.get(f"{origin}/{name}").status_code == 403
        assert client.get(name, headers={"Host": "other.example"}).status_code == 403
    assert client.get("..%2Fserver.py").status_code == 403


@pytest.mark.parametrize(
    ("language", "text"),
    [("en-US,en", "It was replaced by a new link"), ("ru-RU,ru", "Её заменили новой ссылкой")],
)
def test_invalid_link_is_explained_by_a_page_in_the_browsers_language(client, language, text):
    url = f"{client.headers['Origin']}{path_prefix('replaced')}/"
    assert "labtool ui" in client.get(f"{url}api/lab").json()["error"]
    page = client.get(url, headers={"Accept": "text/html,*/*", "Accept-Language": language})
    assert (page.status_code, page.headers["Content-Type"]) == (403, "text/html; charset=UTF-8")
    assert text in page.text
    assert "labtool ui" in page.text


@pytest.fixture
def connect(client, monkeypatch):
    """A function that opens a connection to the server, whose limit is 4."""
    monkeypatch.setattr(connections, "MAX_PER_SECRET", 4)
    address = ("127.0.0.1", client.base_url.port)
    with ExitStack() as stack:
        yield lambda: stack.enter_context(socket.create_connection(address, 20))


def send_head(connection, verb, path, *headers):
    """Send only the head of a request, and return the status of the response."""
    lines = [f"{verb} {path_prefix(TOKEN)}/{path} HTTP/1.1", "Host: localhost", *headers, "", ""]
    connection.sendall("\r\n".join(lines).encode())
    return int(connection.recv(65536).split()[1])


@pytest.mark.parametrize("header", ["Content-Length: 2000000", "Transfer-Encoding: chunked"])
@pytest.mark.parametrize(
    "route", ["POST api/practice/job", "GET app.js", "GET terminal", "PUT a/b"]
)
def test_web_ui_rejects_a_request_without_the_token_before_its_body(connect, route, header):
    connection = connect()
    assert send_head(connection, *route.split(), header) == 403
    assert connection.recv(1) == b""


def test_idle_connections_close_oldest_first_and_do_not_affect_the_user(client, connect):
    with_token, with_prefix = connect(), connect()
    assert send_head(with_token, "HEAD", "app.js", f"Authorization: Bearer {TOKEN}") == 200
    assert send_head(with_prefix, "HEAD", "app.js") == 200
    idle = [connect() for _ in range(12)]
    assert [connection.recv(1) for connection in idle[:8]] == [b""] * 8
    assert client.get("api/lab").status_code == 200
    for connection in (with_token, with_prefix, idle[-1]):
        assert send_head(connection, "HEAD", "app.js") == 200


def test_connections_with_the_token_are_limited_too(connect):
    opened = []
    for _ in range(5):
        opened.append(connect())
        assert send_head(opened[-1], "HEAD", "app.js", f"Authorization: Bearer {TOKEN}") == 200
    assert opened[0].recv(1) == b""


def test_connection_limit_closes_those_of_the_address_that_has_the_most():
    limit, closed = connections.Connections(), []
    for peer in ["user", *["flood"] * (connections.MAX_PER_SECRET + 1)]:
        limit.count(
            connections.HttpConnection(peer, lambda: False, lambda p=peer: closed.append(p))
        )
    assert closed == ["flood", "flood"]


def test_timeout_of_the_daemon_is_shown_with_a_next_step(client, monkeypatch):
    monkeypatch.setitem(ENDPOINTS, "POST cluster/power", Mock(side_effect=TimeoutError("120 s")))
    response = client.post("api/cluster/power?node=m1&action=restore")
    assert response.status_code == 503
    assert "120 s\nnext: try again" in response.json()["error"]


def test_web_ui_api_rejects_unknown_parameter_values(client):
    assert client.get("terminal?node=other-m1", headers=WEBSOCKET).status_code == 404
    assert client.get("api/cluster/power?node=m1&action=stop").status_code == 404
    invalid = [
        "POST practice/job?action=delete",
        "POST practice/job?action=start&scenario=--help",
        "POST reports/job?action=verify&area=my_checks.py",
        "POST reports/job?action=drill&fault=--local",
        "GET cluster/log?node=m1&component=unknown",
        "GET cluster/manifest?node=m1&component=unknown",
        # Without a name, this would be a list of Secrets with their values.
        "GET dashboard/yaml?resource=secrets&namespace=default",
    ]
    assert statuses(client, [(*one.replace(" ", " api/").split(), {}) for one in invalid]) == {400}


def test_web_ui_hides_diagnostic_views_until_running_scenario_is_solved(client):
    Attempt(SCENARIO, "shop", began=1, hints=1).save("3-master")
    views = ("api/cluster/", "api/trace/", "api/reports/")
    assert statuses(client, [route for route in ROUTES if route[1].startswith(views)]) == {423}
    task = client.get("api/practice/state").json()["task"]
    assert (len(task["hints"]), task["explanation"]) == (1, "")
    Attempt(SCENARIO, "shop", began=1, solved=5).save("3-master")
    assert client.get("api/trace/job").status_code == 200


def test_web_ui_hides_the_dashboard_and_all_help_during_an_exam(client):
    Attempt(SCENARIO, "shop", began=1, hints=1, solved=5).save("3-master")
    exam.save("3-master", exam.Exam(seed=1, minutes=5, tasks=(SCENARIO,), began=1))
    assert client.get("api/dashboard/list?resource=pods").status_code == 423
    assert statuses(client, [(verb, "api/cluster/diagnosis", {}) for verb in ("GET", "POST")]) == {
        423
    }
    task = client.get("api/practice/state").json()["task"]
    assert task.keys().isdisjoint({"hints", "advice", "explanation"})


@pytest.fixture
def course(session, tmp_path):
    session.course = ui_course.write(tmp_path)
    return session.course


def begin(course, *opened):
    """Store a running scenario without background scripts, which would need a node."""
    scenario = loader.load(course / "board")
    pages = tuple(replace(page, background=None) for page in scenario.pages)
    attempt = attempts.Attempt("3-master", "save", began=1, opened=opened)
    attempts.begin(attempt, replace(scenario, pages=pages))


def test_web_ui_lists_a_course_with_its_broken_scenarios(client, course):
    board, broken = client.get("api/practice/course").json()["entries"]
    assert (board["path"], board["steps"], board["error"]) == ("board", 2, "")
    assert "index.json: invalid JSON" in broken["error"]


def test_lab_remembers_the_course_that_it_was_created_for(course, monkeypatch):
    assert lab_config.created_for("3-master") is None
    monkeypatch.chdir(course.parent)
    lab_config.remember("3-master", course.relative_to(course.parent))
    assert lab_config.created_for("3-master") == course


def test_web_ui_starts_only_a_listed_scenario_and_only_with_consent(client, session, course):
    valid = {"action": "course-start", "entry": "board", "consent": "yes", "offline": "true"}
    assert actions.COMMANDS["practice"](session, Parameters(valid))[3:] == [
        *(str(course / "board"), "--yes", "--no-open", "--offline")
    ]
    assert client.post("api/practice/job", data=valid | {"consent": ""}).status_code == 400
    for entry in (str(course / "board"), "../boards/board", "broken", ""):
        assert client.post("api/practice/job", data=valid | {"entry": entry}).status_code == 400
        assert client.get("api/practice/needs", params={"entry": entry}).status_code == 400


def test_web_ui_hands_out_a_foreground_command_once_and_opens_pages_in_order(client, course):
    begin(course)
    assert client.get("api/practice/text?page=intro").status_code == 400
    assert client.post("api/practice/page?page=1").status_code == 400
    commands = [client.post("api/practice/page?page=intro").json()["command"] for _ in range(2)]
    assert commands == ["source /var/lib/labtool-course/intro-foreground", ""]
    assert client.get("api/practice/state").json()["course"]["page"] == "intro"
    assert '"image": "images/route.svg"' in client.get("api/practice/text?page=intro").text


def test_web_ui_serves_only_images_inside_the_course(client, course):
    assert client.get("image?path=images/route.svg").status_code == 404
    begin(course, "intro")
    response = client.get("image?path=images/route.svg", headers={"Authorization": ""})
    assert (response.text, response.headers["Content-Type"]) == (ui_course.ROUTE, "image/svg+xml")
    assert response.headers["Content-Security-Policy"].startswith("sandbox; default-src 'none'")
    outside = ("../../outside.svg", str(course.parent / "outside.svg"), "images/link.svg")
    outside += ("../assets/parent/outside.svg", "../assets/index.svg")
    for path in (*outside, "write/verify.sh", "images", "", "a\0.png", "a" * 5000 + ".png"):
        assert client.get("image", params={"path": path}).status_code == 404
    assert client.get(f"{client.headers['Origin']}/image?path=images/route.svg").status_code == 403


def test_web_ui_shows_shared_images_only_from_the_scenarios_own_course(client, session, course):
    begin(course, "intro")
    (course.parent / "alias").symlink_to(course)
    roots = {course: 200, course.parent / "alias": 200, course / "assets": 404, None: 404}
    for root, status in roots.items():
        session.course = root
        page = client.get("api/practice/text?page=intro").text
        assert ('"image": "../assets/logo.svg"' in page) == (status == 200)
        assert client.get("image?path=../assets/logo.svg").status_code == status
        assert client.get("image?path=images/route.svg").status_code == 200


def test_web_ui_opens_only_ports_of_its_own_nodes_and_on_another_origin(client):
    for query in ("node=other&port=80", "node=m1&port=0", "node=m1&port=65536", "node=m1&port=1,x"):
        assert client.post(f"api/port?{query}").status_code == 400
    origin = f"http://127.0.0.1:{client.post('api/port?node=m1&port=80').json()['port']}"
    assert origin != client.headers["Origin"]
    assert client.get(origin).status_code == 403  # the token does not admit a client there
    client.headers["Origin"] = origin
    assert statuses(client, ROUTES) == {403}


def test_web_ui_scripts_never_parse_text_as_html():
    source = "".join(path.read_text("utf-8") for path in STATIC.glob("*.js"))
    assert [w for w in ("innerHTML", "outerHTML", "insertAdjacentHTML") if w in source] == []


def test_web_ui_does_not_use_an_xterm_download_with_a_wrong_digest(tmp_path, monkeypatch, capsys):
    archive = tmp_path / f"@xterm/xterm/-/xterm-{xterm.ENTRY.version}.tgz"
    archive.parent.mkdir(parents=True)
    archive.write_text("something else")
    monkeypatch.setenv("NPM_CONFIG_REGISTRY", tmp_path.as_uri())
    assert xterm.ensure(Console()) is None
    assert "digest" in capsys.readouterr().err
    assert not xterm.ENTRY.path.exists()
