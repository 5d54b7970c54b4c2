"""`kubectl --from` and `etcd check --read-objects`, on backups of real local API servers."""

import gzip
import json
import os
import select
import signal
import socket
import sys
from contextlib import contextmanager, suppress
from pathlib import Path

import pytest
import yaml

from labtool import paths
from labtool.clients.etcd.client import encode
from labtool.console import Console
from labtool.model.spec import versions
from labtool.operations.etcd.backup.reader import session
from labtool.provision.host import endpoint
from tests.helpers.e2e import backups, etcd_releases
from tests.helpers.e2e.controller import MACOS, controller_image
from tests.helpers.e2e.harness import CommandLine, until

pytestmark = [
    pytest.mark.e2e,
    pytest.mark.etcd,
    pytest.mark.feature("read-backup"),
    pytest.mark.side_queue,
]
# The name of the namespace and of the objects, and the Secret's value.
NAME = "confidential"
CORE = f"/api/v1/namespaces/{NAME}"
CRDS = "apiextensions.k8s.io/customresourcedefinitions"
SECRET = ("get", "secret", NAME, "-n", NAME, "-ojsonpath={.data.password}")
KEY = "--encryption-config=keys.yaml"


@pytest.fixture(scope="module")
def listener():
    """A port that the backup names as its webhooks, aggregated API and kubelet."""
    with socket.create_server(("127.0.0.1", 0)) as server:
        yield server


def connections(*servers):
    return select.select(servers, [], [], 0)[0]


def add_custom_resource(source, plural, kind, **spec):
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    spec |= {
        "group": "example.com",
        "scope": "Cluster",
        "names": {"plural": plural, "kind": kind},
        "versions": [
            {"name": v, "served": True, "storage": v == "v1", "schema": schema}
            for v in ("v1", "v2")
        ],
    }
    source.create(
        "/apis/apiextensions.k8s.io/v1/customresourcedefinitions",
        f"{plural}.example.com",
        spec=spec,
    )
    source.create(f"/apis/example.com/v1/{plural}", NAME, apiVersion="example.com/v1", kind=kind)


def add_objects(source):
    own_service = "/api/v1/namespaces/default/services/kubernetes"
    until(lambda: source.api.get(own_service).is_success, 30, "the API server has its Service")
    source.create("/api/v1/namespaces", NAME)
    source.create(f"{CORE}/secrets", NAME, stringData={"password": NAME})
    source.create(f"{CORE}/services", NAME, spec={"type": "NodePort", "ports": [{"port": 80}]})


def add_destinations(source, port):
    """Name the listener wherever a backup can, and stop the API server before it connects."""
    status = {
        "addresses": [{"type": "Hostname", "address": "localhost"}],
        "daemonEndpoints": {"kubeletEndpoint": {"Port": port}},
        "nodeInfo": {
            "containerRuntimeVersion": "containerd://2.1.0",
            "kubeletVersion": versions.DEFAULT,
        },
    }
    source.create("/api/v1/nodes", NAME, status=status)
    source.create(
        f"{CORE}/pods", NAME, spec={"nodeName": NAME, "containers": [{"name": "c", "image": "c"}]}
    )
    source.create(
        f"{CORE}/services", "api", spec={"type": "ExternalName", "externalName": "localhost"}
    )
    source.stop_api_server()

    def put(directory, group, kind, name, **fields):
        value = {"apiVersion": f"{group}/v1", "kind": kind, "metadata": {"name": name}, **fields}
        source.etcd.put(f"/custom/{directory}/{name}", json.dumps(value))

    client = {"clientConfig": {"url": f"https://127.0.0.1:{port}"}}
    rule = {field: ["*"] for field in ("apiGroups", "apiVersions", "operations", "resources")}
    hook = {
        "name": "a.example.com",
        "rules": [rule],
        "sideEffects": "None",
        "admissionReviewVersions": ["v1"],
        **client,
    }
    for kind in ("MutatingWebhookConfiguration", "ValidatingWebhookConfiguration"):
        put(f"{kind.lower()}s", "admissionregistration.k8s.io", kind, NAME, webhooks=[hook])
    group = "apiregistration.k8s.io"
    spec = {"group": "metrics.example.com", "version": "v1", "insecureSkipTLSVerify": True}
    spec |= {"groupPriorityMinimum": 1, "versionPriority": 1}
    spec["service"] = {"namespace": NAME, "name": "api", "port": port}
    status = {"conditions": [{"type": "Available", "status": "True"}]}
    put(
        f"{group}/apiservices",
        group,
        "APIService",
        "v1.metrics.example.com",
        spec=spec,
        status=status,
    )
    webhook = {"conversionReviewVersions": ["v1"], "webhookClientConfig": client["clientConfig"]}
    edit_crd(source, "widgets", "spec", conversion={"strategy": "Webhook", **webhook})


def edit_crd(source, plural, section, **fields):
    key = f"/custom/{CRDS}/{plural}.example.com"
    definition = json.loads(source.etcd.get(key))
    definition[section] |= fields
    source.etcd.put(key, json.dumps(definition))


@pytest.fixture(scope="module")
def directory(tmp_path_factory, listener, etcd_binaries):
    """A directory with backup.db and damaged.db, from a cluster with unusual settings."""
    directory = tmp_path_factory.mktemp("backups")
    backups.encryption_config(directory / "keys.yaml", "a")
    flags = (
        *("--encryption-provider-config=keys.yaml", "--etcd-prefix=/custom"),
        *("--service-cluster-ip-range=fd00:1::/108,172.21.0.0/16", "--advertise-address=::1"),
        *("--service-node-port-range=100-200", "--feature-gates=GenericWorkload=true"),
        "--runtime-config=api/all=true",
    )
    with backups.source(directory, *flags) as source:
        add_objects(source)
        add_custom_resource(source, "widgets", "Widget")
        add_custom_resource(source, "gadgets", "Gadget")
        source.create(
            f"/apis/scheduling.k8s.io/v1beta1/namespaces/{NAME}/podgroups",
            NAME,
            spec={"schedulingPolicy": {"basic": {}}},
        )
        source.create(f"{CORE}/events", NAME, involvedObject={"namespace": NAME})
        source.create(f"{CORE}/serviceaccounts", NAME)
        token = source.create(f"{CORE}/serviceaccounts/{NAME}/token", NAME)["status"]["token"]
        (directory / "token").write_text(token)
        source.create(
            "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings",
            NAME,
            roleRef={"kind": "ClusterRole", "name": "cluster-admin"},
            subjects=[{"kind": "Group", "name": f"system:{un}authenticated"} for un in ("", "un")],
        )
        add_destinations(source, listener.getsockname()[1])
        finalizer = "customresourcecleanup.apiextensions.k8s.io"
        edit_crd(
            source,
            "gadgets",
            "metadata",
            deletionTimestamp="2026-01-01T00:00:00Z",
            finalizers=[finalizer],
        )
        event = f"/custom/events/{NAME}/{NAME}"
        source.put(
            event, source.etcd.get(event), lease=source.etcd.call("lease/grant", {"TTL": 2})["ID"]
        )
        source.etcd.call(
            "maintenance/alarm", {"action": "ACTIVATE", "alarm": "NOSPACE", "memberID": 1}
        )
        source.etcd.compact(source.etcd.status().revision)  # commits the pending writes
        source.save(directory / "backup.db")
        source.etcd.disarm(*source.etcd.alarms())
        for resource in ("services/specs", "deployments", "podsecuritypolicy"):
            source.put(f"/custom/{resource}/{NAME}/{NAME}-2", b"k8s\0" + NAME.encode())
        source.put(f"/custom/secrets/{NAME}/{NAME}-2", b"k8s:enc:kms:v2:vault:" + NAME.encode())
        old = {"apiVersion": "example.com/v2", "kind": "Widget", "metadata": {"name": f"{NAME}-2"}}
        source.etcd.put(f"/custom/example.com/widgets/{NAME}-2", json.dumps(old))
        source.etcd.put(f"/calico/{NAME}", NAME)
        source.save(directory / "damaged.db")
    return directory


def command_line(home, directory, *program):
    return CommandLine(
        home, paths.cache_dir(), ("env", f"--chdir={directory}", sys.executable, *program)
    )


@pytest.fixture
def user(tmp_path, directory, listener):
    """A command line without Docker, which must leave no file and make no connection."""
    cli = command_line(tmp_path, directory, "-m", "labtool")
    proxy = f"http://127.0.0.1:{listener.getsockname()[1]}"
    cli.env |= {"TMPDIR": str(tmp_path), "DOCKER_HOST": f"unix://{tmp_path}/no-docker"}
    cli.env |= dict.fromkeys(("HTTPS_PROXY", "HTTP_PROXY", "ALL_PROXY"), proxy)
    before = (directory / "backup.db").read_bytes()
    yield cli
    assert not connections(listener)
    assert (directory / "backup.db").read_bytes() == before
    assert not copies(cli)


def copies(cli):
    return [*cli.home.glob("labtool-scratch-*"), *cli.home.glob("state/open-backups/*")]


def servers(cli):
    """Return the processes that run in a copy's directory."""
    processes = []
    for link in Path("/proc").glob("[0-9]*/cwd"):
        with suppress(OSError):
            if str(link.readlink()).startswith(f"{cli.home}/labtool-scratch-"):
                processes.append(link.parent)
    return processes


@contextmanager
def serving(cli, *options):
    log = cli.home / "log"
    job = cli.start("kubectl", "--from=backup.db", "--serve", *options, log=log)
    try:
        until(
            lambda: job.poll() is not None or [*cli.home.glob("state/open-backups/*/*.json")],
            120,
            "it serves",
        )
        assert job.poll() is None, log.read_text()
        yield job
    finally:
        job.terminate()
        job.wait(60)


def kubectl(cli, *args, code=0):
    return cli.run("kubectl", "--from", "backup.db", "--", "-n", NAME, *args, code=code)


def check(cli, file, *options, code):
    """Run the check, and return its messages by level."""
    report = cli.home / "report"
    result = cli.run(
        "etcd",
        "check",
        "--from",
        str(file),
        "--read-objects",
        f"--report={report}",
        *options,
        code=code,
    )
    for text in (result.out, result.err, *(path.read_text() for path in report.iterdir())):
        assert NAME not in text
        assert encode("a" * 32) not in text
    messages = {}
    for finding in json.loads((report / "check.json").read_text())["findings"]:
        messages[finding["level"]] = f"{messages.get(finding['level'], '')}{finding['what']}\n"
    return messages


def test_served_backup_is_complete_read_only_private_and_isolated(user, directory):
    with serving(user, KEY):
        result = kubectl(user, *SECRET)
        assert result.out == encode(NAME)
        assert f"the backup is from {versions.series(versions.DEFAULT)}" in result.err
        for write in (("delete", "secret", NAME), ("create", "namespace", "new")):
            assert 'User "read-only-backup" cannot' in kubectl(user, *write, code=1).err
        assert "no-network-access" in kubectl(user, "get", "widgets.v2.example.com", code=1).err
        kubectl(user, "logs", NAME, code=1)
        kubectl(user, "exec", NAME, "--", "true", code=1)
        kubectl(user, "get", f"--raw=/api/v1/nodes/{NAME}/proxy/pods", code=1)
        kubectl(user, "get", "--raw=/apis/metrics.example.com/v1", code=1)
        assert "componentstatuses" not in kubectl(user, "get", "--raw=/api/v1").out
        (kubeconfig,) = user.home.glob("state/open-backups/*/kubeconfig")
        url = yaml.safe_load(kubeconfig.read_text())["clusters"][0]["cluster"]["server"]
        for token in ("", backups.TOKEN, (directory / "token").read_text()):
            with backups.api_client(url, token) as client:
                assert client.get(f"{CORE}/secrets").status_code == 401
        assert {copy.stat().st_mode & 0o777 for copy in copies(user)} == {0o700}
        # By now, the Event's lease would have expired, and the terminating CRD would be gone.
        listed = kubectl(
            user, "get", "events,gadgets,podgroups,widgets.v1.example.com", "-A", "-ojson"
        )
        assert [item["kind"] for item in listed.data["items"]] == [
            "Event",
            "Gadget",
            "PodGroup",
            "Widget",
        ]


@pytest.mark.parametrize("name", ["SIGINT", "SIGTERM", "SIGHUP", "SIGKILL"])
def test_signal_removes_the_copy_and_stops_the_servers(user, name):
    job = user.start("kubectl", "--from=backup.db", "--", "get", "ns", "-w", log=user.home / "log")
    until(lambda: len(servers(user)) == 2, 120, "etcd and the API server run")
    os.kill(job.pid, signal.Signals[name])
    job.wait(60)
    until(lambda: not copies(user) and not servers(user), 10, "nothing is left")


def test_first_command_finds_a_custom_resource_in_a_compressed_database(user, directory, tmp_path):
    file = tmp_path / "db.gz"
    file.write_bytes(gzip.compress((directory / "backup.db").read_bytes()[:-32], 1))
    result = user.run("kubectl", f"--from={file}", "--", "get", "gadgets", "-oname")
    assert result.out == f"gadget.example.com/{NAME}\n"
    assert "it has no checksum" in result.err
    assert "the aescbc key key1 was not supplied; pass --encryption-config" in result.err


def test_backup_with_a_wrong_checksum_is_rejected(user, directory, tmp_path):
    file = tmp_path / "changed.db"
    file.write_bytes((directory / "backup.db").read_bytes().replace(b"localhost", b"LOCALHOST"))
    assert (
        "does not match its checksum"
        in user.run("kubectl", f"--from={file}", "version", code=1).err
    )


def test_server_completes_its_start_without_a_damaged_service(directory):
    with session.opened(session.Request(directory / "damaged.db"), Console()) as backup:
        assert "services: 1 object omitted" in "\n".join(backup.gaps())
        # A start hook that does not finish makes the server exit later.
        until(lambda: backup.server.client.get("/livez").is_success, 20, "all hooks have finished")


def test_check_passes_only_with_the_right_key(user, tmp_path):
    messages = check(user, "backup.db", KEY, code=0)
    assert messages["skipped"].splitlines() == [
        "the conversion webhook of widgets.example.com",
        "the aggregated API metrics.example.com, which has its own server",
    ]
    assert (
        check(user, "backup.db", code=1)["failed"]
        == "cannot read 1 of 1 secrets, because the aescbc key key1 was not supplied\n"
    )
    wrong = backups.encryption_config(tmp_path / "wrong.yaml", "b")
    assert (
        "key1 is wrong"
        in check(user, "backup.db", f"--encryption-config={wrong}", code=1)["failed"]
    )


def test_check_separates_damage_from_what_it_cannot_test(user, tmp_path):
    with socket.create_server(f"\0kms-{os.getpid()}", family=socket.AF_UNIX) as plugin:
        kms = {"apiVersion": "v2", "name": "vault", "endpoint": f"unix:///@kms-{os.getpid()}"}
        config = backups.encryption_config(tmp_path / "kms.yaml", "a", more=[{"kms": kms}])
        messages = check(user, "damaged.db", f"--encryption-config={config}", code=1)
        assert not connections(plugin)
    assert messages["failed"] == (
        "cannot read 1 of 1 deployments.apps, 1 of 4 services, "
        "because the API server cannot decode the data\n"
    )
    for expected in (
        "1 of 2 secrets, because only the KMS provider vault",
        "1 of 2 widgets.example.com, because the stored version needs a conversion webhook",
        "1 of 1 podsecuritypolicy, because neither",
        "not objects of this cluster (1)",
    ):
        assert expected in messages["skipped"]


@pytest.mark.parametrize("version", etcd_releases.NEWEST_IS_ROUTINE)
def test_check_reads_a_database_with_authentication_and_every_type_encrypted(
    user, tmp_path, version
):
    config = backups.encryption_config(tmp_path / "all.yaml", "a", ["*.*"], "aesgcm")
    etcd = etcd_releases.binary(version)
    with backups.source(tmp_path, f"--encryption-provider-config={config}", etcd=etcd) as source:
        add_objects(source)
        source.stop_api_server()
        source.etcd.call("auth/user/add", {"name": "root", "password": NAME})
        source.etcd.call("auth/user/grant", {"user": "root", "role": "root"})
        source.etcd.call("auth/enable")
    file = tmp_path / "data/member/snap/db"
    assert {*check(user, file, f"--encryption-config={config}", code=0)} == {"ok", "warning"}
    assert "2 of 2 services" in check(user, file, code=1)["failed"]


@pytest.mark.feature("macos")
def test_mac_reads_a_backup_in_the_controller_container(directory, listener, tmp_path):
    controller_image()
    program = f"{MACOS}from labtool.cli import main; main()"
    mac = command_line(tmp_path, directory, "-c", program)
    mac.env |= {"HOME": str(tmp_path), "DOCKER_HOST": endpoint.url()}
    with serving(mac, KEY) as job:
        assert kubectl(mac, *SECRET).out == encode(NAME)
        kubectl(mac, "get", "widgets.v2.example.com", code=1)
        job.kill()
    until(lambda: not copies(mac), 30, "the container stops serving")
    # With a cluster, the command runs on the Mac, and only reads the backup in the container.
    with socket.socket() as stopped_etcd:
        stopped_etcd.bind(("127.0.0.1", 0))
        endpoints = f"--endpoints=http://127.0.0.1:{stopped_etcd.getsockname()[1]}"
        assert {*check(mac, "backup.db", KEY, endpoints, "--only=B1", code=4)} == {"ok", "skipped"}
    assert not connections(listener)
