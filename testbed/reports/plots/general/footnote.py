"""Writes the footnote of the general plot: the sample size, the meaning of special marks, warnings
about the comparison, and the conditions of the runs.

The *general plot* shows any metrics against any settings, with one point per cell. A cell's `row`
is its row in the results table. `plot.layout.y` lists the plotted metrics, and `plot.layout.x` the
settings on the x-axis. The *horizon* is the time limit of a run.
"""

import math
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from testbed.analysis import metrics
from testbed.evaluation.effects.comparability import Mismatch, find_mismatches
from testbed.evaluation.rows import figures, load_metric, measurement_checks, percentile_entries
from testbed.evaluation.rows.cell_row import Row
from testbed.experiment.expect.metric_traits import PERCENTILES
from testbed.reports.plots.general import (
    comparable_parts,
    growth_lines,
    labels,
    points,
)
from testbed.reports.plots.general.cells import (
    group_cells,
)
from testbed.reports.plots.general.plot_data import PlotData
from testbed.reports.plots.style import mean_intervals
from testbed.spelling import capitalize, join_words
from testbed.summary.answer import remark_lines


@dataclass(frozen=True)
class Footnote:
    """The footnote of a plot whose panels have already been drawn."""

    plot: PlotData

    def compose(self, note: str) -> str:
        """Returns the whole text, including the caller's `note`."""
        cell_rows = self._list_rows(self.plot.layout.y[0])
        run_counts = [*map(figures.count_valid_runs, cell_rows)]
        has_bars = any(point.mean.low < point.mean.high for point in self.plot.points.values())
        sentences = [*self._describe_verdicts(), self._describe_sample(cell_rows, has_bars)]
        if len({figures.is_saturated([cell.row]) for cell in self.plot.cells if cell.metrics}) > 1:
            sentences.append("The load is averaged over the measured rounds.")
        if has_bars:
            remarks = remark_lines.describe_interval_omissions(cell_rows, with_remedy=False)
            sentences += [f"{remark.capitalize()}." for remark in remarks]
        sentences += self._explain_mismatches()
        sentences += self._list_caveats_on_means(has_bars)
        sentences += self._explain_lower_bounds()
        if stopped_runs := sum(map(figures.count_stopped_runs, cell_rows)):
            sentences.append(
                f"Stopped at the horizon: {stopped_runs:,} of {sum(run_counts):,} runs."
            )
        sentences += [*self._explain_layout(), *self.plot.axis_notes]
        sentences += [
            *self._explain_threshold_marks(),
            note,
            labels.describe_conditions(self.plot.cells, self.plot.layout),
        ]
        return " ".join(filter(None, dict.fromkeys(sentences)))

    def _describe_sample(self, cell_rows: Sequence[Row], has_bars: bool) -> str:
        """Returns the sentence that says how many runs each point summarizes."""
        metrics_by_count: dict[str, list[str]] = {}
        for name in self.plot.layout.y:
            counts = self._count_runs(name)
            count = " to ".join(f"{each:,}" for each in sorted({min(counts), max(counts)}))
            label, _ = labels.describe_metric(name, self.plot.cells)
            metrics_by_count.setdefault(count, []).append(label)
        intervals_phrase = f", with {mean_intervals.LEVEL:.0%} CIs" if has_bars else ""
        statistics = percentile_entries.name_statistics(self.plot.layout.y).capitalize()
        sample = "Single runs" if max(counts) == 1 else f"{statistics} of {count} runs"
        if len(metrics_by_count) > 1:
            sample = f"{statistics} of " + ", and of ".join(
                f"{count} run{'' if count == '1' else 's'} for {join_words(names)}"
                for count, names in metrics_by_count.items()
            )
        if figures.is_saturated([cell.row for cell in self.plot.cells]):
            sample += remark_lines.describe_length(cell_rows)
            sample += " in which every host spreads a multicast"
        return f"{sample}{intervals_phrase}."

    def _list_rows(self, metric: str) -> list[Row]:
        """Returns the summary rows behind a metric's points. The routers or subnets of a cell share
        its runs, so they count once."""
        rows = {}
        for cell in self.plot.select_cells_showing(metric):
            # A plot by router or subnet splits a cell into parts, which share one `conditions`
            # object.
            rows[id(cell.conditions if cell.routers or cell.subnet else cell)] = cell.row
        return [*rows.values()]

    def _count_runs(self, metric: str) -> list[int]:
        """Returns the numbers of runs behind a metric's points. A subnet's point may cover only the
        runs that began in it, or only the others."""
        if self.plot.cells[0].subnet:
            cells = [cell for cell in self.plot.select_cells_showing(metric) if metric in cell.row]
            return [self.plot.points[metric, cell].mean.runs for cell in cells]
        return [*map(figures.count_valid_runs, self._list_rows(metric))]

    def _explain_mismatches(self) -> list[str]:
        """Returns a sentence for each reason why the points are not comparable, unless an axis
        label already gives it."""
        found: set[Mismatch] = set()
        for name in {*self.plot.layout.y} & {*metrics.names()}:
            cells = self.plot.select_cells_showing(name)
            if rows := [cell.row for cell in cells if name in cell.row]:
                # The axis label already says if the measurement periods differ, or if a cost is
                # partial, which means that its protocol was still sending when the count ended.
                on_axis = {Mismatch.UNEQUAL_AVERAGING_PERIODS, Mismatch.TOTAL_AND_PARTIAL_COST}
                if measurement_checks.is_distorted_by_round_lengths(name, rows):
                    on_axis.add(Mismatch.UNEQUAL_ROUND_LENGTHS)
                found |= {*find_mismatches(name, rows)} - on_axis
        sentences = [
            f"Not all points are comparable: {each}." for each in Mismatch if each in found
        ]
        # `SENDING` is the title of the panel for partial costs. The caller may ask for one panel
        # that has both totals and partial costs.
        if any(comparable_parts.SENDING in each for each in self.plot.parts.values()):
            sentences.append(comparable_parts.FOOTNOTE)
        elif self.plot.layout.view._shares_cost_panel:
            for name in self.plot.layout.y:
                parts = comparable_parts.split_cells(name, self.plot.select_cells_showing(name))
                if comparable_parts.SENDING in parts:
                    return [*sentences, comparable_parts.JOINED_FOOTNOTE]
        return sentences

    def _list_caveats_on_means(self, has_bars: bool) -> Iterator[str]:
        """Yields sentences on unreliable or missing intervals, and on what the means leave out. A
        point `has_too_few_runs` if they do not give a useful interval, and `is_exact` if it is a
        measured mean rather than a lower bound."""
        all_points = self.plot.points.values()
        if any(point.has_too_few_runs for point in all_points):
            yield "Pale bars: too few runs for a useful interval."
        if any(
            point.is_exact and point.mean.samples > 1 and math.isnan(point.mean.low)
            for point in all_points
            if point.metric not in PERCENTILES
        ):
            yield "Points without error bars had the same value in all runs."
        for name in (name for name in self.plot.layout.y if name in PERCENTILES):
            reasons = percentile_entries.explain_missing_intervals(name, self._list_rows(name))
            yield from (
                f"{capitalize(text)}." for text in (percentile_entries.PERCENTILE_NOTE, *reasons)
            )
        if any(points.agreed_on_outdated_data(point.cell, point.metric) for point in all_points):
            yield "There is no time to agreement if the replicas agreed on outdated data."
        # This metric counts the packets that cross the core while a multicast spreads.
        if load_metric.INTER_SUBNET_SEND_RATE in self.plot.layout.y:
            yield "Packets are counted until the last host is reached."
        if incomplete_metrics := [
            labels.describe_metric(point.metric, self.plot.cells)[0]
            for point in all_points
            if point.lacks_runs
        ]:
            yield f"Not every run has a value for {join_words(incomplete_metrics)}."
        # Metrics `OF` a "batch" have one value for a group of runs that were counted together.
        if has_bars and any(
            point.mean.runs == 1 and metrics.load(point.metric).OF == "batch"
            for point in all_points
        ):
            yield "A load that was counted once for all runs has no interval."

    def _explain_lower_bounds(self) -> Iterator[str]:
        """Yields sentences on the arrows at points that are only lower bounds. That happens if
        virtual time ignored the links' rate limits (`omits_delay`), or if runs did not
        finish, for example because they were stopped at the horizon (`is_stopped`)."""
        all_points = [point for point in self.plot.points.values() if not point.omits_delay]
        if len(all_points) < len(self.plot.points):
            yield "Arrows: times omit the delay of the ignored rates."
        if any(point.unfinished and math.isfinite(point.value) for point in all_points):
            has_counts = self.plot.layout.kind in ("lines", "dots") and any(
                point.unfinished and not point.is_stopped for point in all_points
            )
            counts_phrase = '; "k of n" says how many did' if has_counts else ""
            yield f"Arrows: not all runs finished{counts_phrase}."
            if self.plot.omitted_label_count:
                yield "Counts that do not fit here are in the CSV file."
            bounds = filter(
                None, (point.cell.lower_bounds.get(point.metric) for point in all_points)
            )
            # `left_out` counts the unfinished runs that do not contribute to a lower bound.
            if any(bound.left_out and math.isfinite(bound.value) for bound in bounds):
                yield "These points exclude runs with no measured time."

    def _explain_layout(self) -> Iterator[str]:
        """Yields sentences on a metric that has no panel, on horizontal lines, and on the lines of
        claimed growth rates."""
        # The metric that says how many hosts were reached gets no panel if no run missed a host.
        if name := self.plot.layout.omitted_reach:
            rows = (cell.row for cell in self.plot.cells if figures.has_result(cell.row))
            fraction = figures.make_figure(name).mean(next(rows)).value
            label, _ = labels.describe_metric(name, self.plot.cells)
            yield f"{label.capitalize()}: {fraction:.0%} in every run."
        # The key `(None,)` groups the cells that lack the setting on the x-axis.
        if self.plot.layout.kind == "lines" and (None,) in group_cells(
            self.plot.cells, self.plot.layout.x
        ):
            yield f"Horizontal lines: the setting {self.plot.layout.x[0]} does not apply."
        if self.plot.claimed_growth:
            yield growth_lines.FOOTNOTE

    def _explain_threshold_marks(self) -> Iterator[str]:
        """Yields sentences on the user's numeric limits (thresholds): on the frame around the
        cheapest cell that meets them, and on limits for percentiles."""
        marked = (point.cell for point in self.plot.points.values() if math.isfinite(point.value))
        yield from (f"Framed: {cell.cheapest}." for cell in marked if cell.cheapest)
        if self.plot.percentiles:
            yield "A threshold on a percentile holds only if enough runs confirm it."

    def _describe_verdicts(self) -> Iterator[str]:
        """Yields a sentence on each claim that is not written above a panel."""
        shown = {
            claim for panel in self.plot.grid.values() for claim in self.plot.list_claims(panel)
        }
        for claim in dict.fromkeys(claim for cell in self.plot.cells for claim in cell.claims):
            if claim not in shown:
                verdicts = "; ".join(labels.list_verdicts(claim, self.plot.cells))
                yield f"{capitalize(claim.text)}: {verdicts}."
