"""Reads CSV files as spreadsheets and statistics programs save them, and formats text for
spreadsheet cells.

Commas, semicolons, tabs or bars separate the values; most lines show which. In some languages,
spreadsheets write 20,5 for 20.5. Empty rows and columns, spaces around a value, and capitals and
signs in the header do not matter. A value without a column is refused, and so is a number that
could be read in two ways, because a wrong reading would silently change a result.
"""

from __future__ import annotations

import csv
import io
import re
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from itertools import chain, islice, pairwise
from pathlib import Path
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    import pandas as pd

SEPARATORS = ",;\t|"
_SEPARATOR_LINE = re.compile(r'"?sep=(.)"?\r?\n', re.IGNORECASE)
"""A first line by which Excel names the separator."""
_NO_SEPARATORS = re.compile(r'"[^"]*"|(?<=[,;])\t+|\t+(?=[,;\r\n])')
"""Quoted text, and tabs that only align the values."""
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
    the text is not such a table.
    """
    separator, lines = split_rows(text)
    read = (_strip_cells(cells) for _, cells in lines)
    first = next(filter(any, read), [])
    header = [*map(_normalize_column_name, first)]
    if header and set(header).isdisjoint(needed):
        raise ValueError(
            f"its first line, {separator.join(first)[:40]!r}, has no column named "
            f"{' or '.join(needed)}; start the file with a header row"
        )
    rows = [(number, cells) for number, cells in enumerate(read, 1) if any(cells)]
    _check_columns(header, rows)
    return [
        # A row may end before the header does.
        (number, {name: each for name, each in zip(header, cells, strict=False) if each and name})
        for number, cells in _replace_decimal_commas(rows, separator)
    ]


def split_rows(text: str) -> tuple[str, Iterator[Row]]:
    """Returns the separator of a table, and its rows as they are written, with the numbers of their
    lines. Reading them raises `ValueError` for a misplaced quotation mark."""
    declared = _SEPARATOR_LINE.match(text)
    file = io.StringIO("\n" + text[declared.end() :] if declared else text, newline="")
    separator = declared[1] if declared else _guess_separator(islice(file, _SAMPLE_ROWS))
    file.seek(0)
    lines = (line.replace('"', "") if line.startswith("#") else line for line in file)
    # A strict reader would reject the spaces in `"a" , "b"`.
    padding = re.compile(rf'(?<=") +(?={re.escape(separator)}|\r?$)')
    lines = (padding.sub("", line) for line in lines)
    reader = csv.reader(lines, delimiter=separator, skipinitialspace=True, strict=True)

    def number_rows() -> Iterator[Row]:
        line = 0
        try:
            for cells in reader:
                line = reader.line_num
                yield line, cells
        except csv.Error as error:
            raise ValueError(
                f"line {line + 1}: {error}; put quotation marks only around a whole value"
            ) from None

    return separator, number_rows()


def _guess_separator(lines: Iterable[str]) -> str:
    """Returns the separator that occurs in most lines. The comma loses a tie, because it also
    occurs in `0,5;20,5`, and there even more often than the separator."""
    votes: Counter[str] = Counter()
    for line in lines:
        if not line.startswith("#"):
            votes.update(set(_NO_SEPARATORS.sub("", line[:_SAMPLE_LETTERS])))
    return max(reversed(SEPARATORS), key=lambda each: votes[each])


def iterate_rows(text: str) -> Iterator[Row]:
    """Yields the non-empty rows of a table of numbers with their line numbers, so that a caller can
    stop at its limit."""
    separator, lines = split_rows(text)
    stripped = ((line, _strip_cells(cells)) for line, cells in lines)
    rows = _replace_decimal_commas((row for row in stripped if any(row[1])), separator)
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
    # pandas would expand a leading ~ in the path, and take `file:` for a URL.
    file.write_bytes(copy.rename(columns=escape_value).to_csv(index=False).encode())


def _strip_cells(cells: Sequence[str]) -> list[str]:
    if len(cells) > _MOST_COLUMNS:
        raise ValueError(f"a row has {len(cells):,} values; give at most {_MOST_COLUMNS:,}")
    return [cell.strip() for cell in cells]


def _normalize_column_name(cell: str) -> str:
    """Returns the name of a column as programs write it: `Delay (ms)` is delay_ms."""
    return "_".join(re.findall(r"\w+", cell.casefold()))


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
