"""Tests for the add-on definitions and their rendered manifests."""

from __future__ import annotations

import io
import re
import typing
from pathlib import Path

import pytest
import yaml

from labtool import paths
from labtool.clients.kube import workloads
from labtool.errors import LabtoolError
from labtool.model import render
from labtool.model.plan import node_storage, planning
from labtool.model.plan.addons import ADD_ONS, KUBE_VIP, AddOn
from labtool.model.plan.cni import NETWORKS
from labtool.model.plan.components import RunsAs
from labtool.model.plan.planning import with_spec
from labtool.model.plan.topology import Topology
from labtool.model.spec import lab_yaml
from labtool.model.spec.addon_directory import ScriptCheck
from labtool.model.spec.storage_names import (
    LOCAL_PROVISIONER,
    SHARED_CLASS,
    SHARED_DIRECTORY,
    SHARED_PROVISIONER,
)
from labtool.provision.ansible import inventory
from labtool.provision.artifacts.addons import addon_parts
from labtool.verify import check_registry
from tests.helpers.plans import plan

ADDONS_DIR = "/etc/kubernetes/addons"


def files(lab: Topology, tmp_path: Path, overrides: str = "") -> dict[str, str]:
    """Render the files that the addons role writes to the first control-plane node."""
    variables = {
        "lab": inventory.lab_variable(lab, tmp_path),
        "node": inventory.node_variable(lab.masters[0]),
        **yaml.safe_load((paths.asset("roles") / "addons/defaults/main.yml").read_text("utf-8")),
    }
    written = render.render_tree("addons", variables, overrides=overrides)
    return {f.path: f.content.decode() for f in written}


def with_all(lab: Topology) -> Topology:
    """Return the lab with every add-on enabled."""
    return planning.with_addons(lab, ADD_ONS)


def pods(lab: Topology, tmp_path: Path, kind: str) -> dict[str, dict[str, typing.Any]]:
    """Return the pod spec of every add-on workload of this kind, by name."""
    texts = files(with_all(lab), tmp_path).values()
    bodies = [body for text in texts for body in yaml.safe_load_all(text)]
    return {
        body["metadata"]["name"]: body["spec"]["template"]["spec"]
        for body in bodies
        if body["kind"] == kind
    }


@pytest.mark.parametrize("name", ADD_ONS)
def test_addon_manifests_are_valid_yaml(three_masters, tmp_path, name):
    for path, text in files(planning.with_addons(three_masters, [name]), tmp_path).items():
        stream = io.StringIO(text)
        stream.name = path  # for the parser's errors
        assert all("kind" in body for body in yaml.safe_load_all(stream)), path


@pytest.mark.parametrize(("name", "key"), [(n, key) for n in ADD_ONS for key in ADD_ONS[n].checks])
def test_addon_script_check_has_valid_keys(name, key):
    assert ScriptCheck(**ADD_ONS[name].checks[key]).run


@pytest.mark.parametrize("where", ["a/deamonset/b", "deployment/b", "a/deployment/", "b"])
def test_invalid_workload_of_a_component_is_reported_with_the_valid_forms(where):
    data = {"description": "", "version": "1", "components": {"web": {"where": where}}}
    with pytest.raises(LabtoolError, match=r"echo/addon\.yaml") as error:
        AddOn.built_in("echo", data)
    assert "components.web.where must be NAMESPACE/daemonset/NAME or" in error.value.cause


def test_undefined_value_in_a_manifest_is_reported_with_its_line(three_masters, tmp_path):
    override = tmp_path / f"mine/addons{ADDONS_DIR}/metrics/metrics-server.yaml.j2"
    override.parent.mkdir(parents=True)
    override.write_text("kind: Pod\n\nimage: {{ lab.images['typo'] }}\n")
    with pytest.raises(LabtoolError, match=r"metrics-server\.yaml\.j2:3: .*typo"):
        files(with_all(three_masters), tmp_path, str(tmp_path / "mine"))


def test_declared_addon_host_ports_match_the_manifests(
    three_masters: Topology, tmp_path: Path
) -> None:
    """Preflight checks need the list, because an SSH host may already run a web server."""
    specs = pods(three_masters, tmp_path, "DaemonSet") | pods(three_masters, tmp_path, "Deployment")
    containers = [item for spec in specs.values() for item in spec["containers"]]
    ports = [
        port["hostPort"] for c in containers for port in c.get("ports", ()) if "hostPort" in port
    ]
    assert sorted(ports) == sorted(port for item in ADD_ONS.values() for port in item.host_ports)


def test_each_addon_has_build_recipes_and_verify_checks() -> None:
    for name, add_on in ADD_ONS.items():
        built = {image for recipe in addon_parts.IMAGES[name] for image in recipe.names}
        assert built == (set() if add_on.pulled else set(add_on.images.values()))
        # Parts that only copy files, such as CRDs, may have their own version.
        compiled = [part for part in addon_parts.PARTS[name] if part.compiler != "copy"]
        assert not compiled or add_on.version in {part.version for part in compiled}
        lab = planning.with_addons(plan("1-node"), [name])
        assert list(check_registry.in_area("addons", lab)), f"{name} has no checks"


def test_only_enabled_addons_contribute_components_and_files(
    three_masters: Topology, tmp_path: Path
) -> None:
    assert files(three_masters, tmp_path) == {}
    full = with_all(three_masters)
    names = {c.name for add_on in ADD_ONS.values() for c in add_on.components}
    (master, *_) = three_masters.masters
    assert not names & {c.name for c in three_masters.components(master)}
    assert names <= {c.name for c in full.components(master)}
    written = files(full, tmp_path)
    # An add-on without components only installs binaries. A role writes kube-vip's static pod.
    assert {Path(path).parent.name for path in written} == {
        a.name for a in ADD_ONS.values() if a.components and a is not KUBE_VIP
    }
    text = "".join(written.values())
    for add_on in (add_on for add_on in ADD_ONS.values() if add_on is not KUBE_VIP):
        assert all(f"image: {image}\n" in text for image in add_on.images.values())
        assert all(f'"{directory}"' in text for directory in add_on.directories)


def test_manifests_in_lab_state_are_copied_verbatim_with_their_addon(
    three_masters: Topology, tmp_path: Path
) -> None:
    source = tmp_path / render.STATE_TEMPLATES / "addons/etc/kubernetes/addons/metrics"
    source.mkdir(parents=True)
    (source / "kinds.yaml").write_text("kind: {{ verbatim }}\n", encoding="utf-8")
    written = files(planning.with_addons(three_masters, ["metrics"]), tmp_path)
    directory = f"{ADDONS_DIR}/metrics"
    assert set(written) == {f"{directory}/kinds.yaml", f"{directory}/metrics-server.yaml"}
    assert written[f"{directory}/kinds.yaml"] == "kind: {{ verbatim }}\n"
    assert files(three_masters, tmp_path) == {}


def test_every_declared_addon_workload_exists_in_the_manifests(
    three_masters: Topology, tmp_path: Path
) -> None:
    full = with_all(three_masters)
    texts = files(full, tmp_path).values()
    rendered = {
        (body["metadata"].get("namespace"), body["metadata"]["name"])
        for text in texts
        for body in yaml.safe_load_all(text)
        if body["kind"] in {"Deployment", "DaemonSet"}
    }
    for kind in (RunsAs.DEPLOYMENT, RunsAs.DAEMON_SET):
        added = set(workloads.names(full, kind)) - set(workloads.names(three_masters, kind))
        assert added <= rendered


def test_addons_own_objects_do_not_block_its_removal(
    three_masters: Topology, tmp_path: Path
) -> None:
    checked = 0
    for path, text in files(with_all(three_masters), tmp_path).items():
        kinds, *args = *ADD_ONS[Path(path).parent.name].used_by, ""
        excluded = re.findall(r"metadata\.name!=([\w.-]+)", " ".join(args))
        for body in yaml.safe_load_all(text):
            if f"{body['kind'].lower()}s" in re.findall(r"(?:^|,)(\w+)", kinds):
                checked += 1
                assert body["metadata"]["name"] in excluded
    assert checked


def test_monitoring_staleness_interval_tolerates_a_missed_scrape(
    three_masters: Topology, tmp_path: Path
) -> None:
    """Otherwise, all of a slow API server's past requests would be counted in a single interval."""
    text = files(with_all(three_masters), tmp_path)[
        f"{ADDONS_DIR}/monitoring/victoria-metrics.yaml"
    ]
    (config,) = (body["data"] for body in yaml.safe_load_all(text) if body["kind"] == "ConfigMap")
    (rule,) = yaml.safe_load(config["aggregate.yaml"])
    scrape = yaml.safe_load(config["scrape.yaml"])["global"]["scrape_interval"]
    assert int(rule["staleness_interval"][:-1]) > 2 * int(scrape[:-1])


@pytest.mark.parametrize(
    ("file", "change", "restarts"),
    [
        ("monitoring/victoria-metrics.yaml", ("[node, verb, le]", "[node, le]"), True),
        # VictoriaMetrics reloads this file itself, and a restart would lose its data.
        ("monitoring/victoria-metrics.yaml", ("fsync of its log, p99", "fsync"), False),
        ("load-balancer/metallb.yaml", ('"^docker"', '"^docker", "^eth1$"'), True),
    ],
)
def test_addon_config_override_rolls_pods_only_if_read_at_startup(
    three_masters: Topology, tmp_path: Path, file: str, change: tuple[str, str], *, restarts: bool
) -> None:
    default = paths.add_on_manifests()[f"{file}.j2"]
    override = tmp_path / f"mine/addons{ADDONS_DIR}/{file}.j2"
    override.parent.mkdir(parents=True)
    text = default.read_text("utf-8")
    assert change[0] in text
    override.write_text(text.replace(*change), encoding="utf-8")

    def pods_of(overrides: str) -> list[typing.Any]:
        written = files(with_all(three_masters), tmp_path, overrides)[f"{ADDONS_DIR}/{file}"]
        bodies = yaml.safe_load_all(written)
        return [body["spec"]["template"] for body in bodies if "template" in body.get("spec", {})]

    assert (pods_of(str(tmp_path / "mine")) != pods_of("")) == restarts


def test_storage_provisioner_may_update_claims(three_masters: Topology, tmp_path: Path) -> None:
    """It must clear the selected node from an unprovisioned claim if that node is gone."""
    texts = files(with_all(three_masters), tmp_path)
    bodies = yaml.safe_load_all(texts[f"{ADDONS_DIR}/storage/local-path-provisioner.yaml"])
    (role,) = (body for body in bodies if body["kind"] == "ClusterRole")
    (rule,) = (item for item in role["rules"] if "persistentvolumeclaims" in item["resources"])
    assert "update" in rule["verbs"]


def storage_objects(lab: Topology, tmp_path: Path) -> dict[str, typing.Any]:
    """Return the storage add-on's objects by `KIND/NAME`."""
    (text,) = files(planning.with_addons(lab, ["storage"]), tmp_path).values()
    return {f"{body['kind']}/{body['metadata']['name']}": body for body in yaml.safe_load_all(text)}


def test_shared_class_has_its_own_provisioner_on_the_shared_volume(tmp_path: Path) -> None:
    objects = storage_objects(plan("1-node"), tmp_path)
    assert objects["StorageClass/local-path"]["provisioner"] == LOCAL_PROVISIONER
    assert objects[f"StorageClass/{SHARED_CLASS}"]["provisioner"] == SHARED_PROVISIONER
    pod = objects["Deployment/local-path-provisioner"]["spec"]["template"]["spec"]
    local, shared = pod["containers"]
    assert f"--provisioner-name={SHARED_PROVISIONER}" in shared["command"]
    assert f"--health-port={shared['ports'][0]['containerPort']}" in shared["command"]

    def config(container: dict[str, typing.Any]) -> dict[str, typing.Any]:
        (volume,) = (v for v in pod["volumes"] if v["name"] == container["volumeMounts"][0]["name"])
        data = objects[f"ConfigMap/{volume['configMap']['name']}"]["data"]
        assert yaml.safe_load(data["helperPod.yaml"])["spec"]["tolerations"]
        return dict(yaml.safe_load(data["config.json"]))

    assert list(config(local)) == ["nodePathMap"]
    assert config(shared) == {"sharedFileSystemPath": SHARED_DIRECTORY}
    assert SHARED_PROVISIONER in ADD_ONS["storage"].used_by[-1]


@pytest.mark.parametrize(
    ("settings", "has_policy"),
    [
        ({"kubernetes": "v1.36"}, True),
        ({"kubernetes": "v1.35"}, False),
        ({"feature_gates": {"MutatingAdmissionPolicy": False}}, False),
    ],
)
def test_shared_class_is_selected_by_a_policy_only_if_the_api_exists(
    tmp_path: Path, settings: dict[str, typing.Any], *, has_policy: bool
) -> None:
    objects = storage_objects(plan("1-node", **settings), tmp_path)
    assert f"StorageClass/{SHARED_CLASS}" in objects
    assert (f"MutatingAdmissionPolicy/{SHARED_CLASS}" in objects) is has_policy


def test_labs_with_vms_or_from_earlier_releases_have_no_shared_storage(tmp_path: Path) -> None:
    stored = {k: v for k, v in plan("1-node").as_dict().items() if k != "shared_volume"}
    earlier = with_spec(Topology.from_dict(stored), lab_yaml.build({"topology": "1-node"}))
    for lab in (earlier, plan("1-master-1-worker", vm={"roles": ["worker"]})):
        assert not any(node_storage.mounts_shared_volume(lab, node) for node in lab.nodes)
        assert "shared" not in str(storage_objects(lab, tmp_path))


def test_addon_deployments_tolerate_masters_and_leave_lost_nodes_quickly(
    three_masters: Topology, tmp_path: Path
) -> None:
    """By default a pod would move after five minutes, and never in a lab without workers."""
    deployments = pods(three_masters, tmp_path, "Deployment")
    assert deployments
    for name, pod in deployments.items():
        by_key = {toleration["key"]: toleration for toleration in pod["tolerations"]}
        assert by_key["node-role.kubernetes.io/control-plane"]["effect"] == "NoSchedule", name
        unreachable = by_key["node.kubernetes.io/unreachable"]
        assert (unreachable["effect"], unreachable["tolerationSeconds"]) == ("NoExecute", 30), name


def test_victoria_metrics_is_the_only_addon_deployment_with_an_empty_dir_volume(
    three_masters: Topology, tmp_path: Path
) -> None:
    """`kubectl drain` needs an extra flag for pods with an emptyDir."""
    deployments = pods(three_masters, tmp_path, "Deployment")
    with_empty_dir = {
        name
        for name, pod in deployments.items()
        if any("emptyDir" in volume for volume in pod.get("volumes", ()))
    }
    assert with_empty_dir == {"victoria-metrics"}


def test_addon_probes_scale_with_the_timeout_multiplier(tmp_path: Path) -> None:
    """Otherwise, the kubelet would kill pods that are merely slow."""
    seconds = {
        patience: [
            (name, probe, field, values.get(field, default))
            for kind in ("Deployment", "DaemonSet")
            for name, pod in pods(plan("1-node", patience=patience), tmp_path, kind).items()
            for probe, values in sorted(pod["containers"][0].items())
            if probe.endswith("Probe")
            for field, default in (("periodSeconds", 10), ("timeoutSeconds", 1))
        ]
        for patience in (1, 10)
    }
    assert seconds[1]
    expected = [(*which, 10 * value) for *which, value in seconds[1]]
    assert seconds[10] == expected, "set these fields to {{ SECONDS * lab.patience }}"


def test_metallb_excludes_all_cni_interfaces(three_masters: Topology, tmp_path: Path) -> None:
    """The speaker opens a socket on every interface that is not excluded."""
    written = files(planning.with_addons(three_masters, ["load-balancer"]), tmp_path)
    (text,) = (text for path, text in written.items() if path.endswith("/metallb.yaml"))
    settings = next(b for b in yaml.safe_load_all(text) if b["kind"] == "ConfigMap")
    excluded = yaml.safe_load(settings["data"]["excludel2.yaml"])["announcedInterfacesToExclude"]
    cni_interfaces = {
        name.replace("*", "1")
        for network in NETWORKS.values()
        for name in (*network.devices.values(), *network.leftovers.get("interfaces", ()))
    }
    assert cni_interfaces
    assert {name for name in cni_interfaces if not re.search("|".join(excluded), name)} == set()
    assert not re.search("|".join(excluded), "eth0")


def test_topology_starts_with_no_addon_but_kube_vip_and_keeps_installed_ones() -> None:
    planned = plan("1-node", addons=list(ADD_ONS))
    assert planned.addons == (KUBE_VIP,)
    full = with_all(planned)
    assert with_spec(full, lab_yaml.build({"topology": "1-node"})).addons == full.addons
    assert Topology.from_dict(full.as_dict()).addons == tuple(ADD_ONS.values())


def test_kube_vip_replaces_the_load_balancer_node():
    lab = plan("3-master", addons=["kube-vip"])
    assert (lab.balancers, lab.endpoint) == ((), f"{lab.virtual_address}:6443")
    assert lab.virtual_address in lab.api_sans


@pytest.mark.parametrize(
    ("settings", "error"),
    [({"lb": 2}, "replaces the load balancers"), ({"api_port": 7443}, "port")],
)
def test_kube_vip_rejects_settings_of_a_load_balancer(settings, error):
    with pytest.raises(LabtoolError, match=error):
        plan("3-master", addons=["kube-vip"], **settings)
