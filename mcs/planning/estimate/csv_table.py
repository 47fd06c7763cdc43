"""Reads a table from a CSV file as people save it: by spreadsheets, in any encoding and locale.

The header may have any delimiter, capitals and other columns, and lines above it. A number that
could mean two things is refused, with its line.
"""

from __future__ import annotations

import contextlib
import csv
import io
import re
import unicodedata
from collections.abc import Iterator, Mapping, Sequence
from itertools import islice
from pathlib import Path
from typing import Final, NamedTuple

from mcs.errors import BadSettings

_DELIMITERS: Final = ",;\t|"
_HEADER_ROWS: Final = 50  # titles and remarks above it are shorter
_BOMS: Final = {
    b"\xef\xbb\xbf": "utf-8-sig",
    b"\xff\xfe": "utf-16",
    b"\xfe\xff": "utf-16",
}
_OTHER_FILES: Final = {
    b"PK": "a spreadsheet or a zip file: save it as CSV",
    b"\x1f\x8b": "compressed: unpack it with gunzip",
    b"\xd0\xcf\x11\xe0": "an old spreadsheet: save it as CSV",
}
_LARGEST: Final = 10**12
_SPACES: Final = " \u00a0\u202f'\u2019"
_GROUPED: Final = re.compile(
    rf"\d{{1,3}}(?:([{_SPACES}])\d{{3}}(?:\1\d{{3}})*|([.,])\d{{3}}(?:\2\d{{3}})+)\Z"
)
_THOUSANDS: Final = re.compile(r"\d{1,3}([.,])\d{3}\Z")
_FRACTION: Final = re.compile(r"(.*\d)[.,]0+\Z")
_SCIENTIFIC: Final = re.compile(r"(\d)(?:[.,](\d+))?[eE]\+?(\d{1,2})\Z")
_SUM: Final = re.compile(r"(grand |sub)?totals?|sum|summe|gesamt(summe)?", re.IGNORECASE)


class Row(NamedTuple):
    """A row of a table, with its place."""

    path: Path
    number: int
    cells: dict[str, str]

    def count(self, column: str) -> int:
        """A non-negative integer."""
        text = self.cells[column]
        try:
            return whole_number(text)
        except ValueError as error:
            raise self.error(f"{column}: {text[:40]!r} {error}") from None

    def name(self, column: str) -> str:
        """A text that is not empty."""
        text = self.cells[column]
        if not text:
            raise self.error(f"{column} is empty")
        return text

    def error(self, what: str) -> BadSettings:
        """An error with file and line."""
        return BadSettings(f"{self.path} line {self.number}: {what}")


class Table(NamedTuple):
    """The ``rows`` below a header with the columns of ``kind``; ``sums``: lines with totals, which
    were left out.
    """

    kind: str
    rows: tuple[Row, ...]
    sums: tuple[int, ...]


def read_table(path: Path, kinds: Mapping[str, Sequence[str]]) -> Table:
    """Read the file's table. ``kinds``: what it may be, such as "a list of nodes", with its
    columns, the first of which names a row.

    Raises:
        BadSettings: the file is no text, has no such table, or a row does not fit the header.
    """
    text, most, nearly = _text(path), 1, ""
    for delimiter in _DELIMITERS:
        rows = _rows(path, text, delimiter)
        for number, columns in _headers(rows):
            for kind, wanted in kinds.items():
                lacks = [name for name in wanted if name not in columns]
                if not lacks:
                    if twice := [name for name in wanted if columns.count(name) > 1]:
                        raise BadSettings(f"{path} line {number}: two columns {twice[0]}")
                    return Table(kind, *_below(path, columns, wanted[0], rows))
                if len(wanted) - len(lacks) > most:
                    most = len(wanted) - len(lacks)
                    nearly = f"; line {number} lacks {', '.join(lacks)}"
    listed = " nor ".join(f"{kind} ({', '.join(wanted)})" for kind, wanted in kinds.items())
    raise BadSettings(f"{path} line 1: neither {listed}{nearly}")


def whole_number(text: str) -> int:
    """A non-negative integer as programs write it: ``1000``, ``1000.0``, ``1 000`` or ``1,0E+03``.

    Raises:
        ValueError: it is none, or may mean two numbers; the text continues "'1.000' …".
    """
    if _THOUSANDS.match(text):
        digits = re.sub(r"\D", "", text)
        raise ValueError(f"may be {digits} or {int(digits) / 1000:g}: write it without separators")
    if found := _SCIENTIFIC.match(text):
        fraction, exponent = found[2] or "", int(found[3])
        if len(fraction.rstrip("0")) > exponent:
            raise ValueError("is not a whole number such as 12000")
        if len(fraction) < exponent:
            raise ValueError("is rounded: show all digits of that column, and save again")
        text = found[1] + fraction[:exponent]
    if (found := _FRACTION.match(text)) and not _GROUPED.match(text):
        text = found[1]
    if _GROUPED.match(text) or _THOUSANDS.match(text):
        text = re.sub(r"\D", "", text)
    if not text.isascii() or not text.isdigit():
        raise ValueError("is not a whole number such as 12000")
    if len(text) > len(str(_LARGEST)) or int(text) > _LARGEST:
        raise ValueError("is too large: is it in the unit that the column names?")
    return int(text)


def _headers(rows: Iterator[tuple[int, list[str]]]) -> Iterator[tuple[int, list[str]]]:
    """The first rows, any of which may be the header: ``CPU milli`` there is ``cpu_milli``."""
    with contextlib.suppress(BadSettings):  # with another delimiter, quotes may be misplaced
        for number, cells in islice(rows, _HEADER_ROWS):
            yield number, [re.sub(r"[\s_-]+", "_", cell.casefold()) for cell in cells]


def _below(
    path: Path, columns: Sequence[str], key: str, rows: Iterator[tuple[int, list[str]]]
) -> tuple[tuple[Row, ...], tuple[int, ...]]:
    """The rows below the header, whose names must be unique, and the lines of totals."""
    found, sums, seen = [], [], set[str]()
    for number, cells in rows:
        row = Row(path, number, dict(zip(columns, cells, strict=False)))
        if _SUM.fullmatch(next(filter(None, cells)).rstrip(":")):
            sums.append(number)
            continue
        if len(cells) < len(columns) or any(cells[len(columns) :]):
            raise row.error(f"{len(cells)} columns, but the header has {len(columns)}")
        name = row.name(key)
        if name in seen:
            raise row.error(f"{name} is there twice")
        seen.add(name)
        found.append(row)
    return tuple(found), tuple(sums)


def _rows(path: Path, text: str, delimiter: str) -> Iterator[tuple[int, list[str]]]:
    """Each row that is not empty, with the line where it ends; cells are stripped."""
    reader = csv.reader(io.StringIO(text), delimiter=delimiter, strict=True)
    try:
        for cells in reader:
            # Full-width letters and digits, as East Asian keyboards write them, are the usual ones.
            stripped = [unicodedata.normalize("NFKC", cell).strip() for cell in cells]
            if any(stripped):
                yield reader.line_num, stripped
    except csv.Error as error:
        raise BadSettings(f"{path} line {reader.line_num}: {error}") from error


def _text(path: Path) -> str:
    """The file's text, with the line ends of Unix."""
    try:
        data = path.read_bytes()
    except OSError as error:
        raise BadSettings(f"{path} cannot be read: {error.strerror}") from error
    for begin, what in _OTHER_FILES.items():
        if data.startswith(begin):
            raise BadSettings(f"{path} is {what}")
    encoding = next((name for bom, name in _BOMS.items() if data.startswith(bom)), "")
    if not encoding and data[:200].count(b"\0") > len(data[:200]) // 3:
        encoding = "utf-16-be" if data[:1] == b"\0" else "utf-16-le"
    try:
        text = _decoded(data, encoding)
    except UnicodeDecodeError as error:
        raise BadSettings(f"{path} is not a text file: {error.reason}") from error
    if "\0" in text:
        raise BadSettings(f"{path} is not a text file: it has zero bytes")
    return text.replace("\r\n", "\n").replace("\r", "\n")


def _decoded(data: bytes, encoding: str) -> str:
    try:
        return data.decode(encoding or "utf-8")
    except UnicodeDecodeError:
        if encoding:
            raise
        return data.decode("cp1252")  # spreadsheets on Windows; only names can have such letters
