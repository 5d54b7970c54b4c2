"""Comparing IPVS virtual servers with Services and EndpointSlices."""

from hypothesis import given, seed
from hypothesis import strategies as st

from labtool.verify.cluster import virtual_servers

SAVED = """\
-A -t 10.96.0.7:80 -s rr -p 10800
-a -t 10.96.0.7:80 -r 10.244.0.2:8080 -m -w 1
-a -t 10.96.0.7:80 -r 10.244.0.3:8080 -m -w 0
-A -t 172.30.0.11:30080 -s rr
-a -t 172.30.0.11:30080 -r 10.244.0.2:8080 -m -w 1
-A -t [fd00::7]:80 -s rr
-a -t [fd00::7]:80 -r [fd01::2]:8080 -m -w 1
"""


def endpoint_slice(address_type, **ready):
    return {
        "metadata": {"namespace": "shop", "labels": {"kubernetes.io/service-name": "web"}},
        "addressType": address_type,
        "ports": [{"name": "", "port": 8080}],
        "endpoints": [
            {"addresses": [address], "conditions": {"ready": is_ready, "serving": is_ready}}
            for address, is_ready in ready.items()
        ],
    }


def differences(saved, **spec):
    port = {"port": 80, "nodePort": 30080, "protocol": "TCP"}
    ips = {"clusterIP": "10.96.0.7", "clusterIPs": ["10.96.0.7", "fd00::7"]}
    service = {
        "metadata": {"namespace": "shop", "name": "web"},
        "spec": {**ips, "ports": [port], **spec},
    }
    slices = [
        endpoint_slice("IPv4", **{"10.244.0.2": True, "10.244.0.3": False}),
        endpoint_slice("IPv6", **{"fd01::2": True}),
    ]
    expected = virtual_servers.expected([service], slices, ["172.30.0.11"])
    return list(virtual_servers.differences(expected, virtual_servers.parse(saved)))


def test_a_draining_real_server_is_not_a_difference():
    assert differences(SAVED) == []


def test_a_missing_node_port_is_a_difference():
    assert differences(SAVED.replace(":30080", ":30081")) == [
        "virtual server TCP 172.30.0.11:30080 of Service shop/web is missing"
    ]


def test_a_real_server_that_is_not_ready_is_a_difference():
    (difference,) = differences(SAVED.replace("-w 0", "-w 1"), internalTrafficPolicy="Local")
    assert "forwards to 10.244.0.3:8080" in difference


def test_a_missing_real_server_is_a_difference_unless_the_traffic_policy_is_local():
    saved = SAVED.replace("[fd01::2]:8080 -m -w 1", "[fd01::2]:8080 -m -w 0")
    (difference,) = differences(saved)
    assert "lacks the ready endpoint [fd01::2]:8080" in difference
    assert differences(saved, internalTrafficPolicy="Local") == []


def test_a_headless_service_needs_no_virtual_server():
    assert differences("", clusterIP="None") == []


@seed(48)
@given(st.lists(st.sampled_from([*SAVED.split(), "\n"]), max_size=30))
def test_unknown_lines_do_not_hide_the_virtual_servers(tokens):
    assert (
        virtual_servers.parse(f"{' '.join(tokens)}\n{SAVED}").items()
        >= virtual_servers.parse(SAVED).items()
    )
