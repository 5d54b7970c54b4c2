"""Finds the students' names in a list, or in a table from a spreadsheet or a learning platform.

A table may have a title above its header, summary rows, notes and further tables below it.

`read` looks for a header by its column titles, and takes the names from those columns. Without a
header, each line is a name. This table gives only "Ada Lovelace":

    Spring course
    First name,Last name,Email
    Ada,Lovelace,ada@example.com
    Total,1
"""

from __future__ import annotations

import csv
import re
from collections.abc import Iterator
from dataclasses import dataclass, field

_MAX_HEADER_LINE = 30
# Column titles, in lowercase and with only their letters, digits and number signs.
_FULL_NAME = re.compile("(full|student|display|nameoriginal)name|students?|names|фио|студент")
_NAME_PART = re.compile(
    "(student)?(first|given|middle|last|family|sur|vor|nach)name|student(first(middle)?|last)"
    "|имя|фамилия|отчество"
)
_ONLY_COLUMN = re.compile("email(address)?|username|login|participants?|attendees?")
# The label of a summary row, such as "Grand total" or "Number of students: 12".
_SUMMARY = re.compile(
    r"((grand |sub)?totals?|(class |overall )?average|number of|gesamt|summe|итого|всего)"
    r"([\W\d]|students?|participants?|attendees?|rows?|records?|count|enrolled|студент\w*)*",
    re.IGNORECASE,
)
# Unlike a name, a note has a label or a date, or starts with markup.
_NOTE = re.compile(r": |\d+[-./]\d+[-./]\d+|^[*#`]")
_CANVAS_LAST_HEADER_ROW = "Points Possible"
_CANVAS_TEST_STUDENT = "Student, Test"


@dataclass(frozen=True, slots=True)
class Names:
    """The names in a file, and the text of its other rows except the header, by line number."""

    by_line: dict[int, str] = field(default_factory=dict)
    skipped: dict[int, str] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class _Row:
    """A row that is not empty. `after_gap` means that an empty one precedes it."""

    line: int
    cells: list[str]
    after_gap: bool = False

    @property
    def values(self) -> list[str]:
        return [cell.strip() for cell in self.cells if cell.strip()]

    def name(self, columns: list[int]) -> str:
        return " ".join(self.cells[n] for n in columns if n < len(self.cells)).strip()


def read(text: str, *, is_table: bool) -> Names:
    """Return the names in a text. Without a header, only a table has quotes and delimiters.

    Raises:
        ValueError, csv.Error: the table is invalid, or has no column of names.
    """
    text = re.sub(r"\r\n?", "\n", text)
    text = re.sub(r"\Asep=.", "", text)  # Excel's hint at the delimiter
    lines = text.split("\n")
    if header := _find_header(lines):
        return _read_table(lines, header)
    if is_table:
        rows = _all_rows(lines, 1)
        if any(map(_has_several_columns, rows)):
            raise ValueError("it has several columns, but none is titled Name")
    else:
        rows = [_Row(number, [line]) for number, line in enumerate(lines, start=1) if line.strip()]
    names = Names()
    for row in rows:
        name = row.name([0])
        target = names.skipped if _is_summary(row, name) else names.by_line
        target[row.line] = name
    return names


def _has_several_columns(row: _Row) -> bool:
    # A title in the first line may have hidden the delimiter.
    has_email_column = re.search(r"[,;\t].*@|@.*[,;\t]", row.cells[0].strip())
    return bool(has_email_column or "".join(row.cells[1:]).strip())


def _rows(lines: list[str], start: int) -> Iterator[_Row]:
    """Parse the rows from a line number on, with the delimiter of the first one."""
    remaining = [f"{line}\n" for line in lines[start - 1 :]]
    reader = csv.reader(remaining, delimiter=_delimiter("".join(remaining)), skipinitialspace=True)
    line, after_gap = start, False
    for cells in reader:
        row = _Row(line, cells, after_gap)
        if row.values:
            yield row
        line, after_gap = start + reader.line_num, not row.values


def _delimiter(text: str) -> str:
    """Return the most frequent delimiter in the first row, outside quotation marks.

    `csv.Sniffer` chooses the comma in a table with semicolons and decimal commas.
    """
    unquoted = re.sub('"[^"]*"', "", text)
    first_row, _, _ = unquoted.strip().partition("\n")
    return max("\t;,", key=first_row.count)


def _all_rows(lines: list[str], start: int) -> list[_Row]:
    if "".join(lines[start - 1 :]).count('"') % 2:
        raise ValueError("a quotation mark is not closed")
    return list(_rows(lines, start))


def _is_empty(line: str) -> bool:
    return not re.search(r'[^\s,;"]', line)


def _find_header(lines: list[str]) -> _Row | None:
    """Return the row of column titles. A title such as "Students" counts only if none follows."""
    header = previous = None
    for number, line in enumerate(lines[:_MAX_HEADER_LINE], start=1):
        row = None if _is_empty(line) else next(_rows(lines, number), None)
        if row is None:
            continue
        if _name_columns(row.cells) and _starts_table(row, previous):
            if not _may_be_title(row):
                return row
            if header is None or header is previous:
                header = row
        previous = row
    return header


def _starts_table(row: _Row, previous: _Row | None) -> bool:
    """Distinguish a header from a student whose name or role is "Student"."""
    if previous is None or row.name(_name_columns(row.cells)).casefold() != "student":
        return True
    return row.line > previous.line + 1 or len(row.values) > len(previous.values)


def _may_be_title(row: _Row) -> bool:
    """Return whether a row has one cell, or a label and its value."""
    match row.values:
        case [_]:
            return True
        case [label, value]:
            return value.isdigit() or (label.endswith(":") and not value.endswith(":"))
    return False


def _name_columns(header: list[str]) -> list[int]:
    """Return the index of the column with the full name, or else those with its parts."""
    titles = [re.sub(r"[^\w#№]|_", "", cell.casefold()) for cell in header]
    if _ONLY_COLUMN.fullmatch(",".join(titles).rstrip(",")):
        return [0]
    full = [n for n, title in enumerate(titles) if _FULL_NAME.fullmatch(title)]
    if full:
        return [full[0]]
    parts = [n for n, title in enumerate(titles) if _NAME_PART.fullmatch(title)]
    # In GitHub Classroom, `name` is optional. Beside one part of a name, it is the other part.
    plain = "identifier" if titles[:2] == ["identifier", "githubusername"] else "name"
    if plain in titles and len(parts) <= 1:
        parts.append(titles.index(plain))
    return sorted(parts)


def _read_table(lines: list[str], header: _Row) -> Names:
    above = enumerate(lines[: header.line - 1], start=1)
    names = Names(skipped={number: line for number, line in above if not _is_empty(line)})
    rows = _all_rows(lines, header.line)[1:]
    columns = _name_columns(header.cells)
    for row in _student_rows(rows, header, columns):
        names.by_line[row.line] = row.name(columns)
    for row in rows:
        if row.line not in names.by_line and row.values != header.values:
            names.skipped[row.line] = ", ".join(row.values)
    return names


def _student_rows(rows: list[_Row], header: _Row, columns: list[int]) -> list[_Row]:
    def is_text(row: _Row) -> bool:
        return len(row.values) == 1 and len(header.values) > 1

    students: list[_Row] = []
    for row in rows:
        name = row.name(columns)
        if name == header.name(columns):
            last = students[-1] if students else None
            if last and last.line == row.line - 1 and last.after_gap and is_text(last):
                students.pop()  # it is the heading of this section
            if row.values != header.values:  # another table begins
                break
        elif name == _CANVAS_LAST_HEADER_ROW:
            students.clear()
        elif is_text(row) and _NOTE.search(row.values[0]):
            continue
        elif name != _CANVAS_TEST_STUDENT and not _is_summary(row, name):
            students.append(row)
    return students


def _is_summary(row: _Row, name: str) -> bool:
    """Return whether a row is a total. Its label may be outside the column of names."""
    if any("@" in value for value in row.values):
        return False
    label = name if any(map(str.isalpha, name)) else row.values[0]
    return bool(_SUMMARY.fullmatch(label))
