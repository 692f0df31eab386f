"""The conditions in the footnote of a special plot, its legend, and the claims in its title."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import Any

import numpy as np
from matplotlib.figure import Figure

from testbed.analysis.queries.cell_conditions import UNRECORDED, Conditions, loss_in_words
from testbed.analysis.summaries._equal_terms import round_words
from testbed.analysis.verdicts.selection import Arm
from testbed.experiment.faults import Fault
from testbed.reports.plots import _frame, _style
from topologies.parts import _effects

_STATED = {
    "topology": "{}",
    "nodes": "N = {:,} hosts",
    "timing": "timing {}",
    "fan_out": "fan-out b = {}",
    "replacement": "targets drawn {} replacement",
    "retention": "retention {}",
}
"""The settings that are stated if all cells share them."""
_LEFT_TO_PLOTS = ("round_s", "messages", "clock")
"""Of `[run]`, all other settings with words are stated if they are changed and shared."""
EVIDENCE = {"emulated": "on hosts", "simulated": "simulated"}
_MOST_FAULTS = 2
"""Of more faults, only the kinds are named."""
_PANELS_SHARE = 0.8
"""Of the height of a canvas. Title, legend and footnote are added to that."""


def conditions(
    drawn: Iterable[Arm | Conditions], but: Collection[str] = (), *, in_seconds: bool = False
) -> str:
    """A sentence with the settings that all share, except those `but`, and with their loss, delay
    and faults. A plot `in_seconds` also gets the length of a round."""
    cells = [cell for each in drawn for cell in (each.cells if isinstance(each, Arm) else [each])]
    words = [_style.either((EVIDENCE[cell.evidence] for cell in cells), "and")]
    for name, text in _STATED.items():
        value, *others = {cell.settings.get(name) for cell in cells}
        if isinstance(value, bool):
            value = "with" if value else "without"
        if value and not others and name not in but:
            words.append(text.format(value))
    for info in cells[0].run._changed():
        value, *others = {getattr(cell.run, info.name) for cell in cells}
        if info.words and not others and info.name not in (*but, *_LEFT_TO_PLOTS):
            amount = f"{value:g}" if isinstance(value, float) else value
            words.append(f"{info.words} {amount} {info.unit}".strip())
    if any(skipping := [cell.skips_idle_time for cell in cells if cell.evidence == "emulated"]):
        words.append(f"idle time skipped{'' if all(skipping) else ' in some cells'} (clock = skip)")
    if all(cell.over_tcp for cell in cells):
        words.append("over TCP")
    controls = {cell.run.congestion_control for cell in cells if cell.is_program}
    if len(controls) == 1 and UNRECORDED not in controls:
        words.append(f"{controls.pop()} for any TCP")
    words.append(re.sub("the faults? .*", "faults", loss_in_words(cells)))  # they are named below
    if delay_ms := max(_effects.fixed_delay_ms(way) for cell in cells for way in cell.impairments):
        words.append(f"up to {delay_ms:.4g} ms on a link")
    if any(cell.has_queues for cell in cells):
        words.append("links with a rate or a queue")
    if rates := [
        impairment.rate_mbit
        for cell in cells
        for impairment in cell.impairments
        if impairment.rate_mbit
    ]:
        words.append(f"slowest link {min(rates):g} Mbit/s")
    size, *other_sizes = {cell.run.payload_bytes for cell in cells}
    if not other_sizes and (rates or cells[0].packets_a_message > 1):
        words.append(f"payloads of {size:,} bytes")
    faults = {"; ".join(map(_fault, cell.faults)) or "none" for cell in cells}
    if len(faults) > _MOST_FAULTS or any(len(cell.faults) > _MOST_FAULTS for cell in cells):
        faults = {", ".join(sorted({fault.kind for cell in cells for fault in cell.faults}))}
    named = "" if faults == {"none"} else f" Faults: {_style.either(faults)}."
    rounds = round_words((cell.protocol, each) for cell in cells for each in cell.rounds_s)
    if in_seconds and rounds:
        named += f" {rounds[0].upper()}{rounds[1:]}."
    return f"Conditions: {', '.join(words)}.{named}"


def _fault(fault: Fault) -> str:
    """`kill (50% of the hosts) at round 2`, where a table has `kill 0.5 at_round 2`."""
    text = str(fault)
    if isinstance(hosts := fault.nodes, int | float):
        count = f"{hosts} host{'s' * (hosts != 1)}"
        words = count if isinstance(hosts, int) else f"{_style.percent(hosts)} of the hosts"
        text = re.sub(r" [\d.e-]+", f" ({words})", text, count=1)
    text = re.sub(r"\b(at|for|period)_(s|rounds) (\S+)", r"\1 \3 \2", text).replace(
        " 1 rounds", " 1 round"
    )
    return re.sub(r"\b(at|between|each)_(?=round)", r"\1 ", text)


def claims(arms: Iterable[Arm], by_protocol: Mapping[str, str]) -> str:
    """The claims about the protocols of these arms, for a title."""
    protocols = {arm.protocol for arm in arms}
    return ", ".join(claim for protocol, claim in by_protocol.items() if protocol in protocols)


def legend(figure: Figure, panels: Any, entries: Sequence[tuple[Any, str]]) -> None:
    """Puts a legend above the axes `panels`, where it covers no data. Call it after the title and
    the footnote."""
    for artist, label in entries:
        artist.set_label(label)  # for the CSV file
    if not _style.paper_size():
        figure.set_figheight(_PANELS_SHARE * figure.get_figheight())
    first, *others = np.atleast_1d(panels)
    if first.figure is figure and (names := first.get_legend()):  # of `_lines`, in a column
        labels = (text.get_text() for text in names.get_texts())
        entries = [*zip(names.legend_handles, labels, strict=True), *entries]
    if entries and not others and first.figure is figure:  # where `axes.get_legend()` finds it
        _frame.legend_above_axes(first, entries)
        inches = first.get_legend().get_window_extent().height / figure.dpi
        figure.set_figheight(figure.get_figheight() + inches)
        entries = []
    _frame.legend_above(figure, [first, *others], entries)
