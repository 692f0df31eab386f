"""Writes the texts of a named plot: the conditions in its footnote, its legend, and the claims in
its title."""

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from typing import Any

import numpy as np
from matplotlib.figure import Figure

from testbed.analysis.queries.conditions import Conditions
from testbed.analysis.queries.loss_text import describe_loss
from testbed.evaluation.rows import long_values, row_settings
from testbed.evaluation.rows.measurement_checks import describe_round_lengths
from testbed.experiment.settings import RunSettings
from testbed.records.tables import UNRECORDED
from testbed.reports.plots.style import text_fitting, theme
from testbed.reports.plots.style.renaming import rename
from testbed.summary.conditions.fault_line import list_fault_sentences
from testbed.summary.conditions.save_lines import describe_sources
from testbed.verdicts.selection import ComparableRuns
from topologies.links import impairment_effects

OMITTED_DELAY = "Times are lower bounds, because virtual time ignores the links' rates."
_STATED = {
    "topology": "{}",
    "nodes": "N = {:,} hosts",
    "timing": "{}",
    "fan_out": "fan-out b = {}",
    "replacement": "targets drawn {} replacement",
    "retention": "retention {}",
}
"""The settings that are stated if all cells share them."""
_TIMINGS = {"free": "unsynchronized rounds", "sync": "synchronous rounds"}
_LEFT_TO_PLOTS = ("round_s", "messages", "clock")
"""Of `[run]`, all other settings with words are stated if they are changed and shared."""
_MOST_FAULTS = 2
"""Of more faults, only the kinds are named."""
_PANELS_SHARE = 0.8
"""Of the height of a canvas. Title, legend and footnote are added to that."""


def describe_conditions(
    drawn: Iterable[ComparableRuns | Conditions],
    but: Collection[str] = (),
    *,
    in_seconds: bool = False,
    in_bytes: bool = False,
    with_paired: bool = True,
) -> str:
    """Returns sentences for a footnote with the settings that all cells share, except the settings
    in `but`, and with their network and faults. The length of a round follows if the plot is
    `in_seconds`, or if links have a delay or rate. A plot `in_bytes` gets the size of a payload.
    `with_paired` adds the settings that change with the size."""
    cells = [
        cell
        for each in drawn
        for cell in (each.cells if isinstance(each, ComparableRuns) else [each])
    ]
    evidence = theme.join_distinct((cell.evidence for cell in cells), "and")
    words = [
        evidence,
        *_describe_shared_settings(cells, but),
        *_describe_transport(cells),
        *describe_network(cells, in_bytes),
    ]
    sentences = [f"Conditions: {', '.join(words)}"]
    if fixed := find_fixed_settings(cells):
        sentences.append(f"Settings: {'; '.join(fixed.values())}")
    if with_paired:
        sentences += _describe_paired_settings(cells, but)
    if sources := describe_sources(cells):
        sentences.append(f"Source: {sources}")
    if faults := _describe_faults(cells):
        sentences.append(f"Faults: {faults}")
    rounds = describe_round_lengths(
        (cell.protocol, each) for cell in cells for each in cell.rounds_s
    )
    needs_round = in_seconds or any(cell.has_delay_or_rate for cell in cells)
    if needs_round and rounds and "round_s" not in but:
        sentences.append(rounds[0].upper() + rounds[1:])
    return " ".join(f"{sentence}." for sentence in sentences)


def _describe_shared_settings(cells: Sequence[Conditions], but: Collection[str]) -> Iterator[str]:
    for name, text in _STATED.items():
        value, *others = {cell.settings.get(name) for cell in cells}
        if isinstance(value, bool):
            value = "with" if value else "without"
        elif name == "timing" and value:
            value = _TIMINGS.get(value, f"timing = {value}")
        if value and not others and name not in but and value != row_settings.STOPS:
            yield text.format(value)
    if len({cell.label for cell in cells}) == 1 and cells[0].label is not None:
        yield f"label {cells[0].label}"
    for info in cells[0].run._changed():
        value, *others = {getattr(cell.run, info.name) for cell in cells}
        if info.words and not others and info.name not in (*but, *_LEFT_TO_PLOTS):
            amount = f"{value:g}" if isinstance(value, float) else value
            yield f"{info.words} {amount} {info.unit}".strip()
    yield from _describe_clock(cells)


def _describe_clock(cells: Sequence[Conditions]) -> Iterator[str]:
    if any(skipping := [cell.skips_idle_time for cell in cells if cell.evidence == "emulated"]):
        yield f"virtual time{'' if all(skipping) else ' in some cells'} (clock = skip)"
    if any(cell.skips_idle_time and cell.has_queues for cell in cells):
        yield "rate limits and queues ignored"


def find_fixed_settings(cells: Iterable[Conditions]) -> dict[str, str]:
    """Returns the settings that come with a protocol or a topology, and so are in no legend."""
    return row_settings.describe_fixed_settings([*map(row_settings.make_naming_row, cells)])


def _describe_paired_settings(cells: Sequence[Conditions], but: Collection[str]) -> Iterator[str]:
    """Yields a sentence on each run setting that changes with the size, such as `With N,
    payload_bytes changes too: 100 at N = 8, 20000 at N = 16`."""
    settings = [cell.effective_settings for cell in sorted(cells, key=lambda cell: cell.nodes)]
    settings = long_values.replace_digests(settings, [{}] * len(cells))
    for name in row_settings.list_paired_with_size(settings):
        if name not in but and hasattr(cells[0].run, name):
            values = dict.fromkeys(
                f"{row_settings.format_value(each[name])} at N = {each['nodes']:,}"
                for each in settings
                if name in each
            )
            yield f"{name} also varies with N: {', '.join(values)}"


def _describe_transport(cells: Sequence[Conditions]) -> Iterator[str]:
    if all(cell.over_tcp for cell in cells):
        yield "over TCP"
    controls = {cell.run.congestion_control for cell in cells if _may_have_used_tcp(cell)}
    if len(controls) == 1 and UNRECORDED not in controls:
        yield f"TCP congestion control {controls.pop()}"


def _may_have_used_tcp(cell: Conditions) -> bool:
    """Returns whether a program sent TCP. If no router counted its packets, that is assumed only
    if the user has chosen a congestion control."""
    if cell.sent_tcp is None:
        return cell.is_program and cell.run.congestion_control != RunSettings().congestion_control
    return cell.is_program and cell.sent_tcp


def describe_network(cells: Sequence[Conditions], in_bytes: bool = False) -> Iterator[str]:
    """Yields phrases on the loss, delay and rates of the network. A shared payload size follows if
    it matters: with rates, with messages of several packets, or `in_bytes`."""
    yield describe_loss(cells, name_faults=False, with_links=True)
    impairments = [each for cell in cells for each in cell.impairments]
    if delay_ms := max(map(impairment_effects.compute_fixed_delay_ms, impairments)):
        yield f"link delays of up to {delay_ms:.4g} ms"
    if limited := [cell for cell in cells if cell.has_queues and not cell.skips_idle_time]:
        yield "links with rate or queue limits"
    if rates := [each.rate_mbit for cell in limited for each in cell.impairments if each.rate_mbit]:
        yield f"slowest link {min(rates):g} Mbit/s"
    size, *other_sizes = {cell.run.payload_bytes for cell in cells}
    if not other_sizes and (in_bytes or rates or cells[0].packets_per_message > 1):
        yield f"payloads of {size:,} bytes"


def _describe_faults(cells: Sequence[Conditions]) -> str:
    """Describes the cells' faults as the screen does, or names only their kinds if there are many.
    Returns "" without faults."""
    sentences = list_fault_sentences(cells, partial="in some configurations, ")
    if len(sentences) > _MOST_FAULTS:
        return ", ".join(sorted({fault.kind for cell in cells for fault in cell.faults}))
    return "; ".join(sentences)


def name_claims(arms: Iterable[ComparableRuns], by_protocol: Mapping[str, str]) -> str:
    """Returns the ids of the claims about the protocols of these arms, for a title."""
    protocols = {arm.protocol for arm in arms}
    return ", ".join(claim for protocol, claim in by_protocol.items() if protocol in protocols)


def add_legend(figure: Figure, panels: Any, entries: Sequence[tuple[Any, str]]) -> None:
    """Puts a legend above the axes `panels`, where it covers no data. Call it after the title and
    the footnote."""
    for artist, label in entries:
        artist.set_label(label)  # for the CSV file
    entries = [(artist, rename(label)) for artist, label in entries]
    if not theme.paper_size():
        figure.set_figheight(_PANELS_SHARE * figure.get_figheight())
    first, *others = np.atleast_1d(panels)
    if first.figure is figure and (names := first.get_legend()):  # of `named_lines`, in a column
        labels = (text.get_text() for text in names.get_texts())
        entries = [*zip(names.legend_handles, labels, strict=True), *entries]
    if entries and not others and first.figure is figure:  # where `axes.get_legend()` finds it
        text_fitting.add_legend_above_axes(first, entries)
        inches = first.get_legend().get_window_extent().height / figure.dpi
        figure.set_figheight(figure.get_figheight() + inches)
        entries = []
    text_fitting.add_legend_above_panels(figure, [first, *others], entries)
