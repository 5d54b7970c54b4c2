"""Decides which values may leave a node. It runs on Python 3.8.

The name of a variable or header is always sent, and its value only if it is known to be harmless.
A diagnosis needs every flag and field of a component, even a misspelled one, so those are sent
unless their name suggests a credential. config_redaction.py applies these rules to files.
"""

from __future__ import annotations

import re
from collections.abc import Iterable

MARK = "REDACTED"

_HARMLESS_VARIABLE = re.compile(
    r"""GO(GC|MEMLIMIT|MAXPROCS|DEBUG|TRACEBACK) | PATH | HOME | TZ | LANG | SSL_CERT_(FILE|DIR)
    | (?i:(https?|all|no)_proxy) | KUBECONFIG | KUBELET_(\w*ARGS|ADDRESS|HOSTNAME)
    # The settings of CNI plugins.
    | DATASTORE_TYPE | CLUSTER_TYPE | IP6?(_AUTODETECTION_METHOD)? | FELIX_\w+(MTU|BACKEND|PORT)
    | CALICO_(IPV[46]POOL_\w+|NETWORKING_BACKEND) | FLANNELD_IFACE(_REGEX)?
    # The settings of kube-vip.
    | vip_(address|arp|interface|leaderelection|subnet) | cp_(enable|namespace)
    | vip_(leasename|leaseduration|renewdeadline|retryperiod)
    # The variables that stand for etcd's flags.
    | ETCDCTL_(CACERT|CERT|KEY) | ETCD_(NAME|CORS|METRICS|LOGGER|PROXY|DEBUG|AUTH_TOKEN)
    | ETCD_(AUTO|BACKEND|CIPHER|COMPACTION|ENABLE|EXPERIMENTAL|FEATURE|INITIAL|LOG|MAX|TLS|V2)_\w+
    | ETCD_\w+_(FILE|DIR|URLS|CN|HOSTNAME|SRV|WHITELIST)
    """,
    re.VERBOSE,
)
# Other variables are harmless if both their name and their value match.
_HARMLESS_FORMS = (
    (r"ETCD_\w+", r"-?\d[\d.hmsun]*"),
    (r"KUBE(LET)?_\w+", r"--.*"),
    (r"\w+_PORT|port", r"\d{1,5}"),
    (r"address", r"[\da-f]{0,4}(:[\da-f]{0,4}){2,7}"),
    (r"\w+_(HOST|ADDR)", r"[a-z\d.-]+(:\d+)?"),
    (r".*", r"\d{1,3}(\.\d{1,3}){3}([:/]\d+)?"),
)
_HARMLESS_HEADERS = {"accept", "content-type", "host", "user-agent"}
_SECRET_NAME = re.compile(
    r"""(pass(word|wd|phrase)? | pwd | token | secret | key | credentials? | creds | authorization
    | (^|basic.?|registry.?|proxy.?)auth | headers? | cookie | dsn | connection.?string)
    [-_]?(id|data|base64|\d)?$""",
    re.VERBOSE | re.IGNORECASE,
)
# These only look like the names of credentials.
_PUBLIC_NAME = re.compile(
    r"(?i)requestheader-|cluster.token$|service-account-credentials$|topologyKey$|bypass$"
    r"|sni-cert-key$"
)
_SWITCH = re.compile(r"(?i)(true|false|null)?")
# The name of a key's file, or a type of etcd's --auth-token.
_REFERENCE = re.compile(r"(/[a-z\d._-]+){2,}|[\w./-]+\.(key|pem)|simple|jwt,\S+")
_ORIGIN = re.compile(r"([a-z][a-z\d+:]*://)(?:\S*@)?([\w.-]+(?::\d+)?)(/?$|[/?])")

_PRIVATE_KEY = re.compile(r"(?s)-----BEGIN [A-Z ]*PRIVATE KEY.*?(-----END [A-Z ]*-----|\Z)")
# A password may contain a slash or an at sign.
_URL_LOGIN = re.compile(r"""://([^\s/"]+|[^\s/:"\[]+:(?!\d+[/,])[^\s"]{1,200})@(?!sha256:)""")
_URL_PARAMETER = re.compile(r"""(?P<prefix>[?&](?P<name>[\w.-]+)=)(?P<value>[^\s"'&\\]+)""")
_AUTHORIZATION = re.compile(r"\b(Bearer|Basic) (?![a-z]+\b(?![-.+/=]))[\w.~+/=-]+")
# The kubelet logs a container's variables and headers in this form if it cannot start it.
_GO_PAIR = re.compile(
    r"(?P<prefix>\{Name:(?P<name>[^,{]+),Value:)(?P<value>.*?)(?=,ValueFrom:|,\}|$)"
)
# A variable in a command or an error. SKID and AKID identify a rejected certificate.
_ASSIGNMENT = re.compile(
    r"""(?P<prefix>(?<![^\s"'])(?![SA]KID=)(?P<name>[A-Z][A-Z\d_]{3,})=(?P<quote>\\?["'])?)"""
    r"""(?P<value>(?(quote).*?(?=(?P=quote)|$)|[^\s"']*[^\s"'\\]))"""
)
# A flag, up to its value, which may be the next word or the next item of a JSON or YAML list.
_FLAG = re.compile(
    r"""(?<![\w-])--?(?P<name>[A-Za-z][\w.-]*)
    (?: =
      | (?: ["']?,\s* | ["']?[ \t\r#]*\n[\s#]*-\ +(?:[|>]-?\s+)? | (?:[ \t]|\\\n)+ )
        (?!\s|["']?--)
    )
    (?P<quote>\\?["'])?""",
    re.VERBOSE,
)
# An unquoted value may contain spaces. It ends with its line, string or list, or at another flag.
_END_OF_VALUE = re.compile(r"""(?m)\\?["'](?=[\s,\]}]|$)|,? +-|, |\][\s,}]|\]$| *\\?\r?$""")


def is_secret(name: str, value: str) -> bool:
    """Return whether a flag or field may hold a credential."""
    if not _SECRET_NAME.search(name) or _PUBLIC_NAME.search(name):
        return False
    return not (_SWITCH.fullmatch(value) or _REFERENCE.fullmatch(value))


def redact_setting(name: str, value: str) -> str:
    """Return what may be sent of the value of a flag or field."""
    return MARK if is_secret(name, value) else redact_text(value)


def redact_header(name: str, value: str) -> str:
    """Return what may be sent of an HTTP header's value."""
    return value if name.lower() in _HARMLESS_HEADERS else MARK


def redact_variable(name: str, value: str) -> str:
    """Return what may be sent of a variable's value. Of a URL, that is the host and port."""
    if is_secret(name, value):
        return MARK
    if _is_harmless(name, value):
        # A proxy's address can have a login without a scheme.
        return redact_text(re.sub(r"^[^\s/:]+:(?!//)\S*@", f"{MARK}@", value))
    origin = _ORIGIN.match(value)
    if not origin:
        return MARK
    has_path = origin.end() < len(value)
    return origin[1] + origin[2] + (f"/{MARK}" if has_path else origin[3])


def _is_harmless(name: str, value: str) -> bool:
    if _HARMLESS_VARIABLE.fullmatch(name) or _SWITCH.fullmatch(value):
        return True
    return any(
        re.fullmatch(names, name) and re.fullmatch(values, value)
        for names, values in _HARMLESS_FORMS
    )


def redact_arguments(arguments: Iterable[str]) -> list[str]:
    """Return a command line without the values of its secret flags."""
    redacted, previous = [], ""
    for argument in arguments:
        flag = re.match(r"(--?([\w.-]+)=)(.*)", argument, re.DOTALL)
        follows_flag = re.fullmatch(r"--?[\w.-]+", previous) and not argument.startswith("--")
        if flag:
            redacted.append(flag[1] + _redact_flag(flag[2], flag[3]))
        elif follows_flag:
            redacted.append(_redact_flag(previous.lstrip("-"), argument))
        else:
            redacted.append(redact_text(argument))
        previous = argument
    return redacted


def _redact_flag(name: str, value: str) -> str:
    return MARK if _is_secret_flag(name, value) else redact_text(value)


def _is_secret_flag(name: str, value: str) -> bool:
    # curl and etcdctl take USER:PASSWORD and NAME: VALUE.
    takes_pair = name in {"u", "H"} or name.endswith("user")
    return is_secret(name, value) or (takes_pair and ":" in value)


def redact_text(text: str) -> str:
    """Return free text, such as a log line, without the credentials that can be recognized."""
    text = _PRIVATE_KEY.sub(lambda key: MARK + "\n" * key[0].count("\n"), text)
    text = _URL_LOGIN.sub(f"://{MARK}@", text)
    text = _AUTHORIZATION.sub(rf"\1 {MARK}", text)
    text = _URL_PARAMETER.sub(_parameter, text)
    text = _GO_PAIR.sub(_variable, text)
    text = _ASSIGNMENT.sub(_variable, text)
    return _without_secret_flags(text)


def _parameter(match: re.Match[str]) -> str:
    return match["prefix"] + MARK if is_secret(match["name"], match["value"]) else match[0]


def _variable(match: re.Match[str]) -> str:
    return match["prefix"] + redact_variable(match["name"], match["value"])


def _without_secret_flags(text: str) -> str:
    parts, position = [], 0
    for flag in _FLAG.finditer(text):
        start = flag.end()
        if start <= position:
            continue
        end = next(_end_of_value(flag).finditer(text, start)).start()
        if _is_secret_flag(flag["name"], text[start:end]):
            parts += [text[position:start], MARK]
            position = end
    return "".join(parts) + text[position:]


def _end_of_value(flag: re.Match[str]) -> re.Pattern[str]:
    if flag["quote"]:
        return re.compile(rf"(?m)(?<!\\){re.escape(flag['quote'])}(?!\w|')|$")
    is_list_item = flag.string.endswith("- ", 0, flag.start())
    return re.compile(r"(?m)( +#)? *\r?$") if is_list_item else _END_OF_VALUE
