"""Tests the requests that create each kind of node on Podman."""

from __future__ import annotations

import signal

import docker
import pytest

from labtool.provision.host import endpoint, engine, owners
from labtool.provision.providers import docker_containers, docker_isolation
from tests.helpers.plans import plan

VMS = {"roles": ["control-plane", "worker", "etcd", "load-balancer"]}


@pytest.fixture
def create(monkeypatch):
    """Return the request for each node of a lab. Docker's SDK builds the original options."""
    api, requests = docker.APIClient("unix:///nonexistent", version="1.41"), []
    monkeypatch.setattr(engine, "is_podman", lambda: True)
    monkeypatch.setattr(owners, "labels", lambda _: {})
    monkeypatch.setattr(endpoint, "request", lambda _, spec, **__: requests.append(spec))
    monkeypatch.setattr(docker_isolation, "_available", lambda *_: ("SYS_ADMIN",))
    monkeypatch.setattr(docker_isolation, "_known_to_daemon", lambda _, names: names)
    monkeypatch.setattr(docker_isolation.apparmor, "is_enabled", lambda: False)
    for method in ("inspect_image", "create_volume"):
        monkeypatch.setattr(api, method, lambda *_, **__: None)

    def run(lab, **more_options):
        privileges = docker_isolation.privileges(api, "image", lab.cgroup_version) | more_options
        for node in lab.nodes:
            docker_containers.create(api, lab, node, privileges, "image")
        assert len(requests) == len(lab.nodes)
        return requests

    return run


@pytest.mark.parametrize("family", ["ipv4", "dual", "ipv6"])
def test_container_nodes_keep_their_isolation_and_stop_systemd(create, family):
    for request in create(plan("3-master-3-etcd", network={"family": family})):
        assert request["stop_signal"] == signal.SIGRTMIN + 3
        assert request["seccomp_profile_path"].endswith("node_seccomp.json")
        assert (request["apparmor_profile"], request["unmask"]) == ("unconfined", ["ALL"])
        assert request["init"] is False
        assert bool(request["sysctl"]) == (family != "ipv4")


def test_vm_nodes_get_default_isolation_a_console_log_and_sigterm(create):
    for request in create(plan("3-master-1-worker-3-etcd", vm=VMS)):
        assert request["stop_signal"] == signal.SIGTERM
        assert request["log_configuration"] == {"driver": "json-file"}
        assert not request["seccomp_profile_path"]
        assert not request["apparmor_profile"]
        assert "unmask" not in request
        assert [rule["minor"] for rule in request["device_cgroup_rule"]] == [200, 232]


def test_option_without_a_translation_is_not_dropped(create):
    with pytest.raises(NotImplementedError, match="ShmSize"):
        create(plan("1-node"), shm_size="1g")


def test_every_container_node_gets_the_limits(create):
    limits = {"memory": "2Gi", "cpus": 1.5, "processes": 4096}
    for request in create(plan(limits=limits)):
        assert request["resource_limits"] == {
            "cpu": {"shares": 1024, "quota": 150000, "period": 100000},
            "memory": {"limit": 2 << 30, "swap": 2 << 30},
            "pids": {"limit": 4096},
        }
