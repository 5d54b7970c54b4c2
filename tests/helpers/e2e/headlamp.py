"""An image for the dashboard add-on: Headlamp if it was imported, otherwise a static web server."""

from contextlib import closing, contextmanager

from labtool.model.plan.addons import ADD_ONS
from labtool.provision.artifacts import digests
from labtool.provision.artifacts.container_images import imported_images, oci
from labtool.provision.artifacts.node import debian

DASHBOARD, PORT = ADD_ONS["dashboard"], 4466


@contextmanager
def headlamp_image(cli, directory):
    if imported_images.for_add_on(DASHBOARD):
        yield
        return
    name, layer, archive = DASHBOARD.images["headlamp"], directory / "files", directory / "image"
    with closing(debian.Rootfs(digests.rootfs_entry().path / debian.ROOTFS)) as rootfs:
        writer = oci.LayerWriter(layer)
        writer.from_rootfs(rootfs, "usr/bin/busybox")
        writer.text("www/index.html", "Stand-in for Headlamp")
        writer.close()
        layout = oci.OciLayout(directory, rootfs, None)
        serve = f"trap exit TERM; /usr/bin/busybox httpd -f -p {PORT} -h /www & wait"
        layout.add_imported(
            [name], {"Entrypoint": ["/usr/bin/busybox", "sh", "-c", serve, "sh"]}, layer
        )
        with archive.open("wb") as file:
            layout.write(file)
    cli.run("artifacts", "add", str(archive))
    try:
        yield
    finally:
        cli.run("artifacts", "remove", name)
