"""What etcd refuses, in its own words, whoever passes them on: gateway, etcdctl, an API server.

Source: etcd, api/v3rpc/rpctypes/error.go.
"""

from __future__ import annotations

NO_SPACE = "etcdserver: mvcc: database space exceeded"
COMPACTED = "etcdserver: mvcc: required revision has been compacted"
DENIED = "etcdserver: permission denied"
NO_USER = "etcdserver: user name is empty"
AUTH_DISABLED = "etcdserver: authentication is not enabled"
LOGIN_EXPIRED = "etcdserver: invalid auth token"
BEHIND = "etcdserver: can only promote a learner member which is in sync with leader"
# It passes by itself: an election, a member that was restarted, an answer that came too late.
_PASSING = (
    "unhealthy cluster",
    "not enough started members",
    "timed out",
    "deadline exceeded",
    "leader changed",
    "no leader",
)
# What is said to a request that was carried out before. Whoever asks again because the first answer
# was late takes it for done, as kubeadm does (cmd/kubeadm/app/util/etcd/etcd.go).
_DONE_BEFORE = {
    "member add": "etcdserver: Peer URLs already exists",
    "member remove": "etcdserver: member not found",
    "member promote": "etcdserver: can only promote a learner member",
}


def passes(refusal: str) -> bool:
    """Whether the same request may be granted in a moment."""
    return any(words in refusal for words in _PASSING)


def done_before(request: str, refusal: str) -> bool:
    """Whether a request was refused because it has been carried out.

    Args:
        request: as etcdctl has it: `member add`.
        refusal: etcd's words.
    """
    words = _DONE_BEFORE.get(request)
    return words is not None and words in refusal and BEHIND not in refusal
