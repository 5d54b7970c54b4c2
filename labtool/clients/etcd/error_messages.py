"""The error messages that etcd returns, whether through the gateway, etcdctl or an API server.

Source: etcd, api/v3rpc/rpctypes/error.go.
"""

from __future__ import annotations

NO_SPACE = "etcdserver: mvcc: database space exceeded"
COMPACTED = "etcdserver: mvcc: required revision has been compacted"
DENIED = "etcdserver: permission denied"
NO_USER = "etcdserver: user name is empty"
AUTH_DISABLED = "etcdserver: authentication is not enabled"
LOGIN_EXPIRED = "etcdserver: invalid auth token"
LEARNER_NOT_IN_SYNC = "etcdserver: can only promote a learner member which is in sync with leader"
# Errors that clear up on their own, caused by an election, a restart or a slow response.
_TRANSIENT = (
    "unhealthy cluster",
    "not enough started members",
    "timed out",
    "deadline exceeded",
    "leader changed",
    "no leader",
)
# The error for a request that was already applied. A caller that retries after a timeout treats it
# as success, as kubeadm does (cmd/kubeadm/app/util/etcd/etcd.go).
_ALREADY_APPLIED = {
    "member add": "etcdserver: Peer URLs already exists",
    "member remove": "etcdserver: member not found",
    "member promote": "etcdserver: can only promote a learner member",
}


def is_transient(message: str) -> bool:
    """Return whether an error is temporary, so that a retry may succeed."""
    return any(text in message for text in _TRANSIENT)


def already_applied(request: str, message: str) -> bool:
    """Return whether a request was rejected because it had already been applied.

    Args:
        request: the etcdctl subcommand, such as `member add`.
        message: etcd's error message.
    """
    expected = _ALREADY_APPLIED.get(request)
    return expected is not None and expected in message and LEARNER_NOT_IN_SYNC not in message
