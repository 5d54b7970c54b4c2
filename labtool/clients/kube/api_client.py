"""Connects to a lab's Kubernetes API, with its kubeconfig, TLS settings and retries.

`raw` is the connection of `json_client.Api`. lightkube only reads the kubeconfig.
"""

from __future__ import annotations

import ssl

import httpx2
from lightkube import KubeConfig
from lightkube.config.client_adapter import verify_cluster
from lightkube.config.kubeconfig import SingleConfig
from lightkube.core.exceptions import ConfigError

from labtool import __version__
from labtool.clients.kube import retries
from labtool.errors import LabtoolError
from labtool.model.plan import api_urls
from labtool.model.plan.topology import Topology
from labtool.model.state import lab
from labtool.tls import client_context, without_strict_x509


def raw(
    topology: Topology,
    retry_seconds: float = 0,
    *,
    retry_statuses: bool = False,
    seconds: float = 10,
    nodes: object = None,
) -> httpx2.Client:
    """Return a plain HTTP client for the API. It connects directly, ignoring any proxy.

    Args:
        topology: the lab.
        retry_seconds: for how many seconds to retry connection errors.
        retry_statuses: whether to retry statuses such as 503 too.
        seconds: the timeout of each request. It is not scaled by the lab's patience.
        nodes: carries the requests if it is an HTTP transport, as for the hosts of an inventory.
    """
    if isinstance(nodes, httpx2.BaseTransport):
        server, transport = api_urls.published_api(topology), nodes
    else:
        config = _config(topology)
        server = config.cluster.server
        transport = retries.RetryTransport(
            _transport(config), retry_seconds * topology.patience, statuses=retry_statuses
        )
    headers = {"User-Agent": f"labtool/{__version__}"}
    return httpx2.Client(
        base_url=server, headers=headers, timeout=seconds, trust_env=False, transport=transport
    )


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
