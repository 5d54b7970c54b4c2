"""The Python API, and the examples in docs/reference/python-api.md."""

import re
import sys

import pytest

import labtool
from tests.helpers.checkout import ROOT
from tests.helpers.e2e.harness import docker_resources, execute, until

pytestmark = [pytest.mark.e2e, pytest.mark.ha, pytest.mark.feature("python-api")]
WITH_PYTEST, DIRECT = re.findall(
    r"(?s)```python\n(.*?)```", (ROOT / "docs/reference/python-api.md").read_text()
)


@pytest.mark.release("variant")
def test_documented_pytest_example_passes(ha_lab, tmp_path):
    (tmp_path / "test_example.py").write_text(WITH_PYTEST)
    argv = (sys.executable, "-m", "pytest", "--labtool-lab", ha_lab.name)
    assert "3 passed" in execute(*argv, env=ha_lab.cli.env, cwd=tmp_path, timeout=600).out
    assert ha_lab.healthy_members("m1") == ha_lab.healthy_members("m2") != set()
    ha_lab.kubectl("delete", "ns", "stop", "freeze", "partition")


def test_python_api_fault_lasts_only_for_its_with_block(ha_lab, monkeypatch):
    monkeypatch.setenv("LABTOOL_HOME", ha_lab.cli.env["LABTOOL_HOME"])
    monkeypatch.setenv("LABTOOL_CACHE", ha_lab.cli.env["LABTOOL_CACHE"])
    with pytest.raises(labtool.LabtoolError, match="already exists"):
        labtool.Lab.create(name=ha_lab.name)
    with labtool.Lab.open(ha_lab.name) as lab:

        def reaches(source, target):
            url = f"https://{ha_lab.addresses[target]}:10250/"
            return lab.nodes[source].run("curl -sk -m 3 %s", url).succeeded

        with lab.partition("m2", "m3"):
            assert reaches("m2", "m3")
            assert not reaches("m1", "m2")
            assert not reaches("m3", "m1")
            with pytest.raises(labtool.LabtoolError, match="m2 already has a fault"):
                lab.stop("m2")
        until(lambda: reaches("m1", "m2"), 30, "the partition ends")
        with pytest.raises(labtool.LabtoolError, match="invalid nodes"):
            lab.stop("m9")
        with lab.freeze("m3"):
            assert ha_lab.states()["m3"] == "paused"
        lab.stop("m3")
        assert ha_lab.states()["m3"] == "exited"
    assert set(ha_lab.states().values()) == {"running"}


def test_python_api_example_script_leaves_no_docker_resources_or_state(cli):
    result = execute(sys.executable, "-c", f"{DIRECT}print(lab.name)", env=cli.env)
    name = result.out.split()[-1]
    assert name.startswith("test-")
    assert not any(docker_resources(name).values())
    assert not cli.state(name).exists()
