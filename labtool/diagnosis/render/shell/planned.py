"""The commands of the actions that only a planned change has."""

from __future__ import annotations

import json

from labtool.diagnosis.facts.model import API, ETCD
from labtool.diagnosis.facts.parts import address_of
from labtool.diagnosis.findings.node_view import NodeView
from labtool.diagnosis.plans import change_actions as actions
from labtool.diagnosis.render.shell import kubectl
from labtool.diagnosis.render.shell.on_node import commands
from labtool.diagnosis.render.shell.words import BACKUP, RECEIVED, Commands, command, until
from labtool.model.spec.networks import host_port

_ADMIN = "/etc/kubernetes/admin.conf"
_JOIN_FILE = "labtool-join.json"
_TOKEN = "LABTOOL_TOKEN"  # noqa: S105 - a placeholder
_CURL = "curl", "-sg", "-m10", "--noproxy", "*"
# Replaces the shell's proxy variables with those of the kubelet.
_KUBELETS_PROXY = (
    "unset https_proxy HTTPS_PROXY no_proxy NO_PROXY; while read -rd '' item; do "
    '[[ ${item,,} != *_proxy=* ]] || export "$item"; done </proc/$(pidof -s kubelet)/environ'
)


@commands.register
def _if_present(action: actions.IfPresent, view: NodeView) -> Commands:
    inner = commands(action.action, view)
    run = [f"if {command('test', '-e', action.path)}; then {'; '.join(inner.run)}; fi"]
    return Commands(run, inner.checks, replaces=[action.path])


@commands.register
def _await_name(action: actions.AwaitName, view: NodeView) -> Commands:
    own = host_port(*address_of(view.topology, view.node, API))
    url = f"https://{host_port(action.name.replace('*', 'any'), 443)}"
    options = "--cacert", f"{view.certificates_dir}/ca.crt", "--connect-to", f"::{own}"
    return Commands([until(command(*_CURL, *options, "-o", "/dev/null", f"{url}/livez"))])


@commands.register
def _await_url(action: actions.AwaitUrl, _view: NodeView) -> Commands:
    return Commands([until(command(*_CURL, "-f", "-o", "/dev/null", action.url))])


@commands.register
def _require_endpoint(action: actions.RequireEndpoint, view: NodeView) -> Commands:
    request = _request(view.layout.kubelet_kubeconfig, action.url, "/livez")
    return Commands(checks=[f"({_KUBELETS_PROXY}; {request})"])


def _request(kubeconfig: str, server: str, path: str) -> str:
    options = f"--kubeconfig={kubeconfig}", f"--server={server}", "--request-timeout=10s"
    return f"command {command('kubectl', *options, 'get', '--raw', path)} >/dev/null"


@commands.register
def _merge_stored(action: actions.MergeStored, _view: NodeView) -> Commands:
    options = "--local", "--type=merge", "-o", "yaml", "-f", "-"
    merge = command("kubectl", "patch", *options, "-p", json.dumps(action.patch))
    return kubectl.filter_key(action, action.key, merge)


@commands.register
def _set_stored_server(action: actions.SetStoredServer, _view: NodeView) -> Commands:
    return kubectl.filter_key(
        action, action.key, command("sed", f"s|server: .*|server: {action.url}|")
    )


@commands.register
def _join(action: actions.JoinControlPlane, view: NodeView) -> Commands:
    kube_vip = _kube_vip(action.kube_vip) if action.kube_vip else Commands()
    config, version = f"{BACKUP}/{_JOIN_FILE}", view.topology.versions.kubernetes
    port = action.config["controlPlane"]["localAPIEndpoint"]["bindPort"]
    discovery = action.config["discovery"]["bootstrapToken"] | {"token": _TOKEN}
    text = json.dumps(action.config | {"discovery": {"bootstrapToken": discovery}})
    before, after = map(command, text.split(_TOKEN))
    source = [
        f"token=$(kubeadm token create --ttl=15m --kubeconfig={_ADMIN})",
        # A builtin keeps the token out of the process list.
        f'echo {before}"$token"{after} >{config}',
        f"tar -ch -C {BACKUP} {_JOIN_FILE} -C / -- {_relative(*action.sent)}",
    ]
    used = ["/etc/kubernetes/kubelet.conf"]
    used += [f"{action.etcd_data}/member"] if action.etcd_data else []
    checks = [
        *(f"{command('test', '!', '-e', path)}  # the host is blank" for path in used),
        f'[ "$(kubeadm version -o short)" = {command(version)} ]',
        f'[ "$(kubelet --version)" = {command(f"Kubernetes {version}")} ]',
        *kube_vip.checks,
    ]
    later = action.sent[len(action.paths) :]
    run = [
        "umask 077  # on the source, a directory may be all that protects a key",
        *([command("mkdir", "-p", *action.directories)] if action.directories else ()),
        f"tar -C {BACKUP} -xmf {RECEIVED} -- {_relative(_JOIN_FILE, *later)}",
        f"tar -C / -xmf {RECEIVED} -- {_relative(*action.paths)}; rm {RECEIVED}",
        f"umask 022; systemctl enable kubelet; kubeadm join --config {config} </dev/null",
        f"rm {config}",
        until(_request(_ADMIN, f"https://{host_port(view.node.address, port)}", "/readyz")),
        *kube_vip.run,
    ]
    delete = command("delete", "node", "--ignore-not-found", "--", view.name)
    undo = [
        *(_leave_etcd(action, view) if action.etcd_data else ()),
        f"cp {_ADMIN} {BACKUP}; kubeadm reset --force",
        f"kubectl --kubeconfig={BACKUP}/admin.conf {delete}; rm -f {BACKUP}/admin.conf",
        f"{command('rm', '-f', RECEIVED, *action.paths)}; tar -C / -xf {BACKUP}/earlier.tar",
    ]
    # On a blank host, only a failed attempt can have left files in these directories.
    received = "/etc/kubernetes/", f"{view.certificates_dir}/"
    own = _relative(*(path for path in action.paths if not path.startswith(received)))
    save = f"tar -C / --ignore-failed-read -T /dev/null -cf {BACKUP}/earlier.tar -- {own}"
    saves = [f"{save} 2>/dev/null"]
    return Commands(run, checks, saves=saves, undo=undo, source=(action.source, source))


def _relative(*paths: str) -> str:
    return command(*(path.lstrip("/") for path in paths))


def _kube_vip(pod: actions.KubeVip) -> Commands:
    """Return the commands that start kube-vip. A joined node has no super-admin.conf."""
    exists = command("test", "-e", f"/sys/class/net/{pod.interface}")
    copy = f"{BACKUP}{command(pod.path)}"
    run = [
        f"sed -i 's|/super-admin.conf|/admin.conf|' {copy}; cp {copy} {command(pod.path)}",
        until("crictl ps -q --name kube-vip | grep -q ."),
    ]
    return Commands(run, [f"{exists}  # kube-vip's interface"] if pod.interface else [])


def _leave_etcd(action: actions.JoinControlPlane, view: NodeView) -> list[str]:
    """Return commands that stop the script unless the node is no longer a member.

    `kubeadm reset` erases the data even if it could not remove the member, which can cost the
    quorum. A node whose pods do not start has no etcdctl.
    """
    pki = f"{view.certificates_dir}/etcd"
    files = "--cacert", f"{pki}/ca.crt", "--cert", f"{pki}/peer.crt", "--key", f"{pki}/peer.key"
    url = command(f"{action.etcd_url}/v3/cluster/member/")
    own = command("grep", "-F", f"//{host_port(view.node.address, 2380)}")
    return [
        f'member() {{ {command(*_CURL, "-Sf", *files)} {url}$1 -d "$2"; }}',
        f"if {command('test', '-e', f'{pki}/peer.key')}; then",
        "members=$(member list {}) || exit",
        f"""id=$(echo "$members" | tr '{{' '\\n' | {own} | cut -d'"' -f4)""",
        """[ -z "$id" ] || member remove '{"ID": "'$id'"}' >/dev/null || exit""",
        "fi",
    ]


@commands.register
def _remove_member(action: actions.RemoveMember, view: NodeView) -> Commands:
    flags = view.flags(ETCD)
    files = {"cacert": "trusted-ca-file", "cert": "peer-cert-file", "key": "peer-key-file"}
    options = command(*(f"--{option}={flags[flag]}" for option, flag in files.items()))
    define = (
        f"etcdctl() {{ crictl exec $(crictl ps -q --name '^etcd$') etcdctl {options} \"$@\"; }}"
    )
    own = command("etcdctl", f"--endpoints={flags['advertise-client-urls']}")
    checks = [define, f"{own} endpoint health"]
    for url in action.member.client_urls:
        status = command("etcdctl", f"--endpoints={url}", "endpoint", "status")
        checks.append(f'[ -z "$({status} 2>/dev/null)" ]  # the member is still dead')
    return Commands([f"{own} {command('member', 'remove', action.member.id)}"], checks)


@commands.register
def _delete_node(action: actions.DeleteNode, _view: NodeView) -> Commands:
    ready = kubectl.field(action.name, '.status.conditions[?(@.type=="Ready")].status')
    return Commands(
        [command("kubectl", "delete", action.name)],
        [f'[ "$({ready})" != True ]  # the node is still dead'],
    )
