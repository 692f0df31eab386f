"""Makes the texts of the general plot: axis labels with units, legend entries, the title, and the
footnote on conditions."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from itertools import combinations
from typing import Any

from agents.options import describe
from testbed.analysis import metrics
from testbed.analysis.metrics._registry import display
from testbed.analysis.summaries import _equal_terms, figures
from testbed.experiment.settings import Grid, RunSettings
from testbed.reports.plots import _captions, _style
from testbed.reports.plots._general.cells import COPY, Cell, count, is_number, values
from testbed.reports.plots._general.layout import CROSSINGS, Layout, varied

_SETTING_LABELS = {
    **{info.name: info.words for info in describe(Grid) + describe(RunSettings) if info.words},
    "loss": "loss model",
    "fan_out": "fan-out",
    "topology.fan_out": "fan-out of the routers",
    "depth": "depth of the hierarchy",
    "link_loss_ratio": "loss on each link between routers",
    "core.loss_ratio": "loss on the core's links",
    "access.loss_ratio": "loss on the hosts' links",
}
"""The labels of the settings whose names are not clear enough for a plot."""
_FAULT_FIELD_LABELS = {
    "at_s": ("time of the {}", "s"),
    "at_round": ("round of the {}", ""),
    "for_s": ("length of the {}", "s"),
    "for_rounds": ("length of the {}", "rounds"),
    "nodes": ("hosts hit by {}", ""),
    "nodes.ratio": ("hosts hit by {}", "%"),
}
"""The label and unit of each field of a fault. The fault's kind replaces the braces."""
_UNITS = {
    "ratio": "%",
    "ms": "ms",
    "s": "s",
    "mbit": "Mbit/s",
    "bytes": "bytes",
    "rounds": "rounds",
    "packets": "packets",
}
"""The unit of a setting, by the suffix of its name."""
_WINDOWS = {"dissemination": "while the rumor spreads", "saturated": "while all hosts gossip"}
_MAX_LISTED_VALUES = 6
"""The maximum number of values that a footnote lists."""
_SELF_EXPLAINING = ("topology", "kind", "router")


def setting(name: str, cells: Sequence[Cell] = ()) -> tuple[str, str]:
    """Returns the label and the unit of a setting."""
    if name == "loss_ratio" and values(cells, "loss") == ["per_link"]:
        return "loss per link", "%"
    if name == "loss_ratio" and any(
        each.lossy_faults or each.uniform_loss != each.loss_ratio
        for each in (cell.conditions for cell in cells)
    ):
        return "added packet loss", "%"
    fault = re.fullmatch(r"(\w+(?:\.\d+)?)\.(.+)", name)
    if fault and fault[2] in _FAULT_FIELD_LABELS:
        label, unit_text = _FAULT_FIELD_LABELS[fault[2]]
        label = "hosts killed" if name.startswith("kill.nodes") else label
        return label.format(fault[1].replace(".", " ")), unit_text
    stem, _, suffix = name.rpartition("_")
    unit_text = _UNITS.get(suffix, "") if stem and not stem.endswith("_per") else ""
    label = (stem if unit_text else name).replace(".", ": ", 1).replace(".", " ").replace("_", " ")
    return _SETTING_LABELS.get(name, label), unit_text


def unit(name: str) -> str:
    """Returns the unit of a metric, as the terminal's table shows it."""
    declared_unit = metrics.load(name).UNIT.replace("period", "round")
    return display(name).axis_unit or figures.figure(name).plural or declared_unit


def metric(name: str, cells: Sequence[Cell] = ()) -> tuple[str, str]:
    """Returns the label and the unit for a metric's axis."""
    default_label = (
        name.replace("seconds_to", "time_to").replace("rounds_to", "time_to").replace("_", " ")
    )
    is_share = unit(name).startswith(("ratio", "share"))
    label = display(name).words or default_label
    if name == CROSSINGS and all(cell.conditions.has_central_core for cell in cells):
        core_is_lossless = all(cell.conditions.loses_only_at_receivers for cell in cells)
        label = "core load" if core_is_lossless else "offered core load"
    if any(figures.hosts("dead", cell.row) for cell in cells):
        label = re.sub(r"(?<=all )hosts|(?<=the )hosts|^hosts(?= missed)", "live hosts", label)
    return label, "%" if is_share else unit(name)


def window(name: str, cells: Sequence[Cell]) -> str:
    """Returns a phrase for a load's axis that says during which time it was measured; "" for other
    metrics, and for most streams."""
    rows = [cell.row for cell in cells if name in cell.row]
    if _equal_terms.mixes_windows(name, rows):
        return "over unequal times: only some protocols stop"
    if not re.fullmatch(r"(core|busiest|router)_\w+_per_round", name):
        return ""
    kinds = {cell.conditions.run.kind for cell in cells if name in cell.row}
    is_total = name != CROSSINGS and not any(row.get("cost_until") for row in rows)
    if kinds == {"dissemination"} and is_total:
        return "until the protocol stopped"
    return " or ".join(_WINDOWS[kind] for kind in sorted(kinds)) if kinds <= {*_WINDOWS} else ""


def axis(name: str, cells: Sequence[Cell]) -> tuple[str, str]:
    """Returns the label and the unit as `metric` does. The label also says if a cost covers only
    part of a run, or if the cells' rounds differ in length."""
    label, unit_text = metric(name, cells)
    rows = [cell.row for cell in cells]
    if _equal_terms.rounds_distort(name, rows):
        return f"{label} at unequal rounds", unit_text
    return f"{label} {_equal_terms.cost_words(name, rows)}".rstrip(), unit_text


def number(value: float) -> str:
    if abs(value) >= 1000 and value % 1 == 0:
        return f"{value:,.0f}"
    return figures.number(value, 6) if not 0 < abs(value) < 1e-5 else f"{value:.3g}"


def rounded(value: float) -> float:
    """Rounds a number to three significant digits, unless it is whole. This shortens the values
    that a sweep drew at random."""
    return value if value % 1 == 0 else float(f"{value:.3g}")


def value_of(name: str, value: Any, bare: bool = False) -> str:
    """Formats a setting with its value, as in `32 hosts` or `packet loss 30%`. With `bare`, it
    formats only the value."""
    label, unit_text = setting(name)
    if name == "protocol":
        return _style.words(value)
    if name == "evidence":
        return _captions.EVIDENCE.get(value, str(value))
    if name == "nodes":
        return f"{value:,} hosts"
    if name == "replacement" and isinstance(value, bool):
        return ("with" if value else "without") + " replacement" * (not bare)
    if name == "level" and isinstance(value, str) and not bare:
        return f"level {value}"
    if is_number(value):
        text = f"{number(100 * value)}%" if unit_text == "%" else f"{number(value)} {unit_text}"
        return (text if bare else f"{label} {text}").strip()
    text = ("yes" if value else "no") if isinstance(value, bool) else str(value)
    text = text.strip("[]").replace(",", ", ").replace(",  ", ", ") or "default"
    if name.endswith(".nodes") and re.fullmatch(r"\d+(, \d+)*", text):  # no count, and 6 is not h6
        text = f"node{'s' * (',' in text)} {text}"
    text = "none" if name == "faults" and not value else text
    return text if bare or name in _SELF_EXPLAINING else f"{label}: {text}"


def group(cell: Cell, settings: Sequence[str], among: Sequence[Cell], bare: bool = False) -> str:
    """Returns the label of a line, row or panel: the cell's values of `settings`. A protocol comes
    with the options that another one sets differently, and without those that have one value."""
    options = cell.conditions.options if "protocol" in settings else {}
    parts = [
        value_of(name, value, bare)
        for name, value in zip(settings, cell.key(settings), strict=True)
        if value is not None and not (name in options and len(values(among, name)) == 1)
    ]
    unequal = _find_unequal_options(among) if options else ()
    parts += [value_of(n, options[n]) for n in unequal if n in options and n not in settings]
    return ", ".join(parts) or ("default" if settings else "")


def _find_unequal_options(cells: Sequence[Cell]) -> list[str]:
    return [*_captions.find_unequal_options(cell.conditions for cell in cells)]


def describe_subset(
    subset: Sequence[Mapping[str, Any]], others: Sequence[Mapping[str, Any]]
) -> str:
    """Describes a subset of the cells by values that no other cell has, as in `pull and 8 hosts`.
    Each cell is given as its settings. Returns "" if a few values, or pairs of values, do not cover
    the subset."""
    names = dict.fromkeys(name for each in subset for name in each)
    differing = [name for name in names if len({each.get(name) for each in (*subset, *others)}) > 1]
    phrases = []
    for chosen in (*combinations(differing, 1), *combinations(differing, 2)):
        keys_of_others = {tuple(map(each.get, chosen)) for each in others}
        keys = [tuple(map(each.get, chosen)) for each in subset]
        unique_keys = dict.fromkeys(
            key for key in keys if key not in keys_of_others and None not in key
        )
        for key in unique_keys:
            first, *second = map(value_of, (name.replace(" ", ".") for name in chosen), key)
            first = f"kind {first}" if chosen[0] == "kind" else first  # it follows "runs with"
            phrases.append(f"{first} ({second[0]})" if second else first)
        subset = [each for each, key in zip(subset, keys, strict=True) if key not in unique_keys]
    return "" if subset or not 0 < len(phrases) <= _MAX_LISTED_VALUES else listed(phrases)


def listed(words: Sequence[str]) -> str:
    words = [*dict.fromkeys(words)]
    return " and ".join(filter(None, [", ".join(words[:-1]), words[-1]]))


def title(cells: Sequence[Cell], layout: Layout) -> str:
    measured = listed([metric(name, cells)[0] for name in layout.y])
    if layout.kind == "dots":
        return f"{measured} by {setting(layout.x[0])[0]}"
    against = (*layout.x, *find_paired(cells, layout))
    return f"{measured} against {listed([setting(name, cells)[0] for name in against])}"


def find_paired(cells: Sequence[Cell], layout: Layout) -> list[str]:
    """The settings of `[run]` that change along the lines, because they are paired with x."""
    lines = (*layout.hue, *layout.shade, *layout.col)
    return [
        name
        for name in varied(cells)
        if layout.kind == "lines" and name not in layout.x and hasattr(RunSettings, name)
        if any(cell.conditions.counts(name) for cell in cells)
        if count(cells, [*lines, name]) > count(cells, lines)
    ]


def conditions(cells: Sequence[Cell], layout: Layout) -> str:
    """Returns the footnote on the conditions: the settings that all cells share, and those that
    vary but have no axis, line or panel."""
    shown_settings = (*layout.x, *layout.hue, *layout.shade, *layout.col)
    shows_seconds = any(map(_equal_terms.in_seconds, layout.y)) and "round_s" not in shown_settings
    drawn = (cell.conditions for cell in cells)
    # `group` names the options in which protocols differ.
    shared = _captions.conditions(drawn, in_seconds=shows_seconds, with_options=False)
    if count(cells, ["protocol"]) == 1:
        shared = f"Protocol: {_style.words(cells[0].conditions.protocol)}. {shared}"
    rows = [cell.row for cell in cells if figures.has_result(cell.row)]
    for state, word in (("dead", figures.dead(rows)), ("cut_off", "cut off")):
        if any(hosts := [figures.hosts(state, row) for row in rows]):
            count_range = dict.fromkeys(figures.number(end, 3) for end in (min(hosts), max(hosts)))
            aside = "" if figures.has_detection_only(rows) else ", which do not count as missed"
            shared += f" Hosts {word} at the end{aside}: {' to '.join(count_range)}."
    if "protocol" in shown_settings:
        shown_settings += tuple(_find_unequal_options(cells))
    others = [
        f"{setting(name)[0]} ({_describe_range(cells, name)})"
        for name in varied(cells)
        if name not in (*shown_settings, "network", COPY) and len(values(cells, name)) > 1
        if "." in name or any(cell.conditions.counts(name) for cell in cells)
    ]
    also = f" The points also differ in {listed(others)}." if others else ""
    partial = dict.fromkeys(_equal_terms.partial_footnote(name, rows) for name in layout.y)
    shows_load = any("packets" in name for name in layout.y)
    missing = _equal_terms.unmeasurable_loads(rows) if shows_load else []
    sentences = (f"{text[0].upper()}{text[1:]}." for text in missing)
    return " ".join(filter(None, [shared + also, *partial, *sentences]))


def _describe_range(cells: Sequence[Cell], name: str) -> str:
    different = values(cells, name)
    if all(map(is_number, different)):
        ends = map(rounded, (different[0], different[-1]))
        return " to ".join(value_of(name, end, bare=True) for end in ends)
    return " or ".join(value_of(name, each, bare=True) for each in different)
