"""Downloads files with resumption, retries and progress, and verifies their digests."""

from __future__ import annotations

import collections
import email.utils
import threading
import time
from collections.abc import Callable, Mapping, Sequence
from http import HTTPStatus
from pathlib import Path
from typing import NamedTuple

import httpx2

from labtool.errors import ArtifactError
from labtool.provision.artifacts.cache.store import file_sha256, format_minutes
from labtool.provision.artifacts.releases.http_client import explain, redact

# The delays after consecutive attempts that received no data. Any progress resets the sequence.
RETRY_DELAYS = (1.0, 2.0, 4.0, 8.0)
# Give up on a server whose Retry-After is longer than this.
MAX_RETRY_AFTER = 120.0
_BUSY = {HTTPStatus.REQUEST_TIMEOUT, HTTPStatus.TOO_MANY_REQUESTS}
# One lock per file, because threads from a failed run may still be writing when the next starts.
_FILE_LOCKS: dict[str, threading.Lock] = collections.defaultdict(threading.Lock)


class DownloadError(Exception):
    """A URL cannot provide the file, so the next one should be tried."""


class _TemporaryFailure(NamedTuple):
    reason: str
    retry_after: float | None = None  # the seconds that the server asked to wait


class Fetcher:
    """Downloads files into a directory, naming each after its digest.

    Args:
        client: the HTTP client.
        directory: the target directory. Partial files stay there, so that the next run can resume.
        meter: tracks progress.
        digest: computes the digest of a downloaded file.
    """

    def __init__(
        self,
        client: httpx2.Client,
        directory: Path,
        meter: Meter,
        digest: Callable[[Path], str] = file_sha256,
    ) -> None:
        self._digest = digest
        self._client = client
        self._directory = directory
        self.meter = meter
        self._canceled = threading.Event()

    def stop(self) -> None:
        """Cancel all downloads at their next chunk, keeping the partial files."""
        self._canceled.set()

    def get(
        self, urls: Sequence[str], sha256: str, *, headers: Mapping[str, str] | None = None
    ) -> Path:
        """Return the file with this digest, downloading it from the first URL that has it.

        Raises:
            ArtifactError: every URL failed. The error gives the reason for each.
        """
        path = self._directory / sha256
        with _FILE_LOCKS[str(path)]:
            if path.is_file():
                return path
            failures = []
            for url in urls:
                try:
                    self._download_verified(url, sha256, path, headers or {})
                except DownloadError as error:
                    failures.append(f"{redact(url)}\n  {error}")
                else:
                    return path
        raise ArtifactError(
            "failed to download a release artifact",
            cause="\n".join(failures)
            or "mirrors_only is set, but no mirror is configured for this file",
            next_step="run the command again to resume the download, or use --source build to "
            "build from pinned sources",
        )

    def _download_verified(
        self, url: str, sha256: str, path: Path, headers: Mapping[str, str]
    ) -> None:
        """Download and verify a file. After a checksum mismatch, retry once from the start."""
        partial = path.with_suffix(".part")
        for _ in range(2):
            self._download_with_retries(url, partial, headers)
            actual = self._digest(partial)
            if actual == sha256:
                partial.rename(path)
                return
            partial.unlink()
        raise DownloadError(
            f"checksum mismatch; the file was discarded\n  expected sha256 {sha256}\n  received "
            f"sha256 {actual}"
        )

    def _download_with_retries(self, url: str, partial: Path, headers: Mapping[str, str]) -> None:
        """Retry until the file is complete, or until several attempts in a row make no progress."""
        stalled_attempts = 0
        while True:
            self._raise_if_canceled()
            before = _size(partial)
            failure = self._attempt(url, partial, headers, offset=before)
            if failure is None:
                return
            stalled_attempts = 0 if _size(partial) > before else stalled_attempts + 1
            if stalled_attempts > len(RETRY_DELAYS) or (failure.retry_after or 0) > MAX_RETRY_AFTER:
                raise DownloadError(failure.reason)
            delay = failure.retry_after
            if delay is None:
                delay = RETRY_DELAYS[max(stalled_attempts - 1, 0)]
            self._canceled.wait(delay)

    def _attempt(
        self, url: str, partial: Path, headers: Mapping[str, str], offset: int
    ) -> _TemporaryFailure | None:
        """Request the file once, from byte `offset`. Return None if it is now complete.

        Raises:
            DownloadError: another attempt would not help.
        """
        request_headers = dict(headers)
        if offset:
            request_headers["Range"] = f"bytes={offset}-"
        try:
            with self._client.stream("GET", url, headers=request_headers) as response:
                status = response.status_code
                if offset and status == HTTPStatus.REQUESTED_RANGE_NOT_SATISFIABLE:
                    return None  # already complete; if not, the digest check will fail
                reason = rejection(response)
                if not reason:
                    self._save(response, partial, offset)
                    return None
                if not is_temporary(status):
                    raise DownloadError(reason)
                seconds = retry_after(response.headers.get("Retry-After", ""))
                return _TemporaryFailure(reason, retry_after=seconds)
        except httpx2.HTTPError as error:
            return _TemporaryFailure(explain(error))

    def _raise_if_canceled(self) -> None:
        if self._canceled.is_set():
            raise DownloadError("the download was canceled")

    def _save(self, response: httpx2.Response, partial: Path, offset: int) -> None:
        if not response.headers.get("Content-Range", "").startswith(f"bytes {offset}-"):
            offset = 0  # the server sends the whole file
        size = offset + int(response.headers.get("Content-Length", 0))
        self.meter.begin(partial.name, offset, size)
        with partial.open("ab" if offset else "wb") as file:
            # Write data as it arrives, because a buffer would be lost if the connection broke.
            for chunk in response.iter_raw():
                file.write(chunk)
                self.meter.add(partial.name, len(chunk))
                self._raise_if_canceled()


def _size(path: Path) -> int:
    return path.stat().st_size if path.exists() else 0


def is_temporary(status: int) -> bool:
    """Return whether a request with this response status is worth repeating."""
    return status in _BUSY or (
        status >= HTTPStatus.INTERNAL_SERVER_ERROR
        and status != HTTPStatus.NETWORK_AUTHENTICATION_REQUIRED
    )


def rejection(response: httpx2.Response) -> str:
    """Return why a response is not the requested file, or an empty string if it is."""
    host = response.url.host
    if not response.is_success:
        return f"{host} returned {response.status_code} {response.reason_phrase}"
    if response.headers.get("Content-Type", "").startswith("text/html"):
        return f"{host} returned a web page: check whether this network requires a login"
    return ""


def retry_after(value: str) -> float | None:
    """Parse a Retry-After header into seconds. Return None if it is empty or invalid."""
    if value.strip().isdigit():
        return float(value)
    try:
        return max(email.utils.parsedate_to_datetime(value).timestamp() - time.time(), 0.0)
    except ValueError:
        return None


# Measure speed over this many seconds, so that an earlier stall does not skew the estimate.
_SPEED_WINDOW = 10.0


class Meter:
    """A thread-safe progress counter for several downloads.

    Args:
        report: receives the progress line whenever data arrives.
    """

    def __init__(self, report: Callable[[str], None] | None = None) -> None:
        self._report = report
        self._lock = threading.Lock()
        self._downloaded: dict[str, int] = {}
        self._size: dict[str, int] = {}
        self._received = 0
        self._samples: collections.deque[tuple[float, int]] = collections.deque([(0.0, 0)])

    def begin(self, name: str, offset: int, size: int) -> None:
        """Start or resume a file at byte `offset`. `size` is 0 if it is unknown."""
        with self._lock:
            self._downloaded[name], self._size[name] = offset, size
            if not self._received:
                self._samples = collections.deque([(time.monotonic(), 0)])

    def add(self, name: str, count: int) -> None:
        """Record that more bytes of a file were received."""
        with self._lock:
            self._downloaded[name] += count
            self._received += count
        if self._report:
            self._report(self.text())

    def total(self) -> str:
        """Return the amount downloaded so far, such as `760 MB`."""
        with self._lock:
            return f"{sum(self._downloaded.values()) / 1e6:.0f} MB"

    def text(self) -> str:
        """Return a progress line, such as `312 of 760 MB, 11.2 MB/s, about 0:40 min left`."""
        with self._lock:
            now = time.monotonic()
            downloaded = sum(self._downloaded.values())
            size = sum(self._size.values())
            self._samples.append((now, self._received))
            while len(self._samples) > 2 and now - self._samples[0][0] > _SPEED_WINDOW:  # noqa: PLR2004
                self._samples.popleft()
            window_start, before = self._samples[0]
            speed = (self._received - before) / max(now - window_start, 0.001)
        if not size:
            return "connecting"
        done = f"{downloaded / 1e6:.0f} of {size / 1e6:.0f} MB"
        if downloaded >= size:
            return f"{size / 1e6:.0f} MB downloaded, extracting binaries"
        if speed < 1:
            return f"{done}, stalled"
        seconds_left = (size - downloaded) / speed
        return f"{done}, {speed / 1e6:.1f} MB/s, about {format_minutes(seconds_left)} left"
