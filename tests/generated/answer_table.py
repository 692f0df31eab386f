"""Reads the printed table back: each mean, interval and factor must equal the recount."""

from __future__ import annotations

import math
import re
from collections.abc import Iterator, Sequence
from contextlib import suppress
from statistics import fmean

from tests.generated import comparisons, tables
from tests.generated.comparisons import Effect
from tests.generated.figures import FAILURES, check_numbers, check_range, is_below
from tests.generated.recount import Cell
from tests.generated.screen import NUMBER, Screen, TableRow, Untrue, require

SHARES = {
    r"(\w+ )?hosts reached": "residue",
    "multicasts delivered": "delivery_ratio",
    "replicas with the right data": "outdated",
    "failure reports made": "noticed",
    "hosts without wrong data": "misled",
}
CHOSEN = {
    "residue (0..1)": "residue",
    "reach (0..1)": "reach",
    "delivery ratio (0..1)": "delivery_ratio",
    "duplicate share (0..1)": "duplicate_share",
    "traffic (messages per host)": "traffic",
    "data per message (datagrams)": "data_per_message",
    "control per message (datagrams)": "control_per_message",
    "on busiest link (packets per round)": "busiest_link_packets_per_round",
}
"""The titles of chosen metrics whose heads get their unit."""


def check(
    screen: Screen, cells: Sequence[Cell], effects: Sequence[Effect], goes_on: tables.GoesOn
) -> None:
    if not screen.table:
        require(len(cells) == 1 or "No multicast was sent" in screen.text, "there is no table")
        return
    own = find_cells(screen, cells)
    check_causes(screen, cells)
    texts = [
        " ".join([*row.keys, *row.keys.values(), "nodes loss_ratio"])
        + " ".join(tables.fixed_settings(screen, cell))
        for row, cell in own.items()
    ]
    tables.check_differences_named([*own.values()], texts)
    titles = [title.rstrip("*") for title, _ in screen.table[0].entries]
    require(not any(map(_is_coverage, titles[1:])), "the coverage is not the first column")
    for effect in (each for each in effects if each["first"] is not None):
        heading = effect["unit"]
        require(heading in titles, f"no column has the {effect['unit']}")
    for title, head in screen.table[0].entries:
        if head == "mean":
            errors = []
            for metric in _find_metrics(title.rstrip("*")):
                try:
                    _Column(screen, own, title, metric).check(cells, effects, goes_on)
                    break
                except Untrue as error:
                    errors.append(f"{metric}: {error}")
            else:
                raise Untrue(f"column {title!r}: {errors or 'not understood'}")


def check_choice(screen: Screen, cells: Sequence[Cell], chosen: Sequence[str]) -> None:
    """The chosen metrics follow the coverage, in their order. The text names all others."""
    if not screen.table or not any(run.sent for cell in cells for run in cell.runs):
        return
    named = " ".join(re.findall(r"lack the metrics? [\w, ]+|no mean of \w+", screen.text))
    named = named.replace("added_core_packets", "core_packets_per_multicast")  # of one multicast
    left_out = [name for name in chosen if name in re.findall(r"\w+", named)]
    for name in left_out:
        require(f"no mean of {name}" in named or not is_due(name, cells), f"the runs have {name}")
    due = [name for name in chosen if name not in left_out]
    titles = [title.rstrip("*") for title, head in screen.table[0].entries if head == "mean"]
    titles = [title for title in titles if not _is_coverage(title)]
    require(len(titles) >= len(due), f"the columns {titles} are not {due}")
    for name, title in zip(due, titles, strict=False):
        require(name in [*_find_metrics(title)], f"the column {title!r} is not {name}")


def _is_coverage(title: str) -> bool:
    return any(re.fullmatch(words, title) for words in SHARES)


def check_causes(screen: Screen, cells: Sequence[Cell]) -> None:
    """A footnote counts no more failed runs than the table has."""
    runs = [run for cell in cells for run in cell.runs]
    failed = sum(bool(run.hosts["missed"]) for run in runs)
    for count, total in re.findall(r"spreading early in (\d+) of all (\d+) runs", screen.text):
        require(int(count) <= failed and int(total) == len(runs), f"{failed} of {len(runs)} failed")


def is_due(metric: str, cells: Sequence[Cell]) -> bool:
    """Whether these runs surely have a metric. The recount also has some that do not apply."""
    of_kind = {
        "dissemination": ("rounds_to_half", "rounds_to_all", "reach", "residue", "traffic"),
        "stream": ("delivery_ratio", "data_per_message", "control_per_message", "t_last"),
        "saturated": ("busiest_link_packets_per_round",),
    }
    sending = (cell for cell in cells if cell.kind == "saturated" or any(r.sent for r in cell.runs))
    return any(metric in of_kind[cell.kind] and cell.values(metric) for cell in sending)


def find_cells(screen: Screen, cells: Sequence[Cell]) -> dict[TableRow, Cell]:
    """The cell of each row that is no row of change. Each cell must have one."""
    found: dict[TableRow, Cell] = {}
    for row in (row for row in screen.table if not row.change):
        free = (cell for cell in cells if cell not in found.values())
        fitting = [cell for cell in free if all(_has(cell, *key) for key in row.keys.items())]
        require(fitting, f"no cell has {row.keys}")
        found[row] = fitting[0]
    require(len(found) == len(cells), f"{len(found)} rows for {len(cells)} cells")
    return found


def _has(cell: Cell, head: str, text: str) -> bool:
    if head == "protocol":
        return tables.describes(text, cell)
    if head == "hosts":
        return text == str(cell.nodes)
    if "loss" in head and text.endswith("%"):
        return math.isclose(float(text[:-1]), 100 * cell.stated["loss_ratio"])
    is_word = not re.fullmatch(NUMBER, text)
    return not text or tables.has(cell, f"{head} = {text}") or (is_word and tables.has(cell, text))


def _find_metrics(title: str) -> Iterator[str]:
    """The metrics that a title may mean."""
    yield from (metric for words, metric in CHOSEN.items() if words == title)
    yield from (metric for words, metric in SHARES.items() if re.fullmatch(words, title))
    yield from (m for words, (m, _) in comparisons.COSTS.items() if re.fullmatch(words, title))
    title = re.sub(f"^hosts {tables.DEAD}$", "hosts dead", title)
    yield from ["traffic_to_last"] * (title == "messages per host")
    if (head := re.sub(" (live|remaining) hosts$", "", title)) in tables.HEADS:
        yield tables.HEADS[head][0]
    if load := re.fullmatch(r"packets per (round|multicast) between groups", title):
        yield from comparisons.LOADS["between groups", load[1]]
    if load := re.fullmatch(r"(.+) packets per (round|multicast)", title):
        busiest = comparisons.LOADS["the busiest router", load[2]]
        yield from comparisons.LOADS.get((f"the {load[1]}", load[2]), busiest)


class _Column:
    """The means of one metric, with their factors and changes."""

    def __init__(self, screen: Screen, own: dict[TableRow, Cell], title: str, metric: str) -> None:
        self.screen, self.own, self.title, self.metric = screen, own, title, metric
        self.is_share = any(
            re.fullmatch(words, title) and metric == share for words, share in SHARES.items()
        )
        self.values: dict[Cell, Sequence[float]] = {}

    def check(
        self, cells: Sequence[Cell], effects: Sequence[Effect], goes_on: tables.GoesOn
    ) -> None:
        for row, cell in self.own.items():
            self._check_mean(row.entries[self.title, "mean"], cell, goes_on)
        verdicts = {
            tuple(cells[at] for at in each["cells"]): each["verdict"]
            for each in effects
            if each["unit"] == self.title.rstrip("*") and each["ratio"] is not None
        }
        for text, first, last in self._find_factors():
            verdict = verdicts.get((first, last))
            if text:
                self._check_factor(text, self.values[first], self.values[last])
            if verdict and text != "flat" and not self.is_share:
                require(text, f"{last} lacks its factor")
                is_clear = verdict in ("higher", "lower")
                require(is_clear != text.startswith("("), f"{text} for {last} is {verdict}")

    def _check_mean(self, text: str, cell: Cell, goes_on: tables.GoesOn) -> None:
        metric, factor = self.metric, comparisons.FACTORS.get(self.metric, 1)
        values = self.values[cell] = cell.values(metric)
        if text == "-":
            has_missed = any(run.hosts["missed"] for run in cell.runs) or "notice" in metric
            has_missed |= any(cell.values("outdated"))
            require(has_missed or not any(values) or math.inf in values, f"{cell} has {values}")
        elif self.is_share:
            require(values, f"no run of {cell} has this share")
            self.values[cell] = [100 * abs((metric in FAILURES) - value) for value in values]
            check_range(text, [fmean(self.values[cell])], "the share", 100)
        elif math.inf in values:
            tables.check_unfinished(text, metric, factor, cell, goes_on)
        else:
            if text and metric in tables.COSTS.split():
                require(("*" in self.title + text) != cell.has_totals, f"{text}: a wrong mark")
            kind = "link" if "link" in metric else "router"
            for label in cell.busiest(kind) if "busiest" in metric else ():
                with suppress(Untrue):
                    self.values[cell] = cell.values(metric, label)
                    return tables.check_mean(text, metric, factor, cell, label)
            tables.check_mean(text.rstrip("*"), metric, factor, cell)

    def _find_factors(self) -> Iterator[tuple[str, Cell, Cell]]:
        """Each text with the two cells that a reader takes it to compare."""
        for row in self.screen.table:
            if row.change:
                paired = " ".join(
                    re.findall(r"[\w ]+ varied together with the number", self.screen.text)
                ).lower()
                outer = [key for key in [*row.keys][:-1] if key not in paired.split()]
                series = {
                    [*each.keys.values()][-1]: cell
                    for each, cell in self.own.items()
                    if all(each.keys[key] == row.keys[key] for key in outer)
                }
                labels = row.change.split(" vs ")[::-1] if " vs " in row.change else [*series]
                yield row.entries[self.title, "mean"], series[labels[0]], series[labels[-1]]
                continue
            for (title, head), text in row.entries.items():
                if title == self.title and head != "mean":
                    yield text, self._find_base(head, self.own[row]), self.own[row]

    def _find_base(self, head: str, cell: Cell) -> Cell:
        """Of the cells that the baseline's name describes, the most similar one."""
        named = re.findall(r"Ratios are relative to (.+?)\.(?: |$)", self.screen.text)
        name = named[0] if head == "ratio" else head.removeprefix("vs ")
        names = name, f"{cell.protocol} ({name})"
        bases = [c for c in self.own.values() if any(tables.describes(n, c) for n in names)]
        require(bases, f"no cell is {name!r}")
        return min(bases, key=lambda base: len(tables.differences(base, cell)))

    def _check_factor(self, text: str, first: Sequence[float], last: Sequence[float]) -> None:
        low, high = sorted((first, last), key=fmean)
        if found := re.fullmatch(rf"\(?×({NUMBER})\)?", text):
            check_numbers([found[1]], [fmean(last) / fmean(first)], "the factor")
        elif text == "(lower)":
            require(any(first) and not any(last), f"{first} to {last} has a factor")
        elif text == "flat":
            return require(fmean(high) <= 1.1 * fmean(low) + 1e-6, "it is not flat")
        else:
            words = "higher|(like|at most).* N" if high is last else "lower"
            require(re.fullmatch(words, text), f"{first} to {last} is not {text!r}")
        is_clear = is_below(low, high, alpha=0.2 if self.is_share else 0.05)
        return require(is_clear or text.startswith("("), f"{text} is not significant")
