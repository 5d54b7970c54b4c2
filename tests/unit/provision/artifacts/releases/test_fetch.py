"""Tests that downloads recover from network faults and never accept the wrong file."""

from __future__ import annotations

import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from email.utils import formatdate
from pathlib import Path

import httpx2
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from labtool.errors import ArtifactError
from labtool.provision.artifacts.releases import fetch, http_client
from labtool.provision.artifacts.releases.fetch import Fetcher, Meter, retry_after
from labtool.provision.artifacts.releases.http_client import RegistryAuth
from tests.fakes.loopback import (
    Upstream,
    busy,
    digest,
    disconnects,
    login_page,
    serving,
    stalls,
    wrong_content,
)

FILE = bytes(range(256)) * 4000
NAME = "dl.k8s.io/release/v1/kubelet"


@pytest.fixture
def upstream(monkeypatch: pytest.MonkeyPatch) -> Iterator[Upstream]:
    """Serve one file, and remove the delays between retries."""
    monkeypatch.setattr(fetch, "RETRY_DELAYS", (0.0, 0.0, 0.0))
    server = Upstream()
    server.files[NAME] = FILE
    with serving(server):
        yield server


def get(upstream: Upstream, directory: Path, *hosts: str) -> Path:
    """Download the file, trying any `hosts` first."""
    urls = [f"http://127.0.0.1:{upstream.port}/files/{host}" for host in (*hosts, NAME)]
    with http_client.client() as client:
        return Fetcher(client, directory, Meter()).get(urls, digest(FILE))


@pytest.mark.parametrize(
    ("faults", "requests"),
    [
        ([disconnects(1000), disconnects(1000)], ["", "bytes=1000-", "bytes=2000-"]),
        ([busy(503), busy(429), busy(500)], ["", "", "", ""]),
        # The partial download survives an error response.
        ([disconnects(500), busy(502)], ["", "bytes=500-", "bytes=500-"]),
        ([wrong_content], ["", ""]),
    ],
    ids=["disconnects", "server-errors", "disconnect-then-error", "wrong-content-once"],
)
def test_download_recovers_from_transient_faults(
    upstream: Upstream, tmp_path: Path, faults: list[object], requests: list[str]
) -> None:
    """It resumes after a broken connection, and restarts after a checksum mismatch."""
    upstream.faults["kubelet"] = list(faults)  # type: ignore[arg-type]
    assert get(upstream, tmp_path).read_bytes() == FILE
    assert [byte_range for _, byte_range in upstream.requests] == requests


def test_download_is_retried_after_read_timeout(
    upstream: Upstream, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(http_client, "READ_SECONDS", 1.0)
    monkeypatch.setattr(fetch, "RETRY_DELAYS", (0.0,) * 20)
    upstream.faults["kubelet"] = [stalls]
    assert get(upstream, tmp_path).read_bytes() == FILE
    assert len(upstream.requests) > 1


def test_partial_download_is_resumed_by_the_next_run(upstream: Upstream, tmp_path: Path) -> None:
    upstream.faults["kubelet"] = [disconnects(70_000), *[busy(503)] * 4]
    with pytest.raises(ArtifactError, match="failed to download") as caught:
        get(upstream, tmp_path)
    assert "127.0.0.1 returned 503" in caught.value.cause
    upstream.requests.clear()
    assert get(upstream, tmp_path).read_bytes() == FILE
    assert upstream.requests == [(f"/files/{NAME}", "bytes=70000-")]


def test_concurrent_downloads_of_one_file_share_one_request(
    upstream: Upstream, tmp_path: Path
) -> None:
    """Threads of a failed run may still be writing when the next run starts."""
    with ThreadPoolExecutor(4) as pool:
        contents = list(pool.map(lambda _: get(upstream, tmp_path).read_bytes(), range(4)))
    assert contents == [FILE] * 4
    assert len(upstream.requests) == 1


def test_checksum_mismatch_reports_both_digests_and_discards_file(
    upstream: Upstream, tmp_path: Path
) -> None:
    upstream.files[NAME] = b"replaced under the same name"
    with pytest.raises(ArtifactError) as caught:
        get(upstream, tmp_path)
    message = str(caught.value)
    assert digest(FILE) in message
    assert digest(b"replaced under the same name") in message
    assert f"/files/{NAME}" in message
    assert list(tmp_path.iterdir()) == []


def test_download_rejects_captive_portal_page_and_keeps_partial_file(
    upstream: Upstream, tmp_path: Path
) -> None:
    upstream.faults["kubelet"] = [disconnects(500), login_page]
    with pytest.raises(ArtifactError) as caught:
        get(upstream, tmp_path)
    assert "network requires a login" in caught.value.cause
    assert get(upstream, tmp_path).read_bytes() == FILE
    assert upstream.requests[-1][1] == "bytes=500-"


def test_download_falls_back_to_next_mirror_on_404(upstream: Upstream, tmp_path: Path) -> None:
    assert get(upstream, tmp_path, "mirror/lacks-it").read_bytes() == FILE


def test_download_fails_if_retry_after_is_too_long(upstream: Upstream, tmp_path: Path) -> None:
    upstream.faults["kubelet"] = [busy(429, "3600")]
    with pytest.raises(ArtifactError):
        get(upstream, tmp_path)


def test_download_restarts_if_server_ignores_range(upstream: Upstream, tmp_path: Path) -> None:
    (tmp_path / f"{digest(FILE)}.part").write_bytes(b"beginning")
    upstream.faults["kubelet"] = [
        lambda answer: answer.send_status(200, {"Content-Length": str(len(FILE))}, FILE)
    ]
    assert get(upstream, tmp_path).read_bytes() == FILE


@given(st.integers(0, 100_000))
@settings(max_examples=50, deadline=None, derandomize=True)
def test_retry_after_header_is_parsed_as_seconds_or_date(seconds: int) -> None:
    assert retry_after(str(seconds)) == seconds
    assert abs((retry_after(formatdate(time.time() + seconds)) or 0) - seconds) < 2
    assert retry_after("soon") is None


def test_download_progress_shows_bytes_speed_and_remaining_time() -> None:
    """Resumed bytes count towards the total but not towards the speed."""
    meter = Meter()
    assert "connecting" in meter.text()
    meter.begin("a", 50_000_000, 100_000_000)
    meter.begin("b", 0, 100_000_000)
    meter.add("b", 10_000_000)
    time.sleep(0.1)
    text = meter.text()
    assert text.startswith("60 of 200 MB, ")
    assert text.endswith("min left")


def test_mirror_credentials_are_sent_but_redacted_in_messages() -> None:
    """Credentials in the URL are also used to request a registry token."""
    url = "https://me:secret@mirror.example/v2/pause/manifests/3.10"
    basic = "Basic bWU6c2VjcmV0"
    flow = RegistryAuth().sync_auth_flow(httpx2.Request("GET", url))
    assert next(flow).headers["Authorization"] == basic
    challenge = {"WWW-Authenticate": 'Bearer realm="https://mirror.example/token"'}
    token_request = flow.send(httpx2.Response(401, headers=challenge))
    assert (str(token_request.url), token_request.headers["Authorization"]) == (
        "https://mirror.example/token",
        basic,
    )
    retry = flow.send(httpx2.Response(200, json={"token": "abc"}))
    assert retry.headers["Authorization"] == "Bearer abc"
    assert "secret" not in http_client.redact(url)
    plain = RegistryAuth().sync_auth_flow(httpx2.Request("GET", "https://mirror.example/file"))
    assert "Authorization" not in next(plain).headers
