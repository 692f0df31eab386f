"""What the generated pages share: their folder, their first lines, and tables."""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from pathlib import Path

REFERENCE = Path(__file__).parents[2] / "docs" / "reference"


def format_header(title: str, source: str) -> str:
    """Returns the title of a page, and a hidden line that says from what it is generated."""
    return f"<!-- `make docs` writes this page from {source}. -->\n\n# {title}\n"


def format_table(headings: Sequence[str], rows: Iterable[Sequence[object]]) -> str:
    lines = [headings, ["---"] * len(headings), *rows]
    return "".join(f"| {' | '.join(escape_cell(str(each)) for each in line)} |\n" for line in lines)


def escape_cell(text: str) -> str:
    """Returns a text for a table cell: on one line, with `|` and the starts of HTML tags
    escaped."""
    pieces = re.split(r"(`[^`]*`)", " ".join(text.split()))
    pieces[::2] = [re.sub(r"<(?=[A-Za-z/])", "&lt;", piece) for piece in pieces[::2]]
    return "".join(pieces).replace("|", "\\|")
