"""Presents a lab as a user's own cluster, and detects changes to its nodes."""

from __future__ import annotations

import base64
import json

PKI = "/etc/kubernetes/pki"
API_SERVER = "/etc/kubernetes/manifests/kube-apiserver.yaml"
SECRET = base64.b64encode(b"not-a-real-encryption-key-000001").decode()
# Makes a control-plane node blank.
ERASE = """
systemctl disable --now kubelet
crictl pods -q | xargs -r -n 1 crictl --timeout 60s rmp --force || true
grep -o ' /var/lib/kubelet/[^ ]*' /proc/mounts | xargs -r umount
rm -rf /etc/kubernetes/* /var/lib/kubelet/* /var/lib/etcd/* /etc/cni/net.d/* /var/lib/cni/* \
  /srv/keys /var/log/pods/* /root/.kube /var/lib/labtool-recovery-*
"""
# Kills a control-plane node, as docs/labs/planned-changes.md describes for a copy.
LOSE_DISK = "kubeadm reset phase cleanup-node; rm -r /var/lib/etcd/member"
# Everything except logs and the state of running components.
FILES = """
find / /tmp /var -xdev \\( -path /var/log -o -path /var/lib/etcd -o -path /var/lib/kubelet \
-o -path /var/lib/containerd -o -path /run -o -path /proc -o -path /sys -o -path /dev \\) -prune \
-o -printf '%p %s %m %C@\\n'"""
# Kubernetes updates these continuously. A kubelet also updates the status of pods that are Ready.
VOLATILE = ("leases/", "/events/", "/minions/", "/registry/pods/", "compact_rev_key")
AS_KUBESPRAY = f"""
ssl=/etc/ssl/etcd/ssl
mkdir -p $ssl /run/systemd/system/etcd.service.d
cp {PKI}/etcd/server.crt $ssl/member-$(hostname).pem
tr '\\0' '\\n' </proc/$(pidof etcd)/cmdline | sed -n 's/^--//p' | while IFS== read -r flag value; do
    [ $flag != cert-file ] || value=$ssl/member-$(hostname).pem
    echo "ETCD_$(echo $flag | tr a-z- A-Z_)=$value"
done >/etc/etcd.env
echo ETCDCTL_CERT={PKI}/etcd/healthcheck-client.crt >>/etc/etcd.env
echo ETCDCTL_KEY={PKI}/etcd/healthcheck-client.key >>/etc/etcd.env
printf '[Service]\\nEnvironmentFile=/etc/etcd.env\\nExecStart=\\nExecStart=/usr/local/bin/etcd\\n' \
    >/run/systemd/system/etcd.service.d/env.conf
systemctl daemon-reload; systemctl restart etcd
"""


def write_inventory(lab, directory, groups, user="root"):
    lines = [
        "[all:vars]",
        f"ansible_user={user}",
        f"ansible_ssh_private_key_file={lab.state}/pki/ssh/id_ed25519",
    ]
    for group, hosts in groups.items():
        lines += [
            f"[{group}]",
            *(f"{h} ansible_host={lab.addresses.get(h) or lab.addresses[h[:2]]}" for h in hosts),
        ]
    (directory / "hosts.ini").write_text("\n".join(lines))


def node_files(lab):
    return {(n, line) for n in lab.cluster_nodes for line in lab.script(n, FILES).splitlines()}


def state(lab):
    """Return the files of all nodes, the pods, and the revisions of etcd's other keys."""
    rows = lab.etcdctl("m1", "get", "", "--prefix", "--keys-only", "-w", "json").data["kvs"]
    keys = {(base64.b64decode(row["key"]).decode(), row["mod_revision"]) for row in rows}
    files = node_files(lab)
    pods = set(map(pod_state, lab.kubectl("get", "pods", "-A", "-o", "json").data["items"]))
    return files | pods | {key for key in keys if not any(part in key[0] for part in VOLATILE)}


def pod_state(pod):
    """Return a pod's metadata, spec and container IDs, which change if it is edited or restarts."""
    containers = [status["containerID"] for status in pod["status"]["containerStatuses"]]
    metadata = pod["metadata"] | {"resourceVersion": None}
    return json.dumps([metadata, pod["spec"], containers], sort_keys=True)
