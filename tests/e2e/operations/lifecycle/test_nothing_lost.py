"""Commands keep the settings and data that the user did not name."""

import pytest

from tests.helpers.e2e.harness import until

pytestmark = [pytest.mark.e2e, pytest.mark.settings, pytest.mark.feature("changed-settings")]


@pytest.fixture(scope="module")
def lab(labs):
    settings = ("extra_args.apiserver.event-ttl=2h", "ports=0:30080", "pki.extra_sans=kept.test")
    created = labs.create("1-node", "kept", *(f"--set={setting}" for setting in settings))
    yield created
    created.delete()


def create(lab, *options):
    """Run `create` without the options that created the lab."""
    return lab.cli.run("create", "--name", lab.name, *options).err


def api_server_flags(lab):
    return lab.script("m1", "tr '\\0' ' ' </proc/$(pidof kube-apiserver)/cmdline").split()


def test_create_keeps_each_setting_until_it_is_unset(lab):
    spec, containers = lab.topology["spec"], lab.machines()
    assert ", 0 changed" in create(lab)
    assert (lab.topology["spec"], lab.machines()) == (spec, containers)
    create(lab, "--set=extra_args.apiserver.v=1")
    assert {"--event-ttl=2h", "--v=1"} <= {*api_server_flags(lab)}
    lab.script("m1", "echo mine >/tmp/file")
    create(lab, "--unset=extra_args.apiserver.event-ttl", "--unset=ports")
    assert {"--event-ttl=2h", "--v=1"} & {*api_server_flags(lab)} == {"--v=1"}
    assert lab.topology["spec"]["ports"] == []
    assert "kept.test" in lab.script("m1", "openssl x509 -text </etc/kubernetes/pki/apiserver.crt")
    # Removing the port has replaced the container.
    assert lab.machines() != containers
    assert lab.script("m1", "cat /tmp/file") == "mine\n"


def test_restart_keeps_the_files_in_tmp_but_not_deleted_ones(lab):
    lab.script("m1", "rm -f /tmp/file; mkdir -m 750 '/tmp/a b'; echo mine >'/tmp/a b/.c'")
    lab.run("restart")
    assert lab.script("m1", "cd '/tmp/a b'; stat -c %a .; cat .c") == "750\nmine\n"
    assert lab.script("m1", "find /etc/systemd /var/lib -maxdepth 3 -name 'labtool-tmp*'") == ""
    lab.run("diff")
    lab.script("m1", "rm -r '/tmp/a b'")
    lab.run("restart")
    assert "a b" not in lab.script("m1", "ls /tmp")


def test_data_that_a_restore_replaced_can_be_restored_again_and_deleted(lab, tmp_path):
    def etcd(verb, *args, **options):
        return lab.cli.run("etcd", verb, lab.name, *args, **options)

    snapshot, copy = str(tmp_path / "old.db"), str(tmp_path / "newer.db")
    etcd("snapshot", snapshot)
    lab.kubectl("create", "configmap", "newer")
    assert "although m1 has newer data" in etcd("restore", snapshot, code=2).err
    etcd("restore", snapshot, "--yes")
    lab.kubectl("get", "configmap", "newer", code=1)
    (old,) = etcd("old-data", "--json").data
    assert ", 0 changed" in create(lab)
    lab.run("status")
    lab.cli.run("cp", lab.name, f"m1:{old['path']}/snap/db", copy)
    etcd("restore", copy, "--yes")
    lab.kubectl("get", "configmap", "newer")
    assert len(etcd("old-data", "--delete", "--yes", "--json").data) == 2
    assert lab.script("m1", "ls /var/lib/etcd") == "member\n"


def test_save_outlives_its_lab_and_does_not_hinder_the_next_one(lab):
    lab.kubectl("create", "configmap", "first-lab")
    lab.run("save", "healthy")
    assert "Kept the saves and snapshots" in lab.run("delete", "--yes").err
    lab.create()
    assert "is now named healthy-1" in lab.run("save", "healthy").err
    lab.run("load", "healthy-1", "--quick", "--yes")
    until(lambda: not lab.kubectl("get", "configmap", "first-lab", code=None).code, 30, "the data")
    lab.run("delete", "--delete-saves", "--yes")
    assert lab.cli.run("saves", "list", lab.name, "--json").data == []
