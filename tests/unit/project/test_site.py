"""The documentation site builds, lists every page, and has no broken links."""

import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from tests.helpers.checkout import ROOT

# These files describe earlier releases, whose pages had other paths.
HISTORY = ("tests/released/", "CHANGELOG.md")
# Comments in these node files cite a page by its former path. Correcting only that would make
# `create` change existing labs, so correct it with the file's next change.
STALE_CITATIONS = {
    ("labtool/addons/monitoring/manifests/victoria-metrics.yaml.j2", "addons.md"),
    ("templates/node/usr/local/sbin/kubeadm.j2", "kubeadm.md"),
    ("tests/golden/3-master/m1/usr/local/sbin/kubeadm", "kubeadm.md"),
}
# A path from the repository's root or a relative link, but not the end of another project's URL.
CITATION = re.compile(r"(?<![\w/.-])(?:\.\./)*docs/([\w/-]+\.md)")


def build(directory, extra=""):
    shutil.copytree(ROOT / "docs", directory / "docs")
    shutil.copy(ROOT / "mkdocs.yml", directory)
    with (directory / "docs/index.md").open("a") as page:
        page.write(extra)
    command = [Path(sys.executable).with_name("zensical"), "build", "--strict"]
    return subprocess.run(command, cwd=directory, capture_output=True, text=True, check=False)


@pytest.mark.build
def test_docs_site_builds_with_a_search_index(tmp_path):
    result = build(tmp_path)
    assert result.returncode == 0, result.stdout + result.stderr
    assert "PodDisruptionBudget" in (tmp_path / "site/search.json").read_text()


@pytest.mark.build
def test_a_broken_anchor_fails_the_docs_build(tmp_path):
    result = build(tmp_path, "\n[link](install.md#no-such-heading)\n")
    assert result.returncode != 0
    assert "anchor" in result.stdout + result.stderr


def test_docs_navigation_lists_every_page():
    listed = re.findall(r"[\w/-]+\.md", (ROOT / "mkdocs.yml").read_text())
    assert sorted(listed) == sorted(
        str(p.relative_to(ROOT / "docs")) for p in (ROOT / "docs").rglob("*.md")
    )


def test_tracked_files_cite_only_docs_pages_that_exist():
    command = ["git", "grep", "-I", "--null", "--fixed-strings", "docs/"]
    output = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=True).stdout
    lines = (line.partition("\0") for line in output.split("\n"))
    cited = {
        (file, page)
        for file, _, text in lines
        if not file.startswith(HISTORY)
        for page in CITATION.findall(text)
    }
    assert ("README.md", "learn/tour.md") in cited
    missing = {(file, page) for file, page in cited if not (ROOT / "docs" / page).exists()}
    assert missing - STALE_CITATIONS == set()
