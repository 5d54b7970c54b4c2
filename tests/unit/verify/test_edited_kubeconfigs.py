"""Tests that the probe finds kubeadm's user and CA in a kubeconfig that a user has edited."""

import base64
import json
import ssl
from functools import partial

import pytest
import yaml
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from labtool.node_scripts import probe
from labtool.verify.resources.webhook import self_signed

ADMIN, DEV, CA = map(self_signed, ("kubernetes-admin", "dev", "kubernetes"))


def b64(data):
    """Encode data as a kubeconfig embeds it."""
    return base64.b64encode(data).decode()


def embedded(pair):
    """Return a user entry with an embedded certificate and key."""
    return {"client-certificate-data": b64(pair[0]), "client-key-data": b64(pair[1])}


OTHERS = [
    embedded(DEV),
    {"token": "secret"},
    {"client-certificate": "/missing.crt", "client-key": "/missing.key"},
    {"client-certificate-data": "DATA+OMITTED", "client-key-data": "x"},
]
WRITERS = [
    yaml.safe_dump,
    json.dumps,
    partial(yaml.safe_dump, default_flow_style=True),
    partial(yaml.safe_dump, default_style="'", line_break="\r\n"),
]


@settings(
    derandomize=True,
    max_examples=60,
    deadline=None,
    suppress_health_check=[HealthCheck.function_scoped_fixture],
)
@given(
    admin=st.sampled_from(
        [embedded(ADMIN), {"client-certificate": "both.pem", "client-key": "both.pem"}]
    ),
    before=st.lists(st.sampled_from(OTHERS), max_size=3),
    after=st.lists(st.sampled_from(OTHERS), max_size=3),
    style=st.tuples(st.sampled_from(WRITERS), st.sampled_from(["utf-8", "utf-8-sig", "utf-16"])),
)
def test_verify_probe_ignores_kubeconfig_entries_added_by_users(
    tmp_path, admin, before, after, style
):
    """No private key is returned, even from a file that contains both certificate and key."""
    (tmp_path / "pki").mkdir(exist_ok=True)
    (tmp_path / "pki/ca.crt").write_bytes(CA[0])
    (tmp_path / "both.pem").write_bytes(b"".join(ADMIN))
    config = {
        "clusters": [{"cluster": {"certificate-authority-data": b64(c)}} for c, _ in (DEV, CA)],
        "users": [{"name": "renamed", "user": dict(user)} for user in (*before, admin, *after)],
    }
    path = tmp_path / "admin.conf"
    path.write_text(style[0](config), encoding=style[1])
    assert probe.kubeconfigs({"paths": [str(path)]})[str(path)] == {
        "certificate-authority-data": b64(CA[0]),
        "client-certificate-data": b64(ADMIN[0]),
    }
    probe.load_client_certificate(ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT), str(path))


def test_verify_probe_uses_super_admin_conf_if_admin_conf_lacks_original_user(tmp_path):
    path, context = tmp_path / "admin.conf", ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    path.write_text(f"{yaml.safe_dump(embedded(DEV))}# {json.dumps(embedded(ADMIN))}", "utf-8")
    with pytest.raises(OSError, match="original user"):
        probe.load_client_certificate(context, str(path))
    super_admin = embedded(self_signed("kubernetes-super-admin"))
    (tmp_path / "super-admin.conf").write_text(yaml.safe_dump(super_admin), "utf-8")
    probe.load_client_certificate(context, str(path))
