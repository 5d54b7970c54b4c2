"""Tests the order of verify's subpackages. test_layers.py finds cycles between modules."""

from tests.helpers.import_graph import MODULES, imports

# The order in labtool/verify/__init__.py.
ORDER = (
    *("configuration", "model", "results", "waits", "check_registry"),
    *("node", "resources", "cluster", "suite", "symptoms", "causes", "running"),
)


def position(module):
    return ORDER.index(module.split(".")[1])


def test_verify_subpackages_import_only_earlier_ones():
    modules = {name: path for name, path in MODULES.items() if name.startswith("verify.")}
    upwards = {
        name
        for name, path in modules.items()
        for imported in imports(path) & modules.keys()
        if position(imported) > position(name)
    }
    # pytest loads this file to start a run without `labtool verify`.
    assert upwards == {"verify.suite.conftest"}
