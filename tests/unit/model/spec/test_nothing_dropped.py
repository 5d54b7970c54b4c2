"""Each value of a kubeadm or kind file is applied, mentioned or rejected, and quickly."""

import json
import os
import random
import runpy
import shlex
import textwrap
import time
import timeit
from pathlib import Path

import pytest
import yaml

from labtool import Lab
from labtool.cli.commands import create
from labtool.console import Console
from labtool.errors import SpecError, UsageError
from labtool.model import merge
from labtool.model.spec import kind_kubeadm, lab_yaml, removed
from labtool.operations import lookup

CLUSTER = "kind: ClusterConfiguration\n"
KIND = "kind: Cluster\napiVersion: kind.x-k8s.io/v1alpha4\n"
ISSUERS = ["https://kubernetes.default.svc", "https://kubernetes.default.svc.cluster.local"]


def as_kubeadm(*documents):
    return "\n---\n".join(documents)


def as_kind(*documents):
    return KIND + f"nodes: [{{}}, {{role: worker}}]\nkubeadmConfigPatches: {json.dumps(documents)}"


def as_dump(*documents):
    item = "- kind: ConfigMap\n  data:\n    key: |\n{}\n"
    return "kind: List\nitems:\n" + "".join(
        item.format(textwrap.indent(d, " " * 6)) for d in documents
    )


def flags(*pairs):
    items = [{"name": name, "value": value} for name, value in pairs]
    return CLUSTER + f"apiServer: {{extraArgs: {json.dumps(items)}}}\n"


every_format = pytest.mark.parametrize("wrap", [as_kubeadm, as_kind, as_dump])


@pytest.fixture
def load(tmp_path, capsys):
    """Return a function that gives the spec and the warnings of `create` for a file's text."""

    def run(text, *options):
        (tmp_path / "in.yaml").write_text(text)
        arguments = ["-f", str(tmp_path / "in.yaml"), *options]
        parameters = create.command.make_context("create", arguments).params
        spec = create.spec_from_options(parameters, Console())
        return spec, " ".join(capsys.readouterr().err.replace(str(tmp_path), "").split())

    return run


# The kind and the fields of a document, and a name by which a message can mention the value at @.
SETTINGS = [
    ("Cluster", "clusterName: c@", "cluster-name"),
    ("Cluster", "controllerManager: {extraArgs: {cluster-name: c@}}", "cluster-name"),
    ("Cluster", "networking: {dnsDomain: d@.test}", "domain"),
    ("Cluster", "networking: {other@: a}", "other@"),
    ("Cluster", "apiServer: {certSANs: [s@.test]}", "certSANs"),
    ("Cluster", "apiServer: {extraArgs: [{name: event-ttl, value: 1@s}]}", "event-ttl"),
    ("Cluster", "apiServer: {extraArgs: [{name: flag@}]}", "flag@"),
    ("Cluster", "apiServer: {extraArgs: [{name: v, value: 1, other: a@}]}", "extraArgs"),
    ("Cluster", "apiServer: {extraArgs: {audit-policy-file: /p@}}", "audit-policy-file"),
    ("Cluster", "scheduler: {extraArgs: {feature-gates: G@=true}}", "G@"),
    ("Cluster", "scheduler: {extraArgs: [{name: qps, value: 1@}, {name: qps, value: 1}]}", "qps"),
    (
        "Cluster",
        "scheduler: {extraVolumes: [{name: v@, hostPath: /a, mountPath: /log}]}",
        "volumes",
    ),
    ("Cluster", "etcd: {local: {extraArgs: {snapshot-count: 1@}}}", "snapshot-count"),
    ("Cluster", "dns: {imageRepository: r@.test}", "imageRepository"),
    ("Init", "nodeRegistration: {taints: [{key: t@, effect: NoSchedule}]}", "m1.taints"),
    ("Init", "nodeRegistration: {kubeletExtraArgs: {node-labels: zone=z@}}", "labels.zone"),
    ("Init", "misplaced: [{deep: {key@: a}}]", "key@"),
    ("Join", "nodeRegistration: {kubeletExtraArgs: {max-pods: 1@}}", "max-pods"),
    ("Kubelet", "maxPods: 1@", "maxPods"),
    ("Kubelet", "evictionHard: {memory.available: 1@Ki}", "evictionHard"),
    ("Kubelet", "logging: {verbosity: 1@}", "verbosity"),
    ("Kubelet", "allowedUnsafeSysctls: [net.s@]", "allowedUnsafeSysctls"),
    ("KubeProxy", "conntrack: {min: 1@}", "conntrack.min"),
    ("KubeProxy", "ipvs: {unknown: u@}", "ipvs.unknown"),
]


@every_format
def test_each_generated_value_is_applied_mentioned_or_rejected(load, wrap):
    generator, outcomes = random.Random(93), set()  # noqa: S311 - only test data
    for _ in range(40):
        # A small pool makes settings collide.
        chosen = dict(enumerate(generator.choices(generator.sample(SETTINGS, 4), k=6), 70701))
        while chosen:
            text = wrap(
                *(
                    f"kind: {k}Configuration\n{f}".replace("@", str(n))
                    for n, (k, f, _) in chosen.items()
                )
            )
            try:
                spec, warnings = load(text, "1-master-6-worker")
            except SpecError as error:
                rest = {n: item for n, item in chosen.items() if item[2] not in error.cause}
                assert rest != chosen, text
                chosen = rest
                outcomes.add("rejected")
                continue
            for number, (_, _, name) in chosen.items():
                applied = str(number) in spec.model_dump_json()
                assert applied or name.replace("@", str(number)).lower() in warnings.lower(), text
                outcomes.add("applied" if applied else "mentioned")
            break
    assert outcomes == {"applied", "mentioned", "rejected"}


@every_format
def test_value_that_the_translation_forgets_is_reported(load, wrap, monkeypatch):
    text = wrap(CLUSTER + "networking: {dnsDomain: own.test}")
    assert load(text)[1] == ""
    monkeypatch.setattr(kind_kubeadm.Applier, "_cluster", lambda *_: None)
    assert load(text)[1].endswith("unsupported: networking.dnsDomain")


def test_kind_settings_that_a_patch_overrides_are_reported(load):
    mirrors = [f'plugins.cri.registry.mirrors."a.test".endpoint = ["{h}.test"]' for h in "bc"]
    text = as_kind(flags(("runtime-config", "api/beta=true")))
    _, warnings = load(
        f"{text}\nruntimeConfig: {{api/alpha: true}}\ncontainerdConfigPatches: {mirrors}"
    )
    assert "5:1: runtimeConfig: overridden" in warnings
    assert "containerdConfigPatches.0: overridden" in warnings


@every_format
@pytest.mark.parametrize(
    "item", ["{profiling: 'false'}", "--v=2", "{value: a}", "{name: v, val: 2}"]
)
def test_list_of_flags_requires_name_and_value(load, wrap, item):
    with pytest.raises(SpecError, match=r"item 1 .*`name` and `value`"):
        load(wrap(CLUSTER + f"apiServer: {{extraArgs: [{item}]}}"))


@pytest.mark.parametrize("zones", ["a", "ab", "abb"])
def test_each_worker_gets_its_own_join_configuration(load, zones):
    join = "kind: JoinConfiguration\nnodeRegistration: {kubeletExtraArgs: {node-labels: zone=%s}}"
    spec, warnings = load(as_kubeadm(join % "a", join % "b"), f"1-master-{len(zones)}-worker")
    assert "".join(node.labels["zone"] for node in spec.nodes.values()) == zones
    assert ("4:1: ignored, because the topology has no such node" in warnings) == (zones == "a")


@every_format
def test_empty_eviction_thresholds_are_applied(load, wrap):
    spec, warnings = load(wrap("kind: KubeletConfiguration\nevictionHard: {}\nmemorySwap: {}"))
    assert (spec.kubelet_config, warnings) == ({"evictionHard": {}}, "")


@pytest.mark.parametrize("field", ["resolvConf: ''", "enforceNodeAllocatable: []"])
def test_empty_value_that_differs_from_the_default_is_mentioned(load, field):
    assert field.partition(":")[0] in load(f"kind: KubeletConfiguration\n{field}")[1]


@pytest.mark.parametrize("text", ["", "# nothing\n", "---\n", "{}"])
def test_empty_file_causes_a_warning(load, text):
    assert "contains no configuration" in load(text)[1]


@pytest.mark.parametrize("text", ["kind: List\nitems: []", "kind: ConfigMap\ndata: {a: b}"])
def test_dump_without_a_configuration_is_rejected(load, text):
    with pytest.raises(UsageError, match="contains no configuration"):
        load(f"apiVersion: v1\n{text}")


@every_format
def test_repeated_flags_have_the_effect_that_the_component_gives_them(load, wrap):
    names = ("service-account-issuer", "api-audiences", "single")
    spec, warnings = load(wrap(flags(*((name, value) for value in ISSUERS for name in names))))
    assert list(spec.extra_args.apiserver.values()) == [ISSUERS, ",".join(ISSUERS), ISSUERS[1]]
    assert warnings.endswith("in the file: apiserver --single")
    assert lab_yaml.build(json.loads(spec.model_dump_json())).extra_args == spec.extra_args


@pytest.mark.parametrize("order", [1, -1])
def test_repeated_flag_needs_confirmation_if_any_value_is_external(load, order):
    issuers = ["https://id.example.test", ISSUERS[0]][::order]
    text = flags(*(("service-account-issuer", issuer) for issuer in issuers))
    assert load(text)[0].extra_args.apiserver == {}
    spec, warnings = load(text, "--allow-external")
    assert (spec.extra_args.apiserver, warnings) == ({"service-account-issuer": issuers}, "")


@pytest.mark.parametrize(
    "flag", ["v: [1, 2]", "tls-sni-cert-key: []", "tls-sni-cert-key: [a, b c]"]
)
def test_invalid_list_of_flag_values_is_rejected(load, flag):
    with pytest.raises(SpecError, match=f"1:26: extra_args.apiserver.{flag.partition(':')[0]}"):
        load(f"extra_args: {{apiserver: {{{flag}}}}}")


def test_command_with_a_repeated_flag_is_merged_by_flag():
    base = ["kube-apiserver", *(f"--service-account-issuer={issuer}" for issuer in ISSUERS)]
    assert merge.Merge().values(base, [*base, "--v=1"], [*base, "--v=2"]) == [*base, "--v=2"]


@pytest.mark.parametrize(("wrap", "position"), [(as_kubeadm, "4:1"), (as_dump, "11:7")])
@pytest.mark.parametrize("options", [(), ("1-node",)])
def test_old_version_and_external_etcd_get_one_command(load, wrap, position, options):
    fields = "kubernetesVersion: v1.28.0\netcd: {external: {endpoints: [a, b, c]}}"
    text = wrap("kind: InitConfiguration", CLUSTER + fields, CLUSTER + "clusterName: a")
    with pytest.raises(SpecError, match=f"{position}: Kubernetes v1.28.0") as caught:
        load(text, *options)
    program, *added = shlex.split(caught.value.next_step)
    assert (program, load(text, *options, *added)[0].etcd) == ("labtool", 3)


def nested_config_maps():
    text = CLUSTER
    for _ in range(7):
        aliases = "".join(f"  k{n}: *a\n" for n in range(9))
        text = f"kind: ConfigMap\ndata:\n  k: &a |\n{textwrap.indent(text, '    ')}{aliases}"
    return text


def mapping(count, value):
    return "{" + ",\n ".join(f"flag{n}: {value}{n}" for n in range(count)) + "}"


OVERSIZED = {
    "nested ConfigMaps": nested_config_maps(),
    "long endpoint": CLUSTER + "controlPlaneEndpoint: " + ":" * 100_000,
    "4000 flags": CLUSTER + f"apiServer: {{extraArgs: {mapping(4000, '/etc/f')}}}",
    "1000 files": CLUSTER + f"apiServer: {{extraArgs: {mapping(1000, '/etc/f')}}}",
    "lab.yaml list": "images: [" + "a," * 120_000 + "]",
    "lab.yaml nesting": "images: " + "[" * 200_000,
    "nesting through aliases": "a0: &a0 b\n"
    + "".join(f"a{n + 1}: &a{n + 1} {'[' * 90}*a{n}{']' * 90}\n" for n in range(20)),
    "lab.yaml unknown fields": f"kubelet_config: {mapping(2400, '')}",
    "lab.yaml aliased keys": f"a: &a {'x' * 8000}\nb: [{'{*a : 1},' * 1000}]",
    "many unknown fields": mapping(14_000, ""),
    "kind unknown fields": KIND + f"networking: {mapping(14_000, '')}",
    "kubeadm documents": "kind: JoinConfiguration\n---\n" * 9000,
    "kubeadm names": CLUSTER + f"apiServer: {{certSANs: [{'a,' * 30_000}]}}",
    "long version": CLUSTER + f"kubernetesVersion: {'1' * 60_000}\nscheduler: {{extraArgs: a}}",
    "long log path": CLUSTER
    + f"scheduler: {{extraArgs: a, extraVolumes: [{{mountPath: {'/log' * 15_000}.}}]}}",
    "documents": "---\n" * 60_000,
    "kind nodes": KIND + "nodes:\n" + "- role: worker\n" * 15_000,
    "repeated keys": CLUSTER + "a: b\n" * 24_000 + "kubernetesVersion: v1.1.0",
    "empty patches": KIND + "name: $\nkubeadmConfigPatches: [" + "'#'," * 49_000 + "]",
    "labels of each node": KIND
    + f"nodes: [{{}}{', {role: worker}' * 19}]\nkubeadmConfigPatches:\n- |\n"
    + "  kind: JoinConfiguration\n  nodeRegistration:\n    kubeletExtraArgs:\n      node-labels: "
    + ",".join(f"a{n}=_" for n in range(25_000)),
    "kind patches": KIND + f"kubeadmConfigPatches: [&a 'a: [{'b,' * 1000}]'{', *a' * 99}]",
    "kind TOML": KIND + f"containerdConfigPatches: [&a '{'a.' * 4000}a=1'{', *a' * 30}]",
}


@pytest.mark.parametrize("name", OVERSIZED)
def test_oversized_input_is_rejected_quickly(load, name):
    def cost(function):  # timeit pauses garbage collection, whose cost depends on earlier tests
        return timeit.timeit(function, timer=time.process_time, number=1)

    def reject():
        with pytest.raises(SpecError):
            load(OVERSIZED[name])

    small_file = cost(lambda: yaml.safe_load("- role: worker\n" * 1000))
    assert cost(reject) < 40 * small_file


def test_too_many_nodes_are_counted(load):
    with pytest.raises(SpecError, match="3:1: nodes: found 15000 nodes; at most 20"):
        load(OVERSIZED["kind nodes"])


def test_only_the_first_errors_are_printed(load):
    with pytest.raises(SpecError, match="999 validation errors") as caught:
        load("name: a\n" * 1000)
    assert str(caught.value).count("duplicate key") == 100


def test_each_node_of_the_largest_lab_can_have_a_long_patch(load):
    arguments = [{"name": f"flag{n}", "value": "a"} for n in range(100)]
    patch = {"kind": "JoinConfiguration", "nodeRegistration": {"kubeletExtraArgs": arguments}}
    worker = {"role": "worker", "kubeadmConfigPatches": [json.dumps(patch)]}
    spec, _ = load(KIND + f"nodes: {json.dumps([{}, *[worker] * 19])}")
    assert [len(node.kubelet_args) for node in spec.nodes.values()] == [100] * 19


def test_merged_keys_are_not_duplicates(load):
    text = "extra_args:\n  apiserver: &a {v: 1, b: c}\n  scheduler: {<<: *a, v: 2}"
    assert load(text)[0].extra_args.scheduler == {"v": "2", "b": "c"}


def test_link_to_a_pipe_is_not_opened(load, tmp_path):
    os.mkfifo(tmp_path / "pipe")
    (tmp_path / "audit.yaml").symlink_to("pipe")
    assert "until you copy audit.yaml" in load(flags(("audit-policy-file", "/audit.yaml")))[1]


@pytest.mark.parametrize(
    ("gate", "version", "problem"),
    [
        ("InPlacePodVerticalScaling: false", "v1.37", "always enabled since Kubernetes v1.35"),
        ("MultiCIDRRangeAllocator: true", "v1.34", "removed in Kubernetes v1.29"),
    ],
)
def test_gate_that_would_stop_a_component_is_rejected(load, gate, version, problem):
    with pytest.raises(UsageError, match=problem):
        load(f"feature_gates: {{{gate}}}", "--kubernetes", version)


@pytest.mark.parametrize(("enabled", "version"), [(False, "v1.34"), (True, "v1.37")])
def test_gate_is_accepted_before_it_is_locked_and_with_its_locked_value(load, enabled, version):
    gates = {"InPlacePodVerticalScaling": enabled}
    spec, warnings = load(f"feature_gates: {json.dumps(gates)}", "--kubernetes", version)
    assert (spec.feature_gates, warnings) == (gates, "")


def test_renamed_flag_is_rejected_with_its_new_name(load):
    with pytest.raises(UsageError, match="was renamed; use --compaction-batch-limit"):
        load(CLUSTER + "etcd: {local: {extraArgs: {experimental-compaction-batch-limit: 5}}}")


def test_gates_that_kubernetes_1_38_rejects_are_accepted_before_that_version():
    spec = {"feature_gates": {"NodeSwap": True, "WatchList": False, "PodLevelResources": True}}
    assert removed.problems(spec, "v1.37.0") == []
    assert removed.problems(spec, "v1.38.0") == [
        "the feature gate NodeSwap was removed in Kubernetes v1.38; remove it",
        "the feature gate WatchList is always enabled since Kubernetes v1.38; remove it",
    ]


@pytest.fixture
def script(monkeypatch):
    pins = Path(removed.__file__).parents[3] / "pins"
    monkeypatch.syspath_prepend(pins)
    return runpy.run_path(str(pins / "feature_gates.py"))


def test_generator_keeps_the_gates_of_a_release_candidate_until_it_is_pinned(
    script, monkeypatch, tmp_path
):
    monkeypatch.setattr(removed, "DATA", tmp_path / "removed.tsv")
    original = "kubelet\t38\tflag\nfeature_gates\t38\tCandidate\n"
    removed.DATA.write_text(original)
    script["write_gates"]({37: {"Final": ""}})
    assert removed.DATA.read_text() == original
    script["write_gates"]({37: {"Final": ""}, 38: {}})
    assert removed.DATA.read_text() == original.replace("Candidate", "Final")


def test_generator_finds_removed_and_locked_gates(script):
    source = """
        Constant featuregate.Feature = "Kept"
        Constant: {
            {Version: version.MustParse("1.30"), Default: false}, // LockToDefault: true
            {Version: version.MustParse("1.37"), Default: true, LockToDefault: true},
        },
    """
    rows = script["rows"]({36: {"Kept": "", "Gone": ""}, 37: script["parse"](source)})
    assert list(rows) == ["feature_gates\t37\tGone", "locked\t37\tKept=false"]


@pytest.mark.parametrize(
    ("head", "item"),
    [
        ("ports:\n", "- {host_port: @, node_port: @}\n"),
        (
            KIND + "nodes:\n- extraPortMappings:\n",
            "  - {containerPort: @, hostPort: @, protocol: TCP, listenAddress: 127.0.0.1}\n",
        ),
    ],
)
def test_whole_node_port_range_can_be_published(load, head, item):
    ports = range(30000, 32768)
    spec, _ = load(head + "".join(item.replace("@", str(port)) for port in ports))
    assert [port.host_port for port in spec.ports] == list(ports)


@every_format
def test_long_base64_value_is_applied(load, wrap):
    value = "QUJD" * 10_000
    assert load(wrap(flags(("data", value))))[0].extra_args.apiserver == {"data": value}


@pytest.mark.parametrize(
    "others", [["a: b"] * 1500, ["QUJD" * 40_000], ["a: b: c"]], ids=["many", "long", "not YAML"]
)
def test_unrelated_config_maps_of_a_dump_cause_one_warning(load, others):
    spec, warnings = load(as_dump(flags(("v", "2")), *others))
    assert spec.extra_args.apiserver == {"v": "2"}
    assert warnings.count("warning:") == 1
    assert warnings.endswith("the ConfigMap key key")


def test_forty_flags_with_files_are_all_mentioned(load):
    _, warnings = load(flags(*((f"f{n}-file", f"/f{n}") for n in range(40))))
    assert warnings.count("until you copy") == 40


def test_overridden_external_flag_does_not_ask_for_the_option_again(load):
    documents = [flags(("oidc-client-id", name)) for name in "ab"]
    spec, warnings = load(as_kubeadm(*documents), "--allow-external")
    assert spec.extra_args.apiserver == {"oidc-client-id": "b"}
    assert warnings.endswith("another setting in the file: apiserver --oidc-client-id")


@pytest.mark.parametrize("value", ["!!bool maybe", r'"\UFFFFFFFF"'])
def test_invalid_scalar_is_an_error_in_the_file(load, value):
    with pytest.raises(SpecError):
        load(f"name: {value}")


@every_format
@pytest.mark.parametrize(
    ("flag", "version", "gate"),
    [
        ("compact-hash-check-enabled", "v1.37", "CompactHashCheck"),
        ("enable-lease-checkpoint", "v1.37", "LeaseCheckpoint"),
        ("initial-corrupt-check", "v1.37", "InitialCorruptCheck"),
        # etcd 3.6 rejects this flag together with the gate, which every lab sets.
        ("initial-corrupt-check", "v1.34", "InitialCorruptCheck"),
    ],
)
def test_etcd_flag_that_became_a_gate_names_the_gate(load, wrap, flag, version, gate):
    text = CLUSTER + f"etcd: {{local: {{extraArgs: {{experimental-{flag}: true}}}}}}"
    with pytest.raises(UsageError, match=f"became the etcd feature gate {gate};"):
        load(wrap(text), "--kubernetes", version)


def test_error_about_etcd_gates_names_the_template(load):
    with pytest.raises(SpecError, match=r"etcd/flags\.j2"):
        load("extra_args: {etcd: {feature-gates: CompactHashCheck=true}}")


def test_file_cannot_be_its_own_inventory(load):
    with pytest.raises(SpecError, match="is this file"):
        load("provider: ssh\nssh: {inventory: in.yaml}")


def test_invalid_file_gives_the_same_error_each_time(load):
    for _ in range(2):
        with pytest.raises(SpecError, match=r"nodes\.0\.role"):
            load(KIND + "nodes: [{role: other}]")


def test_inventory_that_a_file_names_is_shown(load, tmp_path):
    (tmp_path / "real.yml").touch()
    (link := tmp_path / "hosts.yml").symlink_to("real.yml")
    text = "provider: ssh\nssh: {inventory: hosts.yml}"
    with pytest.raises(UsageError, match=r"/real\.yml', which can run commands"):
        load(text)
    assert load(text, "--inventory", str(link))[1] == ""


def test_python_api_shows_mounts_and_rejects_removed_gates(tmp_path, monkeypatch, capsys):
    monkeypatch.setattr(lookup, "all_providers", list)
    monkeypatch.setattr(lookup, "labs", list)
    with pytest.raises(UsageError, match="MultiCIDRRangeAllocator was removed"):
        Lab.create(mounts=[f"{tmp_path}:/mnt/a"], feature_gates={"MultiCIDRRangeAllocator": True})
    warnings = " ".join(capsys.readouterr().err.split())
    assert f"access to '{tmp_path}'" in warnings
