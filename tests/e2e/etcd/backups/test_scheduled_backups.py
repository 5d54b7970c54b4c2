"""`etcd backup` and the rebuild from it, on a kubeadm cluster that is reached only over SSH."""

import os
import shlex
import shutil
import uuid
from pathlib import Path

import pytest

from tests.helpers.e2e import debian_programs, runbooks
from tests.helpers.e2e.accidents import Operator
from tests.helpers.e2e.harness import ETCDCTL, docker_cli, execute, until
from tests.helpers.e2e.inventories import ERASE, SECRET, node_files

pytestmark = [pytest.mark.e2e, pytest.mark.etcd, pytest.mark.feature("scheduled-backup")]

MASTERS = ("m1", "m2", "m3")
# The configuration is outside /etc/kubernetes, and has another path in the pod.
ENCRYPT = rf"""
install -D -m 600 /dev/stdin /srv/keys/encryption.yaml <<END
apiVersion: apiserver.config.k8s.io/v1
kind: EncryptionConfiguration
resources:
- resources: [secrets]
  providers: [aescbc: {{keys: [{{name: first, secret: {SECRET}}}]}}, identity: {{}}]
END
install /usr/local/bin/crictl /srv/keys/kms-plugin
sed -i -e 's|^    - kube-apiserver$|&\n    - --encryption-provider-config=/keys/encryption.yaml|' \
  -e 's|^    volumeMounts:|&\n    - {{name: keys, mountPath: /keys}}|' \
  -e 's|^  volumes:|&\n  - {{name: keys, hostPath: {{path: /srv/keys, type: Directory}}}}|' \
  /etc/kubernetes/manifests/kube-apiserver.yaml
"""
READ_SECRET = "get", "secret", "earlier", "--template={{.data.a | base64decode}}"


class Site:
    """A cluster with an encrypted Secret, and its operator's computer."""

    def __init__(self, lab, directory):
        self.lab, self.directory = lab, directory
        self.operator = Operator(lab, directory, over_ssh=True)
        for program in ("age", "age-keygen"):
            shutil.copy(debian_programs.binary("age", directory, program), directory)
        self.paste("age-keygen -o key.txt; age-keygen -o other.txt")
        self.public_key = self.paste("age-keygen -y key.txt").out.strip()
        for node in MASTERS:
            docker_cli("cp", str(directory / "age"), f"{lab.machine(node)}:/usr/local/bin/age")
            lab.script(node, ENCRYPT)
        for node in MASTERS:
            until(lambda n=node: self.encrypts(n), 240, f"the API server on {node} restarts")
        self.wait_until_healthy()
        lab.kubectl("create", "secret", "generic", "earlier", "--from-literal=a=private-value")

    def encrypts(self, node):
        return not self.lab.on(node, "pgrep", "-f", "^kube-api.*encryption-prov", code=None).code

    def paste(self, script, code=0):
        return self.operator.paste(script, code=code)

    def wait_until_healthy(self):
        self.operator.wait_until_healthy(420)

    def back_up(self, path, *options, code=0):
        result = self.operator.run("etcd backup", path, "--json", *options, timeout=900)
        assert result.code == code, result
        return result.data

    def encrypted(self, path, *options, code=0):
        return self.back_up(path, f"--encrypt-to={self.public_key}", *options, code=code)

    def files(self, path):
        return {str(file.relative_to(self.directory)) for file in self.directory.glob(f"{path}/e*")}

    def erase(self, nodes):
        for node in nodes:
            self.lab.script(node, ERASE)
        docker_cli("restart", *map(self.lab.machine, nodes))
        ready = "sh", "-c", "crictl info && systemctl is-active ssh.socket"
        for node in nodes:
            until(lambda n=node: not self.lab.on(n, *ready, code=None).code, 120, f"{node} boots")

    def recover(self, backup, summary):
        result = self.operator.run("etcd recover", f"--from={backup}", "--identity=key.txt")
        assert result.code == 0, result
        assert summary in result.out.splitlines()[2], result.out.partition("## Stage")[0]
        assert SECRET not in result.out
        return result.out

    def paste_stages(self, runbook, **options):
        for stage in runbooks.stages(runbook, **options):
            for _ in range(2):
                assert self.paste(stage.commands).out.endswith(f"stage {stage.stage} is done\n")


@pytest.fixture(scope="module")
def site(labs, tmp_path_factory):
    lab = labs.create("3-master-1-worker", "backups", "--stock", timeout=1800)
    yield Site(lab, tmp_path_factory.mktemp("operator"))
    lab.delete()


def test_backup_only_reads_and_failed_runs_keep_the_good_ones(site):
    before = node_files(site.lab)
    options = "--keep=2", "--metrics-file=backup.prom"
    first, second, third = (site.back_up("plain", *options) for _ in range(3))
    assert node_files(site.lab) == before
    assert third["removed"] == [Path(first["file"]).name]
    kept = site.files("plain")
    assert kept == {second["file"], third["file"]}
    assert (site.directory / third["file"]).stat().st_mode & 0o777 == 0o600
    assert {c["name"] for c in third["certificates"]} >= {"ca", "apiserver", "etcd-peer"}
    assert 'verdict="healthy"} 1' in (site.directory / "backup.prom").read_text()

    command = "labtool etcd backup plain -i hosts.ini --keep=1 --metrics-file=backup.prom"
    cutting = site.directory / "cutting/ssh"
    cutting.parent.mkdir()
    ssh = shlex.quote(str(site.directory / "ssh"))
    cutting.write_text(f'#!/bin/bash\n{ssh} "$@" | head -c 700000\nexit ${{PIPESTATUS[0]}}\n')
    cutting.chmod(0o700)
    assert "the download from m" in site.paste(f"PATH=$PWD/cutting:$PATH {command}", code=1).err
    assert 'verdict="failed"} 1' in (site.directory / "backup.prom").read_text()
    assert site.files("plain") == kept

    full = f"mount -t tmpfs -o size=64k tmpfs plain && {command}; ls -A plain"
    result = site.paste(f"unshare -m{'r' if os.getuid() else ''} sh -c {shlex.quote(full)}")
    assert "no space left" in result.err
    assert set(result.out.split()) <= {".lock"}
    assert "revision" in site.operator.run("etcd snapshot", "single.db").out


def test_encrypted_backup_opens_only_with_its_key(site):
    good = site.encrypted("sealed", "--keep=1")
    backup = good["file"]
    assert good["nodes"] == list(MASTERS)
    content = (site.directory / backup).read_bytes()
    assert not [text for text in (b"/registry/", b"PRIVATE", b"kube-api") if text in content]
    kubectl = f"labtool kubectl --from {backup} --identity {{}} -- {shlex.join(READ_SECRET[:3])}"
    template = shlex.quote(READ_SECRET[3])
    assert site.paste(f"{kubectl.format('key.txt')} {template}").out == "private-value"
    assert "cannot decrypt" in site.paste(kubectl.format("other.txt"), code=2).err
    site.paste(f"labtool etcd check --from {backup} --identity key.txt --read-objects")
    listing = site.paste(f"tar -xOf {backup} node-m2.tar.age | age -d -i key.txt | tar -t").out
    assert {"etc/kubernetes/pki/sa.key", "srv/keys/encryption.yaml"} <= set(listing.split())
    assert not [path for path in listing.split() if "/member" in path or "ssl/certs/." in path]

    site.lab.script("m3", "mv /usr/local/bin/age /root")
    partial = site.encrypted("sealed", "--keep=1", code=4)
    site.lab.script("m3", "mv /root/age /usr/local/bin")
    assert "install the package age on m3" in partial["gaps"][0]
    assert site.files("sealed") == {backup, partial["file"]}


@pytest.mark.heavy
def test_backup_alone_rebuilds_every_control_plane_node(site):
    lab, backup = site.lab, site.encrypted("disaster")["file"]
    worker = "sha256sum /var/lib/kubelet/pki/kubelet-client-current.pem; pidof kubelet"
    before = lab.script("w1", worker)
    site.erase(MASTERS)
    assert "pass an encrypted backup" in site.operator.run("etcd recover").err

    abandoned = site.recover(backup, "gives m1, m2 and m3 the keys")
    site.paste_stages(abandoned.partition("## Stage 4")[0])
    lab.script("m1", "touch /etc/kubernetes/kubelet.conf")
    assert "is not blank" in site.paste(runbooks.stages(abandoned)[-1].commands, code=1).err
    lab.script("m1", "rm /etc/kubernetes/kubelet.conf")
    site.paste_stages(abandoned)
    lab.script("m1", "test -e /srv/keys/encryption.yaml")
    for node in MASTERS:
        lab.script(node, "cd /var/lib/labtool-recovery-*/$(uname -n); touch turned-back")
    site.paste_stages(abandoned, way_back=True)
    assert not lab.script("m1", "find /etc/kubernetes /srv/keys -type f")

    site.paste_stages(site.recover(backup, "gives m1, m2 and m3 the keys"))
    site.paste_stages(site.recover(backup, "rebuilds etcd from"))
    site.wait_until_healthy()
    assert lab.kubectl(*READ_SECRET).out == "private-value"
    assert "k8s:enc:aescbc" in lab.etcdctl("m2", "get", "/registry/secrets/default/earlier").out
    assert lab.script("w1", worker) == before
    lab.run_pod("afterwards")
    lab.script("m1", "/srv/keys/kms-plugin --version")
    lab.script("m1", "test -L /var/lib/kubelet/pki/kubelet-client-current.pem")


@pytest.mark.heavy
def test_blank_host_replaces_one_node_and_later_writes_stay(site):
    lab, backup = site.lab, site.encrypted("one-node")["file"]
    lab.kubectl("create", "configmap", "later")
    lab.script("m3", ": >/etc/kubernetes/pki/sa.key")
    assert "sa.key is missing" in site.encrypted("one-node", "--keep=1", code=4)["gaps"][0]
    site.erase(["m3"])
    degraded = site.encrypted("one-node", "--keep=1", code=1)
    assert "etcd does not serve on m3" in degraded["faults"][0]
    assert "it lacks the files of m3" in degraded["gaps"][0]
    assert backup in site.files("one-node")

    lab.script("m1", "cp /srv/keys/encryption.yaml /root; echo '#' >>/srv/keys/encryption.yaml")
    result = site.operator.run("etcd recover", f"--from={backup}", "--identity=key.txt")
    assert "m1 has other CAs or keys" in result.err
    lab.script("m1", "cp -p /root/encryption.yaml /srv/keys; touch -d yesterday /srv/keys/*")

    site.paste_stages(site.recover(backup, "gives m3 the keys"))
    site.paste_stages(site.recover(backup, "replace the member on m3"))
    site.wait_until_healthy()
    lab.kubectl("get", "configmap", "later")
    assert lab.voters("m3") == set(MASTERS)


def test_inventory_without_a_member_gives_no_good_backup(site):
    site.paste("grep -v ^m2 hosts.ini >fewer.ini")
    command = f"labtool etcd backup fewer -i fewer.ini --encrypt-to {site.public_key}"
    report = site.paste(command, code=4).out
    assert "lacks some of the 3 etcd members" in report
    assert "lacks some of the 3 API servers" in report


def test_backup_of_new_data_removes_no_earlier_one(site):
    earlier, key = site.back_up("replaced")["file"], "/registry/namespaces/kube-system"
    etcdctl = " ".join(ETCDCTL)
    site.lab.script("m1", f"{etcdctl} get {key} --print-value-only | head -c -1 >/root/namespace")
    uid = site.lab.kubectl("get", "namespace", "kube-system", "-ojsonpath={.metadata.uid}").out
    site.lab.script("m1", f"sed s/{uid}/{uuid.uuid4()}/ /root/namespace | {etcdctl} put {key}")
    try:
        assert site.back_up("replaced", "--keep=1")["removed"] == []
    finally:
        site.lab.script("m1", f"{etcdctl} put {key} </root/namespace")
    assert earlier in site.files("replaced")


def test_timer_runs_the_service_as_an_unprivileged_user(site):
    examples = Path(__file__).parents[4] / "docs/etcd/examples"
    for unit in examples.glob("labtool-backup.*"):
        docker_cli("cp", str(unit), f"{site.lab.machine('w1')}:/etc/systemd/system/")
    # This stand-in only shows the arguments. The other tests run the command.
    output = site.lab.script(
        "w1",
        f"""
        printf '#!/bin/sh\\necho $USER "$@" >$STATE_DIRECTORY/ran\\n' >/usr/local/bin/labtool
        chmod 755 /usr/local/bin/labtool
        mkdir -p /etc/labtool; echo PUBLIC_KEY={site.public_key} >/etc/labtool/backup.env
        systemd-analyze verify /etc/systemd/system/labtool-backup.*
        systemctl daemon-reload; systemctl start labtool-backup.timer labtool-backup.service
        systemctl is-active --quiet labtool-backup.timer
        cat /var/lib/labtool-backup/ran
        """,
    )
    user, *arguments = output.split()
    assert user == "backup"
    local = [a.replace("/etc/labtool/", "").replace("/var/lib/", "./") for a in arguments]
    execute("mkdir", "-p", str(site.directory / "prometheus/node-exporter"))
    site.paste(shlex.join(["labtool", *local]))
    assert len(site.files("labtool-backup/backups")) == 1
