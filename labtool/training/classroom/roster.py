"""Reads and validates the names of a class's students.

A name is only ever displayed and compared. Labs, files and commands use the student's number.
"""

from __future__ import annotations

import csv
import io
import itertools
import re
import unicodedata
from collections.abc import Sequence
from pathlib import Path

from labtool.errors import UsageError
from labtool.model.spec.text_file import TextFile

MAX_STUDENTS = 200
_MAX_NAME = 100
_MAX_BYTES = 1 << 18
# Control characters, those that change the direction of the text after the name, and surrogates,
# which stand for the bytes of an argument that is not UTF-8.
_CONTROLS = re.compile("[\x00-\x1f\x7f-\x9f\u202a-\u202e\u2066-\u2069\ud800-\udfff]")
# Column titles, in lowercase and with only their letters, digits and number signs.
_FULL_NAME = re.compile("(full|student|display|nameoriginal)name|students?|names|фио|студент")
_NAME_PART = re.compile(
    "(student)?(first|given|middle|last|family|sur|vor|nach)name|student(first(middle)?|last)"
    "|имя|фамилия|отчество"
)
_ONLY_COLUMN = re.compile("email(address)?|username|login|participants?|attendees?")


def key(name: str) -> str:
    """Return a form that is equal for all spellings of a name that look alike."""
    return " ".join(unicodedata.normalize("NFC", name).casefold().split())


def name_error(name: str) -> str:
    """Return the reason why a student's name is invalid, or "" if it is valid."""
    if control := _CONTROLS.search(name):
        return f"control character U+{ord(control[0]):04X}"
    return f"the name is longer than {_MAX_NAME} characters" if len(name) > _MAX_NAME else ""


def require_size(count: int) -> None:
    """Raise UsageError unless a class can have this many students."""
    if not 1 <= count <= MAX_STUDENTS:
        raise UsageError(f"a class has 1 to {MAX_STUDENTS} students, not {count}")


def clean(name: str) -> str:
    """Return a name from the command line as it is stored.

    Raises:
        UsageError: it is invalid.
    """
    name = " ".join(name.split())
    if problem := name_error(name):
        raise UsageError(f"invalid student name {name!r}: {problem}")
    return name


def parse(count_or_file: str, existing: Sequence[str] = ()) -> list[str]:
    """Return the names in a list or a CSV file, or as many names as a count specifies.

    A count includes the existing students, and any further ones get numbered names.

    Raises:
        UsageError: the count or the file is invalid. The error lists every invalid line.
    """
    if re.fullmatch(r"-?[0-9]{1,9}", count_or_file):
        require_size(int(count_or_file))
        taken = set(map(key, existing))
        numbered = (f"Student {number}" for number in itertools.count(len(existing) + 1))
        unused = (name for name in numbered if key(name) not in taken)
        return list(itertools.islice(itertools.chain(existing, unused), int(count_or_file)))
    path = Path(count_or_file)
    names = {number: " ".join(name.split()) for number, name in _read(path).items()}
    if not names:
        raise UsageError(f"{path} lists no students", next_step="write one name per line")
    require_size(len(names))
    problems, first_lines = [], dict[str, int]()
    for number, name in names.items():
        if problem := name_error(name) if name else "the name is empty":
            problems.append(f"line {number}: {problem}")
        elif (first := first_lines.setdefault(key(name), number)) != number:
            problems.append(f"line {number}: {name} is also on line {first}")
    if problems:
        raise UsageError(
            f"invalid student names in {path}",
            cause="\n".join(problems),
            next_step="write one distinct name per line",
        )
    return list(names.values())


def _name_columns(header: list[str]) -> list[int]:
    titles = [re.sub(r"[^\w#№]|_", "", key(cell)) for cell in header]
    if _ONLY_COLUMN.fullmatch(",".join(titles).rstrip(",")):
        return [0]
    full = [n for n, title in enumerate(titles) if _FULL_NAME.fullmatch(title)]
    parts = [n for n, title in enumerate(titles) if _NAME_PART.fullmatch(title)]
    # In GitHub Classroom, `name` is optional. Beside one part of a name, it is the other part.
    plain = "identifier" if titles[:2] == ["identifier", "githubusername"] else "name"
    if plain in titles and len(parts) <= 1:
        parts.append(titles.index(plain))
    return full[:1] or sorted(parts)


def _names_by_line(text: str, *, is_table: bool) -> dict[int, str]:
    text = re.sub(r"\Asep=.", "", re.sub(r"\r\n?", "\n", text))  # Excel's hint at the delimiter
    first = re.sub('"[^"]*"', "", text).strip().partition("\n")[0]
    delimiter = max("\t;,", key=first.count)
    reader = csv.reader(io.StringIO(text), delimiter=delimiter, skipinitialspace=True)
    rows = {reader.line_num: row for row in reader if "".join(row).strip()}  # noqa: B035 - it advances
    if columns := _name_columns(next(iter(rows.values()), [])):
        del rows[min(rows)]
    elif not is_table:
        return {n: line for n, line in enumerate(text.split("\n"), start=1) if line.strip()}
    elif any("".join(row[1:]).strip() for row in rows.values()):
        raise ValueError("it has several columns, but none is titled Name")
    names = {n: " ".join(r[c] for c in columns or [0] if c < len(r)) for n, r in rows.items()}
    if text.count('"') % 2:
        raise ValueError("a quotation mark is not closed")
    # In a Canvas gradebook, this row ends the header, and a test student is added.
    start = next((n for n, name in names.items() if name.strip() == "Points Possible"), 0)
    return {n: name for n, name in names.items() if n > start and name != "Student, Test"}


def _read(path: Path) -> dict[int, str]:
    try:
        with path.open("rb") as file:
            data = file.read(_MAX_BYTES + 1)
        if len(data) > _MAX_BYTES:
            raise UsageError(f"{path} is too large for a list of students")
        is_table = path.suffix.lower() in {".csv", ".tsv"}
        return _names_by_line(TextFile.decode(data).text, is_table=is_table)
    except (OSError, ValueError, csv.Error) as error:
        reason = error.strerror if isinstance(error, OSError) else error
        raise UsageError(
            f"cannot read the students from {path}: {reason}",
            next_step="pass --students a number, a .txt file of names, or a CSV file with a header",
        ) from error
