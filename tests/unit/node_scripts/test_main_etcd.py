"""Tests which etcd process counts as a node's member."""

import pytest
from hypothesis import given, seed, settings
from hypothesis import strategies as st

from labtool.model.plan.etcd_urls import endpoints
from labtool.model.spec.networks import host_port
from labtool.node_scripts.main_etcd import second_members

MAIN = "etcd\0--listen-client-urls=https://127.0.0.1:2379,https://[fd00::2383]:2379\0"
EVENTS = "etcd\0ETCD_LISTEN_CLIENT_URLS=https://127.0.0.1:2383\0"
API_SERVER = """
    - --etcd-servers=https://127.0.0.1:2379
    - --etcd-servers-overrides=/events#https://127.0.0.1:2383
"""


@pytest.mark.parametrize(
    ("processes", "manifest", "expected"),
    [
        pytest.param({"1": MAIN, "2": EVENTS}, API_SERVER, {"2"}, id="stacked"),
        pytest.param({"1": MAIN, "2": EVENTS}, "", {"2"}, id="external"),
        pytest.param({"2": EVENTS}, API_SERVER, {"2"}, id="main member is down"),
        pytest.param({"2": EVENTS}, "", set(), id="only member on another port"),
        pytest.param({"1": "etcd\0--config-file=/e\0", "2": EVENTS}, "", {"2"}, id="config file"),
    ],
)
def test_second_etcd_is_recognized_by_its_client_port(processes, manifest, expected):
    assert second_members(processes, manifest) == expected


@seed(1)
@settings(max_examples=30)
@given(st.sets(st.tuples(st.ip_addresses().map(str), st.integers(1, 65535))), st.sampled_from(",;"))
def test_every_endpoint_of_a_flag_is_parsed(addresses, separator):
    flag = "/events#" + separator.join(f"https://{host_port(*pair)}" for pair in addresses)
    assert endpoints(flag) == {(host, str(port)) for host, port in addresses}
