"""Tests that a trainer's passwords reach the students' nodes only on request."""

import pytest

from labtool.training.classroom import record

SETTINGS = ["registries.registry.test.credentials", "proxy.credentials"]


@pytest.fixture
def create(run, tmp_path):
    (login := tmp_path / "login.yaml").touch(0o600)
    login.write_text("{username: trainer, password: hunter2}")

    def create(setting, *options, code=0):
        settings = "--set=proxy.https=http://proxy.test:3128", f"--set={setting}={login}"
        return run("create", "k8s", "1-node", "--students", 2, *settings, *options, code=code)

    return create


@pytest.mark.parametrize("setting", SETTINGS)
def test_class_rejects_credentials_even_with_yes(create, host, setting):
    error = create(setting, "--yes", code=2).err
    assert setting in error
    assert "--share-credentials" in error
    assert not host.created
    assert not record.directory("k8s").exists()


@pytest.mark.parametrize("setting", SETTINGS)
def test_shared_credentials_stay_shared_when_the_class_is_resumed(create, run, host, setting):
    create(setting, "--share-credentials")
    run("create", "k8s", "--students", 3)
    assert host.created == ["k8s-1", "k8s-2", "k8s-3"]


@pytest.mark.parametrize("setting", SETTINGS)
def test_credentials_are_never_copied_to_hosts(create, tmp_path, setting):
    (inventory := tmp_path / "hosts.ini").write_text("")
    error = create(setting, "--share-credentials", "--hosts", inventory, code=2).err
    assert f"remove {setting}" in error


def test_login_of_a_download_mirror_is_never_copied_to_hosts(run, tmp_path):
    (inventory := tmp_path / "hosts.ini").write_text("")
    (file := tmp_path / "lab.yaml").write_text("downloads: {mirrors: ['https://a:b@files.test']}")
    error = run("create", "k8s", "--students", 2, "-f", file, "--hosts", inventory, code=2).err
    assert "login in downloads.mirrors" in error
