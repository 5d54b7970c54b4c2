"""A new Calico lab gets upstream's CRDs if they can be downloaded, and minimal ones otherwise."""

from __future__ import annotations

from dataclasses import replace

import pytest

from labtool.console import Console
from labtool.model import render
from labtool.model.plan.cni.calico import CALICO
from labtool.model.spec.versions import RELEASES
from labtool.provision.ansible import inventory
from labtool.provision.artifacts.cache import store
from labtool.provision.artifacts.cni import cni_crds
from labtool.provision.host.host_facts import free_port
from tests.fakes.loopback import Upstream, digest, only_mirror
from tests.helpers.plans import plan

CRDS = b"kind: CustomResourceDefinition\ndescription: '{{ not a template }}'\n"
MINIMAL = b"x-kubernetes-preserve-unknown-fields"


@pytest.fixture
def upstream(monkeypatch):
    server = Upstream()
    server.files[CALICO.crds.address] = CRDS
    with only_mirror(server, monkeypatch):
        yield server


def rendered(state, overrides=""):
    lab = inventory.lab_variable(plan("1-node", cni="calico"), state)
    context = {"lab": lab, "node": lab["masters"][0], "cni_calico_vni": 4096}
    files = render.render_tree("cni_calico", context, overrides=overrides)
    (content,) = (file.content for file in files if "crds" in file.path)
    return content


def new_lab(state):
    cni = replace(CALICO, crds=replace(CALICO.crds, sha256=digest(CRDS)))
    cni_crds.install(cni, state / render.STATE_TEMPLATES, Console())
    return rendered(state)


def test_calico_crd_version_matches_image_version():
    assert all(f"/{release.calico}/" in CALICO.crds.address for release in RELEASES.values())


def test_calico_crds_are_downloaded_once_and_stored_with_the_lab(upstream, tmp_path):
    assert new_lab(tmp_path / "first") == CRDS
    upstream.requests.clear()
    assert new_lab(tmp_path / "second") == CRDS
    assert not upstream.requests
    assert MINIMAL in rendered(tmp_path / "older")
    store.discard(store.parts_dir())
    assert rendered(tmp_path / "first") == CRDS


def test_template_override_takes_precedence_over_downloaded_crds(upstream, tmp_path):
    new_lab(tmp_path)
    override = tmp_path / "mine/cni_calico/etc/kubernetes/addons/calico-crds.yaml.j2"
    override.parent.mkdir(parents=True)
    override.write_text("mine")
    assert rendered(tmp_path, str(tmp_path / "mine")) == b"mine"


@pytest.mark.parametrize("fault", ["missing", "altered", "unreachable"])
def test_failed_crd_download_warns_and_uses_minimal_schemas(
    upstream, tmp_path, monkeypatch, capsys, fault
):
    if fault == "unreachable":
        monkeypatch.setenv("LABTOOL_MIRRORS", f"http://127.0.0.1:{free_port()}")
    else:
        upstream.files = {CALICO.crds.address: CRDS + b"x"} if fault == "altered" else {}
    assert MINIMAL in new_lab(tmp_path)
    assert "failed to download the calico CRDs" in capsys.readouterr().err


def test_source_build_does_not_download_crds(upstream, tmp_path, monkeypatch):
    monkeypatch.setenv("LABTOOL_SOURCE", "build")
    assert MINIMAL in new_lab(tmp_path)
    assert not upstream.requests
