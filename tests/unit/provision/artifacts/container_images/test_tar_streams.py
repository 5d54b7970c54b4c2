"""Archives survive streaming, however the stream is split into chunks."""

from __future__ import annotations

import io
import random
import tarfile

import pytest

from labtool.provision.artifacts.container_images import tar_streams
from labtool.provision.artifacts.node import containerd_root


@pytest.mark.parametrize("seed", range(20))
def test_streamed_tar_members_can_be_read_or_skipped(seed):
    rng, target = random.Random(seed), io.BytesIO()  # noqa: S311
    sizes = rng.choices([0, 1, 511, 512, 513, 8192, 70_001], k=12)
    files = {f"{'dir/' * rng.randrange(50)}{i}": rng.randbytes(n) for i, n in enumerate(sizes)}
    with tar_streams.writer(target, rng.choice([tarfile.GNU_FORMAT, tarfile.PAX_FORMAT])) as tar:
        for name, content in files.items():
            containerd_root.add_bytes(tar, name, content)
    target.seek(0)
    wanted = rng.sample(sorted(files), 6)
    with tar_streams.reader(iter(lambda: target.read(rng.randrange(1, 9000)), b"")) as tar:
        extracted = {m.name: tar.extractfile(m).read(m.size) for m in tar if m.name in wanted}
    assert extracted == {name: files[name] for name in wanted}
