"""Describes the differences between two groups of runs, for `testbed compare`.

A group is a stored result, or some of its cells. Cells of the two groups are *paired* if their
other settings match. An `Answer` is a results table with its sentences, and its *headline* is the
same result in prose.
"""

from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from testbed.analysis.queries.cell_conditions import read_conditions
from testbed.evaluation.effects.differences import Difference, GroupDifferences, label_sides
from testbed.records.code_changes import describe_code_changes
from testbed.summary.answer import assembly, metric_lines
from testbed.summary.answer.answer import Answer
from testbed.summary.conditions import fault_line, save_lines
from testbed.summary.notes import MISSING_LOADS
from testbed.summary.verdicts import bound_claims


@dataclass(frozen=True)
class Comparison:
    """The differences between two groups of runs, with the sentences about them."""

    names: tuple[str, str]
    changed: dict[str, tuple[Any, Any]]
    """The conditions that differ between the whole groups, each with its two values."""
    rows: list[Difference]
    paired_cells: tuple[tuple[str, str], ...]
    """The names of each two cells that are compared."""
    unmatched_cells: int
    """The number of cells that only one of the groups has."""
    infinite_metrics: tuple[str, ...]
    """The metrics that are not compared in some cells, because a run has an infinite value."""
    answer: Answer = field(compare=False, repr=False)
    """The results table of the paired cells, with its sentences."""
    thresholds: Answer = field(compare=False, repr=False)
    """The verdicts on the user's numeric limits, for both groups. Each title names its group."""
    labels: tuple[str, str]
    """The groups' labels in the output. They equal `names` if these are protocols, selections from
    one result, or names that the user gave. Otherwise they are A and B."""
    omissions: tuple[str, ...]
    """Sentences on the loads that could not be measured, and on missing metrics."""
    in_virtual_time: tuple[str, ...]
    """The names of the groups that ran in virtual time. It is empty if `changed` already lists the
    setting `clock`."""
    is_within_run: bool
    """Whether both groups come from the same run directory."""
    has_chosen_metrics: bool
    """Whether the user has named the metrics. The `rows` then replace the table of the `answer`."""
    has_user_names: bool
    """Whether `names` are the names that the user gave to the two results."""
    faults: tuple[str, ...]
    """The line on the faults of the compared cells, if they have any."""
    code_change: str
    """The sentence on code that differs between the groups, if any."""

    @property
    def headline(self) -> str:
        """The differences of the second group from the first, in prose."""
        return self.answer.headline

    @property
    def remarks(self) -> tuple[str, ...]:
        """The sentences on the runs, which are printed below the table."""
        return tuple(self.answer.remarks)

    @property
    def shown_changes(self) -> dict[str, tuple[Any, Any]]:
        """The `changed` conditions, without the options that only one of two protocols has."""
        shared = {name: pair for name, pair in self.changed.items() if None not in pair}
        return shared if "protocol" in self.changed else self.changed


def describe_groups(compared: GroupDifferences) -> Comparison:
    """Adds the sentences to the result of `differences.compare_groups`."""
    first, second = compared.groups
    pairs, changed, unmatched = compared.pairing
    if "evidence" in changed:  # a simulation has neither clock
        changed = {name: values for name, values in changed.items() if name != "clock"}
    answer = assembly.make_pair_answer(compared.table, has_pairs=bool(pairs))
    if code_change := describe_code_changes([[first.tables], [second.tables]]):
        answer = replace(answer, remarks=[code_change, *answer.remarks])
    names, side_labels = (first.name, second.name), label_sides(compared.groups)
    has_user_names = side_labels == [*names]
    is_within_run = first.cells is not None and first.tables is second.tables
    has_short_names = has_user_names or is_within_run or names == changed.get("protocol")
    labels = names if has_short_names else ("A", "B")

    cells, in_virtual_time, sources = [], [], []
    for side, group in enumerate(compared.groups):
        conditions = [read_conditions(group.tables)[pair.rows[side]["cell"]] for pair in pairs]
        cells += conditions
        if "clock" not in changed and any(cell.skips_idle_time for cell in conditions):
            in_virtual_time.append(group.protocol or side_labels[side])
        by_cell = {pair.rows[side]["cell"]: c for pair, c in zip(pairs, conditions, strict=True)}
        if fixed := save_lines.describe_sources(by_cell.values()):
            sources.append(f"Source of {labels[side]}: {fixed}.")
    answer = replace(answer, remarks=[*answer.remarks, *sources])
    unmeasurable = []
    if not any(MISSING_LOADS in note.about for note in answer.caveats):
        rows = [row for pair in pairs for row in pair.rows]
        unmeasurable = metric_lines.explain_unmeasurable_loads(rows)
    return Comparison(
        names=names,
        changed=changed,
        rows=compared.rows,
        paired_cells=tuple(pair.names for pair in pairs),
        unmatched_cells=sum(unmatched),
        infinite_metrics=compared.infinite_metrics,
        answer=answer,
        thresholds=_summarize_thresholds(compared, labels),
        labels=labels,
        omissions=(*unmeasurable, *compared.missing_metrics),
        in_virtual_time=tuple(in_virtual_time),
        is_within_run=is_within_run,
        has_chosen_metrics=compared.has_chosen_metrics,
        has_user_names=has_user_names,
        faults=tuple(fault_line.describe_cells(cells)),
        code_change=code_change,
    )


def _summarize_thresholds(compared: GroupDifferences, labels: Sequence[str]) -> Answer:
    summaries = []
    for side, (rows, verdicts) in enumerate(compared.thresholds):
        scope = " (compared configurations only)" if compared.pairing.unmatched[side] else ""
        for summary in bound_claims.summarize_bounds(rows, verdicts):
            summaries.append(summary._replace(title=f"for {labels[side]}{scope}: {summary.title}"))
    return Answer(bounds=summaries)


def format_condition_value(value: Any) -> str:
    """Returns the value of a changed condition as text; "none" if it is missing or empty."""
    return "none" if value in (None, "") else str(value)
