"""Tests the requests between test pods, and the certificate of the test servers."""

from __future__ import annotations

import ssl
from contextlib import suppress
from unittest.mock import Mock

import pytest

from labtool.verify.model import CheckFailed
from labtool.verify.resources.webhook import self_signed
from labtool.verify.suite import test_network


@pytest.mark.parametrize(
    ("check", "where", "expected"),
    [
        (test_network.test_tcp, "m1>m2", ("probe-m2", "ipv4", 8080, "http")),
        (test_network.test_udp, "m1>m2:ipv6", ("probe-m2", "ipv6", 8081, "udp")),
        (test_network.test_same_node, "m1:ipv6", ("peer-m1", "ipv6", 8080, "http")),
    ],
)
def test_network_check_requires_a_response_from_its_target(three_masters, check, where, expected):
    target, family, port, protocol = expected
    cluster = Mock(topology=three_masters, address=lambda *pod_and_family: pod_and_family)
    cluster.dial.side_effect = [[target], ["other"]]
    check(where, cluster)
    cluster.dial.assert_called_once_with("probe-m1", (target, family), port, protocol=protocol)
    with pytest.raises(CheckFailed, match="reached the wrong pod"):
        check(where, cluster)


def test_client_that_trusts_a_test_certificate_accepts_its_server(tmp_path):
    certificate, key = self_signed("*.ingress.example")
    (tmp_path / "pem").write_bytes(certificate + key)
    serving = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    serving.load_cert_chain(tmp_path / "pem")
    trusting = ssl.create_default_context(cadata=certificate.decode())
    requests, responses = ssl.MemoryBIO(), ssl.MemoryBIO()
    client = trusting.wrap_bio(responses, requests, server_hostname="one.ingress.example")
    for side in (client, serving.wrap_bio(requests, responses, server_side=True)):
        with suppress(ssl.SSLWantReadError):
            side.do_handshake()
    client.do_handshake()
    assert client.getpeercert()["subjectAltName"] == (("DNS", "*.ingress.example"),)
