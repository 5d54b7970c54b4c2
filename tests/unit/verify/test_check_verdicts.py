"""Tests individual checks against canned probe results, both healthy and faulty."""

from __future__ import annotations

import json
import time
from collections.abc import Callable
from contextlib import nullcontext
from dataclasses import replace
from datetime import timedelta
from itertools import count
from types import SimpleNamespace
from typing import Any

import pytest
from testinfra.host import Host

from labtool.addons.load_balancer import checks as metallb_checks
from labtool.addons.storage import checks as storage_checks
from labtool.model.pki import CertSpec, certificates
from labtool.model.plan import haproxy
from labtool.model.plan.planning import with_addons
from labtool.model.plan.topology import Topology
from labtool.verify import check_registry
from labtool.verify.check_registry import declared_jobs
from labtool.verify.model import CheckFailed
from labtool.verify.node.node_view import Lab, NodeView
from labtool.verify.resources.objects import NONCE
from labtool.verify.suite import (
    test_apiserver,
    test_dns,
    test_etcd,
    test_etcd_member,
    test_flannel,
    test_host,
    test_kubeadm,
    test_load_balancer,
    test_pki,
    test_ports,
)
from tests.fakes.node_views import Scripted, sysctl_path, view_of
from tests.helpers.plans import plan

FakeNode = Callable[..., NodeView]


def command_result(out: str, code: int = 0, err: str = "") -> dict[str, Any]:
    """Return the probe's result for a command."""
    return {"code": code, "out": out, "err": err}


# --- host ---------------------------------------------------------------------


def test_verify_time_check_reports_clock_offset_and_direction(fake_node: FakeNode) -> None:
    """The probe's own duration does not count as an offset."""
    sent = time.time()

    def run_check(offset: float) -> None:
        """Run the check on a five-second probe of a clock with this offset."""
        clock = {"now": sent + 0.1 + offset, "end": sent + 4.9 + offset}
        test_host.test_time(fake_node("m1", clock={**clock, "sent": sent, "received": sent + 5}))

    run_check(0)
    run_check(-0.9)
    with pytest.raises(CheckFailed, match=r"599\.9 s behind"):
        run_check(-600)
    with pytest.raises(CheckFailed, match=r"2\.9 s ahead"):
        run_check(3)


@pytest.mark.parametrize(("value", "message"), [(None, "not loaded"), ("0\n", "is 0, not 1")])
def test_verify_bridge_check_fails_unless_iptables_sees_bridged_traffic(
    fake_node: FakeNode, value: str | None, message: str
) -> None:
    """br_netfilter is either not loaded or disabled."""
    text = {} if value is None else {sysctl_path(test_host.BRIDGE["ipv4"]): value}
    with pytest.raises(CheckFailed, match=message):
        test_host.test_bridge(fake_node("m1", text=text))


def test_hostname_check_requires_the_name_to_resolve_in_each_family(dual_stack_lab):
    node = dual_stack_lab.node("w1")

    def run_check(ipv4, ipv6):
        outputs = {
            "hostname": node.effective_hostname,
            "getent ahostsv4 w1": f"{ipv4} STREAM w1",
            "getent ahostsv6 w1": f"{ipv6} STREAM w1",
        }
        backend = Scripted({})
        backend.run = lambda line: backend.result(0, b"", outputs[line], "")
        test_host.test_hostname(Host(backend), NodeView(dual_stack_lab, node))

    run_check(*node.addresses)
    with pytest.raises(CheckFailed, match=f"does not resolve its own name to {node.addresses[1]}"):
        run_check(node.address, "::1")


def test_swap_check_allows_swap_only_if_kubelet_tolerates_it(fake_node: FakeNode) -> None:
    config = "/var/lib/kubelet/config.yaml"
    swaps = "Filename Type\n/dev/sda2 partition\n"
    test_host.test_swap(fake_node("m1", text={"/proc/swaps": swaps, config: "failSwapOn: false\n"}))
    test_host.test_swap(
        fake_node("m1", text={"/proc/swaps": "Filename\n", config: "failSwapOn: true\n"})
    )
    with pytest.raises(CheckFailed, match="swap is on"):
        test_host.test_swap(
            fake_node("m1", text={"/proc/swaps": swaps, config: "failSwapOn: true\n"})
        )


def test_resolv_conf_check_rejects_loopback_nameserver(fake_node: FakeNode) -> None:
    """With 127.0.0.53 or 127.0.0.11 in a pod's resolv.conf, CoreDNS forwards to itself."""
    path = "/etc/pods.conf"
    config = {"/var/lib/kubelet/config.yaml": f"resolvConf: {path}\n"}
    good = {**config, path: "nameserver 192.168.1.1\noptions x\n"}
    test_host.test_resolv(fake_node("m1", text=good))
    test_host.test_resolv(fake_node("m1", text={**config, path: ""}))
    bad = {**config, path: "nameserver 127.0.0.53\n"}
    with pytest.raises(CheckFailed, match=r"127\.0\.0\.53"):
        test_host.test_resolv(fake_node("m1", text=bad))


# --- ports --------------------------------------------------------------------

SS = """\
udp   UNCONN 0      0          127.0.0.11:40812      0.0.0.0:*
udp   UNCONN 0      0             0.0.0.0:8472       0.0.0.0:*
tcp   LISTEN 0      4096       127.0.0.11:34567      0.0.0.0:*
tcp   LISTEN 0      4096        127.0.0.1:10248      0.0.0.0:*    users:(("kubelet",pid=7,fd=20))
tcp   LISTEN 0      4096           *:6443        *:*    users:(("kube-apiserver",pid=9,fd=3))
"""


def test_ss_output_is_parsed_into_listeners() -> None:
    listeners = test_ports.parse(SS)
    assert len(listeners) == 5
    assert listeners[3] == test_ports.Listener("tcp", "127.0.0.1", 10248, "kubelet")
    assert listeners[4].address == "*"
    assert test_ports.parse("tcp LISTEN 0 1 [::1]:25 [::]:*")[0].address == "::1"


def test_metallb_icmpv6_socket_is_expected_only_with_ipv6(three_masters: Topology) -> None:
    """MetalLB's speaker receives IPv6 neighbour solicitations on an ICMPv6 socket."""
    lab = with_addons(three_masters, ["load-balancer"])
    dual = replace(lab, pod_cidr=f"{lab.pod_cidr},fd00:10:244::/56")
    assert "m1:58" not in test_ports.each_port(lab)
    rows = test_ports.each_port(dual)
    assert {"m1:58", "m1:7946"} <= {*rows}
    assert len(rows) == len({*rows})


def test_known_ports_check_accepts_expected_listeners(fake_node: FakeNode) -> None:
    """These are Docker's resolver, the kernel's VXLAN socket and the components."""
    test_ports.test_known(fake_node("m1", listeners=command_result(SS)))


@pytest.mark.parametrize(
    "line",
    [
        'tcp LISTEN 0 5 0.0.0.0:9999 0.0.0.0:* users:(("python3",pid=1,fd=3))',
        'tcp LISTEN 0 5 0.0.0.0:10248 0.0.0.0:* users:(("kubelet",pid=1,fd=3))',
        'tcp LISTEN 0 5 172.30.0.11:10248 0.0.0.0:* users:(("haproxy",pid=1,fd=3))',
        'udp UNCONN 0 0 0.0.0.0:53 0.0.0.0:* users:(("dnsmasq",pid=1,fd=3))',
        'tcp LISTEN 0 5 127.0.0.11:4000 0.0.0.0:* users:(("nc",pid=1,fd=3))',
        "tcp LISTEN 0 5 127.0.0.1:4000 0.0.0.0:*",
        'tcp LISTEN 0 5 *:7443 *:* users:(("kube-apiserver",pid=9,fd=3))',
        'tcp LISTEN 0 5 *:9999 *:* users:(("kube-proxy",pid=9,fd=3))',
    ],
)
def test_known_ports_check_accepts_the_users_listeners(fake_node: FakeNode, line: str) -> None:
    """These include a proxy that serves a component's port on another address."""
    test_ports.test_known(fake_node("m1", listeners=command_result(SS + line + "\n")))


@pytest.mark.parametrize(
    ("process", "port", "flag"),
    [
        ("nc", 10259, "--listen"),
        ("kubelet", 10255, "--read-only-port=10255"),
        ("etcd", 2378, "--listen-client-urls=https://127.0.0.1:2379,http://127.0.0.1:2378"),
    ],
)
def test_known_ports_check_reports_taken_port_and_unprotected_api(
    fake_node: FakeNode, process: str, port: int, flag: str
) -> None:
    line = f'tcp LISTEN 0 5 127.0.0.1:{port} *:* users:(("{process}",pid=1,fd=3))'
    view = fake_node(
        "m1",
        listeners=command_result(line),
        processes=[[process, flag]],
        text={"/var/lib/kubelet/config.yaml": "{}"},
    )
    with pytest.raises(CheckFailed, match=f"unknown listener on m1: {process} on .*:{port}"):
        test_ports.test_known(view)


def test_open_port_check_reports_api_that_other_nodes_cannot_reach(fake_node: FakeNode) -> None:
    line = 'tcp LISTEN 0 5 127.0.0.1:6443 *:* users:(("kube-apiserver",pid=1,fd=3))'
    view = fake_node("m1", listeners=command_result(line), **{"port:6443": {}})
    with pytest.raises(CheckFailed, match="listens on the wrong address"):
        test_ports.test_open("m1:6443", lab_of(view))


def lab_of(view: NodeView) -> Lab:
    """Return a lab that has a view of only one node."""
    return Lab(view.topology, {view.name: view})


def test_open_port_check_reports_closed_port_and_unexpected_tls(fake_node: FakeNode) -> None:
    plain_text = {"connected": True, "tls": "", "status": 404}
    good = fake_node("m1", listeners=command_result(SS), **{"port:10248": plain_text})
    test_ports.test_open("m1:10248", lab_of(good))
    closed = fake_node("m1", listeners=command_result(""), **{"port:10248": plain_text})
    with pytest.raises(CheckFailed, match=r"kubelet \(health\) is not listening"):
        test_ports.test_open("m1:10248", lab_of(closed))
    tls = fake_node(
        "m1", listeners=command_result(SS), **{"port:10248": {**plain_text, "tls": "TLSv1.3"}}
    )
    with pytest.raises(CheckFailed, match="unexpectedly uses TLS"):
        test_ports.test_open("m1:10248", lab_of(tls))


def test_open_port_check_fails_if_etcd_serves_client_without_certificate(
    fake_node: FakeNode, three_masters: Topology
) -> None:
    address = three_masters.node("m1").address
    lines = (
        f'tcp LISTEN 0 5 {address}:2379 0.0.0.0:* users:(("etcd",pid=1,fd=3))\n'
        'tcp LISTEN 0 5 127.0.0.1:2379 0.0.0.0:* users:(("etcd",pid=1,fd=4))\n'
    )
    connection = {"connected": True, "tls": "TLSv1.3", "status": 0}
    test_ports.test_open(
        "m1:2379",
        lab_of(fake_node("m1", listeners=command_result(lines), **{"port:2379": connection})),
    )
    served = fake_node(
        "m1", listeners=command_result(lines), **{"port:2379": {**connection, "status": 200}}
    )
    with pytest.raises(CheckFailed, match="serves a client without a certificate"):
        test_ports.test_open("m1:2379", lab_of(served))


# --- keys ---------------------------------------------------------------------


def test_verify_key_modes_check_reports_wrong_mode_or_owner(fake_node: FakeNode) -> None:
    info = {"mode": "0600", "uid": 0, "kind": "file"}
    path = "/etc/kubernetes/pki/apiserver.key"
    for mode in ("0600", "0400", "0640"):
        test_pki.test_key_modes(fake_node("m1", files={path: {**info, "mode": mode}}))
    for wrong in ({**info, "mode": "0644"}, {**info, "uid": 1000}):
        with pytest.raises(CheckFailed, match=r"apiserver\.key") as error:
            test_pki.test_key_modes(fake_node("m1", files={path: wrong}))
        fix = f"labtool shell 3-master m1 -- sh -c 'chown root {path}; chmod 600 {path}'"
        assert error.value.what.endswith(f"to fix it, run: {fix}")


def test_verify_certificate_expiry_check_suggests_renewal_command(
    monkeypatch, fake_node: FakeNode
) -> None:
    """A CA needs a different renewal command than a leaf certificate."""
    ca = certificates.self_signed("ca", certificates.new_key("ecdsa"))
    monkeypatch.setattr(certificates, "LEAF_LIFE", timedelta(hours=1))
    leaf = certificates.issue(CertSpec("client", "ca", "anybody"), ca, ca.key)
    pem = certificates.certificate_pem(leaf).decode()
    for name, option in (("apiserver", ""), ("etcd/ca", " --ca all")):
        text = {f"/etc/kubernetes/pki/{name}.crt": pem}
        with pytest.raises(CheckFailed, match="expires in 0 days") as error:
            test_pki.test_expiry(
                fake_node("m1", text=text, client_cert=command_result(pem), kubeconfigs={})
            )
        assert error.value.what.endswith(f"to fix it, run: labtool certs renew 3-master{option}")


def test_service_account_check_names_node_with_different_key(
    fake_node: FakeNode, three_masters: Topology
) -> None:
    path = "/etc/kubernetes/pki/sa.key"
    views = {
        n.name: fake_node(n.name, files={path: {"sha256": "b" if n.name == "m3" else "a"}})
        for n in three_masters.masters
    }
    with pytest.raises(CheckFailed, match="differs on m3") as error:
        test_pki.test_service_account(Lab(three_masters, views))
    assert error.value.node == "m3"


# --- etcd -----------------------------------------------------------------------


def member_list(topology: Topology, *, count: int = 3) -> str:
    """Return the output of `etcdctl member list -w json`."""
    return json.dumps(
        {
            "members": [
                {
                    "name": n.name,
                    "peerURLs": [f"https://{n.address}:2380"],
                    "clientURLs": [f"https://{n.address}:2379"],
                }
                for n in topology.masters[:count]
            ]
        }
    )


def test_etcd_members_check_reports_missing_member(
    fake_node: FakeNode, three_masters: Topology
) -> None:
    test_etcd.test_members(fake_node("m1", etcd_members=command_result(member_list(three_masters))))
    with pytest.raises(CheckFailed, match="m1, m2, not m1, m2, m3"):
        test_etcd.test_members(
            fake_node("m1", etcd_members=command_result(member_list(three_masters, count=2)))
        )


def test_etcd_odd_size_check_reports_even_member_count(
    fake_node: FakeNode, three_masters: Topology
) -> None:
    views = {
        "m1": fake_node("m1", etcd_members=command_result(member_list(three_masters, count=2)))
    }
    lab = Lab(three_masters, {**views, "m2": views["m1"], "m3": views["m1"]})
    with pytest.raises(CheckFailed, match="2 members, which tolerate no more failures than 1"):
        test_etcd.test_odd(lab)


def test_etcd_leader_check_fails_without_common_leader(
    fake_node: FakeNode, three_masters: Topology
) -> None:
    """The members either disagree, or one has no leader."""

    def lab(*leaders: int) -> Lab:
        return Lab(
            three_masters,
            {
                f"m{n}": fake_node(
                    f"m{n}",
                    etcd_status=command_result(
                        f'[{{"Status":{{"leader":{leader},"raftTerm":2}}}}]'
                    ),
                )
                for n, leader in enumerate(leaders, 1)
            },
        )

    test_etcd.test_leader(lab(7, 7, 7))
    for leaders in ((7, 7, 8), (7, 7, 0)):
        with pytest.raises(CheckFailed, match="disagree on the leader"):
            test_etcd.test_leader(lab(*leaders))


UNTRUSTED_CLIENTS = (
    "etcd_2379_nobody",
    "etcd_2379_front_proxy:m1",
    "etcd_2379_kubernetes:m1",
    "etcd_2379_plain",
)


def untrusted_client_results(*, let_in: str = "") -> dict[str, Any]:
    """Return etcd's responses to untrusted clients, all rejected except `let_in`."""
    rejected = {"error": "SSLError: certificate required", "tls": "TLSv1.3"}
    results: dict[str, Any] = dict.fromkeys(UNTRUSTED_CLIENTS, rejected)
    results["etcd_client"] = {"status": 200, "body": "{}"}
    if let_in:
        results[let_in] = {"status": 200, "body": "{}"}
    return results


def lab_with_shared_view(view: NodeView) -> Lab:
    """Return a lab in which every control-plane node has this view."""
    return Lab(view.topology, dict.fromkeys((n.name for n in view.topology.masters), view))


@pytest.mark.parametrize("key", UNTRUSTED_CLIENTS)
def test_etcd_tls_check_fails_if_untrusted_client_is_accepted(
    fake_node: FakeNode, key: str
) -> None:
    """The clients have no certificate, use another CA, or use plain HTTP."""
    view = fake_node("m1", **untrusted_client_results())
    test_etcd_member.test_client_tls(view, lab_with_shared_view(view))
    view = fake_node("m1", **untrusted_client_results(let_in=key))
    with pytest.raises(CheckFailed, match="etcd on m1 accepted"):
        test_etcd_member.test_client_tls(view, lab_with_shared_view(view))


@pytest.fixture
def external_etcd_lab() -> Topology:
    """Return the topology of a lab with external etcd."""
    return plan("3-master-3-etcd")


def test_external_etcd_tls_check_sends_foreign_certificates_from_first_master_only(
    external_etcd_lab: Topology,
) -> None:
    """External etcd nodes have no certificates of other CAs to test with."""
    keys = {f"etcd_2379_{who}:e{n}" for who in ("front_proxy", "kubernetes") for n in (1, 2, 3)}
    assert keys <= set(declared_jobs(external_etcd_lab, external_etcd_lab.node("m1")))
    for name in ("m2", "m3", "e1"):
        assert not keys & set(declared_jobs(external_etcd_lab, external_etcd_lab.node(name)))
    rejected = {"error": "SSLError: certificate required", "tls": "TLSv1.3"}
    good = {
        "etcd_client": {"status": 200},
        "etcd_2379_nobody": rejected,
        "etcd_2379_plain": rejected,
    }
    e2 = view_of(external_etcd_lab, external_etcd_lab.node("e2"), good)
    for accepted, message in (("", None), ("etcd_2379_kubernetes:e2", "etcd on e2 accepted")):
        results = {key: {"status": 200} if key == accepted else rejected for key in keys}
        m1 = view_of(external_etcd_lab, external_etcd_lab.node("m1"), results)
        lab = Lab(external_etcd_lab, {"m1": m1, "m2": m1, "m3": m1, "e2": e2})
        with pytest.raises(CheckFailed, match=message) if message else nullcontext():
            test_etcd_member.test_client_tls(e2, lab)


@pytest.mark.parametrize(
    ("key", "value", "message"),
    [
        ("ActiveState", "failed", "etcd.service on e1 is failed, not active"),
        ("ActiveState", "activating", "etcd.service on e1 is activating, not active"),
        ("UnitFileState", "disabled", "etcd.service on e1 is disabled, not enabled"),
    ],
)
def test_etcd_unit_check_requires_active_and_enabled_unit(
    external_etcd_lab: Topology, key: str, value: str, message: str
) -> None:
    """The unit stays in `activating` while etcd has no quorum."""

    def view(**wrong: str) -> NodeView:
        unit = {"ActiveState": "active", "UnitFileState": "enabled"} | wrong
        return view_of(external_etcd_lab, external_etcd_lab.node("e1"), {"unit": unit})

    test_etcd_member.test_unit(view())
    with pytest.raises(CheckFailed, match=message):
        test_etcd_member.test_unit(view(**{key: value}))


def test_ca_keys_check_rejects_ca_key_on_external_etcd_node(external_etcd_lab: Topology) -> None:
    """Anyone with the CA key can impersonate any etcd client."""
    own = [f"/etc/kubernetes/pki/etcd/{n}.key" for n in ("server", "peer", "healthcheck-client")]
    stray = "/etc/kubernetes/pki/etcd/ca.key"
    node = external_etcd_lab.node("e1")
    test_pki.test_ca_keys(view_of(external_etcd_lab, node, {"files": dict.fromkeys(own)}))
    with pytest.raises(CheckFailed, match=f"e1 must not have {stray};") as error:
        test_pki.test_ca_keys(
            view_of(external_etcd_lab, node, {"files": dict.fromkeys([*own, stray])})
        )
    assert error.value.what.endswith(f"labtool shell {external_etcd_lab.name} e1 -- rm {stray}")


def test_kubeadm_config_check_verifies_etcd_location(
    external_etcd_lab: Topology, three_masters: Topology
) -> None:
    """`kubeadm upgrade` relies on this setting."""
    endpoints = [f"https://{m.address}:2379" for m in external_etcd_lab.etcd_members]
    test_kubeadm._expect_etcd(external_etcd_lab, {"external": {"endpoints": endpoints}})
    test_kubeadm._expect_etcd(three_masters, {"local": {"dataDir": "/var/lib/etcd"}})
    for config in ({"external": {"endpoints": endpoints[:2]}}, {"local": {}}, {}):
        with pytest.raises(CheckFailed, match=r"etcd in kubeadm-config is not https://172\.30"):
            test_kubeadm._expect_etcd(external_etcd_lab, config)
    with pytest.raises(CheckFailed, match="is not local"):
        test_kubeadm._expect_etcd(three_masters, {"external": {"endpoints": endpoints}})


# --- API server -------------------------------------------------------------------


def test_readyz_check_names_failing_health_check(fake_node: FakeNode) -> None:
    good = {"status": 200, "body": "[+]ping ok\n[+]etcd ok\nreadyz check passed"}
    test_apiserver.test_readyz(fake_node("m1", readyz=good))
    bad = {"status": 500, "body": "[+]ping ok\n[-]etcd failed: reason withheld\n"}
    with pytest.raises(CheckFailed, match=r"\[-\]etcd failed"):
        test_apiserver.test_readyz(fake_node("m1", readyz=bad))
    with pytest.raises(CheckFailed, match="did not return 200"):
        test_apiserver.test_readyz(fake_node("m1", readyz={"error": "ConnectionRefusedError"}))


@pytest.mark.parametrize("status", [401, 403])
def test_anonymous_api_access_must_be_denied(fake_node: FakeNode, status: int) -> None:
    """403 means that anonymous authentication is on and RBAC denies the request."""
    results: dict[str, Any] = {"api_anonymous_readyz": {"status": 200, "body": "ok"}}
    with pytest.raises(CheckFailed, match="did not reject an anonymous client"):
        test_apiserver.test_anonymous(fake_node("m1", api_anonymous={"status": 200}, **results))
    results["api_anonymous"] = {"status": status}
    test_apiserver.test_anonymous(fake_node("m1", **results))
    results["processes"] = [["kube-apiserver", "--authorization-mode=AlwaysAllow"]]
    with pytest.raises(CheckFailed, match="authorizes every request"):
        test_apiserver.test_anonymous(fake_node("m1", **results))


def test_apiserver_etcd_check_accepts_only_members(
    fake_node: FakeNode, three_masters: Topology
) -> None:
    urls = [f"https://{m.address}:2379" for m in three_masters.masters]

    def view(servers: list[str], process: str = "kube-apiserver") -> NodeView:
        line = ["kube-apiserver", f"--etcd-servers={','.join(servers)}"]
        return fake_node(
            "m1",
            processes=[line],
            api_to_etcd=command_result(f'x 127.0.0.1:2379 users:(("{process}",pid=7,fd=9))'),
        )

    test_apiserver.test_etcd(view(["https://127.0.0.1:2379"]))
    test_apiserver.test_etcd(view(urls))
    test_apiserver.test_etcd(view(urls[1:2]))
    with pytest.raises(CheckFailed, match=r"has the wrong --etcd-servers .expected https"):
        test_apiserver.test_etcd(view([*urls, "https://127.0.0.1:12379"]))
    with pytest.raises(CheckFailed, match="has no connection to etcd"):
        test_apiserver.test_etcd(view(["https://127.0.0.1:2379"], process="etcdctl"))


# --- kubelet, balancer, flannel, kubeadm, DNS -----------------------------------------


@pytest.mark.parametrize(
    ("text", "seconds"), [("1h", 3600), ("1500ms", 1.5), ("2000", 2), ("5m", 300), ("x", 0)]
)
def test_haproxy_durations_are_parsed_to_seconds(text: str, seconds: float) -> None:
    """The default unit is milliseconds."""
    assert haproxy.seconds(text) == seconds


def test_haproxy_timeouts_are_read_from_defaults_section() -> None:
    """The stats frontend has its own timeouts, which must be ignored."""
    config = "global\n    maxconn 1\ndefaults\n    timeout client 1h\n    timeout tunnel 2h\n\
frontend stats\n    timeout client 30s\n"
    assert test_load_balancer.timeouts(config) == {"client": 3600, "tunnel": 7200}


CSV = """\
# pxname,svname,status,stot,check_status,check_code,last_chk
masters,FRONTEND,OPEN,9,,,
masters,m1,UP,3,L7OK,200,
masters,m2,{status},{stot},{check},{code},
masters,m3,UP,3,* L7OK,0,
masters,BACKEND,UP,9,,,
"""


def stats(status: str = "UP", stot: int = 3, check: str = "L7OK", code: str = "200") -> Any:
    """Return HAProxy's statistics with the given values for m2."""
    body = CSV.format(status=status, stot=stot, check=check, code=code)
    return {"status": 200, "body": body}


def test_verify_haproxy_backends_check_reports_down_or_tcp_checked_backend(
    fake_node: FakeNode,
) -> None:
    good = fake_node("lb1", spread={"answers": [stats()]})
    test_load_balancer.test_backends(good)
    down = fake_node("lb1", spread={"answers": [stats("DOWN", check="L7STS", code="500")]})
    with pytest.raises(CheckFailed, match="marked backend m2 as down") as error:
        test_load_balancer.test_backends(down)
    assert error.value.node == "m2"
    weak = fake_node("lb1", spread={"answers": [stats(check="L4OK", code="")]})
    with pytest.raises(CheckFailed, match="not a successful HTTP check"):
        test_load_balancer.test_backends(weak)


def test_load_balancing_check_reports_backend_without_connections(fake_node: FakeNode) -> None:
    ok = {"status": 200, "body": "ok"}

    def later(m2: int) -> Any:
        body = CSV.format(status="UP", stot=m2, check="L7OK", code="200")
        others = ("masters,m1,UP,", "masters,m3,UP,")
        for start in others:
            body = body.replace(f"{start}3", f"{start}5")
        return {"status": 200, "body": body}

    test_load_balancer.test_spread(fake_node("lb1", spread={"answers": [stats(), ok, later(5)]}))

    def uneven(algorithm):
        text = {test_load_balancer.HAPROXY: f"backend masters\n  balance {algorithm}\n"}
        return fake_node("lb1", spread={"answers": [stats(), ok, later(3)]}, text=text)

    test_load_balancer.test_spread(uneven("leastconn"))
    with pytest.raises(CheckFailed, match="m2 received none"):
        test_load_balancer.test_spread(uneven("roundrobin"))


@pytest.fixture
def dual_stack_lab() -> Topology:
    """Return the topology of a dual-stack lab."""
    return plan("1-master-1-worker", network={"family": "dual"})


def test_sysctl_checks_cover_both_address_families(dual_stack_lab: Topology) -> None:
    node = dual_stack_lab.node("w1")
    for check, settings in (
        (test_host.test_forwarding, test_host.FORWARD),
        (test_host.test_bridge, test_host.BRIDGE),
    ):
        text = {sysctl_path(name): "1\n" for name in settings.values()}
        check(view_of(dual_stack_lab, node, {"text": text}))
        for name in settings.values():
            disabled = {**text, sysctl_path(name): "0\n"}
            with pytest.raises(CheckFailed, match=f"{name} is 0, not 1"):
                check(view_of(dual_stack_lab, node, {"text": disabled}))


def test_flannel_mtu_check_uses_larger_header_in_dual_stack_lab(dual_stack_lab: Topology) -> None:
    """Pods have one MTU for both families."""

    def view(mtu: int) -> NodeView:
        link = {
            "flags": ["UP"], "mtu": mtu, "linkinfo": {"info_data": {"id": 1, "port": 8472}}
        }  # fmt: skip
        device = command_result(json.dumps([{}, {"ifname": "enp0s3", "mtu": 1500}]))
        results = {
            f"vxlan:{f}": command_result(json.dumps([link])) for f in dual_stack_lab.families
        }
        return view_of(dual_stack_lab, dual_stack_lab.node("w1"), {"device": device, **results})

    for family, name in (("ipv4", "flannel.1"), ("ipv6", "flannel-v6.1")):
        test_flannel.test_vxlan(view(1430), family)
        with pytest.raises(
            CheckFailed, match=f"{name} on w1 has MTU 1450; .* VXLAN overhead is 70"
        ):
            test_flannel.test_vxlan(view(1450), family)


def test_verify_checks_repeat_per_ip_family_only_in_dual_stack_lab(
    dual_stack_lab: Topology, three_masters: Topology
) -> None:
    rows = {row.id: row for row in check_registry.rows(dual_stack_lab)}
    for check in ("PROXY-POD[w1", "PROXY-NODE-PORT[w1", "DNS-SERVICE[w1", "CNI-TCP[m1>w1"):
        assert f"V-{check}]" in rows
        assert rows[f"V-{check}:ipv6]"].nodes[-1] == "w1"
    assert "V-OBJECTS-FAMILIES" in rows
    single = {row.id for row in check_registry.rows(three_masters)}
    assert not [row for row in single if ":ipv" in row or "FAMILIES" in row or "HOST-IPV6" in row]


def test_ipv6_lab_checks_reject_ipv4_connections() -> None:
    lab = plan("1-node", network={"family": "ipv6"})
    (node,) = lab.nodes

    def view(**results: Any) -> NodeView:
        return view_of(lab, node, results)

    test_host.test_ipv6(view(ipv4_connections=command_result("")))
    with pytest.raises(CheckFailed, match="has IPv4 connections"):
        test_host.test_ipv6(view(ipv4_connections=command_result("0 0 172.18.0.2:5 172.18.0.3:6")))


def test_flannel_subnet_env_is_parsed() -> None:
    text = "FLANNEL_NETWORK=10.244.0.0/16\nFLANNEL_SUBNET=10.244.1.1/24\nFLANNEL_MTU=1450\n"
    assert test_flannel.subnet_env(text)["FLANNEL_SUBNET"] == "10.244.1.1/24"


def test_cluster_info_signature_matches_upstream_detached_jws() -> None:
    """The values come from upstream's test (cluster-bootstrap, token/jws)."""
    jws = test_kubeadm.signature("joshua", "my-secret-key", "hello")
    assert jws.startswith("eyJhbGciOiJIUzI1NiIsImtpZCI6Impvc2h1YSJ9..")
    assert jws.count(".") == 2


@pytest.mark.parametrize(
    "text",
    [
        "Server:\t\t10.96.0.10\nAddress:\t10.96.0.10:53\n\nName:\ta.b\nAddress: 10.1.2.3\n\n",
        "Server:    10.96.0.10\nAddress 1: 10.96.0.10\n\nName: a.b\nAddress 1: 10.1.2.3\n",
        "Server:\t\t10.96.0.10\nAddress:\t10.96.0.10#53\n\nName:\ta.b\nAddress: 10.1.2.3\n",
    ],
)
def test_nslookup_parser_excludes_server_address(text: str) -> None:
    """The formats are those of two BusyBox versions and of BIND."""
    assert test_dns.parse_nslookup(text) == ["10.1.2.3"]


def test_nslookup_parser_reads_ipv6_addresses() -> None:
    """The server's address may be in brackets."""
    text = (
        "Server:\t\tfd00:10:96::a\nAddress:\t[fd00:10:96::a]:53\n\n"
        "Name:\ta.b\nAddress: fd00:10:244::7\n\n"
    )
    assert test_dns.parse_nslookup(text) == ["fd00:10:244::7"]


def test_nslookup_parser_returns_nothing_for_nxdomain() -> None:
    text = "Server:\t\t10.96.0.10\nAddress:\t10.96.0.10:53\n\n** can't find x: NXDOMAIN\n"
    assert test_dns.parse_nslookup(text) == []


# --- storage ------------------------------------------------------------------


def test_storage_checks_inspect_the_volume_directory_on_its_node(fake_node, monkeypatch):
    volume = storage_checks._Volume("pv", "m2", "/pv")
    monkeypatch.setattr(storage_checks, "_write_and_release", lambda *_: volume)
    released = {
        "spec": {"persistentVolumeReclaimPolicy": "Retain"},
        "status": {"phase": "Released"},
    }
    cluster = SimpleNamespace(api=SimpleNamespace(find=lambda _: released))
    monkeypatch.setattr(storage_checks, "_wait_for_deletion", lambda *_: None)
    empty = lab_of(fake_node("m2"))
    written = lab_of(fake_node("m2", text={"/pv": "", "/pv/written": f"{NONCE}\n"}))
    storage_checks.test_deleted(cluster, empty)
    storage_checks.test_retained(cluster, written)
    with pytest.raises(CheckFailed, match="deleted PVC still exists on m2"):
        storage_checks.test_deleted(cluster, written)
    with pytest.raises(CheckFailed, match="lost its data"):
        storage_checks.test_retained(cluster, empty)
    # The provisioner has not deleted the data yet.
    released["spec"]["persistentVolumeReclaimPolicy"] = "Delete"
    with pytest.raises(CheckFailed, match="lost its data"):
        storage_checks.test_retained(cluster, written)


# --- MetalLB ------------------------------------------------------------------


@pytest.mark.parametrize("silent_queries", range(4))
@pytest.mark.parametrize("speakers", [["m1"], ["m2"], ["m1", "m2"]], ids="+".join)
def test_metallb_check_counts_all_speakers_whenever_they_start_to_announce(
    speakers, silent_queries, monkeypatch
):
    queries = count()

    def arping(node, *_):
        others = set(speakers) - {node.name} if next(queries) >= silent_queries else ()
        return command_result("".join(f"reply from 10.0.0.1 [02:0{name[1]}]" for name in others))

    monkeypatch.setattr(metallb_checks, "_external_ips", lambda *_: ["10.0.0.1"])
    failure = pytest.raises(CheckFailed, match="2 nodes announce")
    with failure if len(speakers) > 1 else nullcontext():
        metallb_checks.test_one_node(SimpleNamespace(topology=plan(), probe_from=arping))
