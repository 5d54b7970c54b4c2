"""Faults on external etcd nodes: their unit, keys, data and ports."""

from __future__ import annotations

from tests.helpers.e2e.breaks.model import Batch, Fault, Step

_CA_KEY = "/etc/kubernetes/pki/etcd/ca.key"
_PEER_KEY = "/etc/kubernetes/pki/etcd/peer.key"

BATCH = Batch(
    "external etcd",
    (
        Fault(
            "the unit is disabled",
            (Step("e1", "systemctl disable -q etcd", "systemctl enable -q etcd"),),
            {"ETCD-UNIT[e1]": "etcd.service on e1 is disabled, not enabled"},
        ),
        Fault(
            "an etcd node has a CA key",
            (
                Step(
                    "e2",
                    f"umask 077; openssl ecparam -genkey -name prime256v1 -noout -out {_CA_KEY}",
                    f"rm {_CA_KEY}",
                ),
            ),
            {"PKI-CA-KEYS[e2]": f"e2 must not have {_CA_KEY}"},
            also=("PKI-PAIRS[e2]",),
            why="the key does not match the CA certificate next to it",
        ),
        Fault(
            "a private key is world-readable",
            (Step("e3", f"chmod 644 {_PEER_KEY}", f"chmod 600 {_PEER_KEY}"),),
            {"PKI-KEY-MODES[e3]": "owned by root with mode 0600: .*peer.key"},
        ),
        Fault(
            "the data directory is world-readable",
            (Step("e2", "chmod 755 /var/lib/etcd", "chmod 700 /var/lib/etcd"),),
            {"ETCD-DATA[e2]": "/var/lib/etcd on e2 has mode 0755"},
        ),
        Fault(
            "the user's own server is listening, which is harmless",
            (
                Step(
                    "e3",
                    "systemd-run --quiet --unit=labtool-foreign "
                    "python3 -m http.server 4444 --bind 0.0.0.0",
                    "systemctl stop labtool-foreign",
                    wait="soon 10 'ss -Hlnt | grep -q :4444'",
                ),
            ),
            {},
        ),
    ),
    only=("PKI", "ETCD", "HOST", "PORTS"),
)
