"""The words of the general plot: settings and metrics with their units, the title and the
conditions."""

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

_SETTINGS = {
    **{info.name: info.words for info in describe(Grid) + describe(RunSettings) if info.words},
    "loss": "loss model",
    "fan_out": "fan-out",
    "topology.fan_out": "fan-out of the routers",
    "depth": "depth of the hierarchy",
    "link_loss_ratio": "loss on each link between routers",
    "core.loss_ratio": "loss on the core's links",
    "access.loss_ratio": "loss on the hosts' links",
}
"""Settings whose own name says too little."""
_OF_FAULTS = {
    "at_s": ("time of the {}", "s"),
    "at_round": ("round of the {}", ""),
    "for_s": ("length of the {}", "s"),
    "for_rounds": ("length of the {}", "rounds"),
    "nodes": ("hosts hit by {}", ""),
    "nodes.ratio": ("hosts hit by {}", "%"),
}
"""Words and units of the fields of a fault, with a place for its kind."""
_UNITS = {
    "ratio": "%",
    "ms": "ms",
    "s": "s",
    "mbit": "Mbit/s",
    "bytes": "bytes",
    "rounds": "rounds",
    "packets": "packets",
}
"""By the last word of a setting's name."""
_WINDOWS = {"dissemination": "while the rumor spreads", "saturated": "while all hosts gossip"}
_MOST_NAMED = 6
"""More values would fill a footnote."""
_SELF_EXPLAINING = ("topology", "kind", "router")


def setting(name: str, cells: Sequence[Cell] = ()) -> tuple[str, str]:
    """The words and the unit of a setting."""
    if name == "loss_ratio" and values(cells, "loss") == ["per_link"]:
        return "loss per link", "%"
    if name == "loss_ratio" and any(
        each.lossy_faults or each.uniform_loss != each.loss_ratio
        for each in (cell.conditions for cell in cells)
    ):
        return "added packet loss", "%"
    fault = re.fullmatch(r"(\w+(?:\.\d+)?)\.(.+)", name)
    if fault and fault[2] in _OF_FAULTS:
        words, own_unit = _OF_FAULTS[fault[2]]
        words = "hosts killed" if name.startswith("kill.nodes") else words
        return words.format(fault[1].replace(".", " ")), own_unit
    stem, _, ending = name.rpartition("_")
    own_unit = _UNITS.get(ending, "") if stem and not stem.endswith("_per") else ""
    words = (stem if own_unit else name).replace(".", ": ", 1).replace(".", " ").replace("_", " ")
    return _SETTINGS.get(name, words), own_unit


def unit(name: str) -> str:
    """The unit of a metric's numbers, as the table has them."""
    own = metrics.load(name).UNIT.replace("period", "round")
    return display(name).axis_unit or figures.figure(name).plural or own


def metric(name: str, cells: Sequence[Cell] = ()) -> tuple[str, str]:
    """The words and the unit of a metric's axis."""
    plain = name.replace("seconds_to", "time_to").replace("rounds_to", "time_to").replace("_", " ")
    is_share = unit(name).startswith(("ratio", "share"))
    words = display(name).words or plain
    if name == CROSSINGS and all(cell.conditions.has_central_core for cell in cells):
        arrives = all(cell.conditions.loses_only_at_receivers for cell in cells)
        words = "core load" if arrives else "offered core load"
    if any(figures.hosts("dead", cell.row) for cell in cells):
        words = re.sub(r"(?<=all )hosts|(?<=the )hosts|^hosts(?= missed)", "live hosts", words)
    return words, "%" if is_share else unit(name)


def window(name: str, cells: Sequence[Cell]) -> str:
    """When a load was measured, for its axis; "" for other metrics, and for most streams."""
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
    """As `metric`, with the words for a partial cost, and a warning of unequal rounds."""
    words, own_unit = metric(name, cells)
    rows = [cell.row for cell in cells]
    if _equal_terms.rounds_distort(name, rows):
        return f"{words} at unequal rounds", own_unit
    return f"{words} {_equal_terms.cost_words(name, rows)}".rstrip(), own_unit


def number(value: float) -> str:
    if abs(value) >= 1000 and value % 1 == 0:
        return f"{value:,.0f}"
    return figures.number(value, 6) if not 0 < abs(value) < 1e-5 else f"{value:.3g}"


def rounded(value: float) -> float:
    """A number that was drawn at random, with three digits."""
    return value if value % 1 == 0 else float(f"{value:.3g}")


def value_of(name: str, value: Any, bare: bool = False) -> str:
    """A setting with its value: `32 hosts`, `packet loss 30%`. If `bare`, only the value."""
    words, own_unit = setting(name)
    if name == "protocol":
        return _style.words(value)
    if name == "evidence":
        return _captions.EVIDENCE.get(value, str(value))
    if name == "nodes":
        return f"{value:,} hosts"
    if name == "level" and isinstance(value, str) and not bare:
        return f"level {value}"
    if is_number(value):
        text = f"{number(100 * value)}%" if own_unit == "%" else f"{number(value)} {own_unit}"
        return (text if bare else f"{words} {text}").strip()
    text = ("yes" if value else "no") if isinstance(value, bool) else str(value)
    text = text.strip("[]").replace(",", ", ").replace(",  ", ", ") or "default"
    if name.endswith(".nodes") and re.fullmatch(r"\d+(, \d+)*", text):  # no count, and 6 is not h6
        text = f"node{'s' * (',' in text)} {text}"
    text = "none" if name == "faults" and not value else text
    return text if bare or name in _SELF_EXPLAINING else f"{words}: {text}"


def group(cell: Cell, settings: Sequence[str], among: Sequence[Cell], bare: bool = False) -> str:
    """The name of a line, a row or a panel. It leaves out an option that does not vary for the
    cell's protocol."""
    alike = [each for each in among if each.conditions.protocol == cell.conditions.protocol]
    parts = [
        value_of(name, value, bare)
        for name, value in zip(settings, cell.key(settings), strict=True)
        if value is not None
        and not (
            "protocol" in settings and name in cell.conditions.options and count(alike, [name]) == 1
        )
    ]
    return ", ".join(parts) or ("default" if settings else "")


def set_apart(some: Sequence[Mapping[str, Any]], others: Sequence[Mapping[str, Any]]) -> str:
    """Names some cells by values of their settings, or pairs of them, that the others lack:
    `pull and 8 hosts`. "" if that does not name them all."""
    names = dict.fromkeys(name for each in some for name in each)
    differing = [name for name in names if len({each.get(name) for each in (*some, *others)}) > 1]
    words = []
    for chosen in (*combinations(differing, 1), *combinations(differing, 2)):
        taken = {tuple(map(each.get, chosen)) for each in others}
        keys = [tuple(map(each.get, chosen)) for each in some]
        own = dict.fromkeys(key for key in keys if key not in taken and None not in key)
        for key in own:
            first, *second = map(value_of, (name.replace(" ", ".") for name in chosen), key)
            words.append(f"{first} ({second[0]})" if second else first)
        some = [each for each, key in zip(some, keys, strict=True) if key not in own]
    return "" if some or not 0 < len(words) <= _MOST_NAMED else listed(words)


def listed(words: Sequence[str]) -> str:
    words = [*dict.fromkeys(words)]
    return " and ".join(filter(None, [", ".join(words[:-1]), words[-1]]))


def title(cells: Sequence[Cell], layout: Layout) -> str:
    measured = listed([metric(name, cells)[0] for name in layout.y])
    if layout.kind == "dots":
        return f"{measured} by {setting(layout.x[0])[0]}"
    return f"{measured} against {listed([setting(name, cells)[0] for name in layout.x])}"


def conditions(cells: Sequence[Cell], layout: Layout) -> str:
    """What all cells share, and the settings that vary without a role."""
    roles = (*layout.x, *layout.hue, *layout.shade, *layout.col)
    timed = any(map(_equal_terms.in_seconds, layout.y)) and "round_s" not in roles
    drawn = (cell.conditions for cell in cells)
    shared = _captions.conditions(drawn, in_seconds=timed, with_options=False)  # they are `others`
    if count(cells, ["protocol"]) == 1:
        shared = f"Protocol: {_style.words(cells[0].conditions.protocol)}. {shared}"
    rows = [cell.row for cell in cells if figures.has_result(cell.row)]
    for state, word in (("dead", figures.dead(rows)), ("cut_off", "cut off")):
        if any(hosts := [figures.hosts(state, row) for row in rows]):
            ends = dict.fromkeys(figures.number(end, 3) for end in (min(hosts), max(hosts)))
            aside = "" if figures.has_detection_only(rows) else ", which do not count as missed"
            shared += f" Hosts {word} at the end{aside}: {' to '.join(ends)}."
    others = [
        f"{setting(name)[0]} ({_range(cells, name)})"
        for name in varied(cells)
        if name not in (*roles, "network", COPY) and len(values(cells, name)) > 1
        if "." in name or any(cell.conditions.counts(name) for cell in cells)
    ]
    also = f" The points also differ in {listed(others)}." if others else ""
    partial = dict.fromkeys(_equal_terms.partial_footnote(name, rows) for name in layout.y)
    shows_load = any("packets" in name for name in layout.y)
    missing = _equal_terms.unmeasurable_loads(rows) if shows_load else []
    sentences = (f"{text[0].upper()}{text[1:]}." for text in missing)
    return " ".join(filter(None, [shared + also, *partial, *sentences]))


def _range(cells: Sequence[Cell], name: str) -> str:
    different = values(cells, name)
    if all(map(is_number, different)):
        ends = map(rounded, (different[0], different[-1]))
        return " to ".join(value_of(name, end, bare=True) for end in ends)
    return " or ".join(value_of(name, each, bare=True) for each in different)
