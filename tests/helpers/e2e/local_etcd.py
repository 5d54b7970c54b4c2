"""Writes data to local etcd members, and inspects them."""

from __future__ import annotations

import base64
import subprocess
import sys

from labtool.clients.etcd.cluster_status import inspect_cluster
from labtool.etcd.health import node_facts
from labtool.etcd.health.evidence import Evidence
from labtool.etcd.health.node_facts import NodeFacts
from labtool.process import ExecResult


def node_evidence(cluster, proc):
    """Inspect the member's process as on a node, with a /proc that hides all other processes."""
    pid = cluster.members[0].process.pid
    proc.mkdir()
    (proc / str(pid)).symlink_to(f"/proc/{pid}")

    def python(source):
        source = source.replace('os.listdir("/proc")', f'os.listdir("{proc}")')
        output = subprocess.check_output([sys.executable, "-ISB"], input=source, text=True)
        return ExecResult(0, output)

    node = node_facts.collect(python, NodeFacts("n1"), v2=True)
    return Evidence(inspect_cluster(cluster.target), machines=(node,))


MARKER = "planted-marker"


def plant(cluster):
    """Write about 2 MB of keys and values that contain the marker. One has a lease that expires."""
    with cluster.target.client(cluster.members[0].client_url) as client:
        for number in range(20):
            client.put(f"/registry/secrets/{MARKER}-{number}", MARKER * 7000)
        lease = client.call("lease/grant", {"TTL": 5})["ID"]
        client.call("kv/put", {"key": base64.b64encode(MARKER.encode()).decode(), "lease": lease})


def save(cluster, file):
    with cluster.target.client(cluster.members[0].client_url) as client, file.open("wb") as stream:
        client.snapshot(stream)
    return file


def connection(cluster):
    tls, url = cluster.tls, cluster.members[0].client_url
    return [f"--endpoints={url}", f"--cacert={tls.ca}", f"--cert={tls.cert}", f"--key={tls.key}"]


def assert_no_marker(result, *directories):
    files = [path for directory in directories for path in directory.rglob("*") if path.is_file()]
    text = "\n".join([result.out, result.err, *(path.read_text() for path in files)])
    encoded = (base64.b64encode(f"{'/' * n}{MARKER}".encode()).decode()[4:16] for n in range(3))
    assert [form for form in (MARKER, MARKER.encode().hex(), *encoded) if form in text] == []
