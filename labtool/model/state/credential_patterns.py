"""Finds text in logs that looks like a secret.

`find` recognizes a secret by its shape, such as a JWT (`_SHAPES`), or by the name before it, as in
`DB_PASSWORD=...` (`_NAMES`).
"""

from __future__ import annotations

import re
from collections.abc import Iterator


def find(text: bytes) -> Iterator[tuple[int, int]]:
    """Yield the span of each value that has the shape or the name of a secret."""
    lower = text.lower()
    yield from _by_shape(lower)
    for ending in _NAMES:
        yield from _by_name(ending, text, lower)


# Building blocks, which `%b` inserts into other patterns

# The patterns below match lower-case text, and their last group is the secret. Each starts with
# literal text, which makes it many times faster. To take linear time, a pattern must not be able
# to fail after an unbounded repetition that can contain that text.
# Write `(?>(?:...)*)`, because `(?:...)*+` matches wrongly on Python 3.11.2, as in Debian 12.
_QUOTE = rb"""\\{0,7}+["']"""  # nested JSON strings escape it
# What separates a name from its value: `=`, `": `, ` => ` or `%3d`.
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
# The text up to the closing quote.
_QUOTED = rb"(?![\s,}\]])(?>(?:(?!(?P=quote))(?:\\++.|.))+)"
# `"two words"` or `word`. Group 1 is the opening quote, and group 2 is the value.
_VALUE = rb"(?>(?P<quote>%b)?)((?(quote)%b|%b))" % (_QUOTE, _QUOTED, _WORD)
# What separates a flag from its value: `=`, or a gap that no other flag follows.
_ARGUMENT = rb"(?:=|%b(?!(?:%b)?-))(?:%b)?" % (_GAP, _QUOTE, _QUOTE)
# The password in USER:PASSWORD. `system:` starts a Kubernetes user, and numbers are UID:GID.
_LOGIN = rb"(?!system:|\d{1,10}:\d{1,10}\b)[\w.@\\-]{1,64}:(?!//)(%b)" % _WORD
# 64 hexadecimal digits that are not part of a path or of `sha256:...`.
_CERTIFICATE_KEY = rb"(?:(?<![\w:/-])|(?<=\\n))([0-9a-f]{64})(?![\w/-])"
# Consecutive lines such as `  tls.key: c2VjcmV0`.
_YAML_ENTRIES = rb"((?>(?:%b(?!kind:|type:)[\w.-]{1,253}: [^\s\\]++){1,200}))" % _NEWLINE

# Secrets by shape

_KEYS_AND_TOKENS = (
    rb"-----begin [a-z ]{0,40}private key-----([a-z0-9+/=\\ ]+)",
    rb"(ls0tls1crudjti[a-z0-9+/=]+)",  # PEM in base64, as in a kubeconfig
    rb"(eyj[\w-]{8,2000}+\.[\w-]{8,}+\.[\w-]*)",  # a JWT, such as a service account token
    rb"(eyjhdxrocy[a-z0-9+/=]+)",  # a Docker config.json in base64
    rb"\.(?<=\b[a-z0-9]{6}\.)(?=[a-z]{0,15}\d)([a-z0-9]{16})\b(?![.-]\w)",  # a bootstrap token
    rb"bearer ((?=[a-z]{0,40}[\d_.-]\w)[\w.~+/=-]{12,})",
)
_IN_URLS = (
    # The credentials in a URL. A password may contain a slash or an at sign.
    rb"""://(?!git@)([^\s/"]{1,2000}|[^\s/:"\[]{1,64}:(?!\d+/)[^\s",]{1,200})@(?!sha256:)""",
    # http%3a%2f%2fUSER%3aSECRET%40host
    rb"%3a%2f%2f((?:[\w.~-]|%(?!2f)){1,200})%40",
    # https_proxy=USER:SECRET@host
    rb"""proxy%b(?:%b)?([^\s/:"]{1,64}:[^\s/"]{1,200})@""" % (_ASSIGN, _QUOTE),
)
_IN_KUBEADM_OUTPUT = (
    # kubeadm prints the certificate key on a line of its own.
    rb"certificate key(?s:.){1,200}?" + _CERTIFICATE_KEY,
    *(prefix + _CERTIFICATE_KEY + rb"\r?(?=\n)" for prefix in (rb"\n", rb"\]: ", rb"stdout f ")),
)
_IN_COMMANDS = (
    # Any argument of `kubectl exec` in an audit URI can be a secret. Only the binary is kept.
    rb'command=(?:(?<=&command=)|(?<=u0026command=)|(?=(?>(?:[\w.-]|%2f)*)[+%]))([^\s"\\&]+)',
    # -u root:SECRET, --user=root:SECRET, --creds root:SECRET
    rb"-u(?<!\w-u)(?:ser(?:name)?)?(?:%b)?%b" % (_ARGUMENT, _LOGIN),
    *(name + _ARGUMENT + _LOGIN for name in (rb"-proxy-user", rb"-creds", rb"user add")),
    # etcdctl_user=root:SECRET
    rb"_user(?:(?<=etcdctl_user)|(?<=proxy_user))(?:name)?%b(?:%b)?%b" % (_ASSIGN, _QUOTE, _LOGIN),
    # --from-literal=name=SECRET
    rb"--from-literal%b[\w.-]{1,253}=%b" % (_ARGUMENT, _VALUE),
    # docker login -p SECRET, redis-cli -a SECRET
    *(
        rb"""%b(?=[ "']).{0,200}?[ "']%b(?:=|%b)%b""" % (command, flag, _GAP, _VALUE)
        for command, flag in (
            (rb"login", rb"-p"),
            (rb"mongo(?:sh|dump|restore)?", rb"-p(?! \d+:)"),
            (rb"redis-cli", rb"-a"),
        )
    ),
    # mysql -pSECRET
    rb"mysql(?:dump|admin)?[ \"'].{0,200}?(?<=[ \"'])-p(?!\w{1,64}=)" + _VALUE,
    # echo SECRET | docker login --password-stdin
    rb"echo (?:-n )?([^|\n]{1,200}?) ?\|[^|\n]{0,200}?(?:-password-stdin|chpasswd|base64)",
)
_IN_TEXT = (
    rb"login \S{1,64} password (\S+)",  # netrc
    # "the password is SECRET", if it contains a digit
    *(name + rb" is:? ((?=[^\s\d]{0,40}\d)%b)" % _WORD for name in (rb"password", rb"token")),
)
_IN_SECRETS = (
    # All data of a Secret: in YAML before `kind`, in YAML after it, in JSON, and as `stringData`.
    rb"data:%b%bkind: secret\b" % (_YAML_ENTRIES, _NEWLINE),
    rb"kind: secret\b(?:(?!kind:)(?s:.)){0,1000}?(?<!meta)data:" + _YAML_ENTRIES,
    rb"kind%b%bsecret%b.{0,4000}?%bdata%b\{([^{}\n]+)" % (_ASSIGN, _QUOTE, _QUOTE, _QUOTE, _ASSIGN),
    rb"stringdata%b\{([^{}\n]+)" % _ASSIGN,
)
_SHAPES = _KEYS_AND_TOKENS + _IN_URLS + _IN_KUBEADM_OUTPUT + _IN_COMMANDS + _IN_TEXT + _IN_SECRETS

# Secrets by name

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
# The names that always precede a secret. In Kubernetes' logs, the rest of `_NAMES` also precede
# the names of objects and files, as in `secret="kube-system/ca"`.
_CERTAIN_NAME = re.compile(
    rb"(?:(?i:password|passwd|passphrase|token|authorization|key-data"
    rb"|(?:client|token|jwt|session|cookie|shared|api)[-_]?secret"
    rb"|(?:certificate|api|access|secret|private|encryption)[-_]?key)"
    rb"|_pass|_(?:PASS|PWD|SECRET)|\bAUTH)\Z"
)
# The text between a name and its value: `", "value": `, `=`, a gap, or `: bearer `.
_AFTER_NAME = (
    rb"(?:(?:%b)?(?:, ?| |%b)(?:%b)?value%b" % (_QUOTE, _NEWLINE, _QUOTE, _ASSIGN)  # an EnvVar
    + rb"|%b(?:[|>]-?%b|\[)?|(?P<gap>%b)(?!(?:%b)?-))" % (_ASSIGN, _NEWLINE, _GAP, _QUOTE)
    + rb"(?:(?:%b)?(?:bearer|basic|token|negotiate|ntlm) )?" % _QUOTE
)
_VALUE_PATTERN = re.compile(_VALUE)
_VALUE_GROUP = 2
# How many bytes around a name decide whether its value is a secret.
_NAME_BYTES = 80
_VALUE_BYTES = 100
# A space alone separates a value only from a flag, or from a keyword of Redis or SQL.
_FLAG = re.compile(rb"(?<![\w-])(?:--?[\w.-]*|AUTH|PASSWORD)\Z")
# Values such as `true`, `<nil>` and `***`.
_NOT_SECRET = re.compile(
    rb"(?i:true|false|yes|no|null|nil|none|\[?redacted|<\w+>?|\*+|\W\W?|flag|string|is|and|or|to"
    rb"|invalid|required|forbidden|failed)"
    rb"|\d{1,3}(?:\.\d{1,9})?(?:[nm]|\xc2\xb5|\\u00b5)?s"  # a latency in an audit annotation
    rb"|(?:[&*][\w.]+|\w+\.[A-Z]\w+)\{.*|\{\w+:.*"  # a nested object
    rb"|(?:\w+\.)?[A-Z][A-Za-z]+:"  # the next field in an error's path
)
# `kube-system/coredns`, `Opaque` or `/etc/ssl/key`.
_OBJECT_NAME = re.compile(rb"(?>(?:[a-z0-9]{0,19}+[-./:_])*)[a-z0-9]{0,19}|[A-Za-z]{1,19}|/.*/.*")
# A long hexadecimal or base64 string.
_RANDOM_KEY = re.compile(rb"[0-9a-f]{32,}|(?=.*[A-Z])(?=.*\d)[A-Za-z0-9+/]{24,}=*")
# A wrapped error, as in "failed to fetch token: connection refused".
_SENTENCE = re.compile(rb"[a-z] (?!pass)[a-z]{1,20}: (?:[A-Za-z][a-z]{0,20}:? \S|EOF)")


def _by_shape(lower: bytes) -> Iterator[tuple[int, int]]:
    # The patterns compile on first use, because `status` imports this module and rarely needs it.
    for pattern in map(re.compile, _SHAPES):
        last_group = pattern.groups
        for match in pattern.finditer(lower):
            if not match[last_group].startswith(b"[redacted"):
                yield match.span(last_group)


def _by_name(ending: bytes, text: bytes, lower: bytes) -> Iterator[tuple[int, int]]:
    """Yield the span of each secret that follows a name with this ending."""
    pattern = re.compile(b"%b(?=(?P<after>%b))" % (ending, _AFTER_NAME))
    position = 0
    while name := pattern.search(lower, position):
        position = name.end()
        up_to_name = text[max(0, position - _NAME_BYTES) : position]
        previous_word_end = max(0, name.start() - 2)  # a letter and a space
        if _SENTENCE.match(text, previous_word_end):
            continue
        if name["gap"] and not _FLAG.search(up_to_name):
            continue
        # Test only a value's start, because the search continues inside one that is kept.
        start = name.end("after")
        head = _VALUE_PATTERN.match(text, start, start + _VALUE_BYTES)
        if head and _is_secret(up_to_name, head[_VALUE_GROUP]):
            value = _VALUE_PATTERN.match(text, start) or head
            yield value.span(_VALUE_GROUP)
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
