"""The wrapper on container nodes passes its flag only to commands that accept it."""

import subprocess

import pytest

from tests.helpers.checkout import ROOT

WRAPPER = ROOT / "tests/golden/3-master/m1/usr/local/sbin/kubeadm"
FLAG = "--ignore-preflight-errors=SystemVerification"


def run(command, kubeadm="echo"):
    script = "kubectl() { :; }\n" + WRAPPER.read_text().replace("/usr/local/bin/kubeadm", kubeadm)
    argv = ["bash", "-c", script, "kubeadm", *command.split()]
    return subprocess.run(argv, capture_output=True, text=True, check=False)


@pytest.mark.parametrize(
    "command",
    [
        "init",
        "--v=5 init --config config",
        "init --ignore-preflight-errors=NumCPU",
        "init phase preflight",
        "join lb1:6443 --control-plane",
        "upgrade plan",
        "upgrade apply v1.37.3",
        "upgrade node",
    ],
)
def test_kubeadm_wrapper_adds_its_flag_to_commands_with_preflight_checks(command):
    assert run(command).stdout == f"{command} {FLAG}\n"


@pytest.mark.parametrize(
    "command",
    [
        "version",
        "init phase upload-certs --upload-certs",
        "init --ignore-preflight-errors=all",
        "join --ignore-preflight-errors All",
        "token create --description join --print-join-command",
        "config print init-defaults",
        "upgrade diff",
        "__complete init --",
    ],
)
def test_kubeadm_wrapper_passes_other_commands_unchanged(command):
    assert run(command).stdout == f"{command}\n"


@pytest.mark.parametrize("command", ["init", "join"])
def test_kubeadm_wrapper_returns_kubeadms_exit_code(command):
    assert run(command).returncode == 0
    assert run(command, kubeadm="false").returncode == 1
