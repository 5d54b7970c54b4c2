"""Lists of students."""

from __future__ import annotations

import codecs
import csv
import io
import random

import pytest

from labtool.errors import UsageError
from labtool.training.classroom import roster

NAMES = ["Anna O'Neil", "Борис", "李 明", "<b>[red]x</b>", "--help", "$(id); ../x", "7"]


@pytest.mark.parametrize(
    ("bom", "encoding"),
    [(b"", "utf-8"), (codecs.BOM_UTF8, "utf-8"), (codecs.BOM_UTF16_LE, "utf-16-le")],
)
@pytest.mark.parametrize("newline", ["\n", "\r\n", "\r"])
def test_student_names_are_the_same_however_the_file_is_saved(tmp_path, bom, encoding, newline):
    text = newline.join(["", *(f" {name}\t" for name in NAMES), "", ""])
    (file := tmp_path / "names").write_bytes(bom + text.encode(encoding))
    assert roster.parse(str(file)) == NAMES


@pytest.mark.parametrize(
    ("content", "message"),
    [
        (b"Anna\nBoris\n anna", "line 3: anna is also on line 1"),
        ("Zo\u00eb\nZoe\u0308".encode(), "is also on line 1"),
        (b"Anna\n\x1b[2JBoris", r"line 2: control character U\+001B"),
        ("Anna\u202e".encode(), r"U\+202E"),
        (b"x" * 101, "longer than 100"),
        (b"Andr\xe9", "line 1 is not valid UTF-8"),
        (b"\n \n", "lists no students"),
        (b"x\n" * 201, "1 to 200 students, not 201"),
        (b"x" * (1 << 20), "too large"),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_invalid_student_list_is_rejected_with_its_cause(tmp_path, content, message):
    (file := tmp_path / "names").write_bytes(content)
    with pytest.raises(UsageError, match=message):
        roster.parse(str(file))


@pytest.mark.parametrize("value", ["0", "-1", "201", "9" * 5000, "no-such-file", "."])
def test_invalid_student_count_is_rejected(value):
    with pytest.raises(UsageError):
        roster.parse(value)


def test_random_student_list_is_rejected_or_keeps_every_line(tmp_path):
    generator, file, accepted = random.Random(1), tmp_path / "names", 0  # noqa: S311
    for _ in range(500):
        text = "".join(generator.choices("abAéя<\"' \t\n\n\x1b", k=generator.randrange(12)))
        file.write_text(text, encoding="utf-8")
        try:
            names = roster.parse(str(file))
        except UsageError:
            continue
        accepted += 1
        assert [n.split() for n in names] == [x.split() for x in text.split("\n") if x.strip()]
        assert len(set(map(roster.key, names))) == len(names)
        assert all(name.isprintable() for name in names)
    assert accepted > 100


EXPORTS = {
    "spreadsheet": "Name,Email\nAda Kim,a@example.test\n,\n",
    "one column": "Student name\nAda Kim\n",
    "no header": '"Ada Kim"\n',
    "Excel with a hint": "sep=;\r\nNo.;Full name\r\n1;Ada Kim\r\n",
    "Moodle": '"First name",Surname,"Email address",Groups\nAda,Kim,a@example.test,"A, B"\n',
    "Blackboard": '"Last Name"\t"First Name"\t"Username"\n"Ada"\t"Kim"\t"ak"\n',
    "Canvas": "Student,ID,Quiz\n,,Manual Posting\n    Points Possible,,5\nAda Kim,1,\n"
    '"Student, Test",2,\n',
    "GitHub Classroom": '"identifier","github_username","github_id","name"\n"Ada Kim","","",""\n',
    "Russian": "№;Фамилия;Имя;Отчество;Балл, %\n1;Ada;Kim;;4,5\n",
    "student number": "Student #,Student Name\n17,Ada Kim\n",
    "student number and parts": "Student #,First name,Last name\n17,Ada,Kim\n",
    "prefixed parts": "Student First Name,Student Last Name,Student ID\nAda,Kim,17\n",
    "registrar": "Perm #,Student Last,Student First Middle\n17,Ada,Kim\n",
    "Zoom": "Name (Original Name),User Email\nAda Kim,a@example.test\n",
    "quoted Canvas": '"Student","ID"\n"    Points Possible",""\n"Ada Kim","1"\n',
    "German": "Name;Vorname\nAda;Kim\n",
    "title": "Autumn class\n\nName,Email\nAda Kim,a@example.test\n",
    "title from a spreadsheet": "Autumn class,\n,\nName,Email\nAda Kim,a@example.test\n",
    "title with a comma": 'Autumn, room 4, 27" screens\nName;Email\nAda Kim;a@example.test\n',
    "title like a header": "Students\nName:,Autumn\n\nID,Name,Email\n1,Ada Kim,a@example.test\n",
    "title of one column": "Participants\n\nName\nAda Kim\n",
    "title of Zoom": "Meeting ID,Topic,Participants\n1,Autumn,1\n\n"
    "Name (Original Name),User Email\nAda Kim,a@example.test\n",
    "titles of Teams": "1. Summary\nMeeting title\tAutumn\n\n2. Participants\nName\tFirst Join\n"
    "Ada Kim\t1/2/27, 9:00\n\n3. In-Meeting Activities\nName\tJoin Time\nAda Kim\t1/2/27, 9:00\n",
    "total": "Name,Paid\nAda Kim,1\nTotal,1\n",
    "total in another column": "№;Группа;ФИО\n1;A;Ada Kim\n;Итого:;1\n",
    "total without a header": "Ada Kim\nTotal: 1 student\n",
    "total and a note": "Name,Points\nClass average,4\nAda Kim,4\n\nExported on 2027-01-02\n",
    "role": "Name,Role\n\nAda Kim,Student,late\n",
}


@pytest.mark.parametrize("shape", EXPORTS)
def test_exported_roster_gives_only_the_names(tmp_path, shape):
    (file := tmp_path / "roster.csv").write_bytes(EXPORTS[shape].encode())
    assert roster.parse(str(file)) == ["Ada Kim"]


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("Nom,Courriel\nAda,a@example.test", "none is titled Name"),
        ("Ada,a@example.test", "none is titled Name"),
        ("Email,Name\na@example.test", "line 2: the name is empty"),
        ('Name,Note\nAda,"late\nKim,', "quotation mark"),
        ("Autumn class\n\nAda,a@example.test", "none is titled Name"),
        ("Nom,Statut\nAda,Student\nKim,Teacher", "none is titled Name"),
        ("Name,Email", "lists no students"),
        ("Name\n" + "x" * 200_000, "cannot read"),
    ],
    ids=lambda value: value[:20],
)
def test_ambiguous_roster_is_rejected(tmp_path, text, message):
    (file := tmp_path / "roster.csv").write_text(text)
    with pytest.raises(UsageError, match=message):
        roster.parse(str(file))


@pytest.mark.parametrize("suffix", ["txt", "csv"])
@pytest.mark.parametrize("form", ["Student {}", "student0{}", "Студент {}", "name-{}"])
def test_first_numbered_student_is_not_mistaken_for_a_header(tmp_path, suffix, form):
    names = [form.format(number) for number in (1, 2, 3)]
    (file := tmp_path / f"names.{suffix}").write_bytes("\n".join(names).encode())
    assert roster.parse(str(file)) == names


@pytest.mark.parametrize("title", ["Email", "E-mail address", "Username", "Participants"])
def test_title_of_the_only_column_is_not_a_student(tmp_path, title):
    (file := tmp_path / "roster.csv").write_text(f"{title}\nada\n")
    assert roster.parse(str(file)) == ["ada"]


def test_any_exported_roster_gives_the_same_class_as_a_list(tmp_path):
    rng, table, plain = random.Random(93), tmp_path / "a.csv", tmp_path / "a.txt"  # noqa: S311
    for _ in range(300):
        names = rng.sample([*NAMES, "Kim, Ada", 'Al "Bo" Wu'], rng.randint(1, 6))
        titles = ["Name", *rng.sample(["Email", "Quiz 1, a; b", "Username"], rng.randrange(4))]
        rng.shuffle(titles)
        writer = csv.DictWriter(
            text := io.StringIO(),
            titles,
            restval=rng.choice(["", "4,5", "two\r\nlines"]),
            delimiter=rng.choice(",;\t"),
            quoting=rng.choice([csv.QUOTE_ALL, csv.QUOTE_MINIMAL]),
        )
        writer.writeheader()
        writer.writerows({"Name": name} for name in names)
        table.write_bytes(text.getvalue().encode(rng.choice(["utf-8", "utf-8-sig", "utf-16"])))
        plain.write_bytes("\n".join(names).encode())
        assert roster.parse(str(table)) == roster.parse(str(plain)) == names


def test_titles_and_totals_are_reported_and_cost_no_student(tmp_path):
    rng, file = random.Random(5), tmp_path / "roster.csv"  # noqa: S311
    for _ in range(300):
        names = rng.sample([*NAMES, "Sum Li", "Totale Ada", "Student 2"], rng.randint(1, 6))
        above = rng.sample([["Autumn; a, b"], ["Students"], ["Room:", "4"]], rng.randrange(4))
        header, total = ["Name", "Email", "Role"], [rng.choice(["Total", "TOTAL:", "Итого"]), "3"]
        rows = [*above, *[[]] * rng.randrange(2), header]
        for name in names:
            rows.append([name, *rng.choice([[], ["a@example.test", "Student"]])])
            rows += rng.choice([[], [[]], [[], ["Group B"], header]])
        rows.append(total)
        width = rng.choice([0, 4])
        with file.open("w", encoding="utf-8", newline="") as stream:
            writer = csv.writer(stream, delimiter=rng.choice(",;\t"))
            writer.writerows(row + [""] * (width - len(row)) for row in rows)
        warnings = []
        assert roster.parse(str(file), warn=warnings.append) == names
        assert f"line {len(rows)}: {total[0]}" in warnings[0]


def test_list_keeps_the_students_above_a_name_that_looks_like_a_header(tmp_path):
    (file := tmp_path / "names.txt").write_text("Ada\nStudent\nKim\n")
    assert roster.parse(str(file)) == ["Ada", "Student", "Kim"]
