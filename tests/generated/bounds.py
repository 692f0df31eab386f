"""Checks the verdicts on an experiment's bounds against the recount."""

from __future__ import annotations

import math
import re
from collections import Counter
from collections.abc import Sequence

from scipy.special import bdtr, bdtrc

from tests.generated import tables
from tests.generated.recount import OF_RUN, Cell, Run
from tests.generated.screen import NUMBER, Screen, Untrue, number, require, shows

HEAD = "expected by the experiment"
BOUND = rf"(\w+) (?:= ({NUMBER})|(?:at least ({NUMBER}))?(?: and )?(?:at most ({NUMBER}))?)"
SUM = (
    r"(\d+) of (\d+) limits holds?(?:, (\d+) \w+ refuted)?(?:, (\d+) \w+ open)?"
    rf"(?:, with a cost counted {tables.UNTIL})?\."
)
ALPHA = 0.05


def check(screen: Screen, sentence: str, cells: Sequence[Cell], goes_on: tables.GoesOn) -> int:
    """`sentence` is the first one of the headline. Returns the exit status that the bounds give."""
    rows = [row for row in screen.verdicts if HEAD in row]
    words = Counter(row["verdict"] for row in rows)
    if all_open := re.fullmatch(r"The (?:(\d+) limits are|limit is) open\.", sentence):
        sentence = "0 of {0} limits hold, {0} are open.".format(all_open[1] or 1)
    sentence = sentence.replace("The limit holds", "1 of 1 limits holds")
    sentence = sentence.replace("The limit is refuted", "0 of 1 limits hold, 1 is refuted")
    found = re.fullmatch(SUM, sentence)
    if not found:
        raise Untrue(f"the sentence on bounds is not understood: {sentence!r}")
    counts = [words["holds"], len(rows), words["refuted"], words["open"]]
    require([int(each or 0) for each in found.groups()] == counts, f"{sentence!r}: {dict(words)}")
    is_partial = not all(cell.has_totals for cell in cells)
    is_partial &= any(row[HEAD].split()[0] in tables.COSTS.split() for row in rows)
    require(all_open or is_partial == ("counted" in sentence), f"partial costs: {is_partial}")
    check_lines(screen, cells)
    breaches = {_check_row(row, cells, goes_on) for row in rows}
    told = re.findall(r"\d+ of \d+ runs broke it", screen.text)
    require(len(told) >= bool(words["refuted"]), "no line says how many runs broke a bound")
    for each in told:
        require(any(each in allowed for allowed in breaches), f"{each!r}; it is one of {breaches}")
    return 3 if words["refuted"] else 4 if words["open"] else 0


def check_lines(screen: Screen, cells: Sequence[Cell]) -> None:
    """The lines above the table agree with the table of verdicts, which `check` recounts."""
    rows_by_bound: dict[str, list[dict[str, str]]] = {}
    for row in (row for row in screen.verdicts if HEAD in row):
        rows_by_bound.setdefault(row[HEAD].partition(" (")[0], []).append(row)
    require(rows_by_bound, "there is no table of bounds")
    require(len(screen.thresholds) == len(rows_by_bound), f"{[*rows_by_bound]} need a block each")
    for lines, rows in zip(screen.thresholds, rows_by_bound.values(), strict=True):
        rows.sort(key=lambda row: cells.index(_cell_of(row, cells)))
        require(len({label for label, _, _ in lines}) == len(rows), f"{lines} are not {rows}")
        for line, row in zip(lines, rows, strict=True):
            _check_line(*line, row, _cell_of(row, cells))


def _check_line(label: str, word: str, text: str, row: dict[str, str], cell: Cell) -> None:
    protocol, _, conditions = label.partition(" ")
    require(protocol == cell.protocol and word == row["verdict"], f"{label} {word} for {row}")
    if hosts := re.search(r"(\d+) hosts", conditions):
        require(int(hosts[1]) == cell.nodes, f"{label} is not {cell}")
    if loss := re.search(rf"(?:no|({NUMBER})%) (?:added )?loss", conditions):
        require(shows(loss[1] or "0", 100 * cell.stated["loss_ratio"], 0), f"{label} is not {cell}")
    found = re.match(r"(met by|happened in) (?:at \w+ )?(\d+) of (\d+) runs?", text)
    require(found or word == "open", f"{text!r} lacks the count that decided")
    require(text, f"{label} is open without a reason")
    if found:
        share = int(found[2]) / int(found[3])
        if found[1] == "happened in" and re.search(r"(at most|=) 0\b", row[HEAD]):
            share = 1 - share
        require(shows(row["measured"].split()[0], share, 0.005), f"{text!r} for {row}")


def keepers(screen: Screen, cells: Sequence[Cell]) -> list[Cell]:
    """The cells whose bounds all hold in the table of verdicts, which `check` recounts."""
    verdicts = [(_cell_of(row, cells), row["verdict"]) for row in screen.verdicts if HEAD in row]
    return [cell for cell in cells if {word for c, word in verdicts if c is cell} == {"holds"}]


def breakers(screen: Screen, cells: Sequence[Cell]) -> dict[str, set[Cell]]:
    """The cells that break each bound in that table."""
    found: dict[str, set[Cell]] = {}
    for row in screen.verdicts:
        if HEAD in row and row["verdict"] == "refuted":
            found.setdefault(row[HEAD].partition(" (")[0], set()).add(_cell_of(row, cells))
    return found


def _cell_of(row: dict[str, str], cells: Sequence[Cell]) -> Cell:
    told = row[HEAD].removesuffix(")").partition(" (")[2]
    mine = [c for c in cells if all(tables.has(c, each) for each in told.split(", ") if each)]
    require(mine, f"{row[HEAD]!r} fits no cell")
    # A setting that is empty has no words.
    return min(mine, key=lambda cell: sum(value != "" for _, value in cell.settings))


def _check_row(
    row: dict[str, str], cells: Sequence[Cell], goes_on: tables.GoesOn
) -> frozenset[str]:
    """Returns the true ways to say how many runs broke the bound."""
    found = re.fullmatch(rf"{BOUND}(?: \((.*)\))?", row[HEAD])
    if not found or found[1] not in OF_RUN:
        raise Untrue(f"the bound is not understood: {row}")
    metric, exactly, least, most, _ = found.groups()
    low, high = number(exactly or least or "0"), number(exactly or most or "inf")
    runs = _cell_of(row, cells).runs
    values = [(run, value) for run in runs if (value := OF_RUN[metric](run)) is not None]
    results = [_results(run, metric, value, low, high, goes_on) for run, value in values]
    trials, share = len(results), number(row["predicted"])
    kept, broke = results.count({True}), results.count({False})
    # The product may be in doubt about any run that missed a host.
    final = [
        each for (run, _), each in zip(values, results, strict=True) if not run.hosts["missed"]
    ]
    breaches, keeping = range(final.count({False}), broke + 1), range(final.count({True}), kept + 1)
    message = f"{row}: of {trials} runs, {kept} kept it, and {broke} broke it"
    if row["measured"] not in ("", "not run"):
        measured = re.fullmatch(rf"({NUMBER})(?: \[\S+, \S+\])?", row["measured"])
        counts = [trials - each for each in breaches] if row["verdict"] == "refuted" else keeping
        require(measured and any(shows(measured[1], n / trials, 0.005) for n in counts), message)
    if row["verdict"] == "holds":
        require(kept and bdtrc(kept - 1, trials, share) <= ALPHA, message)
    elif row["verdict"] == "refuted":
        require(broke and bdtr(trials - broke, trials, share) <= ALPHA, message)
    else:
        require(row["verdict"] == "open", f"the verdict is not understood: {row}")
    return frozenset(f"{each} of {trials} runs broke it" for each in breaches)


def _results(
    run: Run, metric: str, value: float, low: float, high: float, goes_on: tables.GoesOn
) -> set[bool]:
    """Whether a run keeps a bound. Both are possible if it was stopped too early to tell."""
    watched = run.watched_s / (run.row.round_s if metric.startswith("rounds") else 1)
    early = watched < high and value == math.inf
    early |= metric.endswith(("traffic", "last")) and value <= high
    keeps = low - 1e-9 <= value <= high + 1e-9
    if metric in tables.COSTS.split() and run.row.until_quiet and not run.is_quiet and keeps:
        return {True, False}
    if (keeps and run.ended_before_fault) or (early and run.hosts["missed"] and goes_on(run)):
        return {True, False}
    return {keeps}
