"""Where the lecture's claims stop holding: one figure for each limit, with its control and remedy.

Each figure shows the measurement under the condition, the control, the lecture's prediction and the
independent prediction. Loads and latencies that grow like N get linear axes.
"""

import math
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from matplotlib.axes import Axes
from matplotlib.figure import Figure
from matplotlib.ticker import FuncFormatter, MaxNLocator

from testbed.analysis.stats.estimates import Estimate
from testbed.claims.limits import measurements, predictions, remedies
from testbed.claims.limits.cases import ID, LIMITS, Limit
from testbed.claims.limits.measurements import BURST_HOSTS, SMALLEST, Runs
from testbed.claims.rules import fault_tolerance
from testbed.records.tables import RunTables
from testbed.reports.plots import plotted_values
from testbed.reports.plots.general import scales
from testbed.reports.plots.style import captions, mean_intervals, theme
from testbed.reports.plots.view import INK
from testbed.summary.verdicts import limit_results
from testbed.verdicts import infection_curves

TITLE = "where the lecture's claims stop holding"
NEEDS = "it needs the runs of `testbed validate limits`"
CLAIMS = (ID,)

_Means = Mapping[int, Estimate]


@dataclass(frozen=True)
class _Chart:
    title: str
    y_label: str
    measured: _Means
    control: _Means
    expected: Mapping[int, float]
    lecture: Mapping[int, float]
    lecture_label: str
    remedied: _Means
    """The measurement with the remedy; empty if that is the control, or has no runs."""
    compared: _Means | None = None
    """A third measurement, to which the limit's figure is relative."""
    compared_label: str = ""
    is_over_time: bool = False
    """Whether x is the round and y is logarithmic. Otherwise x is the number of hosts."""
    has_log_sizes: bool = False
    note: str = ""


def draw(tables: Sequence[RunTables]) -> dict[str, Figure] | None:
    figures, measured = {}, remedies.measure_remedies(tables)
    for limit in LIMITS:
        runs, control = limit.select_runs(tables, {})
        arms = [*runs.arms, *control.arms]
        if runs.arms and control.arms and not any(arm.list_problems() for arm in arms):
            remedy = limit_results.make_remedy(limit, measured.get(limit.name))
            remedied = Runs([], {})
            if remedy and remedy.rows:
                remedied = remedy.remedy.select_runs(tables)
            chart = _CHARTS[limit.name](runs, control, remedied)
            figures[f"_{limit.name}"] = _draw_chart(chart, limit, (runs, control, remedied), remedy)
    return figures or None


def _chart_missed_hosts(runs: Runs, control: Runs, _remedied: Runs) -> _Chart:
    rounds = range(1, measurements.SYNC_ROUNDS + 1)
    arm, control_arm = (each.get("push", measurements.SYNC_HOSTS) for each in (runs, control))
    return _Chart(
        title="reliability of push with synchronous rounds",
        y_label=f"hosts missed, out of {measurements.SYNC_HOSTS} (log scale)",
        measured={t: measurements.estimate_missed(arm, t) for t in rounds},
        control={t: measurements.estimate_missed(control_arm, t) for t in rounds},
        expected={t: predictions.predict_missed(t).value for t in rounds},
        # The formula approximates the tail, and exceeds the number of hosts before round 3.
        lecture={t: predictions.compute_lecture_missed(t) for t in rounds[2:]},
        lecture_label="lecture: n² exp(\N{MINUS SIGN}bt)",
        remedied={},
        note="The control is also the remedy.",
        is_over_time=True,
    )


def _chart_bursts(runs: Runs, control: Runs, remedied: Runs) -> _Chart:
    def follow(source: Runs, loss_ratio: float) -> dict[int, Estimate]:
        """Stops below 0.2 missed hosts, where few runs determine the mean."""
        arm, means = source.get("push", BURST_HOSTS, loss_ratio), {}
        for t in range(len(fault_tolerance.PERIODS)):
            mean = measurements.estimate_missed(arm, t)
            if mean.value < 0.2:
                break
            means[t] = mean
        return means

    measured, lossless = follow(runs, 0.5), follow(control, 0.0)
    model = infection_curves.count_missing(predictions.sample_bursts(), fault_tolerance.PERIODS)
    return _Chart(
        title="reliability of push with burst loss",
        y_label=f"hosts missed, out of {BURST_HOSTS} (log scale)",
        measured=measured,
        control=follow(control, 0.5),
        expected={t: model[:, t].mean() for t in measured},
        lecture={2 * t: mean.value for t, mean in lossless.items()},
        lecture_label="lecture: twice the rounds",
        remedied=follow(remedied, 0.5) if remedied.arms else {},
        compared=lossless,
        compared_label="no loss",
        is_over_time=True,
    )


def _chart_second_half(runs: Runs, control: Runs, remedied: Runs) -> _Chart:
    sizes = runs.sizes
    return _Chart(
        title="second half of pull with packet loss",
        y_label="rounds from half of the hosts to all",
        measured={n: measurements.estimate_second_half(runs, "pull", n) for n in sizes},
        control={n: measurements.estimate_second_half(control, "pull", n) for n in control.sizes},
        expected={n: predictions.predict_second_half("pull", n) for n in sizes},
        lecture={n: predictions.predict_second_half("pull", n, 0.0) for n in sizes},
        lecture_label="lecture: O(log log N)",
        remedied={
            n: measurements.estimate_second_half(remedied, "push_pull", n) for n in remedied.sizes
        },
        compared={n: measurements.estimate_second_half(runs, "push", n) for n in sizes},
        compared_label="push with 50% loss",
        has_log_sizes=True,
    )


def _chart_core_load(runs: Runs, control: Runs, remedied: Runs) -> _Chart:
    return _Chart(
        title="topology-aware core load as subnets are added",
        y_label="core router packets per round",
        measured={n: measurements.estimate_core_load(runs, n) for n in runs.sizes},
        control={n: measurements.estimate_core_load(control, n) for n in control.sizes},
        expected={n: predictions.predict_core_load(n) for n in runs.sizes},
        lecture=dict.fromkeys(runs.sizes, predictions.predict_core_load(SMALLEST)),
        lecture_label="lecture: O(1)",
        remedied={n: measurements.estimate_core_load(remedied, n) for n in remedied.sizes},
        note="The load is measured while all hosts gossip.",
    )


def _chart_latency(runs: Runs, control: Runs, remedied: Runs) -> _Chart:
    measured = {n: measurements.estimate_latency(runs, n) for n in runs.sizes}
    factor = measured[SMALLEST].value / math.log(SMALLEST)
    return _Chart(
        title="topology-aware latency with one small subnet",
        y_label="rounds to reach every host",
        measured=measured,
        control={n: measurements.estimate_latency(control, n) for n in control.sizes},
        expected={n: predictions.predict_latency(n).value for n in runs.sizes},
        lecture={n: factor * math.log(n) for n in range(SMALLEST, max(runs.sizes) + 1, 8)},
        lecture_label=f"lecture: O(log N), from N = {SMALLEST}",
        remedied={
            n: measurements.estimate_latency(remedied, n, "subnet_first") for n in remedied.sizes
        },
    )


_CHARTS: dict[str, Callable[[Runs, Runs, Runs], _Chart]] = {
    "synchronous_rounds": _chart_missed_hosts,
    "burst_loss": _chart_bursts,
    "pull_with_loss": _chart_second_half,
    "more_subnets": _chart_core_load,
    "small_subnet": _chart_latency,
}


def _draw_chart(
    chart: _Chart, limit: Limit, sources: Sequence[Runs], remedy: limit_results.RemedyResult | None
) -> Figure:
    runs, control, remedied = sources
    figure, axes = theme.make_canvas(width=7.8)
    entries = [(_draw_means(axes, chart.measured, runs, 1), limit.condition)]
    if chart.compared:
        source = control if chart.is_over_time else runs
        entries.append((_draw_means(axes, chart.compared, source, 2), chart.compared_label))
    entries.append((_draw_means(axes, chart.control, control, 0), f"control: {limit.control}"))
    if remedy and chart.remedied:  # smaller markers, because they often lie on the control's
        bars = _draw_means(axes, chart.remedied, remedied, 3, ms=theme.scale_mark(4))
        entries.append((bars, f"remedy: {remedy.remedy.title}"))
    for values, label, line, colour in (
        (chart.expected, "expected", "-", theme.nth_style(1).colour),
        (chart.lecture, chart.lecture_label, "--", INK),
    ):
        (drawn,) = axes.plot(
            [*values], [*values.values()], line, color=colour, linewidth=theme.scale_mark(1.4)
        )
        entries.append((drawn, label))
    _set_up_axes(axes, chart)
    theme.set_title(figure, limit.claim, chart.title)
    arms = [*runs.arms, *control.arms, *remedied.arms]
    counts = theme.format_range(arm.runs - arm.voided for arm in arms)
    evidence, fan_out = arms[0].conditions["evidence"], arms[0].conditions["fan_out"]
    fan_outs = f"{fan_out:g}"
    if (of_remedy := arms[-1].conditions["fan_out"]) != fan_out:
        fan_outs += f" ({of_remedy:g} with the remedy)"
    sentences = [
        f"Markers: means of {counts} {evidence} runs with fan-out b = {fan_outs}.",
        f"Bars: {mean_intervals.LEVEL:.0%} CI. Expected: {limit.model}.",
        limit.caveat,
        chart.note,
    ]
    if remedy and remedy.rows:
        _, without, with_remedy = remedy.rows[-1]
        cost = f"Cost with {remedy.remedy.nodes} hosts ({remedy.remedy.cost.label})"
        sentences.append(f"{cost}: {with_remedy} with the remedy, and {without} without it.")
    elif remedy:
        sentences.append(f"The remedy was not measured: {remedy.reason}.")
    theme.set_footnote(figure, " ".join(filter(None, sentences)))
    captions.add_legend(figure, axes, entries)
    return figure


def _draw_means(axes: Axes, means: _Means, runs: Runs, style_index: int, **more: Any) -> Any:
    finite = {x: mean for x, mean in means.items() if math.isfinite(mean.value)}
    style = theme.nth_style(style_index)
    fill = theme.choose_marker_fill(runs.arms[0].conditions["evidence"], style)
    bars = mean_intervals.draw_intervals(
        axes, [*finite], finite.values(), style, ls="none", mfc=fill, **more
    )
    plotted_values.record_clock(axes, runs.arms[0].cells)
    return bars


def _set_up_axes(axes: Axes, chart: _Chart) -> None:
    axes.set_ylabel(chart.y_label)
    if chart.is_over_time:
        axes.set_xlabel("rounds since the multicast began")
        axes.xaxis.set_major_locator(MaxNLocator(integer=True))
        axes.set_yscale("log")
        axes.yaxis.set_major_formatter(FuncFormatter(lambda value, _: f"{value:g}"))
        axes.set_ylim(0.1, 100)
        return
    axes.set_ylim(bottom=0)
    if chart.has_log_sizes:
        scales.set_up_size_axis(axes, [*chart.measured])
    else:
        axes.set_xlabel("number of hosts N")
        axes.set_xticks([*chart.measured])
        axes.set_xlim(left=0)
