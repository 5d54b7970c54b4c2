"""A client of a lab's Kubernetes API.

It is lightkube's: typed objects, quick to import, and the same httpx below that our own requests
use (docs/architecture.md argues the choice).
"""

from __future__ import annotations

import ssl

import httpx2
from lightkube import Client, KubeConfig
from lightkube.config.client_adapter import verify_cluster
from lightkube.config.kubeconfig import SingleConfig
from lightkube.core.exceptions import ConfigError

from labtool.errors import LabtoolError
from labtool.kube import retries
from labtool.plan.topology import Topology
from labtool.state import lab


def client(topology: Topology, seconds: float = 10, again: float = retries.SECONDS) -> Client:
    """A client of the lab's API; it is on this machine, so that proxies don't apply.

    Args:
        topology: the lab.
        seconds: how long it waits for an answer.
        again: for how long it repeats what wasn't done (labtool.kube.retries); 0 where the caller
            asks again and again by itself, or wants to know how it is now.
    """
    lab.require_keys(topology)
    config = _config(topology)
    timeout = httpx2.Timeout(seconds * topology.patience)
    if not again:
        return Client(config=config, trust_env=False, timeout=timeout)
    transport = retries.RetryTransport(_transport(config), again * topology.patience)
    return Client(config=config, trust_env=False, timeout=timeout, transport=transport)


def raw(topology: Topology, again: float) -> httpx2.Client:
    """The same connection without lightkube's models, for raw paths, statuses and streams.

    Args:
        topology: the lab.
        again: for how many seconds to retry connection errors. Statuses are never retried.
    """
    config = _config(topology)
    retrying = retries.RetryTransport(_transport(config), again * topology.patience, statuses=False)
    return httpx2.Client(base_url=config.cluster.server, trust_env=False, transport=retrying)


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
    return httpx2.HTTPTransport(verify=context, trust_env=False, limits=limits)


def trust(topology: Topology) -> ssl.SSLContext:
    """Servers with a certificate of the lab's Kubernetes CA."""
    return ssl.create_default_context(cafile=lab.state(topology) / "pki" / "ca.crt")
