"""Creates clients for a lab's Kubernetes API.

They use lightkube, which has typed objects, imports quickly and is built on the same httpx as the
rest of labtool.
"""

from __future__ import annotations

import ssl
from collections.abc import Iterator
from contextlib import contextmanager
from http import HTTPStatus

import httpx2
from lightkube import Client, KubeConfig
from lightkube.config.client_adapter import verify_cluster
from lightkube.config.kubeconfig import SingleConfig
from lightkube.core.exceptions import ApiError, ConfigError

from labtool.clients.kube import retries
from labtool.errors import LabtoolError
from labtool.model.plan.topology import Topology
from labtool.model.state import lab
from labtool.tls import client_context, without_strict_x509

# The user may have set another default in the kubeconfig.
_NAMESPACE = "default"


def client(
    topology: Topology, seconds: float = 10, retry_seconds: float = retries.SECONDS
) -> Client:
    """Return a client for the lab's API. It connects directly, ignoring any proxy.

    Args:
        topology: the lab.
        seconds: the timeout of each request.
        retry_seconds: how many seconds to retry failed requests for (labtool.clients.kube.retries).
            Pass 0 if the caller polls, or needs the state at this moment.
    """
    lab.require_keys(topology)
    config = _config(topology)
    timeout = httpx2.Timeout(seconds * topology.patience)
    transport = retries.RetryTransport(_transport(config), retry_seconds * topology.patience)
    return Client(config, _NAMESPACE, trust_env=False, timeout=timeout, transport=transport)


def raw(topology: Topology, retry_seconds: float) -> httpx2.Client:
    """Return a plain HTTP client for the API, for raw paths, status codes and streams.

    Args:
        topology: the lab.
        retry_seconds: for how many seconds to retry connection errors. Statuses are never retried.
    """
    config = _config(topology)
    retrying = retries.RetryTransport(
        _transport(config), retry_seconds * topology.patience, statuses=False
    )
    return httpx2.Client(base_url=config.cluster.server, trust_env=False, transport=retrying)


@contextmanager
def ignore_not_found() -> Iterator[None]:
    """Leave the block without an error if an object does not exist."""
    try:
        yield
    except ApiError as error:
        if error.status.code != HTTPStatus.NOT_FOUND:
            raise


def _config(topology: Topology) -> SingleConfig:
    path = lab.kubeconfig(topology)
    try:
        config = KubeConfig.from_file(str(path)).get(topology.context)
    except ConfigError as error:
        raise LabtoolError(f"cannot load {path}: {error}") from error
    if config is None or config.user is None:
        raise LabtoolError(f"{path} has no context {topology.context} with a user")
    return config


def _transport(config: SingleConfig) -> httpx2.HTTPTransport:
    assert config.user is not None  # noqa: S101 - `_config` has checked it
    context = verify_cluster(config.cluster, config.user, config.abs_file, trust_env=False)
    # verify sends dozens of requests at a time, and each new connection costs a TLS handshake.
    limits = httpx2.Limits(max_connections=100, max_keepalive_connections=100)
    return httpx2.HTTPTransport(verify=without_strict_x509(context), trust_env=False, limits=limits)


def ssl_context(topology: Topology) -> ssl.SSLContext:
    """Return an SSL context that trusts the lab's Kubernetes CA."""
    return client_context(lab.state(topology) / "pki" / "ca.crt")
