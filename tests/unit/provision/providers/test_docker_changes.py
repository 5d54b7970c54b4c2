"""Tests which of a container's file changes are included in a save."""

from __future__ import annotations

from labtool.paths import asset
from labtool.provision.providers import docker_changes
from labtool.provision.providers.docker_changes import changes

VOLUMES = ("/var/lib/etcd", "/var/lib/kubelet")


def rows(**kinds: tuple[str, ...]) -> list[dict[str, object]]:
    """Build `docker diff` rows, in which kind 0 is changed, 1 added and 2 removed."""
    numbers = {"changed": 0, "added": 1, "removed": 2}
    return [{"Path": p, "Kind": numbers[k]} for k, paths in kinds.items() for p in paths]


def test_container_changes_separate_modified_paths_removed_paths_and_volumes() -> None:
    """The paths are sorted, so that directories precede their contents."""
    result = changes(
        rows(
            changed=("/etc", "/etc/kubernetes"),
            added=("/etc/kubernetes/admin.conf", "/a file"),
            removed=("/usr/local/bin/kubelet",),
        ),
        VOLUMES,
    )
    assert result.modified == ("a file", "etc", "etc/kubernetes", "etc/kubernetes/admin.conf")
    assert result.removed == ("usr/local/bin/kubelet",)
    assert result.volumes == ("var/lib/etcd", "var/lib/kubelet")


def test_container_changes_exclude_mounts_and_daemon_managed_files() -> None:
    """tmpfs is lost as in a stop, volumes are copied separately, and Docker rewrites its files."""
    result = changes(
        rows(
            changed=("/run", "/dev", "/var/lib/etcd"),
            added=(
                "/dev/kmsg", "/run/x", "/tmp/y", "/etc/hosts", "/etc/resolv.conf", "/.dockerenv",
                "/var/lib/etcd/x", "/var/lib/labtool-hold", "/runner", "/var/lib/etcd2",
            ),
        ),
        VOLUMES,
    )  # fmt: skip
    assert result.modified == ("runner", "var/lib/etcd2")


def test_container_changes_list_recreated_directory_as_removed_and_modified() -> None:
    result = changes(rows(removed=("/opt/cni",), added=("/opt/cni/new",)), VOLUMES)
    assert result.removed == ("opt/cni",)
    assert result.modified == ("opt/cni", "opt/cni/new")


def test_node_entrypoint_and_python_code_use_the_same_hold_file_path() -> None:
    entrypoint = asset("templates") / "node_image/usr/local/sbin/labtool-entrypoint"
    assert f"[ -e /{docker_changes.HOLD_FILE} ]" in entrypoint.read_text("utf-8")
