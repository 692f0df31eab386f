"""Reads CSV files as spreadsheets and statistics programs save them, and writes texts for them.

Commas, semicolons, tabs or bars separate the values; the header shows which. In some languages,
spreadsheets write 20,5 for 20.5. Empty rows and columns, spaces around a value, and capitals and
signs in the header do not matter. A value without a column is refused, and so is a number that
could be read in two ways, because a wrong reading would silently change a result.
"""

from __future__ import annotations

import csv
import io
import re
from collections.abc import Iterable, Iterator, Sequence
from itertools import chain, islice, pairwise
from pathlib import Path
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    import pandas as pd

SEPARATORS = ",;\t|"
_SEPARATOR_LINE = re.compile(r'"?sep=(.)"?\r?\n', re.IGNORECASE)
"""A first line by which Excel names the separator."""
_NUMBER = re.compile(r"[-+]?[\d.,]+(?:e[-+]?\d+)?", re.IGNORECASE)
_UNIT = r"(?: ?%| ?[mun\u00b5\u03bc]?s| ?km| ?[kmg]b[a-z/]+)?"
_GROUPED = r"[1-9]\d{0,2}(?:[.,]\d{3}){1,2}"
_THOUSANDS = re.compile(rf"[-+]?{_GROUPED}{_UNIT}", re.IGNORECASE)
_MARKED = re.compile(
    rf"[-+]?(?:\d*[.,]\d+(?:e[-+]?\d+)?|{_GROUPED}(?:[.,]\d\d?)?){_UNIT}", re.IGNORECASE
)
"""A number with a point or a comma, but no date such as 1.5.2024."""
_MOST_COLUMNS = 16_384
"""As in Excel."""
_SAMPLE_ROWS, _SAMPLE_LETTERS = 50, 2000
"""The corner of a table that shows its form."""

Row = tuple[int, list[str]]
"""The number of a row, from 1 below the header, and its values."""


def parse(text: str, needed: Sequence[str]) -> list[tuple[int, dict[str, str]]]:
    """Returns the non-empty rows of a CSV table, each as its number and its values by column.

    The header must have at least one of the `needed` columns. Column names become lower case with
    underscores, numbers get a decimal point, and empty values are left out. Raises `ValueError` if
    the text is not such a table, and `csv.Error` for a quotation mark that is not closed.
    """
    declared = _SEPARATOR_LINE.match(text)
    text = text[declared.end() :] if declared else text
    lines = io.StringIO(text, newline="")
    first = next((line for line in lines if line.strip(SEPARATORS + ' "\r\n')), "")
    separators = declared[1] if declared else SEPARATORS
    separator = max(separators, key=lambda each: _count_needed_columns(first, each, needed))
    if first and not _count_needed_columns(first, separator, needed):
        raise ValueError(
            f"its first line, {first.strip()[:40]!r}, has no column named {' or '.join(needed)}; "
            "start the file with a header row"
        )
    lines.seek(0)
    read = map(_strip_cells, csv.reader(lines, delimiter=separator, strict=True))
    header = [_normalize_column_name(cell) for cell in next(filter(any, read), [])]
    rows = [(number, cells) for number, cells in enumerate(read, 1) if any(cells)]
    _check_columns(header, rows)
    return [
        # A row may end before the header does.
        (number, {name: each for name, each in zip(header, cells, strict=False) if each and name})
        for number, cells in _replace_decimal_commas(rows, separator)
    ]


def cells(text: str) -> list[Row]:
    """Returns the non-empty rows of a table of numbers whose header is not known, with the numbers
    of their lines. The separator is the one that yields the most numbers. Raises like `parse`."""
    return [*_iterate_rows(text)]


def _make_reader(text: str) -> Any:
    """Returns a `csv.reader` with the separator that the text declares, or that yields the most
    numbers."""
    declared = _SEPARATOR_LINE.match(text)
    lines = io.StringIO("\n" + text[declared.end() :] if declared else text, newline="")
    sample = [line[:_SAMPLE_LETTERS] for line in islice(lines, _SAMPLE_ROWS)]
    lines.seek(0)

    def score_separator(separator: str) -> tuple[int, int]:
        split = [line.split(separator) for line in sample if separator in line]
        numbers = (_NUMBER.fullmatch(part.strip(' "\r\nms%')) for part in chain(*split))
        return sum(map(bool, numbers)), len(split)

    # The comma is tried last, because it also cuts a number out of `a;b;20,5`.
    separator = declared[1] if declared else max(reversed(SEPARATORS), key=score_separator)
    return csv.reader(lines, delimiter=separator, skipinitialspace=True)


def _iterate_rows(text: str) -> Iterator[Row]:
    """Yields the non-empty rows of a table of numbers with their line numbers, so that a caller can
    stop at its limit."""
    read = _make_reader(text)
    separator = read.dialect.delimiter
    rows = _replace_decimal_commas(
        ((read.line_num, row) for row in map(_strip_cells, read) if any(row)), separator
    )
    head = [*islice(rows, _SAMPLE_ROWS)]
    margin = min((next(at for at, cell in enumerate(row) if cell) for _, row in head), default=0)
    for line, row in chain(head, rows):
        yield line, row if any(row[:margin]) else row[margin:]


def escape_formula(text: str) -> str:
    """Returns the text with a leading quote if a spreadsheet would take it for a formula. Users
    choose the names of their files."""
    return f"'{text}" if text.startswith(("=", "+", "-", "@", "\t", "\r")) else text


def write(table: pd.DataFrame, file: Path) -> None:
    """Writes a table as CSV, with its texts escaped so that none is taken for a formula. Numbers
    stay numbers, also negative ones."""

    def escape_value(value: Any) -> Any:
        return escape_formula(value) if isinstance(value, str) else value

    texts = table.select_dtypes(exclude=["number", "bool"]).columns
    copy = table.copy()
    for name in texts:
        copy[name] = table[name].astype(object).map(escape_value)
    copy.rename(columns=escape_value).to_csv(file, index=False)


def _strip_cells(cells: Sequence[str]) -> list[str]:
    if len(cells) > _MOST_COLUMNS:
        raise ValueError(f"a row has {len(cells):,} values; give at most {_MOST_COLUMNS:,}")
    return [cell.strip() for cell in cells]


def _normalize_column_name(cell: str) -> str:
    """Returns the name of a column as programs write it: `Delay (ms)` is delay_ms."""
    return "_".join(re.findall(r"\w+", cell.casefold()))


def _count_needed_columns(line: str, separator: str, needed: Sequence[str]) -> int:
    """Returns how many `needed` columns a header line has when it is split at `separator`."""
    cells = next(csv.reader([line], delimiter=separator), [])
    return len(set(map(_normalize_column_name, cells)).intersection(needed))


def _check_columns(header: Sequence[str], rows: Sequence[Row]) -> None:
    """Raises `ValueError` for a repeated column name, or for a value in an unnamed column."""
    named = sorted(filter(None, header))
    for one, other in pairwise(named):
        if one == other:
            raise ValueError(f"has two columns named {one}; remove one")
    # pandas and R write row numbers into a first column without a name.
    numbered = header[:1] == [""] and all(cells[0].isdecimal() for _, cells in rows)
    for number, cells in rows:
        for place, value in enumerate(cells[numbered:], numbered):
            if value and not (place < len(header) and header[place]):
                raise ValueError(
                    f"row {number}: {value!r} is in column {place + 1}, which has no name; name it "
                    "in the first line, and write decimals with a point"
                )


def _replace_decimal_commas(rows: Iterable[Row], separator: str) -> Iterator[Row]:
    """Yields the rows with decimal commas replaced by points. Raises `ValueError`, possibly after
    the last row, if a comma or point could also separate thousands."""
    first: dict[str, tuple[int, str]] = {}
    # A spreadsheet separates by semicolons if decimals have commas, and thousands points.
    doubtful, word, other = (".", "point", "comma") if separator == ";" else (",", "comma", "point")
    surely_decimal = False
    for number, cells in rows:
        for at, cell in enumerate(cells):
            if ("," in cell or "." in cell) and _MARKED.fullmatch(cell):
                for mark in ",.":
                    if mark in cell:
                        first.setdefault(mark, (number, cell))
                if len(first) > 1:
                    examples = (
                        f"row {row} has {value!r}" for _, (row, value) in sorted(first.items())
                    )
                    raise ValueError(
                        f"{', '.join(dict.fromkeys(examples))}; write all decimals with a point, "
                        "and omit thousands separators"
                    )
                surely_decimal = surely_decimal or not _THOUSANDS.fullmatch(cell)
                cells[at] = cell.replace(",", ".")
        yield number, cells
    if doubtful in first and not surely_decimal:
        number, cell = first[doubtful]
        raise ValueError(
            f"row {number}: {cell!r}: the {word} could separate thousands or decimals; omit "
            f"thousands separators, and write decimals with a {other}"
        )
