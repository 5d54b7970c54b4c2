"""Tests the sizes and the order of urgency of `etcd check` against real etcd members."""

import random
import tracemalloc

import pytest

from labtool.etcd.drill.injectors import local
from labtool.etcd.drill.workloads.ledger import Ledger
from labtool.operations.etcd.backup import contents
from tests.helpers.e2e import etcd_releases
from tests.helpers.e2e.local_etcd import MARKER, assert_no_marker, connection, save

pytestmark = [
    pytest.mark.e2e,
    pytest.mark.etcd,
    pytest.mark.feature("etcd-endpoints"),
    pytest.mark.feature("etcd-space"),
    pytest.mark.side_queue,
]
MIB = 1024**2


@pytest.mark.parametrize(
    ("version", "typical"), [("3.4", 300), ("3.5", 2200), ("3.6", 9000), ("3.7", 60000)]
)
def test_predicted_sizes_match_a_real_defragmentation(tmp_path, version, typical):
    generator, etcd = random.Random(96), etcd_releases.binary(version)  # noqa: S311
    with (
        local.cluster(etcd, tmp_path / "real", 1, ["--unsafe-no-fsync"]) as cluster,
        cluster.target.client(cluster.target.urls[0]) as client,
    ):
        for number in range(1500):
            value = "x" * int(typical * generator.lognormvariate(0, 0.6))
            client.put(f"/registry/pods/default/{number % 400}", value)
        client.delete("/registry/pods/default/0")
        client.compact(900)
        for _ in range(3):  # etcd counts a page as free only after later commits
            client.put("/registry/pods/default/1", "")
            file = save(cluster, tmp_path / "s.db")
        tracemalloc.start()
        data = contents.measure(file, "s.db")
        peak = tracemalloc.get_traced_memory()[1]
        tracemalloc.stop()
        assert peak < MIB
        assert data.objects == {"pods": 399}
        assert data.size - data.free == pytest.approx(
            client.status().in_use, abs=MIB / 8 + 10 * typical
        )
        client.defragment()
        assert data.defragmented == pytest.approx(client.status().size, rel=0.1)
        client.compact(client.status().revision)
        client.defragment()
        assert data.compacted == pytest.approx(client.status().size, rel=0.1)


def test_nearly_full_database_comes_first_with_the_type_that_fills_it(cli, tmp_path):
    etcd, flags = etcd_releases.binary("3.5"), [f"--quota-backend-bytes={32 * MIB}"]
    with (
        local.cluster(etcd, tmp_path / "real", flags=flags) as cluster,
        cluster.target.client(cluster.target.urls[0]) as client,
    ):
        client.put(f"/{MARKER}/key", MARKER)
        for number in range(280):
            client.put(f"/registry/example.com/widgets/{MARKER}/{number % 10}", MARKER * 7000)
        for source in ("--snapshot", f"--from={save(cluster, tmp_path / 's.db')}"):
            options = (source, f"--report={tmp_path / 'report'}")
            result = cli.run("etcd", "check", *connection(cluster), *options, code=1)
            text = " ".join(result.out.split())
            assert text.startswith("Urgent: 1 problem can cause an outage or lose data database-")
            assert text.count("of 32 MiB") == 1
            assert "find what rewrites widgets.example.com" in text
            assert "in 10 objects" in text
            assert_no_marker(result, tmp_path / "report")
        window = ("etcd", "check", *connection(cluster), "--only=S8", "--window=8", "--json")
        assert cli.run(*window, code=1).data["seconds_to_quota"] is None
        with Ledger(cluster.target):
            assert cli.run(*window, code=1).data["seconds_to_quota"] > 0
