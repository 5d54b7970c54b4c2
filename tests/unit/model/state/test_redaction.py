"""Tests which text the redactor takes for a secret. All values are made up."""

from __future__ import annotations

import json
import re
import string
import time
import timeit
from pathlib import Path

import pytest
from hypothesis import assume, given, settings
from hypothesis import strategies as st

import labtool
from labtool.model.state.redaction import Redactor
from tests.helpers import plans

KEY = "5f3a" * 16
JOURNAL = "2026-01-02T03:04:05.678901+00:00 m1 setup.sh[412]: "
POD_LOG = "2026-01-02T03:04:05.678901234Z stdout F "
# § is the secret.
FORMS = [
    "etcdctl --user root:§ member list",
    "etcdctl --user=root:§ get /a",
    'etcdctl --user="root:§" get /a',
    "etcdctl user add reader:§",
    "etcdctl user add reader --new-user-password §",
    "ETCDCTL_USER=root:§",
    "kubeadm join 192.0.2.1:6443 --token \\\n    §",
    'certificateKey: "§"',
    "token-secret: §",
    "kubectl create secret generic db --from-literal=dsn=§ -n shop",
    "kubectl create secret generic db --from-literal 'dsn=§'",
    "kubectl create secret docker-registry pull --docker-password=§",
    "/pods/db/exec?command=mysql&command=-p§&container=db",
    "/pods/db/exec?command=sh\\u0026command=-c\\u0026command=login+§\\u0026stdin=true",
    "/login?next=%2F%3Fpassword%3D§",
    "&Container{Env:[]EnvVar{EnvVar{Name:DB_PASSWORD,Value:§,ValueFrom:nil,},},}",
    '{"name":"API_TOKEN","value":"§"}',
    "- name: DB_PASSWORD\n  value: §",
    '["server", "--password", "§", "--port", "80"]',
    "- --password\n- §",
    "helm install db chart --set auth.rootPassword=§,auth.database=shop",
    "helm repo add shop https://charts.test --username ann --password '§'",
    "helm registry login registry.test -u ann -p §",
    "echo § | helm registry login registry.test --password-stdin",
    "git clone https://§@git.test/shop.git",
    'Environment="HTTPS_PROXY=http://CORP\\ann:§@proxy.test:3128"',
    "https_proxy=http://ann:a/§@proxy.test:3128",
    "https_proxy=ann:§@proxy.test:3128",
    "curl --proxy-user ann:§ https://shop.test",
    "curl -u ann:§ https://shop.test",
    "Proxy-Authorization: Basic §",
    "map[Authorization:[Bearer §] Accept:[*/*]]",
    "password = §",
    '  password = "two §"',
    "password: |\n  §",
    "PASSWORD=a&b,c{§",
    "JWT_SECRET=§",
    '{"auths":{"registry.test":{"auth":"YW5uOnB3§"}}}',
    "mysql -u root -p§ shop",
    "mongosh --host db -u root -p §",
    "redis-cli -h cache -a § ping",
    "AUTH § was rejected",
    "ALTER ROLE shop PASSWORD '§';",
    "logged in as root, token is §",
    '#{<<"password">> => <<"§">>}',
    "helm install shop chart --set auth.jwtSecret=§",
    "proxy_user=ann:§",
    "machine proxy.test login ann password §",
    "echo -n '§' | base64",
    "data:\n  a: YQ==\n  dsn: §\nkind: Secret",
    "kind: Secret\nmetadata:\n  name: db\nstringData:\n  dsn: §",
    '{"kind":"Secret","metadata":{"name":"db"},"data":{"dsn":"§"}}',
    """kubectl patch secret db -p '{"stringData":{"dsn":"§"}}'""",
    "STRIPE_KEY=§",
    "SENTRY_DSN=§",
    "OTEL_EXPORTER_OTLP_HEADERS=team=§",
    "server --session-cookie § --port 80",
    "secret=§",
    "password: two §",
    "db password = don't tell §",
    "Server=db;Password=two §;Encrypt=true",
    "EnvVar{Name:DB_PASSWORD,Value:two §,ValueFrom:nil,}",
    "https://store.test/pods.yaml?sv=2022-11-02&sig=§",
    "https://store.test/a?X-Amz-Expires=60\\u0026X-Amz-Signature=§",
    '"GET /reset?code=§&lang=en HTTP/1.1" 200',
    "kubelet --manifest-url-header=X-Id:§ --v=2",
    '"manifest-url-header": "X-Id: §"',
    '"Adding pod URL with HTTP header" header={"X-Id":["§"]}',
    "curl -H 'X-Id: §' https://shop.test",
    "Cookie: theme=dark; sid=§",
]
ORDINARY = [
    '"annotations":{"apiserver.latency.k8s.io/authorization":"12.5µs","x/token":"1.2ms"}',
    'GET https://10.0.0.1:6443/api?x=a@b failed: "token has expired" sha256:' + KEY,
    "--token-auth-file=/etc/tokens.csv system.networkingpolicy io.k8s.api",
    'failed to fetch token: serviceaccounts "web" not found',
    'err="secret \\"db\\" not found" secret="shop/db-login" key="shop/web-0"',
    "--initial-cluster-token=lab --client-cert-auth=true --key=/etc/etcd/pki/server.key",
    '"authorization.k8s.io/decision":"allow","automountServiceAccountToken":false',
    "kubectl create rolebinding a --user=system:node:w1; docker run -u 1000:1000 -p 80:80 web",
    f"docker-pullable://nginx@sha256:{KEY} ssh://git@git.test/shop containerID={KEY}",
    "/pods/web/exec?command=%2Fbin%2Fsh&container=web",
    "Access denied for user 'root'@'localhost' (using password: YES)",
    "spec.bootstrapToken: Invalid value: cannot be handled as a Secret: v1.Secret: bad data",
    "data:\n  mode: fast\nkind: ConfigMap",
    "PWD=/root; journalctl -u kubelet; invalid bearer token, token has expired",
    'Get "https://10.0.0.1:6443/api/v1/nodes?fieldSelector=metadata.name%3Dm1&limit=500": EOF',
    'Get "https://auth.test/token?scope=repository%3Anginx%3Apull&service=registry.test": EOF',
    "GET /pods/probe:80/proxy/dial?host=10.244.1.2&port=80&request=hostname&protocol=http",
    "failed to read the db password: open /run/secrets/db: no such file or directory",
    'FATAL:  password authentication failed for user "shop"; no basic auth credentials',
    "WORKERS=abc LOG_LEVEL=debug HOSTNAME=web-7d9f8c6b5d-x2x4z LANG=en_US.UTF-8 MEMORY=512Mi",
    "invalid signature: crypto/rsa: verification error; error reading header: unexpected EOF",
    '"HashKV":{"header":{"cluster_id":1,"member_id":2}} --requestheader-group-headers=X-Group',
]
# What follows a secret often has the reason for a failure.
WITH_CONTEXT = [
    'level=error password=§ user=ann err="connection refused"',
    "failed to connect to host=db password=§: dial tcp 10.0.0.1:5432: connection refused",
    "Config{Host:db Password:§ Port:5432}",
    '{"msg":"password: §","error":"denied"}',
    "mysql --password=§ shop",
    'Get "https://store.test/a?sig=§": dial tcp: lookup store.test: no such host',
    "Invalid API Key provided: sk_test_§; see the dashboard",
    "remote: ghp_§ was revoked",
    "SESSION_SALT=§ is too short",
    "AccountName=shop;AccountKey=§;EndpointSuffix=core.test",
]


@pytest.fixture(scope="module")
def redact():
    redactor = Redactor(plans.plan("1-node"))
    return lambda text: redactor(text.encode()).decode()


def logged(text):
    """Return text as it appears in a file, the journal, a pod log and a JSON log."""
    prefixed = [prefix + text.replace("\n", f"\n{prefix}") for prefix in ("", JOURNAL, POD_LOG)]
    return [*prefixed, json.dumps({"msg": text})]


@pytest.mark.parametrize("form", FORMS)
def test_secret_is_redacted_in_every_log_format(redact, form):
    for text in logged(form.replace("§", "hunter2")):
        result = redact(f"before\n{text}\nafter\n")
        assert "ter2" not in result
        assert (result[:7], result[-7:]) == ("before\n", "\nafter\n")


@pytest.mark.parametrize("form", WITH_CONTEXT)
def test_text_around_a_secret_is_kept(redact, form):
    secret = "q8Zr2LmX0pTb" * 8
    for text in logged(form.replace("§", secret)):
        assert redact(text) == text.replace(secret, "[REDACTED]")


def test_private_key_is_redacted_if_a_log_starts_in_its_middle(redact):
    end = f"{'MIGHAgEA' * 8}\nb3JkZXI=\n-----END PRIVATE KEY-----"
    for text in logged(f"{end}\nlisten: address already in use")[:3]:
        expected = text.replace("MIGHAgEA" * 8, "[REDACTED]").replace("b3JkZXI=", "[REDACTED]")
        assert redact(text) == expected


def test_certificate_key_on_its_own_line_is_redacted(redact):
    for text in [*logged(f"[upload-certs] Using certificate key:\n{KEY}"), *logged(KEY)[:3]]:
        assert redact(text) == text.replace(KEY, "[REDACTED]")


@pytest.mark.parametrize("line", ORDINARY)
def test_ordinary_line_stays_unchanged(redact, line):
    for text in logged(line):
        assert redact(text) == text


def test_any_secret_is_redacted_between_any_lines_and_only_once(redact):
    lines = st.sampled_from(ORDINARY)

    @given(lines, st.sampled_from(FORMS), st.text(string.ascii_letters + "0189_.~-"), lines)
    @settings(max_examples=300, derandomize=True)
    def check(before, form, middle, after):
        # A YAML field directly after a Secret would belong to it.
        assume(not ("kind: Secret" in form and re.match(r"\S+:\s", after)))
        result = redact("\n".join([before, form.replace("§", f"Qz7{middle}Jx9"), after]))
        assert "Qz7" not in result
        assert "Jx9" not in result
        assert result.startswith(f"{before}\n")
        assert result.endswith(f"\n{after}")
        assert redact(result) == result

    check()


def test_redaction_takes_linear_time_on_any_repeated_fragment(redact):
    def seconds(text):
        # timeit turns off garbage collection, which can take 0.3 s in a pytest process.
        return timeit.timeit(lambda: redact(text), timer=time.process_time, number=1)

    @given(st.sampled_from(FORMS + ORDINARY + WITH_CONTEXT), st.integers(0, 50), st.integers(1, 25))
    @settings(max_examples=100, derandomize=True)
    def check(line, start, length):
        unit = line[start % len(line) :][:length]
        short = unit * (2000 // len(unit))
        assert seconds(short * 20) < 60 * seconds(short) + 0.1

    check()


def test_no_pattern_repeats_a_group_possessively():
    """Debian 12's Python matches such patterns wrongly, which leaves secrets in a log."""
    possessive = re.compile(r"""\br?b?r?["'].*[^\\]\)(?:[*+?]|\{[\d,]+})\+""")
    lines = (
        line
        for file in Path(labtool.__file__).parent.rglob("*.py")
        for line in file.read_text("utf-8").splitlines()
    )
    assert possessive.search('rb"(?:a|bc)*' + '+"')
    assert list(filter(possessive.search, lines)) == []
