"""Formats the results table as Markdown or LaTeX.

A document is a list of tables and paragraphs. All their texts are escaped, so a user's name never
becomes markup.
"""

import re
from collections.abc import Iterable, Iterator, Sequence

from testbed.reports.terminal.table_layout import Heading, Texts
from testbed.spelling import wrap_lines

Document = Sequence[Texts | str]

_MARKUP = re.compile(r"[\\`*\[\]<>|&~$#^@]|(?<![^\W_])_|_(?![^\W_])|^[-+]")
"""An underscore inside a word is no markup."""
_LATEX_SIGNS = str.maketrans(
    {sign: f"\\{sign}" for sign in "{}$&#_%"}
    | {sign: f"{{{sign}}}" for sign in "[]*`"}  # after a line break, [ and * are its arguments
    | {"\\": r"\textbackslash{}", "^": r"\textasciicircum{}", "~": r"\textasciitilde{}"}
    | {"<": "$<$", ">": "$>$", "|": "$|$", '"': r"\texttt{\char34}"}
    | {"±": r"$\pm$", "×": r"$\times$", "†": r"$\dagger$", "‡": r"$\ddagger$"}
)
_BEYOND_PDFLATEX = re.compile("[^\0-\u017f\u2013\u2014\u2018\u2019\u201c\u201d\u2026]")
"""All but Latin letters, dashes, quotation marks and the ellipsis."""
_PAGE_WIDTH, _PAGE_ROWS = 82, 45
"""So many characters and rows of small print fit a page of LaTeX's class `article`."""


def format_markdown(document: Document) -> str:
    """Formats a document as Markdown, with pipe tables as GitHub and pandoc read them."""
    paragraphs = []
    for part in document:
        if isinstance(part, Texts):
            paragraphs.append("\n".join(_draw_pipe_table(part)))
        paragraphs += map(_escape_markdown, part.notes if isinstance(part, Texts) else [part])
    return "\n\n".join(paragraphs) + "\n"


def _draw_pipe_table(table: Texts) -> Iterator[str]:
    columns = [[key.head, *key.cells] for key in table.keys]
    for heading in table.headings:
        first, *others = heading.columns
        columns.append([heading.title or first.head, *first.cells])
        columns += [[column.head, *column.cells] for column in others]
    padded = []
    for at, column in enumerate(columns):
        head, *cells = texts = [*map(_escape_markdown, column)]
        width = max(3, *map(len, texts))
        align = str.rjust if at else str.ljust
        padded.append([align(text, width) for text in (head, align(":", width, "-"), *cells)])
    return (f"| {' | '.join(row)} |" for row in zip(*padded, strict=True))


def _escape_markdown(text: str) -> str:
    return _MARKUP.sub(r"\\\g<0>", " ".join(text.split()))


def format_latex(document: Document) -> str:
    """Formats a document as a LaTeX fragment for `\\input`. It is no float, so users can put it
    into a float of their own."""
    lines = [
        r"% Needs \usepackage{booktabs}. Include this file with \input.",
        r"\begin{flushleft}\footnotesize\setlength{\tabcolsep}{3pt}",
    ]
    for part in document:
        if isinstance(part, Texts):
            for start in range(0, len(part.keys[0].cells), _PAGE_ROWS):
                for headings in _split_headings(part):
                    lines += _draw_tabular(part, headings, start)
        notes = part.notes if isinstance(part, Texts) else [part]
        lines += (rf"{_escape_latex(note)}\par" for note in notes)
    if letter := _BEYOND_PDFLATEX.search("".join(lines)):
        lines[0] += f" Letters such as {letter[0]} need LuaLaTeX or XeLaTeX, and a font with them."
    return "\n".join([*lines, r"\end{flushleft}", ""])


def _split_headings(table: Texts) -> list[list[Heading]]:
    """Divides the headings into blocks that fit the width of a page."""
    blocks: list[list[Heading]] = [[]]
    room = _PAGE_WIDTH - sum(key.least + 1 for key in table.keys)
    for heading in table.headings:
        if blocks[-1] and sum(_measure_width(each) + 1 for each in (*blocks[-1], heading)) > room:
            blocks.append([])
        blocks[-1].append(heading)
    return blocks


def _measure_width(heading: Heading) -> int:
    """Returns the width of a heading in characters."""
    figures = sum(column.least + 1 for column in heading.columns) - 1
    return max([figures, *map(len, heading.title.split())])


def _draw_tabular(table: Texts, headings: Sequence[Heading], start: int) -> list[str]:
    """Returns the lines of a LaTeX `tabular` with these headings and one page of rows, beginning at
    the index `start`."""
    keys, page = table.keys, slice(start, start + _PAGE_ROWS)
    columns, titles, rules = [*keys], [""] * len(keys), ""
    for heading in headings:
        first, title = len(columns) + 1, _wrap_head(heading.title, _measure_width(heading))
        columns += heading.columns
        titles.append(rf"\multicolumn{{{len(heading.columns)}}}{{r}}{{{title}}}")
        if heading.title:
            rules += rf"\cmidrule(l){{{first}-{len(columns)}}}"
    rows = zip(*(map(_escape_latex, column.cells[page]) for column in columns), strict=True)
    body = (
        row
        for at, row in enumerate(rows, start)
        if at not in table.changes or any(row[len(keys) :])
    )
    return [
        rf"\medskip\begin{{tabular}}{{l{'r' * (len(columns) - 1)}}}",
        r"\toprule",
        f"{_join_row(titles)} {rules}",
        _join_row(_wrap_head(column.head, max(column.least, len("vs push"))) for column in columns),
        r"\midrule",
        *map(_join_row, body),
        r"\bottomrule",
        r"\end{tabular}\par\smallskip",
    ]


def _join_row(texts: Iterable[str]) -> str:
    return " & ".join(texts) + r" \\"


def _wrap_head(text: str, width: int) -> str:
    """Returns the LaTeX of a column head, wrapped to this width."""
    lines = [*map(_escape_latex, wrap_lines(text, max(1, width)))]
    body = r"\\".join(lines)
    return rf"\begin{{tabular}}[b]{{@{{}}r@{{}}}}{body}\end{{tabular}}" if lines[1:] else body


def _escape_latex(text: str) -> str:
    escaped = " ".join(text.split()).translate(_LATEX_SIGNS)
    return re.sub("-(?=-)", "-{}", escaped)  # two hyphens would become a dash
