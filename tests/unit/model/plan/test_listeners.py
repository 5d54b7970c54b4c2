"""Ports and health URLs follow extra_args."""

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from labtool.errors import SpecError
from labtool.model.plan import components, listeners
from tests.helpers.plans import plan

ETCD_READY = components.ETCD_READY


@pytest.mark.parametrize(
    ("section", "flags", "ports", "health"),
    [
        ("scheduler", {"v": "4"}, [10259], "https://127.0.0.1:10259/healthz"),
        ("scheduler", {"bind-address": "::"}, [10259], "https://127.0.0.1:10259/healthz"),
        ("scheduler", {"bind-address": "::1"}, [10259], "https://[::1]:10259/healthz"),
        ("scheduler", {"secure-port": 11259}, [11259], "https://127.0.0.1:11259/healthz"),
        ("kubelet", {"healthz-port": 0, "read-only-port": 0}, [10250], ""),
        ("kubelet", {"read-only-port": 99}, [10250, 10248, 99], "http://127.0.0.1:10248/healthz"),
        (
            "etcd",
            {"listen-metrics-urls": "https://0.0.0.0:9379,http://localhost:2381"},
            [2379, 2380, 2381, 9379],
            f"http://127.0.0.1:2381{ETCD_READY}",
        ),
    ],
)
def test_component_flags_move_add_and_disable_listening_ports(section, flags, ports, health):
    """The health URL follows its port."""
    lab = plan("1-node", extra_args={section: flags})
    (component,) = (c for c in lab.components(lab.nodes[0]) if c.name.endswith(section))
    assert [port.number for port in component.ports] == ports
    assert lab.health(component, lab.nodes[0]) == health


@settings(derandomize=True, max_examples=100, deadline=None)
@given(st.lists(st.sampled_from(["http://", "[", "]", ":", "::", ",", "1", "99999", "a", " "])))
def test_malformed_listen_urls_leave_the_other_ports_unchanged(parts):
    """Commands such as status and delete still have to load the lab."""
    etcd = components.named("etcd", components.Role.MASTER)
    changed = listeners.configured(etcd, {"etcd": {"listen-metrics-urls": "".join(parts)}})
    assert changed.ports[:2] == etcd.ports[:2]


@pytest.mark.parametrize(
    ("section", "flag", "rejected", "accepted"),
    [
        ("apiserver", "secure-port", 8443, 6443),
        ("apiserver", "bind-address", "127.0.0.1", "::"),
        ("etcd", "listen-client-urls", "https://[::]:12379", "https://[::]:1,https://[::]:2379"),
        ("etcd", "listen-peer-urls", "http://0.0.0.0:2380", "https://0.0.0.0:2380"),
        ("etcd", "listen-metrics-urls", "http://0.0.0.0:9379", "http://0.0.0.0:2381"),
    ],
)
def test_extra_args_that_move_a_fixed_port_are_rejected(section, flag, rejected, accepted):
    plan(extra_args={section: {flag: accepted}})
    with pytest.raises(SpecError, match=f"extra_args.{section}.*--{flag} must"):
        plan(extra_args={section: {flag: rejected}})


def test_the_kubelet_port_can_be_moved():
    lab = plan(extra_args={"kubelet": {"port": 11250}})
    assert 11250 in {
        port.number for component in lab.components(lab.masters[0]) for port in component.ports
    }
