"""Tests for loading and validating lab.yaml."""

from __future__ import annotations

from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from labtool.errors import SpecError
from labtool.model.spec import lab_yaml, versions
from labtool.model.spec.topology_name import parse_topology
from labtool.model.spec.versions import DEFAULT
from tests.helpers.pinned import DEFAULT_MINOR


@given(masters=st.sampled_from([1, 3, 5, 7]), workers=st.integers(1, 9))
def test_topology_name_gives_master_and_worker_counts(masters: int, workers: int) -> None:
    assert parse_topology(f"{masters}-master") == (masters, 0, 0)
    assert parse_topology(f"{masters}-master-{workers}-worker") == (masters, workers, 0)


@pytest.mark.parametrize(
    ("shape", "counts"),
    [
        ("3-master-3-etcd", (3, 0, 3)),
        ("1-master-1-worker-3-etcd", (1, 1, 3)),
        ("3-master-5-etcd", (3, 0, 5)),
        ("1-master-1-etcd", (1, 0, 1)),
        ("2-master-3-etcd", (2, 0, 3)),
    ],
)
def test_topology_name_may_request_external_etcd(shape: str, counts: tuple[int, int, int]) -> None:
    """With external etcd, an even number of control-plane nodes is allowed."""
    spec = lab_yaml.build({"topology": shape})
    assert parse_topology(shape) == counts
    assert (spec.masters, spec.workers, spec.etcd) == counts


def test_topology_1_node_means_a_single_master() -> None:
    assert parse_topology("1-node") == (1, 0, 0)
    assert lab_yaml.build({"topology": "1-node"}).lab_name == "1-node"


@pytest.mark.parametrize(
    ("shape", "message"),
    [
        ("2-master", "need 2 for quorum and tolerate the loss of 0, the same as a cluster of 1"),
        ("4-master", "use 3 or 5"),
        ("0-master", "at least one control-plane node"),
        ("9-master", "at most 7 control-plane nodes"),
        ("7-master-14-worker", "at most 20 nodes"),
        ("3-node", "use 3-master"),
        ("3-master-2-etcd", "2 etcd members need 2 for quorum and tolerate the loss of 0"),
        ("1-master-4-etcd", "use 3 or 5"),
        ("3-master-9-etcd", "at most 7 control-plane nodes and 7 etcd members"),
        ("3-master-11-worker-7-etcd", "at most 20 nodes"),
        ("3-master-0-etcd", "omit -0-etcd"),
        ("1-node-3-etcd", "use 1-master"),
        ("3-master-3-etcd-2-worker", "invalid topology"),
        ("three", "invalid topology"),
    ],
)
def test_invalid_topology_is_rejected_with_a_reason(shape: str, message: str) -> None:
    with pytest.raises(SpecError) as caught:
        lab_yaml.build({"topology": shape})
    assert message in str(caught.value)
    assert caught.value.exit_code == 2


@pytest.mark.parametrize(
    ("values", "message"),
    [
        ({"lb": 0}, "lb: Input should be greater than or equal to 1"),
        ({"lb": 3}, "lb: Input should be less than or equal to 2"),
        ({"topology": "1-node", "lb": 2}, "single point of failure"),
        ({"lb": "2", "api_port": 6443}, "cannot share a host port"),
        ({"cni": "weave"}, "cni: Weave Net was archived upstream"),
        (
            {"cni": "cilium", "network_policies": "none"},
            "Cilium enforces NetworkPolicies natively",
        ),
        ({"runtime": "Docker"}, "runtime: Kubernetes 1.24 removed dockershim"),
        ({"nodes": {"w1": {"runtime": "docker"}}}, "Kubernetes 1.24 removed dockershim"),
        (
            {"runtime": "cri-o", "registries": {"docker.io": {"mirrors": ["https://a.test/hub"]}}},
            "CRI-O cannot use the mirror https://a.test/hub",
        ),
        (
            {"proxy_mode": "ipvs", "kube_proxy_config": {"ipvs": {"scheduler": "fastest"}}},
            "unknown scheduler 'fastest'",
        ),
        (
            {"proxy_mode": "ipvs", "feature_gates": {"KubeProxyIPVS": False}},
            "ipvs requires feature_gates.KubeProxyIPVS: true",
        ),
        ({"cni": "none", "calico": {"routing": "bgp"}}, "calico requires cni: calico"),
        ({"addons": "ingress-nginx"}, "addons: ingress-nginx was archived upstream"),
        (
            {"addons": ["Kubernetes-Dashboard"]},
            "Dashboard was retired in January 2026; use dashboard",
        ),
        ({"addons": "thing"}, "addons"),
    ],
)
def test_unsupported_lab_yaml_options_are_rejected_with_a_reason(
    values: dict[str, object], message: str
) -> None:
    with pytest.raises(SpecError) as caught:
        lab_yaml.build(values)
    assert message in str(caught.value)


def test_addon_aliases_and_presets_expand_case_insensitively() -> None:
    assert lab_yaml.build({"addons": "Ingress"}).addons == ("gateway",)
    assert lab_yaml.build({"addons": ["metrics", "ingress"]}).addons == ("metrics", "gateway")
    expected = ("metrics", "storage", "gateway", "load-balancer", "tools")
    assert lab_yaml.build({"addons": "CKA"}).addons == expected


def test_all_lab_yaml_errors_are_reported_with_line_and_column(tmp_path: Path) -> None:
    file = tmp_path / "lab.yaml"
    file.write_text(
        "topology: 2-master\n"
        "kubernets: v1.37\n"
        "name: Cluster2\n"
        "network:\n"
        "  pods: 10.0.0.1/16\n"
        "api_port: 70000\n",
        encoding="utf-8",
    )
    with pytest.raises(SpecError) as caught:
        lab_yaml.load(file)
    by_position = {error.split(": ")[0]: error for error in caught.value.mistakes}
    assert set(by_position) == {"1:1", "2:1", "3:1", "5:3", "6:1"}
    assert "did you mean kubernetes?" in by_position["2:1"]
    assert "5 validation errors" in str(caught.value)


def test_duplicate_lab_yaml_key_is_rejected(tmp_path: Path) -> None:
    """A YAML parser would silently use the last value."""
    file = tmp_path / "lab.yaml"
    file.write_text("topology: 1-node\ntopology: 3-master\n", encoding="utf-8")
    with pytest.raises(SpecError, match="duplicate key; first at 1:1"):
        lab_yaml.load(file)


@pytest.mark.parametrize("text", ["- a", "a: [", "\t", "3-master", "''"])
def test_lab_yaml_that_is_not_a_mapping_is_rejected(tmp_path: Path, text: str) -> None:
    file = tmp_path / "lab.yaml"
    file.write_text(text, encoding="utf-8")
    with pytest.raises(SpecError):
        lab_yaml.load(file)


def test_command_line_overrides_individual_lab_yaml_fields(tmp_path: Path) -> None:
    file = tmp_path / "lab.yaml"
    text = "topology: 3-master\nname: mine\nnetwork:\n  domain: lab.test\n  family: ipv6\n"
    file.write_text(text, encoding="utf-8")
    spec = lab_yaml.load(file, {"topology": "1-node", "network": {"family": "dual"}})
    assert (spec.topology, spec.lab_name) == ("1-node", "mine")
    assert (spec.network.domain, spec.network.family) == ("lab.test", "dual")


@pytest.mark.parametrize("requested", [f"v{DEFAULT_MINOR}", DEFAULT_MINOR, DEFAULT, DEFAULT[1:]])
def test_kubernetes_version_accepts_short_forms(requested: str) -> None:
    assert lab_yaml.build({"kubernetes": requested}).release == versions.DEFAULT


def test_download_settings_are_not_stored_with_the_lab(tmp_path: Path) -> None:
    file = tmp_path / "lab.yaml"
    file.write_text("downloads: {source: release, mirrors: ['https://a.test/']}", encoding="utf-8")
    spec = lab_yaml.load(file, {"downloads": {"source": "build"}})
    assert spec.downloads.source == "build"
    assert spec.downloads.mirrors == ("https://a.test",)
    assert "downloads" not in spec.model_dump(mode="json")


def write(directory: Path, text: str, encoding: str = "utf-8") -> Path:
    """Write a lab.yaml in the given encoding."""
    file = directory / "lab.yaml"
    file.write_bytes(text.encode(encoding))
    return file


@pytest.mark.parametrize(
    "text", ["", "# topology: 1-node\n", "---\n", "network:\n#  pods: 10.50.0.0/16\npki:\nname:\n"]
)
def test_commented_out_lab_yaml_values_use_the_defaults(tmp_path: Path, text: str) -> None:
    spec = lab_yaml.load(write(tmp_path, text))
    assert spec == lab_yaml.build({})
    assert spec.model_fields_set == set()


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
@pytest.mark.parametrize("newline", ["\n", "\r\n"])
def test_encoding_and_line_endings_do_not_affect_lab_yaml_parsing(
    tmp_path: Path, encoding: str, newline: str
) -> None:
    """PowerShell writes UTF-16, Notepad writes a byte order mark, and both use CRLF."""
    text = f"name: mine{newline}kubernetes: 1.37{newline}network:{newline}  pod: x{newline}"
    with pytest.raises(SpecError) as caught:
        lab_yaml.load(write(tmp_path, text, encoding))
    assert caught.value.mistakes == ("4:3: network.pod: unknown field; did you mean pods?",)
    spec = lab_yaml.load(write(tmp_path, text.replace("pod: x", "pods: 10.50.0.0/16"), encoding))
    assert (spec.name, spec.kubernetes, spec.network.pods) == ("mine", "v1.37", "10.50.0.0/16")


def test_lab_yaml_in_legacy_encoding_is_rejected_with_the_line_number(tmp_path: Path) -> None:
    with pytest.raises(SpecError, match="line 2 is not valid UTF-8; save the file as UTF-8"):
        lab_yaml.load(write(tmp_path, "name: a\n# für alle\n", "cp1252"))


def test_unquoted_lab_yaml_numbers_are_read_verbatim(tmp_path: Path) -> None:
    """A standard YAML parser reads 1.30 as 1.3 and 0123 as 83."""
    text = "kubernetes: 1.37\napi_port: 6443\nextra_args: {apiserver: {v: 4, x: 1.30, y: 0123}}\n"
    spec = lab_yaml.load(write(tmp_path, text))
    assert (spec.release, spec.api_port) == (versions.DEFAULT, 6443)
    assert spec.extra_args.apiserver == {"v": "4", "x": "1.30", "y": "0123"}
    with pytest.raises(SpecError, match=r"Kubernetes '1\.30' is not supported"):
        lab_yaml.load(write(tmp_path, "kubernetes: 1.30\n"))


def test_lab_yaml_choices_are_case_insensitive(tmp_path: Path) -> None:
    text = (
        "topology: 3-Master\nkubernetes: V1.37\nproxy_mode: NFTables\ncni: Calico\n"
        "calico: {routing: BGP}\nnetwork: {family: IPv4}\npki: {algorithm: RSA}\n"
        "downloads: {source: Build}\n"
    )
    spec = lab_yaml.load(write(tmp_path, text))
    assert (spec.topology, spec.release, spec.proxy_mode) == (
        "3-master", versions.DEFAULT, "nftables",
    )  # fmt: skip
    assert (spec.cni, spec.calico.routing, spec.pki.algorithm) == ("calico", "bgp", "rsa")
    assert spec.downloads.source == "build"


def test_lab_yaml_list_fields_accept_a_comma_separated_string(tmp_path: Path) -> None:
    spec = lab_yaml.load(
        write(tmp_path, "pki: {extra_sans: api.test}\n"),
        {"proxy": {"no_proxy": ".a.test, .b.test"}},
    )
    assert spec.pki.extra_sans == ("api.test",)
    assert spec.proxy.no_proxy == (".a.test", ".b.test")


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("network:\n\tpods: auto\n", "2:1: found .*; found a tab"),
        ("name: a\nkubernetes:\u00a01.37\ncni: none\n", "found a no-break space"),
        ("name: [a\n", r"2:1: expected ',' or ']'"),
    ],
)
def test_lab_yaml_syntax_errors_report_position_and_invisible_characters(
    tmp_path: Path, text: str, message: str
) -> None:
    with pytest.raises(SpecError, match=message):
        lab_yaml.load(write(tmp_path, text))
