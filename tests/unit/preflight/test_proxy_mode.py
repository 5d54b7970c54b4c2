"""A kernel that lacks what kube-proxy's nftables rules need gets iptables mode, or an error."""

import gzip
import platform

import pytest

from labtool.cli.commands import doctor
from labtool.console import Console
from labtool.model.spec import ipvs, lab_yaml
from labtool.preflight import proxy_mode, software_checks
from labtool.preflight.findings import Level
from labtool.provision.host import kernel
from tests.helpers.plans import plan

NFTABLES = ("CT", "MASQ", "NAT", "NUMGEN", "FIB_IPV4", "REJECT_IPV4")
NFTABLES_IPV6 = ("FIB_IPV6", "REJECT_IPV6")


@pytest.fixture
def boot(tmp_path, monkeypatch):
    """Boot a kernel with everything built in, except the given NFT_ options."""
    gather = kernel.gather

    def without(*missing, release="6.10.14-test", more=()):
        options = [*more, *(option for option, _ in kernel.FEATURES.values())]
        options += [f"NFT_{name}" for name in (*NFTABLES, *NFTABLES_IPV6) if name not in missing]
        lines = [f"CONFIG_{option}=y" for option in options]
        lines += [f"# CONFIG_NFT_{name} is not set" for name in missing]
        (tmp_path / "config.gz").write_bytes(gzip.compress("\n".join(lines).encode()))
        (tmp_path / "sys/net/bridge").mkdir(parents=True, exist_ok=True)
        monkeypatch.setattr(platform, "release", lambda: release)
        monkeypatch.setattr(kernel, "gather", lambda: gather(tmp_path, tmp_path))

    return without


def chosen(**fields):
    return proxy_mode.choose(lab_yaml.build(fields), Console()).proxy_mode


def test_kernel_with_all_options_gets_nftables_proxy_mode_without_a_message(boot, capsys):
    boot()
    assert chosen() == chosen(network={"family": "dual"}) == "nftables"
    assert capsys.readouterr().err == ""


@pytest.mark.parametrize("option", NFTABLES)
def test_missing_kernel_option_selects_iptables_proxy_mode_and_is_named(option, boot, capsys):
    boot(option)
    assert chosen() == "iptables"
    assert f"CONFIG_NFT_{option}" in capsys.readouterr().err
    (finding,) = software_checks.check_kernel(plan(proxy_mode="iptables"), kernel.gather())
    assert finding.level is Level.OK


@pytest.mark.parametrize("option", NFTABLES_IPV6)
def test_ipv6_kernel_options_matter_only_to_labs_with_ipv6(option, boot):
    boot(option)
    modes = [chosen(network={"family": family}) for family in ("ipv4", "dual", "ipv6")]
    assert modes == ["nftables", "iptables", "iptables"]


def test_a_kernel_before_5_13_gets_iptables_proxy_mode(boot):
    boot(release="5.10.0-test")
    assert chosen() == "iptables"


def test_a_kernel_with_unknown_options_keeps_nftables_proxy_mode(boot, tmp_path):
    boot()
    (tmp_path / "config.gz").unlink()
    assert chosen() == "nftables"


def test_requested_nftables_mode_fails_preflight_if_kernel_options_are_missing(boot):
    boot("NUMGEN", "FIB_IPV4")
    assert chosen(proxy_mode="nftables") == "nftables"
    (finding,) = software_checks.check_kernel(plan(proxy_mode="nftables"), kernel.gather())
    assert finding.level is Level.FAIL
    assert "CONFIG_NFT_FIB_IPV4, CONFIG_NFT_NUMGEN" in finding.what
    assert "--proxy-mode iptables" in finding.advice


def test_doctor_checks_the_proxy_mode_that_create_would_choose(boot, monkeypatch, tmp_path):
    boot("NUMGEN")
    monkeypatch.setenv("DOCKER_HOST", f"unix://{tmp_path}/none")
    monkeypatch.setenv("LABTOOL_SOURCE", "build")
    assert [f.level for f in doctor.examine("1-node") if f.name == "kernel"] == [Level.OK]


def test_ipvs_mode_on_a_kernel_without_it_suggests_virtual_machines(boot):
    boot(more=["IP_SET", "IP_VS", "IP_VS_RR", "DUMMY"])
    fields = {"proxy_mode": "ipvs", "kube_proxy_config": {"ipvs": {"scheduler": "lc"}}}
    (finding,) = software_checks.check_kernel(plan(**fields), kernel.gather())
    assert (finding.level, "CONFIG_IP_VS_LC," in finding.what) == (Level.FAIL, True)
    assert "--vm control-plane,worker" in finding.advice
    (finding,) = software_checks.check_kernel(plan(**fields, vm="all"), kernel.gather())
    assert finding.level is Level.OK


def test_ipvs_mode_loads_the_module_on_the_host(boot, tmp_path):
    boot(more=["IP_SET", "IP_VS", "IP_VS_RR", "DUMMY"])
    (finding,) = software_checks.check_kernel(plan(proxy_mode="ipvs"), kernel.gather())
    assert finding.fix == ("modprobe", "ip_vs")
    (tmp_path / "net").mkdir()
    (tmp_path / "net/ip_vs").touch()
    (finding,) = software_checks.check_kernel(plan(proxy_mode="ipvs"), kernel.gather())
    assert finding.level is Level.OK


@pytest.mark.parametrize(("version", "warns"), [("1.34", False), ("1.35", True), ("1.37", True)])
def test_ipvs_mode_warns_in_the_versions_that_deprecate_it(boot, capsys, version, warns):
    boot()
    assert chosen(proxy_mode="ipvs", kubernetes=version) == "ipvs"
    assert ("deprecated" in capsys.readouterr().err) == warns


def test_ipvs_mode_is_rejected_once_upstream_disables_or_removes_it():
    ipvs.validate("v1.40.0", {}, {"KubeProxyIPVS": True})
    with pytest.raises(ValueError, match="requires feature_gates"):
        ipvs.validate("v1.40.0", {}, {})
    with pytest.raises(ValueError, match="removed ipvs"):
        ipvs.validate("v1.43.0", {}, {"KubeProxyIPVS": True})
