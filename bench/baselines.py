"""Performs labtool's operations with upstream's procedures, on a stock `3-master` lab.

Each procedure waits only for events, and ends when the cluster is as ready as labtool leaves it.
Control-plane nodes change one at a time if the API must stay available, and together otherwise.
bench/baselines.sh has the commands.
"""

from __future__ import annotations

import re
import secrets
import shlex
from pathlib import Path

import yaml
from measurement import labtool
from nodes import NAME, copy_to_masters, run_on

from labtool import parallel, paths
from labtool.model.plan.node import initial_cluster
from labtool.model.state import lab
from labtool.provision.providers.docker import DockerProvider

MASTERS = FIRST, _, LAST = "m1", "m2", "m3"
_FUNCTIONS = Path(__file__).with_suffix(".sh").read_text(encoding="utf-8")
_WORK = "/root/baseline"


def upgrade(version: str) -> None:
    """Upgrade all control planes and then all kubelets. `packages add` stands for the downloads.

    Source: https://kubernetes.io/docs/tasks/administer-cluster/kubeadm/kubeadm-upgrade/
    """
    labtool("packages", "add", NAME, version)
    for node in MASTERS:
        phase = f"apply --yes {version}" if node == FIRST else "node"
        _run(node, f"install_packages {version} kubeadm; kubeadm upgrade {phase}")
    _in_turn(f"upgrade_kubelet {version}")
    _run(FIRST, "await_cluster")


def change_flag(name: str, value: str) -> None:
    """Store a flag of the API server in kubeadm's configuration, and rewrite each manifest.

    Source: https://kubernetes.io/docs/tasks/administer-cluster/kubeadm/kubeadm-reconfigure/
    """
    _run(FIRST, f"store_flag {name} {value}")
    _in_turn(f"apply_flag {name} {value}")
    _run(FIRST, "await_cluster")


def renew() -> None:
    """Renew the certificates, and restart the static pods by moving their manifests.

    Source: https://kubernetes.io/docs/tasks/administer-cluster/kubeadm/kubeadm-certs/
    """
    _in_turn("renew_certificates")
    _run(FIRST, "await_cluster")


def rotate() -> None:
    """Rotate all three CAs: trust both generations, issue new certificates, then drop the old CAs.

    Source: https://kubernetes.io/docs/tasks/tls/manual-rotation-of-ca-certificates/
    """
    _run(FIRST, "create_authorities")
    copy_to_masters(f"{_WORK}/authorities.tar")
    _in_turn("trust_both_authorities")
    _copy_credentials()
    _run(FIRST, "publish_authorities")
    _in_turn("issue_from_new_authorities")
    _copy_credentials()
    _in_turn("trust_only_new_authorities")
    _copy_credentials()
    _run(FIRST, "publish_authorities")


def save_snapshot() -> None:
    """Save the snapshot that `restore` uses on the first control-plane node."""
    _run(FIRST, "save_snapshot")


def restore() -> None:
    """Restore all members, then restart the components and pods that cache API objects.

    Sources: https://kubernetes.io/docs/tasks/administer-cluster/configure-upgrade-etcd/ and
    https://etcd.io/docs/v3.6/op-guide/recovery/
    """
    copy_to_masters(f"{_WORK}/snapshot.db")
    _together("kill_control_plane")
    _together(f"restore_member {secrets.token_hex(4)}")
    _together("start_etcd")
    _together("start_control_plane")
    _run(FIRST, "restart_workloads")


def recover() -> None:
    """Start the stopped nodes, and restore all members from a snapshot of the survivor.

    Unlike labtool, this procedure knows in advance that the other members' data is lost.
    """
    topology = lab.find(NAME)
    DockerProvider().start(topology, topology.masters[1:])
    save_snapshot()
    restore()


def remove_node() -> None:
    """Drain and reset the last control-plane node, and delete its Node.

    Source: https://kubernetes.io/docs/reference/setup-tools/kubeadm/kubeadm-reset/
    """
    _run(LAST, "reset_node")
    _run(FIRST, f"await kubectl delete node {LAST} --ignore-not-found")


def add_node() -> None:
    """Join the removed node. Unlike labtool, this procedure need not create its container.

    Source: https://kubernetes.io/docs/setup/production-environment/tools/kubeadm/high-availability/
    """
    output = _run(FIRST, f"print_join_command {secrets.token_hex(32)}")
    join = re.search(r"^kubeadm join .*", output, re.MULTILINE)
    if not join:
        raise SystemExit(f"kubeadm printed no join command:\n{output}")
    _run(LAST, f"{join[0]}\nawait_control_plane")
    _run(FIRST, "await_cluster")


def replace_node() -> None:
    """Remove the last control-plane node, and join it again."""
    remove_node()
    add_node()


def _run(name: str, script: str) -> str:
    topology = lab.find(NAME)
    peers = initial_cluster(topology.etcd_members)
    variables = f"NODE={name} ADDRESS={topology.node(name).address} PEERS={shlex.quote(peers)}"
    return run_on(name, f"{variables}\n{_FUNCTIONS}\n{script}")


def _in_turn(script: str) -> None:
    for node in MASTERS:
        _run(node, script)


def _together(script: str) -> None:
    parallel.each(lambda node: _run(node, script), MASTERS)


def _copy_credentials() -> None:
    """Copy the CAs and the client certificate of admin.conf to the lab's kubeconfig."""
    admin = yaml.safe_load(run_on(FIRST, "cat $KUBECONFIG"))
    path = paths.admin_kubeconfig(NAME)
    config = yaml.safe_load(path.read_text(encoding="utf-8"))
    authorities = "certificate-authority-data"
    config["clusters"][0]["cluster"][authorities] = admin["clusters"][0]["cluster"][authorities]
    config["users"][0]["user"] = admin["users"][0]["user"]
    paths.write_private(path, yaml.safe_dump(config).encode())
