"""Runs a generated experiment, and finds what is false in its output.

The output is compared with a recount from the raw tables:

- Each mean and ratio matches to its last digit, with its unit and interval.
- Counts of reached, dead and disconnected hosts are correct, and add up to N.
- Welch's test confirms each stated ratio, growth rate, peak and "cheapest", and finds no difference
  where the output says "unclear". No clear difference along a varied setting is missing.
- If the output implies that a multicast stopped, 30 to 120 more rounds reach no missed host.
- Byte and packet counts do not exceed the link's rate.
- The number of runs that violate a bound is correct. A run stopped before the limit does not count.
- A cost is marked as partial unless the protocol had stopped, and covers the stated period.
- A built-in claim is not refuted with two different seeds. With 2 to 20 runs per cell, this detects
  only gross errors.

Tracebacks, rejected experiments, void runs, failed metrics, malformed numbers, and unrecognized
sentences or columns are also reported.
"""

from __future__ import annotations

import json
import math
import re
import traceback
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from pathlib import Path

from testbed.errors import Notice, PluginWarning, UsageError
from tests.generated import (
    answer_table,
    bounds,
    comparisons,
    completeness,
    recount,
    screen,
    table_file,
    tables,
)
from tests.generated.generator import Case
from tests.generated.headline import Headline
from tests.generated.recount import Run
from tests.generated.screen import Untrue, require
from tests.generated.simulation import Output, record, simulate


@dataclass
class Report:
    screen: str = ""
    """What the user saw."""
    findings: list[str] = field(default_factory=list)


def check(case: Case, folder: Path) -> Report:
    """Writes the experiment and its results into the folder. It is valid, so a refusal is a
    finding."""
    file = case.write(folder.resolve())
    try:
        output = simulate(file, case.seed, case.metrics)
    except UsageError as error:
        return Report(findings=[f"refused: {error}"])
    except Exception:
        return Report(findings=[f"traceback: {traceback.format_exc(limit=-3)}"])
    reader = _Reader(file, case.seed, output, case.metrics)
    warned = "".join(f"testbed: {each.message}\n" for each in output.warnings)
    screens = output.screen + (output.chosen.screen if output.chosen else "")
    report = Report(warned + screens.replace(screen.BAR, " "))
    parts: Sequence[Callable[[], object]] = (
        reader.warnings,
        reader.hosts,
        reader.table,
        reader.headline,
        reader.answer_table,
        reader.chosen_table,
        reader.table_file,
        reader.status,
        reader.claims,
    )
    for part in parts:
        try:
            part()
        except Untrue as error:
            if not any(str(error) in each for each in report.findings):
                report.findings.append(f"{part.__name__}: {error}")
    return report


class _Reader:
    """Each public method checks one part of an output, and raises `Untrue`."""

    def __init__(self, file: Path, seed: int, output: Output, chosen: Sequence[str]) -> None:
        self.file, self.seed, self.output, self.chosen = file, seed, output, chosen
        self.cells = recount.read(output.run_dir, output.graphs)
        self.bounded = "[expect]" in file.read_text()

    @cached_property
    def _screen(self) -> screen.Screen:
        return self.output.read()

    @cached_property
    def _sentences(self) -> list[str]:
        require(self.output.headline.endswith("."), "the headline has no full stop")
        return re.split(r"\. (?=\w)", self.output.headline.removesuffix("."))

    @cached_property
    def _later(self) -> dict[int, Run]:
        """The same runs with a horizon that is 30 to 120 rounds later."""
        runs = [run for cell in self.cells for run in cell.runs]
        longest = math.ceil(max(run.seconds / run.row.round_s for run in runs))
        rounds = longest + min(30 + 2 * longest, 120)
        run_dir = record(self.file, self.seed, [f"horizon_rounds={rounds}"])
        cells = recount.read(run_dir, self.output.graphs)
        return {run.row.run: run for cell in cells for run in cell.all_runs}

    def _goes_on(self, run: Run) -> bool:
        """Random faults are drawn up to the horizon. If they differ, the later run says nothing."""
        later = self._later[run.row.run]
        same = all(
            mine.items() <= later.arrivals.get(m, {}).items() for m, mine in run.arrivals.items()
        )
        same &= [step for step in later.steps if step.at_s < run.seconds - 1e-6] == [
            step for step in run.steps if step.at_s < run.seconds - 1e-6
        ]
        return same and any(
            (later.kept[name].keys() - mine.keys()) & run.hosts["missed"]
            for name, mine in run.kept.items()
        )

    def warnings(self) -> None:
        """A metric or claim that fails gives a `PluginWarning`. Other notices are advice."""
        for each in self.output.warnings:
            advice = issubclass(each.category, Notice) and each.category is not PluginWarning
            require(
                advice, f"{each.category.__name__}: {each.message} ({each.filename}:{each.lineno})"
            )

    def hosts(self) -> None:
        """No run is void, and a fault explains each host that a run need not reach."""
        for run in (run for cell in self.cells for run in cell.all_runs):
            require(not run.row.voided, f"run {run.row.run} is void: {run.row.reasons}")
            require(sum(map(len, run.hosts.values())) == run.cell.nodes, f"{run.hosts}")
            require(run.row.survivors == len(run.correct), f"run {run.row.run}: wrong survivors")
        tables.check_dead("dead or paused or dropping", self.cells)

    def table(self) -> None:
        tables.check_cells(self._screen, self.cells, self._goes_on)

    def answer_table(self) -> None:
        answer_table.check(self._screen, self.cells, self.output.effects, self._goes_on)

    def chosen_table(self) -> None:
        """The choice changes the columns, takes no effect away, and leaves the status."""
        if output := self.output.chosen:
            require(output.status == self.output.status, f"the exit status is {output.status}")
            own, usual = ({e["metric"] for e in each.effects} for each in (output, self.output))
            require(usual <= own, f"the effects lack {usual - own}")
            answer_table.check(output.read(), self.cells, self._printed_effects, self._goes_on)
            answer_table.check_choice(output.read(), self.cells, self.chosen)

    def table_file(self) -> None:
        file = self.output.run_dir / "table.csv"
        found = table_file.check(file, self._screen, self.cells, self._printed_effects)
        due = {name for name in self.chosen if answer_table.is_due(name, self.cells)}
        require(due <= found, f"it lacks {due - found}")

    @cached_property
    def _printed_effects(self) -> list[comparisons.Effect]:
        if self.output.chosen:
            own = (each for each in self.output.chosen.effects if each["measure"] != "coverage")
            return [each for each in own if each["metric"] in self.chosen]
        return [*self.output.effects]

    def headline(self) -> None:
        names = tables.names(self._screen, self.cells)
        comparisons.check_printed(self._sentences, self.output.effects, self._screen)
        remarks = [each.removesuffix(".") for each in self.output.remarks]
        require(all(each in self._screen.text for each in remarks), "a remark is not printed")
        reader = Headline(self.cells, names, self._goes_on)
        reader.effects, reader.below = self.output.effects, self._screen.text
        reader.keepers = bounds.keepers(self._screen, self.cells)
        reader.breakers = bounds.breakers(self._screen, self.cells)
        reader.check(self._sentences[self.bounded :], remarks)
        completeness.check(self.output.headline, self.cells)

    def status(self) -> None:
        due = 0
        if self.bounded:
            due = bounds.check(self._screen, f"{self._sentences[0]}.", self.cells, self._goes_on)
        require(self.output.status == due, f"the exit status is {self.output.status}, not {due}")

    def claims(self) -> None:
        """The claims are true, so no shipped protocol refutes one. Chance may do so in one of
        twenty experiments (docs/internals/statistics.md), but hardly with two seeds."""
        if refuted := _refuted(self.output):
            again = _refuted(simulate(self.file, self.seed + 1))
            both = [text for part, text in refuted.items() if part in again]
            require(not both, f"refuted with two seeds: {'; '.join(both)}")


def _refuted(output: Output) -> dict[tuple[str, str], str]:
    verdicts = json.loads((output.run_dir / "verdicts.json").read_text())["verdicts"]
    return {
        (each["claim"], each["part"]): f"{each['claim']} {each['part']}, {each['measured']}"
        for each in verdicts
        if each["verdict"] == "refuted" != each["expected"] and each["source"] != "the experiment"
    }
