"""Delivery ratio, latency and cost of all protocols on the same network and stream.

The lecture's slide says that a central sender and trees put the cost on one node, that SRM and RMTP
need more control packets as the group grows, and that gossip costs every node a little. Each figure
asks one question. The table beside them has every number, and growth as an exponent with its
interval.
"""

import json
from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

import pandas as pd
from matplotlib.axes import Axes
from matplotlib.figure import Figure

from agents import registry
from agents.options import describe, make
from testbed.analysis.queries import cell_conditions, program_runs
from testbed.evaluation.rows import measurement_checks, protocol_costs, row_settings, variant_names
from testbed.records.tables import RunTables
from testbed.reports import plots
from testbed.reports.plots import general
from testbed.reports.plots.general import scales
from testbed.reports.plots.style import captions, named_lines, text_fitting, theme

TITLE = "Cost and delivery ratio of each multicast protocol"
NEEDS = "it needs streams of two protocols or more, such as the experiment third_approach"
KIND = "stream"
CLAIMS: tuple[str, ...] = ()
NAME = "third_approach"
NAMED = 4  # cells without a point


class Question(NamedTuple):
    """A figure of one column of the table against the group's size."""

    column: str
    title: str
    label: str
    about: tuple[str, ...]
    """Keys of `_describe_protocol_differences` that matter for this question."""


GROWTH = {
    "": Question(
        "at_source",
        "What does one multicast cost its sender?",
        "packets sent and received",
        ("pace", "reports", "partial", "control"),
    ),
    "_control": Question(
        "control",
        "How many control packets does one multicast need?",
        "control packets of all hosts",
        ("reports", "sessions", "control"),
    ),
    "_core": Question(
        "core",
        "How many packets does one multicast send through the core router?",
        "packets through the core router",
        ("sessions", "programs", "partial"),
    ),
    "_time": Question(
        "t_last_s",
        "How long does a multicast take to reach the last host?",
        "seconds to the last host",
        ("pace", "order", "rounds"),
    ),
}
"""The figures, by the suffix of the plot's name."""


def fits(tables: Sequence[RunTables]) -> bool:
    """Returns whether the runs have several sizes, which a plot of growth needs."""
    return len({nodes for each in tables for nodes in each.runs["nodes"].unique()}) > 1


def draw(tables: Sequence[RunTables]) -> dict[str, Figure] | None:
    shown = _select_experiments(tables)
    numbers = protocol_costs.tabulate_costs(shown)
    if numbers.empty or numbers["protocol"].nunique() < 2:
        return None
    numbers["at_source"] = numbers["source"] + numbers["source_heard_control"]
    styles = theme.variant_styles(
        sorted(set(numbers[variant_names.VARIANT_COLUMNS].itertuples(index=False, name=None)))
    )
    losses, largest = sorted(set(numbers["loss_ratio"])), int(numbers["nodes"].max())
    # The middle loss: without loss, nothing needs repair, and at the highest loss some protocols
    # have given up.
    loss = losses[len(losses) // 2]
    at_loss = numbers[numbers["loss_ratio"] == loss]
    labels = _collect_footnote_sentences(shown)
    figures = {}
    for ending, asked in GROWTH.items():
        figure, axes = theme.make_canvas(width=8.6)
        lines = named_lines.split_table(
            at_loss[at_loss[asked.column] > 0], "protocol", "nodes", asked.column
        )
        _set_up_log_axes(axes, at_loss, asked.column)
        grey = named_lines.draw(axes, lines, styles)
        if zeros := at_loss.loc[at_loss[asked.column] == 0, "protocol"].tolist():
            grey = (
                f"{grey} Points at 0 are not drawn: {theme.join_distinct(zeros, 'and')}.".lstrip()
            )
        axes.set_ylabel(f"{asked.label}\n(log scale)")
        theme.set_title(figure, "", asked.title)
        theme.set_footnote(figure, _make_footnote(shown, at_loss, grey, labels, asked.about))
        figures[ending] = figure
    if len(losses) > 1:
        at_largest = numbers[numbers["nodes"] == largest]
        figures["_arrival"] = _draw_delivery_ratio(shown, at_largest, losses, styles, labels)
    return figures


def _draw_delivery_ratio(
    tables: Sequence[RunTables],
    rows: pd.DataFrame,
    losses: Sequence[float],
    styles: theme.SeriesStyles,
    labels: Mapping[str, str],
) -> Figure:
    """Draws the delivered share of the stream in the largest group against the loss."""
    figure, axes = theme.make_canvas(width=8.6)
    axes.set_ylim(min(0.9, rows["delivery_ratio"].min() - 0.02), 1.005)
    axes.set_xlim(losses[0] - 0.01, losses[-1] + 0.01)
    axes.set_xticks(losses)
    grey = named_lines.draw(
        axes, named_lines.split_table(rows, "protocol", "loss_ratio", "delivery_ratio"), styles
    )
    for axis in (axes.xaxis, axes.yaxis):
        axis.set_major_formatter(theme.make_percent_formatter())
    axes.set_xlabel("packet loss (loss_ratio)")
    axes.set_ylabel("delivery ratio")
    theme.set_title(
        figure, "", f"How much is delivered when packets are lost? N = {int(rows['nodes'].max())}"
    )
    theme.set_footnote(figure, _make_footnote(tables, rows, grey, labels, ()))
    return figure


def _set_up_log_axes(axes: Axes, rows: pd.DataFrame, column: str) -> None:
    """Makes both axes logarithmic, so that the order of growth is a slope."""
    scales.set_up_size_axis(axes, sorted(set(rows["nodes"])))
    values = rows.loc[rows[column] > 0, column]
    low, high = (values.min(), values.max()) if len(values) else (1.0, 10.0)
    scale = scales.Scale(low / 1.2, high * 1.2, log=True)
    scale.apply(axes.yaxis, "y", text_fitting.measure_axes(axes)[1])


def table(tables: Sequence[RunTables]) -> pd.DataFrame:
    """Returns the costs of each protocol in the drawn runs, as `protocol_costs.tabulate_costs`
    gives them."""
    return protocol_costs.tabulate_costs(_select_experiments(tables))


def tabulate_message_types(tables: Sequence[RunTables]) -> pd.DataFrame:
    """Returns the packets at the core and at the sender in the drawn runs, by message type."""
    return protocol_costs.tabulate_message_types(_select_experiments(tables))


FURTHER = {"_types": tabulate_message_types}


def _select_experiments(tables: Sequence[RunTables]) -> list[RunTables]:
    """Returns the tables of the experiments that have no plot of their own, because an experiment
    with its own plot compares something else."""
    own = set(plots.names()) - {NAME}
    return [one for one in tables if one.manifest["experiment"]["name"] not in own]


def _make_footnote(
    tables: Sequence[RunTables],
    numbers: pd.DataFrame,
    grey: str,
    labels: Mapping[str, str],
    about: Sequence[str],
) -> str:
    drawn = {*zip(numbers["protocol"], numbers["nodes"], numbers["loss_ratio"], strict=True)}
    cells = [
        c
        for one in tables
        for c in cell_conditions.read_conditions(one).values()
        if (c.protocol, c.nodes, c.loss_ratio) in drawn
    ]
    points = (
        f"n = {theme.join_distinct(numbers['runs'])} streams per point. "
        f"{captions.describe_conditions(cells)}"
    )
    further = [labels[name] for name in ("all", *about, "unjudged") if name in labels]
    return " ".join(filter(None, [grey, points, *further]))


def _collect_footnote_sentences(tables: Sequence[RunTables]) -> dict[str, str]:
    """Returns sentences for the footnotes, by subject: the common conditions, and differences
    between protocols."""
    runs = pd.concat(protocol_costs.select_comparable_streams(tables), ignore_index=True)
    first = runs.iloc[0]
    return {
        "all": f"{first['messages']:g} multicasts every {first['interval_s']:g} s.",
        **_describe_protocol_differences(runs),
        **_describe_program_counts(tables),
        **_describe_measurement(tables),
        "unjudged": _describe_void_cells(tables),
    }


def _describe_protocol_differences(runs: pd.DataFrame) -> dict[str, str]:
    """Returns sentences, by subject, on differences between the protocols that would make the
    figures mislead, such as pacing."""
    chosen = [
        (protocol, json.loads(options))
        for protocol, options in dict.fromkeys(zip(runs["protocol"], runs["options"], strict=True))
    ]

    def join_option_values(protocol: str, option: str) -> str:
        """Joins a protocol's values of an option, except 0, which switches it off."""
        distinct = {options.get(option) for owner, options in chosen if owner == protocol}
        return theme.join_distinct(f"{value:g}" for value in distinct - {None, 0})

    notes = {}
    if mbit := join_option_values("centralized", "rate_mbit"):
        notes["pace"] = f"Only centralized is paced, at {mbit} Mbit/s."
    if t_ack_s := join_option_values("rmtp", "t_ack_s"):
        notes["reports"] = f"RMTP reports every {t_ack_s} s."
    if kbit := join_option_values("srm", "session_kbit"):
        notes["sessions"] = (
            f"SRM's session messages share {kbit} kbit/s, so large groups have fewer."
        )
    if ordered := sorted({each for each, own in chosen if _delivers_in_order(each, own)}):
        notes["order"] = f"In-order delivery: {', '.join(ordered)}."
    return notes


def _describe_measurement(tables: Sequence[RunTables]) -> dict[str, str]:
    """Returns sentences, by subject, on when packets were counted and on the length of a round."""
    rows = [cell.row for cell in general.cells_of(tables)]
    partial = {row["protocol"] for row in rows if row["cost_until"]}
    until, rounds = (
        measurement_checks.describe_partial_costs("core_packets_per_multicast", rows),
        measurement_checks.describe_rounds_of_rows(rows),
    )
    return {
        "control": "Control packets are counted while the source sends.",
        "partial": until and f"Counted only {until}: {', '.join(sorted(partial))}.",
        "rounds": rounds and f"{rounds[0].upper()}{rounds[1:]}.",
    }


def _describe_program_counts(tables: Sequence[RunTables]) -> dict[str, str]:
    """Returns a sentence that all packets of external programs count, under the key "programs";
    empty without programs."""
    if programs := sorted({name for one in tables for name in program_runs.get_programs(one)}):
        return {
            "programs": (
                f"All packets of {', '.join(programs)} are counted, including membership probes."
            )
        }
    return {}


def _delivers_in_order(protocol: str, options: Mapping[str, Any]) -> bool:
    """Whether a shipped protocol delivers the multicasts of one origin in the order in which they
    were sent."""
    if protocol not in registry.names():
        return False
    plugin = registry.load(protocol).protocol
    known = {info.name for info in describe(plugin.Options)}  # recorded ones may be older
    chosen = {name: value for name, value in options.items() if name in known}
    in_order, _ = plugin.promised(make(plugin.Options, chosen))
    return in_order


def _describe_void_cells(tables: Sequence[RunTables]) -> str:
    """Returns a sentence on the cells that have no point because all their runs are void; "" if
    there are none."""
    cells = [
        f"{row_settings.format_label(run['protocol'], run['variant'])} with {run['nodes']} hosts "
        "at "
        f"{theme.format_percent(run['loss_ratio'])}"
        for _, run in protocol_costs.find_voided_cells(tables).iterrows()
    ]
    more = [f"{len(cells) - NAMED} more"] if len(cells) > NAMED else []
    listed = ", ".join([*cells[:NAMED], *more])
    return f"No usable runs of {listed}." if cells else ""
