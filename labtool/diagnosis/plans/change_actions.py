"""The kinds of action that only a planned change has. render/shell/planned.py has the commands."""

from __future__ import annotations

import json
from dataclasses import dataclass

from labtool.clients.etcd.responses import Member
from labtool.diagnosis.facts.model import ETCD
from labtool.diagnosis.plans.actions import Action, ApiAction, Effects
from labtool.diagnosis.plans.effects import Effect, Target, Verb
from labtool.model import Json


@dataclass(frozen=True)
class IfPresent(Action):
    """Applies an action to a file that was not observed, if the node has it."""

    path: str
    action: Action

    def effects(self) -> Effects:
        yield Effect(Verb.CHANGE, Target.FILE, self.path, self.node)


@dataclass(frozen=True)
class AwaitName(Action):
    """Waits until the node's API server presents a certificate that is valid for a name."""

    name: str


@dataclass(frozen=True)
class AwaitUrl(Action):
    """Waits until a health endpoint on the node succeeds."""

    url: str


@dataclass(frozen=True)
class RequireEndpoint(Action):
    """Stops unless the kubelet would reach an API server of this cluster at a URL."""

    url: str


@dataclass(frozen=True)
class MergeStored(ApiAction):
    """Applies a merge patch to the YAML object in a key of a ConfigMap."""

    key: str
    patch: Json

    def effects(self) -> Effects:
        field, after = f"data.{self.key}", json.dumps(self.patch)
        yield Effect(Verb.CHANGE, Target.OBJECT, self.name, field=field, after=after)


@dataclass(frozen=True)
class SetStoredServer(ApiAction):
    """Changes the server of the kubeconfig in a key of a ConfigMap."""

    key: str
    url: str

    def effects(self) -> Effects:
        field = f"data.{self.key}"
        yield Effect(Verb.CHANGE, Target.OBJECT, self.name, field=field, after=self.url)


@dataclass(frozen=True)
class KubeVip:
    """The manifest of a kube-vip that suits any node with its `interface`, if it names one."""

    path: str
    interface: str


@dataclass(frozen=True)
class JoinControlPlane(Action):
    """Copies the shared files from `source` to a blank host, and lets kubeadm join it.

    Attributes:
        config: the JoinConfiguration. The source adds a new token for the discovery.
        etcd_data: the data directory of its member. Empty if etcd is external.
        etcd_url: a client URL of the source's member.
        kube_vip: the source's static pod, which the host starts once it has joined.
    """

    source: str
    paths: tuple[str, ...]
    directories: tuple[str, ...]
    config: Json
    etcd_data: str
    etcd_url: str
    kube_vip: KubeVip | None = None

    @property
    def sent(self) -> tuple[str, ...]:
        """The files that leave the source."""
        return (*self.paths, self.kube_vip.path) if self.kube_vip else self.paths

    def effects(self) -> Effects:
        for path in self.sent:
            yield Effect(Verb.SEND, Target.FILE, path, self.source, to=self.node)
        if self.etcd_data:
            yield Effect(Verb.CREATE, Target.ETCD_MEMBER, ETCD, self.node)


@dataclass(frozen=True)
class RemoveMember(Action):
    """Removes the etcd member of the node `dead`, if it still does not respond."""

    dead: str
    member: Member

    def effects(self) -> Effects:
        yield Effect(Verb.DELETE, Target.ETCD_MEMBER, ETCD, self.dead)


@dataclass(frozen=True)
class DeleteNode(ApiAction):
    """Deletes a Node, if it is still not Ready."""

    def effects(self) -> Effects:
        yield Effect(Verb.DELETE, Target.OBJECT, self.name)
