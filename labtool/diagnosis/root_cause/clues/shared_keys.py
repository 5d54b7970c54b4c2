"""Clues from CAs and keys that should be the same on all nodes, but are not."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from pathlib import PurePosixPath

from labtool.diagnosis.root_cause.clues.credentials import (
    CAS,
    TLS_TERMS,
    chain_of,
)
from labtool.diagnosis.root_cause.clues.node_view import NodeView
from labtool.diagnosis.root_cause.model import (
    API,
    CERTIFICATES,
    EVERYTHING,
    Clue,
    Part,
    Weight,
)
from labtool.diagnosis.root_cause.parts import (
    certificates_dir,
)
from labtool.model import Json
from labtool.model.pki.cert_specs import PKI
from labtool.provision.providers import join_names

# For each shared key: what goes wrong if it differs, and the words in upstream's errors.
_SHARED_KEYS = {
    "sa.pub": (
        "the API servers reject each other's service account tokens",
        ("bearer token", "Unauthorized"),
    ),
    "encryption-config.yaml": (
        "an API server may be unable to decrypt the Secrets that another wrote",
        ("decrypt", "transform"),
    ),
}


def clues(views: Sequence[NodeView]) -> Iterator[Clue]:
    """Yield a clue for each node whose CAs or shared keys differ from those of the other nodes."""
    directories = sorted({PKI, *(certificates_dir(v.topology, v.node) for v in views)})
    files = [f"{directory}/{name}" for directory in directories for name in CAS]
    cas = _differing((v, path, frozenset(chain_of(v, path))) for v in views for path in files)
    keys = _differing((v, p, frozenset([d])) for v in views for p, d in v.facts.digests.items())
    for view in views:
        if differing := cas.get(view.name):
            paths, others = join_names(list(differing)), join_names(next(iter(differing.values())))
            what = f"{view.name} has a different CA than {others}: {paths}"
            command = f"openssl x509 -noout -fingerprint -dates -in {next(iter(differing))}"
            affects: list[str | Part] = [CERTIFICATES, *view.components, EVERYTHING]
            fix = f"copy the CA files from {others}, and reissue the certificates of {view.name}"
            yield view.clue(Weight.DEFECT, what, affects, command, terms=TLS_TERMS, fix=fix)
        for path, holders in keys.get(view.name, {}).items():
            effect, terms = _SHARED_KEYS[PurePosixPath(path).name]
            what = f"{path} on {view.name} differs from that on {join_names(holders)}, so {effect}"
            affects = [CERTIFICATES, API, EVERYTHING]
            yield view.clue(Weight.FAULT, what, affects, f"sha256sum {path}", terms=terms)


def _differing(files: Iterable[tuple[NodeView, str, frozenset[object]]]) -> dict[str, Json]:
    """Return, by node, the files in which it is the odd one out, with the nodes that disagree."""
    copies = [(view, path, value) for view, path, value in files if value]
    differing: dict[str, Json] = {}
    for path, own in dict.fromkeys((path, value) for _, path, value in copies):
        holders = [(view, value) for view, its_path, value in copies if its_path == path]
        others = [view for view, value in holders if own.isdisjoint(value)]
        edited = sum(path in view.changed_files for view in others)
        is_minority = 2 * len(others) > len(holders)
        for view in (view for view, value in holders if value == own):
            # A known edit shows who is wrong. Without one, the majority decides.
            if path in view.changed_files:
                is_odd = edited < len(others)
            else:
                is_odd = is_minority and not edited
            if is_odd:
                differing.setdefault(view.name, {})[path] = [other.name for other in others]
    return differing
