"""Removes secrets from logs: those that a lab is known to have, and text that looks like one."""

from __future__ import annotations

import base64
import json
import re
import urllib.parse
from collections.abc import Callable, Iterator
from pathlib import Path

from labtool.model.pki import encryption
from labtool.model.plan.topology import Topology
from labtool.model.spec.fields import read_login
from labtool.model.state import lab

MARK = b"[REDACTED]"
_PRIVATE_KEY = re.compile(rb"-----BEGIN [A-Z ]*PRIVATE KEY-----([^-]*)-----END")
_KEY_TEXT = re.compile(rb"[A-Za-z0-9+/]{24,}")

# The patterns below match lower-case text, and their last group is the secret. Each starts with
# literal text, which makes it many times faster. To take linear time, a pattern must not be able
# to fail after an unbounded repetition that can contain that text.
# Write `(?>(?:...)*)`, because `(?:...)*+` matches wrongly on Python 3.11.2, as in Debian 12.
_QUOTE = rb"""\\{0,7}+["']"""  # nested JSON strings escape it
_ASSIGN = rb"(?:%b)?(?:>> => <<|[ \t]{0,40}+(?:=>|[=:]|%%3d)[ \t]{0,40}+)" % _QUOTE
# A line break, and the prefix that the journal or the container runtime adds to the next line.
_NEWLINE = rb"(?:\r?\n|\\{1,4}n)(?:\S{19,40} (?:std\w{3} f|\S{1,64} \S{1,64}:) )?[ \t]{0,40}+"
# The gap between two arguments in a shell command, a JSON array or a YAML list.
_GAP = rb"(?:%b,? ?(?=%b)| ?\\%b|%b- |[ \t]{1,8}+)" % (_QUOTE, _QUOTE, _NEWLINE, _NEWLINE)
# A separator belongs to an unquoted value, unless the value ends there or another field follows.
_WORD = (
    rb"""(?>(?:[^\s"'\\,;&)}\]]|[,;&)}\]]{1,8}+(?![\s"'\\,;&)}\]]|[\w.-]{1,64}[=:])"""
    rb"""|\\(?![nrt"'\\]|u0026))+)"""
)
_QUOTED = rb"(?![\s,}\]])(?>(?:(?!(?P=quote))(?:\\++.|.))+)"
_VALUE = rb"(?>(?P<quote>%b)?)((?(quote)%b|%b))" % (_QUOTE, _QUOTED, _WORD)
_ARGUMENT = rb"(?:=|%b(?!(?:%b)?-))(?:%b)?" % (_GAP, _QUOTE, _QUOTE)
# The password in USER:PASSWORD. `system:` starts a Kubernetes user, and numbers are UID:GID.
_LOGIN = rb"(?!system:|\d{1,10}:\d{1,10}\b)[\w.@\\-]{1,64}:(?!//)(%b)" % _WORD
_CERTIFICATE_KEY = rb"(?:(?<![\w:/-])|(?<=\\n))([0-9a-f]{64})(?![\w/-])"
_YAML_ENTRIES = rb"((?>(?:%b(?!kind:|type:)[\w.-]{1,253}: [^\s\\]++){1,200}))" % _NEWLINE
_SHAPES = (
    rb"-----begin [a-z ]{0,40}private key-----([a-z0-9+/=\\ ]+)",
    rb"(ls0tls1crudjti[a-z0-9+/=]+)",  # PEM in base64, as in a kubeconfig
    rb"(eyj[\w-]{8,2000}+\.[\w-]{8,}+\.[\w-]*)",  # a JWT, such as a service account token
    rb"(eyjhdxrocy[a-z0-9+/=]+)",  # a Docker config.json in base64
    rb"\.(?<=\b[a-z0-9]{6}\.)(?=[a-z]{0,15}\d)([a-z0-9]{16})\b(?![.-]\w)",  # a bootstrap token
    rb"bearer ((?=[a-z]{0,40}[\d_.-]\w)[\w.~+/=-]{12,})",
    # The credentials in a URL. A password may contain a slash or an at sign.
    rb"""://(?!git@)([^\s/"]{1,2000}|[^\s/:"\[]{1,64}:(?!\d+/)[^\s",]{1,200})@(?!sha256:)""",
    rb"%3a%2f%2f((?:[\w.~-]|%(?!2f)){1,200})%40",
    rb"""proxy%b(?:%b)?([^\s/:"]{1,64}:[^\s/"]{1,200})@""" % (_ASSIGN, _QUOTE),
    # kubeadm prints the certificate key on a line of its own.
    rb"certificate key(?s:.){1,200}?" + _CERTIFICATE_KEY,
    *(prefix + _CERTIFICATE_KEY + rb"\r?(?=\n)" for prefix in (rb"\n", rb"\]: ", rb"stdout f ")),
    # Any argument of `kubectl exec` in an audit URI can be a secret. Only the binary is kept.
    rb'command=(?:(?<=&command=)|(?<=u0026command=)|(?=(?>(?:[\w.-]|%2f)*)[+%]))([^\s"\\&]+)',
    rb"-u(?<!\w-u)(?:ser(?:name)?)?(?:%b)?%b" % (_ARGUMENT, _LOGIN),
    *(name + _ARGUMENT + _LOGIN for name in (rb"-proxy-user", rb"-creds", rb"user add")),
    rb"_user(?:(?<=etcdctl_user)|(?<=proxy_user))(?:name)?%b(?:%b)?%b" % (_ASSIGN, _QUOTE, _LOGIN),
    rb"--from-literal%b[\w.-]{1,253}=%b" % (_ARGUMENT, _VALUE),
    *(
        rb"""%b(?=[ "']).{0,200}?[ "']%b(?:=|%b)%b""" % (command, flag, _GAP, _VALUE)
        for command, flag in (
            (rb"login", rb"-p"),
            (rb"mongo(?:sh|dump|restore)?", rb"-p(?! \d+:)"),
            (rb"redis-cli", rb"-a"),
        )
    ),
    rb"mysql(?:dump|admin)?[ \"'].{0,200}?(?<=[ \"'])-p(?!\w{1,64}=)" + _VALUE,
    rb"echo (?:-n )?([^|\n]{1,200}?) ?\|[^|\n]{0,200}?(?:-password-stdin|chpasswd|base64)",
    rb"login \S{1,64} password (\S+)",  # netrc
    *(name + rb" is:? ((?=[^\s\d]{0,40}\d)%b)" % _WORD for name in (rb"password", rb"token")),
    # All data of a Secret.
    rb"data:%b%bkind: secret\b" % (_YAML_ENTRIES, _NEWLINE),
    rb"kind: secret\b(?:(?!kind:)(?s:.)){0,1000}?(?<!meta)data:" + _YAML_ENTRIES,
    rb"kind%b%bsecret%b.{0,4000}?%bdata%b\{([^{}\n]+)" % (_ASSIGN, _QUOTE, _QUOTE, _QUOTE, _ASSIGN),
    rb"stringdata%b\{([^{}\n]+)" % _ASSIGN,
)
# The endings of names whose values are secret, as in `DB_PASSWORD=...` or `--token ...`.
_NAMES = (
    rb"pass(?:word|wd|phrase|(?<![a-z]pass))",
    rb"pwd",
    rb"token(?<!initial-cluster-token)",
    rb"secret",
    rb"key(?:-data)?",
    rb"auth(?:orization)?",
    rb"credentials?",
)
# In Kubernetes' logs, the other names also precede the names of objects and files.
_CERTAIN_NAME = re.compile(
    rb"(?:(?i:password|passwd|passphrase|token|authorization|key-data"
    rb"|(?:client|token|jwt|session|cookie|shared|api)[-_]?secret"
    rb"|(?:certificate|api|access|secret|private|encryption)[-_]?key)"
    rb"|_pass|_(?:PASS|PWD|SECRET)|\bAUTH)\Z"
)
_AFTER_NAME = (
    rb"(?:(?:%b)?(?:, ?| |%b)(?:%b)?value%b" % (_QUOTE, _NEWLINE, _QUOTE, _ASSIGN)  # an EnvVar
    + rb"|%b(?:[|>]-?%b|\[)?|(?P<gap>%b)(?!(?:%b)?-))" % (_ASSIGN, _NEWLINE, _GAP, _QUOTE)
    + rb"(?:(?:%b)?(?:bearer|basic|token|negotiate|ntlm) )?" % _QUOTE
)
_VALUE_PATTERN = re.compile(_VALUE)
# A space alone separates a value only from a flag, or from a keyword of Redis or SQL.
_FLAG = re.compile(rb"(?<![\w-])(?:--?[\w.-]*|AUTH|PASSWORD)\Z")
_NOT_SECRET = re.compile(
    rb"(?i:true|false|yes|no|null|nil|none|\[?redacted|<\w+>?|\*+|\W\W?|flag|string|is|and|or|to"
    rb"|invalid|required|forbidden|failed)"
    rb"|\d{1,3}(?:\.\d{1,9})?(?:[nm]|\xc2\xb5|\\u00b5)?s"  # a latency in an audit annotation
    rb"|(?:[&*][\w.]+|\w+\.[A-Z]\w+)\{.*|\{\w+:.*"  # a nested object
    rb"|(?:\w+\.)?[A-Z][A-Za-z]+:"  # the next field in an error's path
)
_OBJECT_NAME = re.compile(rb"(?>(?:[a-z0-9]{0,19}+[-./:_])*)[a-z0-9]{0,19}|[A-Za-z]{1,19}|/.*/.*")
_RANDOM_KEY = re.compile(rb"[0-9a-f]{32,}|(?=.*[A-Z])(?=.*\d)[A-Za-z0-9+/]{24,}=*")
# A wrapped error, as in "failed to fetch token: connection refused".
_SENTENCE = re.compile(rb"[a-z] (?!pass)[a-z]{1,20}: (?:[A-Za-z][a-z]{0,20}:? \S|EOF)")
# Pod and journal logs put a prefix before each line of a key.
_KEY_BLOCK = re.compile(
    rb"-----BEGIN [A-Z ]*PRIVATE KEY-----\r?\n(?>(?:.{0,200}?[A-Za-z0-9+/=]{4}\r?\n){1,120})"
)


class Redactor:
    """Removes one lab's secrets from text.

    Attributes:
        problems: the files with secrets that could not be read.
    """

    def __init__(self, topology: Topology) -> None:
        self.problems: list[str] = []
        self._values: list[re.Pattern[bytes]] = []
        self._key_lines: set[bytes] = set()
        if topology.is_lab:
            self._read_secrets(topology)

    def _read_secrets(self, topology: Topology) -> None:
        values: set[str] = set()
        for path, read in _sources(topology):
            try:
                values.update(read(path))
            except (OSError, ValueError, LookupError, TypeError):
                self.problems.append(
                    f"cannot read {path}: its secrets are removed only if they match a pattern"
                )
        forms = {form.encode() for value in values if value for form in _encodings(value)}
        self._values = [re.compile(re.escape(form)) for form in forms]
        for path in (lab.state(topology) / "pki").rglob("*.key"):
            for body in _PRIVATE_KEY.findall(path.read_bytes()):
                self._key_lines.update(_KEY_TEXT.findall(body))

    def __call__(self, text: bytes) -> bytes:
        """Return the text with a mark in place of each secret."""
        text = b"\n" + _KEY_BLOCK.sub(MARK + b"\n", text) + b"\n"
        spans = [m.span() for pattern in self._values for m in pattern.finditer(text)]
        spans += [m.span() for m in _KEY_TEXT.finditer(text) if m[0] in self._key_lines]
        parts, position = [], 0
        for start, end in sorted([*spans, *_likely_secrets(text)]):
            if start > position:
                parts += [text[position:start], MARK]
            position = max(position, end)
        return b"".join([*parts, text[position:]])[1:].removesuffix(b"\n")


def _likely_secrets(text: bytes) -> Iterator[tuple[int, int]]:
    """Yield the span of each value that has the shape or the name of a secret."""
    lower = text.lower()
    # The patterns compile on first use, because `status` imports this module and rarely needs it.
    for pattern in map(re.compile, _SHAPES):
        for match in pattern.finditer(lower):
            if not match[pattern.groups].startswith(b"[redacted"):
                yield match.span(pattern.groups)
    for ending in _NAMES:
        pattern = re.compile(b"%b(?=(?P<after>%b))" % (ending, _AFTER_NAME))
        position = 0
        while name := pattern.search(lower, position):
            position = name.end()
            before = text[max(0, position - 80) : position]
            in_sentence = _SENTENCE.match(text, max(0, name.start() - 2))
            if in_sentence or (name["gap"] and not _FLAG.search(before)):
                continue
            # Test only a value's start, because the search continues inside one that is kept.
            start = name.end("after")
            head = _VALUE_PATTERN.match(text, start, start + 100)
            if head and _is_secret(before, head[2]):
                value = _VALUE_PATTERN.match(text, start) or head
                yield value.span(2)
                position = value.end()


def _is_secret(name: bytes, value: bytes) -> bool:
    """Return whether a value is a secret, given the text that ends with its name."""
    if _NOT_SECRET.fullmatch(value):
        return False
    if _CERTAIN_NAME.search(name):
        return True
    if name.lower().endswith(b"key"):
        return bool(_RANDOM_KEY.fullmatch(value))
    return not _OBJECT_NAME.fullmatch(value)


def _sources(topology: Topology) -> Iterator[tuple[Path, Callable[[Path], list[str]]]]:
    """Yield each file that holds secrets, with the function that reads them."""
    yield lab.state(topology) / "pki" / "secrets.json", _from_store
    sections = (topology.spec.get("proxy", {}), *topology.spec.get("registries", {}).values())
    for section in sections:
        if file := section.get("credentials"):
            yield Path(file), _from_login


def _from_store(file: Path) -> list[str]:
    """Read the files directly, because a `pki.Store` would generate those that are missing."""
    generated = json.loads(file.read_bytes())
    history = file.with_name("earlier-encryption-keys")
    return [
        generated["bootstrap_token_secret"],
        generated["encryption_key"],
        *(history.read_text(encoding="ascii").split() if history.exists() else ()),
        *(key.secret for key in encryption.load(file.parent).keys),
    ]


def _from_login(file: Path) -> list[str]:
    login = read_login(file)
    return [login["password"], "{username}:{password}".format(**login)]


def _encodings(value: str) -> set[str]:
    """Return a value as it appears in plain text, JSON, URLs, and Secrets or HTTP headers."""
    return {
        value,
        json.dumps(value)[1:-1],
        urllib.parse.quote(value, safe=""),
        base64.b64encode(value.encode()).decode().rstrip("="),
    }
