"""Fits a table into a terminal.

If it is too wide, its heads wrap first. Then the columns move closer, then the longest names
get lines of their own, and then the measures go into several blocks. No number is ever broken.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import product

from rich.text import Text

from testbed.reports.terminal.console import Terminal
from testbed.reports.terminal.text_tables import Column
from testbed.spelling import wrap_lines

_GAPS = ("  ", " ")
_HEAD_WIDTHS = (16, 12, 0)
"""A head wraps at the first of these that makes the table fit, or at the width of its figures."""


@dataclass(frozen=True)
class Heading:
    """A measure or a bound, with the columns below it."""

    title: str
    columns: Sequence[Column]
    has_factors: bool = False
    subjects: tuple[str, ...] = ()
    """Its metric and its kind of measure, by which a caveat finds it."""


@dataclass(frozen=True)
class Texts:
    """A table: the columns that name the rows, the figures, and the lines below."""

    keys: Sequence[Column]
    headings: Sequence[Heading]
    notes: Sequence[str]
    """The caption, a line for each mark, and the caveats on the runs as a whole."""
    details: Sequence[str] = ()
    """The caveats on figures that are not shown."""
    changes: Sequence[int] = ()
    """The indices of the rows of change. A block leaves them out where they are empty."""


@dataclass(frozen=True)
class Layout:
    lines: list[str]
    is_split: bool
    """Whether the measures are in several blocks."""
    breaks_names: bool


def show_columns(
    console: Terminal,
    columns: Sequence[Column],
    *,
    title: str = "",
    keys: int = 1,
    styles: Mapping[str, str] | None = None,
) -> None:
    """Prints a table with one line of heads. The first `keys` columns identify the rows, so each
    block repeats them. `styles` maps words of the last column to colours."""
    headings = [Heading("", [column]) for column in columns[keys:]]
    layout = lay_out(Texts(columns[:keys], headings, notes=()), console.width, console.signs)
    text = Text(console.make_printable("\n".join(layout.lines)))
    for word, style in (styles or {}).items():
        text.highlight_regex(f"(?m)(?<= ){word}$", style)
    console.line()
    if title:
        console.say(title, style="bold")
    console.print(text, soft_wrap=True)
    console.line()


def lay_out(texts: Texts, width: int, signs: dict[int, str]) -> Layout:
    """Lays out a table in lines, in the form that best fits the width. `signs` is a table for
    `str.translate`."""
    names = [texts.keys[0].head, *texts.keys[0].cells]
    keys, footnotes = _abbreviate_settings(texts.keys[1:], width // 2)
    layouts = []
    for breaks_names, gap, head_width in product((False, True), _GAPS, (width, *_HEAD_WIDTHS)):
        indent = _measure_names(names, gap)
        if breaks_names:  # without a column of settings, figures would stand below the names
            indent = 0 if keys else _measure_names(names[:1], gap)
        left = [_render_key_column(key, head_width) for key in keys]
        blocks, room = [[*left]], width - indent
        for heading in texts.headings:
            strip = _render_heading(heading, head_width, signs)
            is_full = len(gap.join(each[0] for each in (*blocks[-1], strip))) > room
            if is_full and len(blocks[-1]) > len(left):
                blocks.append([*left])
            blocks[-1].append(strip)
        lines = []
        for block in filter(None, blocks):
            joined, own = _join_side_by_side(block, gap), [*names]
            for from_end in (at + 1 - len(names) for at in texts.changes):
                if not any(strip[from_end].strip() for strip in block[len(left) :]):
                    del joined[from_end], own[from_end]
            lines += ["", *_add_row_names(joined, own, gap, width)]
        rank = max([width, *map(len, lines)]), len(blocks), len(lines) if breaks_names else 0
        layouts.append((rank, Layout(lines[1:], len(blocks) > 1, breaks_names)))
    _, best = min(layouts, key=lambda layout: layout[0])
    return replace(
        best, lines=best.lines + [line for n in footnotes for line in wrap_lines(n, width)]
    )


def _abbreviate_settings(keys: Sequence[Column], room: int) -> tuple[list[Column], list[str]]:
    """Replaces long values in the widest columns of settings by footnote numbers, until the columns
    fit into `room`. Returns the columns and the footnotes."""
    keys = [*keys]
    marks: dict[str, str] = {}
    for at in sorted(range(len(keys)), key=lambda at: -keys[at].least):
        if sum(key.least + 1 for key in keys) > room:
            cells = [
                marks.setdefault(text, f"({len(marks) + 1})") if len(text) > room / 3 else text
                for text in keys[at].cells
            ]
            keys[at] = replace(keys[at], cells=cells)
    return keys, [f"{mark} {text}" for text, mark in marks.items()]


def _align_right(texts: Sequence[str]) -> list[str]:
    width = max(map(len, texts))
    return [text.rjust(width) for text in texts]


def _render_key_column(key: Column, head_width: int) -> list[str]:
    """Returns the lines of a setting's column. A space after an underscore only allows a line
    break."""
    head = wrap_lines(key.head, max(key.least, head_width))
    return _align_right([*(line.replace("_ ", "_") for line in head), *key.cells])


def _render_heading(heading: Heading, head_width: int, signs: dict[int, str]) -> list[str]:
    """Returns the lines of a heading and its columns, all of one length."""
    columns = [[text.translate(signs) for text in (c.head, *c.cells)] for c in heading.columns]
    lines = [*map(" ".join, zip(*map(_align_right, columns), strict=True))]
    room = max([head_width, len(lines[0]), *map(len, heading.title.split())])
    return _align_right([*_wrap_title(heading.title.translate(signs), room), *lines])


def _wrap_title(title: str, width: int) -> list[str]:
    """Wraps a heading, and keeps "per round" on one line if that takes no more space."""
    lines = wrap_lines(title, width)
    quantity, per, divisor = title.partition(" per ")
    at_per = wrap_lines(quantity, width) + wrap_lines(per.lstrip() + divisor, width)
    fits = len(at_per) == len(lines) and all(len(n) <= max(map(len, lines)) for n in at_per)
    return at_per if fits else lines


def _join_side_by_side(strips: Sequence[list[str]], gap: str) -> list[str]:
    """Joins blocks of lines side by side, aligned at their last lines."""
    height = max(map(len, strips))
    padded = (_align_right([""] * (height - len(strip)) + strip) for strip in strips)
    return [*map(gap.join, zip(*padded, strict=True))]


def _measure_names(names: Sequence[str], gap: str) -> int:
    return max(map(len, names)) + len(gap) if any(names) else 0


def _add_row_names(
    lines: Sequence[str], names: Sequence[str], gap: str, width: int
) -> Iterator[str]:
    """Yields a table's lines with the name of each row at its left, or on a line above if it has no
    room there."""
    indent = " " * min(_measure_names(names, gap), width - len(lines[0]))
    for at, text in enumerate(lines, len(names) - len(lines)):
        name, line = names[at] if at >= 0 else "", indent + text
        if name and line.startswith(" " * len(name + gap)):
            line = name + gap + line[len(name + gap) :]
        elif at:  # the names need no head
            yield from wrap_lines(name, width)
        yield line.rstrip()
