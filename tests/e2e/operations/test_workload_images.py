"""Workload images without the internet: preloaded, loaded, or from a plain-HTTP registry."""

import tarfile

import pytest

from labtool.provision.artifacts.container_images.archives import zstd
from tests.fakes import registry
from tests.helpers.e2e.harness import docker_cli, until

pytestmark = [pytest.mark.e2e, pytest.mark.images, pytest.mark.feature("workload-images")]
# Nothing listens there, so no pull can leave the lab.
OFFLINE = ("--set", "proxy.https=http://127.0.0.1:9")


@pytest.fixture(scope="module")
def lab(labs):
    created = labs.create("1-node", "images", *OFFLINE)
    yield created
    created.delete()


@pytest.fixture
def busybox(lab, tmp_path):
    lab.run("cp", "m1:/usr/bin/busybox", str(tmp_path))
    return tmp_path / "busybox"


@pytest.fixture
def build(lab, busybox):
    """Creates images in Docker, each with its own ID."""
    rootfs, names = busybox.with_suffix(".tar"), []
    with tarfile.open(rootfs, "w") as tar:
        tar.add(busybox, "busybox")

    def image(suffix):
        names.append(f"{lab.name}-{suffix}")
        docker_cli("import", "-c", 'CMD ["/busybox", "sleep", "600"]', str(rootfs), names[-1])
        return names[-1]

    yield image
    docker_cli("rmi", *names, code=None)


def configure(lab, *options):
    return lab.cli.run("create", *lab.create_args, "--name", lab.name, *options).err


def run(lab, image):
    """Start a pod and return its pull policy."""
    lab.remove_pod("app")
    pod = lab.kubectl("run", "app", f"--image={image}", "-o", "json").data
    lab.await_condition("Ready", "pod/app")
    return pod["spec"]["containers"][0]["imagePullPolicy"]


def test_image_load_accepts_several_images_and_archives_at_once(lab, build, tmp_path):
    images = [build(f"{name}:1") for name in "abc"]
    plain, packed = tmp_path / "a.tar", tmp_path / "b.tar.zst"
    docker_cli("save", "-o", str(plain), images[0])
    docker_cli("save", "-o", str(packed), images[1])
    packed.write_bytes(zstd.compress(packed.read_bytes()))
    load = ("image", "load", lab.name, str(plain), str(packed))
    assert "typo.tar is neither" in lab.cli.run(*load, "typo.tar", code=2).err
    assert images[0] not in lab.on("m1", "crictl", "images", "-v").out
    lab.cli.run(*load, images[2])
    listed = lab.on("m1", "crictl", "images", "-v").out
    assert all(image in listed for image in images)
    assert run(lab, images[1]) == "IfNotPresent"


def test_loaded_image_without_a_tag_needs_the_pull_policy_that_the_warning_names(lab, build):
    image = build("untagged")
    assert "imagePullPolicy: IfNotPresent" in lab.cli.run("image", "load", lab.name, image).err
    lab.remove_pod("app")
    lab.kubectl("run", "app", f"--image={image}")

    def explanation():
        return " ".join(lab.run("explain", "pod/app", code=None).out.split())

    until(lambda: "imagePullPolicy is Always" in explanation(), 60, "the cause in explain")
    lab.remove_pod("app")
    lab.kubectl("run", "app", f"--image={image}", "--image-pull-policy=IfNotPresent")
    lab.await_condition("Ready", "pod/app")


def test_bundle_carries_the_images_listed_in_lab_yaml(lab, build, tmp_path):
    image, bundle = build("web"), tmp_path / "class.bundle"
    (tmp_path / "lab.yaml").write_text(f"images: [{image}]\n")
    config = ("-f", str(tmp_path / "lab.yaml"))
    lab.cli.run("bundle", "create", str(bundle), *config, timeout=900)
    docker_cli("rmi", image)
    lab.cli.run("bundle", "load", str(bundle), "--yes", timeout=900)
    bundle.unlink()
    configure(lab, *config)
    run(lab, image)


def test_a_preloaded_image_without_a_tag_runs_offline(lab, build):
    image = build("web")
    config = ("--image", image)
    configure(lab, *config)
    assert run(lab, image) == "Always"
    lab.verified("PORTS-KNOWN")
    configure(lab, "--unset=images")
    lab.verified("PORTS-KNOWN")
    configure(lab, *config)  # the resolver's socket must listen again
    run(lab, image)
    configure(lab, "--unset=images")


def test_plain_http_setting_lets_nodes_pull_from_an_http_registry(lab, busybox):
    image, gateway = (
        registry.Image.of(busybox.read_bytes(), "sleep", "600"),
        lab.topology["gateway"],
    )
    with registry.serving(image, gateway) as served:
        host = f"{gateway}:{served.port}"
        lab.on("m1", "crictl", "pull", f"{host}/app:1", code=1)
        configure(lab, "--set", f"registries.{host}.plain_http=true")
        run(lab, f"{host}/app:1")
        assert any("/v2/app/blobs/" in request for request in served.requests)
