"""Adds a lab to the user's kubeconfig and takes it out again, leaving all else as it is.

KUBECONFIG may list several files; the rules are client-go's
(https://kubernetes.io/docs/concepts/configuration/organize-cluster-access-kubeconfig/).
A lab's own kubeconfig, in its state folder, is for that lab alone: where KUBECONFIG names one,
other labs stay out of it. Entries are changed in the text of a file, so
that comments and all else keep every byte; it is written beside the file and renamed over it,
under the same lock file that kubectl takes.
"""

from __future__ import annotations

import errno
import os
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

import yaml

from labtool import paths
from labtool.errors import LabtoolError
from labtool.kubeconfig.lock import locked
from labtool.kubeconfig.yamltext import Document
from labtool.spec import text_file
from labtool.spec.text_file import TextFile

SELECTED = "current-context"
_BODIES = {"clusters": "cluster", "users": "user", "contexts": "context"}
_SKELETON = "apiVersion: v1\nkind: Config\nclusters: []\nusers: []\ncontexts: []\n"
_REMEMBERED = 20


@dataclass(frozen=True, slots=True)
class Placed:
    """Where a lab's context is.

    Attributes:
        file: the kubeconfig that has it.
        passed_over: other labs' own kubeconfigs, which KUBECONFIG names; they stay as they are.
    """

    file: Path
    passed_over: tuple[Path, ...] = ()


def merge(lab_kubeconfig: Path, context: str) -> Placed:
    """Put the lab's cluster, user and context into the user's kubeconfig and select it.

    All three get the name `context`. The file that has this context is changed,
    else the first one.

    Raises:
        LabtoolError: a file is no kubeconfig, or can't be written; nothing was changed.
        LabBusyError: another program holds a file's lock.
    """
    places, of_labs = _files()
    passed_over = tuple(p for p in of_labs if p.resolve() != lab_kubeconfig.resolve())
    if not places or (of_labs and not passed_over and places == [_default()]):
        return Placed(lab_kubeconfig, passed_over)
    if places == [_default()]:
        places[0].parent.mkdir(mode=0o700, exist_ok=True)
    with _opened(places, context) as documents:
        target = _target(documents, context)
        for place, document in documents.items():
            if place != target:
                _take_out(document, context)
        _put_in(documents[target], Document(lab_kubeconfig.read_text(encoding="utf-8")), context)
        _select(documents, target, context)
    return Placed(target, passed_over)


def refresh(lab_kubeconfig: Path, context: str) -> Path | None:
    """Bring a lab's entries up to date where they are already; what is selected stays so.

    Returns:
        The file that has the context, None where none has it.

    Raises:
        LabtoolError: as `merge`.
    """
    with _opened(filter(_exists, _files()[0]), context) as documents:
        for place, document in documents.items():
            if context in document.names("contexts"):
                own = Document(lab_kubeconfig.read_text(encoding="utf-8"))
                _put_in(document, own, context)
                return place
    return None


def remove(context: str) -> Path | None:
    """Take a lab's entries out of every file in effect; where it is selected, select as before.

    Returns:
        The file that had the context, None where none had it.

    Raises:
        LabtoolError: as `merge`.
    """
    with _opened(filter(_exists, _files()[0]), context) as documents:
        owners = [p for p, d in documents.items() if context in d.names("contexts")]
        for document in documents.values():
            _take_out(document, context)
        there = {name for document in documents.values() for name in document.names("contexts")}
        before = next((c for c in reversed(_remembered()) if c in {"", *there}), "")
        for document in documents.values():
            if document.scalar(SELECTED) == context:
                document.set_scalar(SELECTED, before)
    return next(iter(owners), None)


def write_own(place: Path, content: str, context: str) -> None:
    """Write a lab's own kubeconfig: other labs go from it, what other programs put there stays."""
    try:
        there = Document(place.read_text(encoding="utf-8"))
        _put_in(there, Document(content), context)
        for other in _other_labs(there, context):
            _take_out(there, other)
        if there.scalar(SELECTED) not in there.names("contexts"):
            there.set_scalar(SELECTED, context)
        content = there.text
    except (OSError, yaml.YAMLError, ValueError):
        pass  # there is none, or none that could be used
    if not place.exists() or place.read_text(encoding="utf-8") != content:
        text_file.replace(place, content.encode())


def rescue(place: Path, context: str) -> Path | None:
    """Keep what other programs put into a lab's own kubeconfig, before that goes with the lab.

    Returns:
        Where it is; None where there was nothing.
    """
    try:
        document = Document(place.read_text(encoding="utf-8"))
    except (OSError, yaml.YAMLError, ValueError):
        return None
    for lab in (context, *_other_labs(document, context)):
        _take_out(document, lab)
    if not document.names("clusters"):
        return None
    if document.scalar(SELECTED) not in document.names("contexts"):
        document.set_scalar(SELECTED, "")
    kept = _default().with_name(f"config-from-{context}")
    kept.parent.mkdir(mode=0o700, exist_ok=True)
    text_file.replace(kept, document.text.encode())
    return kept


def is_own(place: Path, context: str, server: str) -> bool:
    """Whether a lab's own kubeconfig leads to it alone.

    An earlier labtool merged other labs into it where KUBECONFIG named it, and selected them.
    """
    try:
        document = Document(place.read_text(encoding="utf-8"))
    except (OSError, yaml.YAMLError, ValueError):
        return False
    cluster = document.fields("clusters", context, "cluster") or {}
    selected = document.scalar(SELECTED) in document.names("contexts")
    return selected and cluster.get("server") == server and not _other_labs(document, context)


def selected_server(place: Path) -> str:
    """Where kubectl goes by this file alone."""
    document = Document(place.read_text(encoding="utf-8"))
    context = document.fields("contexts", document.scalar(SELECTED), "context") or {}
    cluster = document.fields("clusters", context.get("cluster", ""), "cluster") or {}
    return cluster.get("server", "")


def _other_labs(document: Document, context: str) -> list[str]:
    return [n for n in document.names("contexts") if n.startswith("labtool-") and n != context]


def _take_out(document: Document, name: str) -> None:
    """Drop a lab's cluster, user and context."""
    for section in _BODIES:
        document.drop(section, name)


def _put_in(document: Document, lab: Document, name: str) -> None:
    """Set a lab's cluster, user and context; what the user added to them stays."""
    for section, body in _BODIES.items():
        values = lab.fields(section, name, body)
        if values is None:
            raise LabtoolError(f"the lab's kubeconfig has no {section}", next_step="labtool create")
        document.put(section, name, body, values)


def _default() -> Path:
    return Path.home() / ".kube" / "config"


def _files() -> tuple[list[Path], list[Path]]:
    """The user's kubeconfigs in effect, and those among KUBECONFIG's that are labs' own."""
    listed = [Path(p) for p in os.environ.get("KUBECONFIG", "").split(os.pathsep) if p]
    of_labs = [p for p in dict.fromkeys(listed) if _is_of_a_lab(p)]
    users = [p for p in dict.fromkeys(listed) if p not in of_labs]
    if not users:
        (of_labs if _is_of_a_lab(_default()) else users).append(_default())
    return users, of_labs


def _is_of_a_lab(place: Path) -> bool:
    """Whether a file is, or was, in a lab's state folder, whatever link or path leads there."""
    above = place.resolve().parents
    found = (f for f in above if f.parent.name == "labs" and _exists(f / "topology.json"))
    return paths.labs_dir().resolve() in above or any(found)


def _exists(place: Path) -> bool:
    return os.path.exists(place)  # noqa: PTH110 - Path's fails in folders that are others' alone


def _target(documents: dict[Path, Document], context: str) -> Path:
    """The file that owns the context, else the first whose folder exists."""
    for place, document in documents.items():
        if context in document.names("contexts"):
            return place
    for place in documents:
        if _exists(place.parent):
            return place
    raise LabtoolError(
        f"the kubeconfig directory does not exist: {os.environ.get('KUBECONFIG')}",
        next_step=f"mkdir -p {next(iter(documents)).parent}",
    )


def _select(documents: dict[Path, Document], target: Path, context: str) -> None:
    """Set current-context in the lab's own file, unless one before it sets it: the first wins."""
    there = {place: document.scalar(SELECTED) for place, document in documents.items()}
    if next(filter(None, there.values()), "") != context:
        place = next(p for p in documents if p == target or there[p])
        documents[place].set_scalar(SELECTED, context)
        kept = [*(c for c in _remembered() if c != there[place]), there[place]][-_REMEMBERED:]
        _memory().write_text("\n".join(kept), encoding="utf-8")


def _memory() -> Path:
    """What was selected whenever a lab's context took its place, the latest last."""
    return paths.private_dir(paths.state_dir()) / "selected-contexts"


def _remembered() -> list[str]:
    return _memory().read_text(encoding="utf-8").split("\n") if _memory().exists() else []


@contextmanager
def _opened(places: Iterable[Path], ours: str) -> Iterator[dict[Path, Document]]:
    """The files under their locks; what was changed in them is written at the end, or nothing."""
    places = list(places)
    with locked(places):
        saved = {place: _read(place) for place in places}
        documents = {place: _document(place, file.text) for place, file in saved.items()}
        texts = {place: document.text for place, document in documents.items()}
        before = {place: d.others(ours, SELECTED) for place, d in documents.items()}
        try:
            yield documents
            if before != {place: d.others(ours, SELECTED) for place, d in documents.items()}:
                raise ValueError("other entries depend on the lab's entries")  # noqa: TRY301
        except (yaml.YAMLError, ValueError) as error:
            what = f"cannot safely update {', '.join(map(str, places))}; nothing was changed"
            raise _refusal(what, error) from error
        for place, document in documents.items():
            if document.text != texts[place]:
                _write(place, saved[place].encode(document.text))


def _refusal(what: str, why: Exception) -> LabtoolError:
    way = "fix the file, set KUBECONFIG to another file, or use labtool create --no-kubeconfig"
    return LabtoolError(what, cause=str(why), next_step=way)


def _read(place: Path) -> TextFile:
    try:
        return TextFile.decode(place.read_bytes() if _exists(place) else b"")
    except (OSError, ValueError) as error:
        raise _refusal(f"failed to read {place}", error) from error


def _document(place: Path, text: str) -> Document:
    words = [line.strip() for line in text.splitlines()]
    if all(word in {"", "---"} or word.startswith("#") for word in words):
        text += ("\n" if words and words[-1] else "") + _SKELETON
    try:
        return Document(text)
    except (yaml.YAMLError, ValueError) as error:
        raise _refusal(f"{place} is not a valid kubeconfig; nothing was changed", error) from error


def _write(place: Path, content: bytes) -> None:
    try:
        try:
            text_file.replace(place, content)
        except OSError as error:
            # A bind-mounted file cannot be renamed over, and its directory often belongs to root.
            if error.errno not in {errno.EBUSY, errno.EACCES, errno.EROFS} or not _exists(place):
                raise
            _overwrite(place, content)
    except OSError as error:
        raise _refusal(f"failed to write {place}", error) from error


def _overwrite(place: Path, content: bytes) -> None:
    """Write in place. The file grows first, so a full disk leaves its entries intact."""
    with place.open("ab") as file:
        file.write(b"\n" * (len(content) - file.tell()))
    with suppress(PermissionError):
        place.chmod(0o600)
    with place.open("r+b") as file:
        file.write(content)
        file.truncate()
        os.fsync(file.fileno())
