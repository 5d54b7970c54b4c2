"""The commands that restart components, and that wait until they and the requests to them work."""

from __future__ import annotations

from labtool.diagnosis.facts.model import ETCD
from labtool.diagnosis.facts.observation import Instance
from labtool.diagnosis.findings.node_view import NodeView
from labtool.diagnosis.findings.rules.cni_config import is_own
from labtool.diagnosis.plans import actions
from labtool.diagnosis.render.shell.on_node import commands
from labtool.diagnosis.render.shell.words import WAIT_SECONDS, Commands, command, until
from labtool.model.plan.components import CONTROL_PLANE, KUBELET_PORT, RunsAs

_CURL = ("curl", "-sgk", "-m5", "--noproxy", "*", "-o", "/dev/null")
# Sends a query for an A record, and fails unless the response code is NOERROR (RFC 1035, 4.1).
_RESOLVE = (
    "import socket, sys; host, name = sys.argv[1:]; "
    's = socket.socket(socket.AF_INET6 if ":" in host else socket.AF_INET, socket.SOCK_DGRAM); '
    's.settimeout(2); labels = b"".join(bytes([len(x)]) + x.encode() for x in name.split(".")); '
    'header = bytes.fromhex("000101000001000000000000"); '
    "s.sendto(header + labels + bytes([0, 0, 1, 0, 1]), (host, 53)); "
    "sys.exit(s.recv(512)[3] & 15)"
)


@commands.register
def _restart(action: actions.Restart, view: NodeView) -> Commands:
    name, component = command(action.component), view.components[action.component]
    if action.is_automatic:
        return Commands()
    if component.runs_as is RunsAs.SYSTEMD_UNIT:
        # A unit that has failed too often cannot be started.
        prepare = f"systemctl daemon-reload; systemctl reset-failed {name} || true"
        unit = view.facts.components.get(action.component, Instance()).unit or {}
        former = "stop" if unit.get("ActiveState") == "inactive" else "restart"
        undo = [f"systemctl daemon-reload; systemctl {former} {name}"]
        return Commands([prepare, f"systemctl restart {name}"], undo=undo)
    namespace, pods = "kube-system", ("--label", f"component={action.component}")
    if component.runs_as is not RunsAs.STATIC_POD:
        namespace, _, workload = component.where.split("/")
        pods = ("--name", f"^{workload}-")
    elif action.component not in {*CONTROL_PLANE, ETCD}:  # only kubeadm's pods have that label
        pods = ("--name", f"^{action.component}-{view.name}$")
    # Removing the sandbox needs no API, runs the init containers again, and ends a back-off.
    listing = command("crictl", "pods", "-q", "--namespace", f"^{namespace}$", *pods)
    removal = f"{listing} | xargs -r crictl -t 60s rmp -f"
    restart = [until(removal)]  # it fails if the kubelet removes a container at the same time
    if action.component == view.topology.pod_network:  # it writes its configuration again
        own = (path for path in view.facts.files or () if path.startswith("/etc/cni/net.d/"))
        return Commands(restart, replaces=[path for path in own if is_own(view, path)])
    return Commands(restart, undo=[removal])


@commands.register
def _end_back_off(action: actions.EndBackOff, _view: NodeView) -> Commands:
    exited = command(
        "crictl", "ps", "-q", "--state=exited", "--name", f"^({'|'.join(action.components)})$"
    )
    return Commands([f"{exited} | xargs -r crictl rm || true  # ends their back-off"])


@commands.register
def _await_exit(action: actions.AwaitExit, _view: NodeView) -> Commands:
    return Commands(
        [command("timeout", WAIT_SECONDS, "tail", f"--pid={action.pid}", "-f", "/dev/null")]
    )


@commands.register
def _await_health(action: actions.AwaitHealth, view: NodeView) -> Commands:
    component = view.components[action.component]
    if view.proxy and view.proxy.name == component.name:
        return Commands([until(command(*_CURL, view.api_url))])
    url = view.topology.health(component, view.node)
    if component.runs_as not in {RunsAs.STATIC_POD, RunsAs.SYSTEMD_UNIT}:
        return Commands()
    if not url.startswith("http"):
        is_unit = component.runs_as is RunsAs.SYSTEMD_UNIT
        return Commands(
            [until(command("systemctl", "is-active", "-q", component.name))] if is_unit else []
        )
    manifest, curl = view.facts.text(component.where), command(*_CURL, "-f", url)
    if "--anonymous-auth=false" in manifest or "--authentication-config" in manifest:
        curl = f"[[ $({curl} -w '%{{http_code}}') =~ 200|401 ]]"
    return Commands([until(curl)])


@commands.register
def _await_flow(action: actions.AwaitFlow, _view: NodeView) -> Commands:
    flow = action.flow
    if flow.name:
        return Commands(
            [until(f"{command('python3', '-c', _RESOLVE, flow.host, flow.name)} 2>/dev/null")]
        )
    port = flow.port or KUBELET_PORT
    connect = command("timeout", "3", "bash", "-c", ': <"/dev/tcp/$0/$1"', flow.host, port)
    if not flow.port:  # a refusal also shows that the tunnel carries packets
        return Commands([until(f"[[ $(LC_ALL=C {connect} 2>&1 && echo open) =~ open$|refused ]]")])
    return Commands([until(f"{connect} 2>/dev/null")])


@commands.register
def _await_kubeconfig(action: actions.AwaitKubeconfig, _view: NodeView) -> Commands:
    request = command("kubectl", f"--kubeconfig={action.path}", "get", "--raw", action.resource)
    return Commands([until(f"command {request} >/dev/null")])
