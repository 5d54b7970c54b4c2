"""Tests which host receives which registry login."""

import base64
import json
import tomllib

import pytest

from labtool.errors import SpecError
from labtool.model import render
from labtool.model.plan.planning import with_addons
from labtool.model.spec import lab_yaml, settings
from labtool.node_scripts import files
from labtool.node_scripts.config_redaction import redact_file
from labtool.provision.ansible import inventory
from tests.helpers.plans import plan

KUBELET = "kubelet", "/var/lib/kubelet/config.json"
CRI_O = "cri_o", "/etc/crio/config.json"
CONTAINERD = "containerd", "/etc/containerd/conf.d/credentials.toml"


@pytest.fixture
def login(tmp_path):
    def write(name):
        (tmp_path / name).touch(0o600)
        (tmp_path / name).write_text(f"{{username: {name}, password: hunter2}}")
        return {"credentials": str(tmp_path / name)}

    return write


@pytest.fixture
def rendered(tmp_path, login):
    registries = {
        "docker.io": {"mirrors": ["http://open.test", "https://own.test/v2/hub"], **login("hub")},
        "own.test": login("own"),
        "plain.test": login("plain"),
    }
    lab = inventory.lab_variable(plan("1-node", registries=registries), tmp_path)
    secrets = {"registries": settings.registry_secrets(lab["spec"]["registries"])}
    return lambda role, path: render.render_file(role, path, {"lab": lab, "secrets": secrets})


def users(entries):
    return {host: base64.b64decode(e["auth"]).decode().split(":")[0] for host, e in entries.items()}


def test_kubelet_has_no_login_that_containerd_would_offer_to_a_mirror(rendered):
    logins = json.loads(rendered(*KUBELET))["auths"]
    assert users(logins) == {"own.test": "own", "plain.test": "plain"}


def test_cri_o_has_each_login_only_for_its_own_host(rendered):
    assert users(json.loads(rendered(*CRI_O))["auths"]) == {"docker.io": "hub", "own.test": "own"}


def test_containerd_has_each_login_only_for_its_own_host(rendered):
    images = tomllib.loads(rendered(*CONTAINERD))["plugins"]["io.containerd.cri.v1.images"]
    logins = {host: entry["auth"] for host, entry in images["registry"]["configs"].items()}
    assert users(logins) == {"registry-1.docker.io": "hub", "own.test": "own"}


@pytest.mark.parametrize("file", [KUBELET, CRI_O, CONTAINERD])
def test_logins_do_not_leave_a_node_in_a_diagnosis(rendered, file):
    encoded = base64.b64encode(b"own:hunter2").decode()
    assert encoded in rendered(*file)
    assert encoded not in redact_file(file[1], rendered(*file))


def test_diagnosis_does_not_take_containerds_logins_for_an_added_drop_in(rendered, tmp_path):
    logins, own = tmp_path / CONTAINERD[1].rpartition("/")[2], tmp_path / "own.toml"
    logins.write_text(rendered(*CONTAINERD))
    own.write_text("version = 3")
    assert list(files._read_files([logins, own])) == [str(own)]


def test_login_for_a_plain_http_mirror_requires_plain_http(login):
    def build(**mirror):
        registries = {"docker.io": {"mirrors": ["http://own.test"]}, "own.test": mirror}
        return lab_yaml.build({"registries": registries}, "lab.yaml")

    with pytest.raises(SpecError, match=r"credentials of own\.test unencrypted"):
        build(**login("own"))
    assert build(**login("own"), plain_http=True).registries["own.test"].credentials


@pytest.mark.parametrize("has_login", [True, False])
def test_mirror_changes_containerds_configuration_only_with_a_login(tmp_path, login, has_login):
    """A change restarts containerd, and the registry add-on and preloaded images are mirrors."""
    entry = {"mirrors": ["https://own.test"], **(login("hub") if has_login else {})}
    topology = plan("1-node", registries={"docker.io": entry}, images=["a.test/app:1"])
    topology = with_addons(topology, ["registry"])
    context = {
        "lab": inventory.lab_variable(topology, tmp_path),
        "containerd_restrict_oom_score_adj": True,
    }
    config = tomllib.loads(render.render_file("containerd", "/etc/containerd/config.toml", context))
    assert config.get("imports") == (["/etc/containerd/conf.d/*.toml"] if has_login else None)
