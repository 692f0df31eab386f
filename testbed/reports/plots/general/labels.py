"""Makes the texts of the general plot: axis labels with units, legend entries, the title, and the
footnote on conditions."""

import re
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import combinations, starmap
from typing import Any

from agents.options import describe
from testbed.analysis import metrics
from testbed.analysis.metrics.registry import display, traits
from testbed.analysis.queries.load import cost_period, router_groups
from testbed.evaluation.rows import (
    cell_row,
    figures,
    load_metric,
    measurement_checks,
    row_settings,
    run_kinds,
)
from testbed.experiment.expect.metric_traits import PERCENTILES
from testbed.experiment.settings import Grid, RunSettings
from testbed.reports.plots.general.cells import (
    REPETITION,
    RESULT,
    SUBNET,
    PlotCell,
    count_combinations,
    find_multivalued_settings,
    find_varied_settings,
    is_number,
    list_distinct_values,
)
from testbed.reports.plots.general.layout import Layout
from testbed.reports.plots.general.verdicts import Claim
from testbed.reports.plots.style import captions
from testbed.reports.plots.style.renaming import rename
from testbed.spelling import join_words
from testbed.summary.answer import metric_lines

_SETTING_LABELS = {
    **{info.name: info.words for info in describe(Grid) + describe(RunSettings) if info.words},
    "loss": "loss model",
    "fan_out": "fan-out",
    "topology.fan_out": "fan-out of the routers",
    "depth": "depth of the hierarchy",
    "link_loss_ratio": "loss on each link between routers",
    "core.loss_ratio": "loss on the links between routers",
    "access.loss_ratio": "loss on the hosts' links",
}
"""The labels of the settings whose names are not clear enough for a plot."""
_FAULT_FIELD_LABELS = {
    "at_s": ("time of the {}", "s"),
    "at_round": ("round of the {}", ""),
    "for_s": ("duration of the {}", "s"),
    "for_rounds": ("duration of the {}", "rounds"),
    "nodes": ("hosts affected by {}", ""),
    "nodes.ratio": ("hosts affected by {}", "%"),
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
_NAME_DOT = re.compile(r"(?<!\d)\.|\.(?!\d)")
"""A dot between the parts of a setting's name, and not in a number."""
_MAX_LISTED_VALUES = 6
"""The maximum number of values that a footnote lists."""
SOURCE_SUBNET = "source_subnet"
"""The setting with which `by_subnet` says whether a run began in the subnet that a point shows."""
_SELF_EXPLAINING = ("protocol", "evidence", "router", RESULT, SOURCE_SUBNET)
"""The settings whose values are shown without the setting's name."""


def is_ratio_setting(name: str) -> bool:
    """Returns whether a setting is a fraction, which plots show as a percentage."""
    stem, _, suffix = name.rpartition("_")
    is_ratio = suffix == "ratio" and bool(stem) and not stem.endswith("_per")
    return is_ratio or bool(re.fullmatch(r"\w+(\.\d+)?\.nodes\.ratio", name))


def describe_setting(name: str, cells: Sequence[PlotCell] = ()) -> tuple[str, str]:
    """Returns the label and the unit of a setting."""
    if name == "loss_ratio" and list_distinct_values(cells, "loss") == ["per_link"]:
        return "loss per link", "%"
    if name == "loss_ratio" and any(
        conditions.lossy_faults or conditions.uniform_loss != conditions.loss_ratio
        for conditions in (cell.conditions for cell in cells)
    ):
        return "added packet loss", "%"
    fault_match = re.fullmatch(r"(\w+(?:\.\d+)?)\.(.+)", name)
    if fault_match and fault_match[2] in _FAULT_FIELD_LABELS:
        label, unit_text = _FAULT_FIELD_LABELS[fault_match[2]]
        label = "hosts killed" if name.startswith("kill.nodes") else label
        return label.format(fault_match[1].replace(".", " ")), unit_text
    stem, _, suffix = name.rpartition("_")
    unit_text = _UNITS.get(suffix, "") if stem and not stem.endswith("_per") else ""
    if level_match := re.fullmatch(r"level(\d+)\.(\w+)", stem if unit_text else name):
        level, field = level_match.groups()
        return f"{field.replace('_', ' ')} on the links of level {level}", unit_text
    label = (stem if unit_text else name).replace(".", ": ", 1)
    label = _NAME_DOT.sub(" ", label).replace("_", " ")
    return _SETTING_LABELS.get(name, label), unit_text


def get_unit(name: str) -> str:
    """Returns the unit of a metric, for the `unit` column of a plot's CSV file."""
    declared_unit = metrics.load(name).UNIT.replace("period", "round")
    return display(name).axis_unit or figures.make_figure(name).plural or declared_unit


def is_shown_in_percent(name: str) -> bool:
    """Returns whether a metric is a fraction that declares no other unit for its axis."""
    shown = display(name)
    return traits(name).is_share and (shown.axis_unit or shown.shown_as) in (
        "",
        metrics.load(name).UNIT,
    )


def is_level(cell: PlotCell) -> bool:
    """Returns whether a cell shows the load of all routers of one level together."""
    return cell.routers is not None and "router" not in cell.settings


def describe_metric(name: str, cells: Sequence[PlotCell] = ()) -> tuple[str, str]:
    """Returns the label and the unit of a metric."""
    default_label = (
        name.replace("seconds_to", "time_to").replace("rounds_to", "time_to").replace("_", " ")
    )
    has_dead_hosts = any(figures.count_hosts("dead", cell.row) for cell in cells)
    label = display(name).words or default_label
    if has_dead_hosts:
        label = display(name).live_words or label
    if (
        name == load_metric.INTER_SUBNET_SEND_RATE
        and cells
        and load_metric.has_inter_subnet_send_rate([cell.row for cell in cells])
    ):
        label = "core load"
    if cells and is_level(cells[0]):
        label = f"total {label}"
    elif name in router_groups.MEASURES and all(cell.routers is None for cell in cells):
        label = "load summed over all routers"
    if name == "t_ave" and cells and cells[0].subnet:
        label = "mean arrival time"
    if (
        len(shares := measurement_checks.list_host_percentages(name, [cell.row for cell in cells]))
        == 1
    ):
        label = f"time to reach {shares[0]} of the {'live hosts' if has_dead_hosts else 'hosts'}"
    return label, "%" if is_shown_in_percent(name) else get_unit(name)


def describe_period(name: str, cells: Sequence[PlotCell]) -> str:
    """Returns a phrase for the axis of a load that says when the load was measured, such as "while
    the message spreads". Returns "" for other metrics, and for most streams."""
    rows = [cell.row for cell in cells if name in cell.row]
    if measurement_checks.mixes_averaging_periods(name, rows):
        return "over unequal periods: only some protocols stop"
    return cost_period.shorten_phrase(run_kinds.describe_load_period(name, rows))


def describe_scope(name: str, cells: Sequence[PlotCell]) -> str:
    """Returns a phrase for the axis of a metric that includes more than its name suggests."""
    if name.startswith("busiest_router_") and any(map(_has_local_busiest_router, cells)):
        return "including traffic within a subnet"
    return ""


def _has_local_busiest_router(cell: PlotCell) -> bool:
    """Returns whether the busiest router forwards packets between the hosts of one subnet."""
    if "busiest_router" not in cell.row or cell.conditions.graph.lan != "routed":
        return False
    graph = cell.conditions.graph
    sizes = Counter(host.subnet for host in graph.hosts)
    gateways = {graph.router(each.router).title for each in graph.subnets if sizes[each.name] > 1}
    return cell.row["busiest_router"] in gateways


def describe_axis(name: str, cells: Sequence[PlotCell]) -> tuple[str, str]:
    """Returns the label and the unit of a metric for its axis, with a warning in the label if a
    cost covers only part of a run, or if the cells' rounds differ in length."""
    label, unit_text = describe_metric(name, cells)
    rows = [cell.row for cell in cells]
    if measurement_checks.is_distorted_by_round_lengths(name, rows):
        return f"{label} with unequal round lengths", unit_text
    # Then the words name protocols.
    if measurement_checks.mixes_total_and_partial_costs(name, rows):
        rows = [cell_row.merge(row, {"protocol": rename(row["protocol"])}) for row in rows]
    label = f"{label} {measurement_checks.describe_cost_period(name, rows)}".rstrip()
    return cost_period.shorten_phrase(label), unit_text


def format_number(value: float) -> str:
    if abs(value) >= 1000 and value % 1 == 0:
        return f"{value:,.0f}"
    return figures.format_number(value, 6) if not 0 < abs(value) < 1e-5 else f"{value:.3g}"


def round_for_label(value: float) -> float:
    """Rounds a number to three significant digits, unless it is an integer. This shortens the
    values that a sweep drew at random."""
    return value if value % 1 == 0 else float(f"{value:.3g}")


def format_value(name: str, value: Any) -> str:
    """Formats a setting's value with its unit, for an axis that names the setting: `30%`."""
    _, unit_text = describe_setting(name)
    if name in ("label", RESULT) and isinstance(value, str):
        return value
    if name == "nodes":
        return f"{value:,} hosts"
    if name == "replacement" and isinstance(value, bool):
        return "with" if value else "without"
    if is_number(value):
        if is_ratio_setting(name):
            return f"{format_number(100 * value)}%"
        return f"{format_number(value)} {unit_text}".strip()
    text = ("yes" if value else "no") if isinstance(value, bool) else str(value)
    text = text.strip("[]").replace(",", ", ").replace(",  ", ", ") or "default"
    if name.endswith(".nodes") and re.fullmatch(r"\d+(, \d+)*", text):  # node numbers, not a count
        text = f"nodes {text}" if "," in text else f"node {text}"
    return "none" if name == "faults" and not value else text


def format_setting(name: str, value: Any) -> str:
    """Formats a setting with its value as the names in tables do: `fan_out = 2`, `32 hosts`."""
    if name in _SELF_EXPLAINING:
        return format_value(name, value)
    if not name.startswith(("topology.", "protocol.")):
        name = _NAME_DOT.sub(" ", name.removesuffix(".ratio"))
    return row_settings.format_settings({name: value})


def describe_group(
    cell: PlotCell, settings: Sequence[str], all_cells: Sequence[PlotCell], bare: bool = False
) -> str:
    """Returns the label of a line, row or panel: the cell's values of `settings`.

    With a protocol, it is a name as in tables, without the options that have one value in all
    cells. With `bare`, the values stand without the names of their settings.
    """
    options = cell.conditions.options if "protocol" in settings else {}
    shown = [
        (name, value)
        for name, value in zip(settings, cell.key(settings), strict=True)
        if value is not None and name != "protocol"
        if not (name in options and len(list_distinct_values(all_cells, name)) == 1)
    ]

    def join_phrases(phrases: Iterable[str]) -> str:
        if "protocol" in settings:
            return row_settings.format_label(cell.conditions.protocol, ", ".join(phrases))
        return ", ".join(phrases) or ("default" if settings else "")

    phrases = []
    for name, value in shown:
        # The label from `by_subnet` needs no name, unlike a user's own setting `subnet`.
        is_subnet_label = name == SUBNET and cell.subnet
        phrases.append(
            format_value(name, value) if is_subnet_label else format_setting(name, value)
        )
    values = join_phrases(starmap(format_value, shown)) if bare else None
    return rename(join_phrases(phrases), shown_as=values)


def describe_subset(
    subset: Sequence[Mapping[str, Any]], others: Sequence[Mapping[str, Any]]
) -> str:
    """Describes the cells of `subset` by values of settings that none of the `others` has, as in
    `pull and 8 hosts`. Each cell is given as its settings. Returns "" if no short list of values,
    or of pairs of values, describes the whole subset."""
    names = dict.fromkeys(name for settings in subset for name in settings)
    varied_names = [
        name for name in names if len({settings.get(name) for settings in (*subset, *others)}) > 1
    ]
    phrases = []
    for chosen_names in (*combinations(varied_names, 1), *combinations(varied_names, 2)):
        keys_of_others = {tuple(map(settings.get, chosen_names)) for settings in others}
        keys = [tuple(map(settings.get, chosen_names)) for settings in subset]
        unique_keys = dict.fromkeys(
            key for key in keys if key not in keys_of_others and None not in key
        )
        for key in unique_keys:
            first, *second = map(format_setting, chosen_names, key)
            phrases.append(rename(f"{first} ({second[0]})" if second else first))
        subset = [
            settings for settings, key in zip(subset, keys, strict=True) if key not in unique_keys
        ]
    return "" if subset or not 0 < len(phrases) <= _MAX_LISTED_VALUES else join_words(phrases)


def list_verdicts(claim: Claim, cells: Sequence[PlotCell]) -> Iterator[str]:
    """Yields the verdicts on a claim in these cells, such as `refuted for pull`. If no short list
    of values names the cells of a verdict, they are counted."""
    judged = [cell for cell in cells if claim in cell.claims]
    words = sorted({cell.claims[claim] for cell in judged}, reverse=True)
    for word in words:
        own = [cell.settings for cell in judged if cell.claims[claim] == word]
        others = [cell.settings for cell in cells if cell.claims.get(claim) != word]
        which = _name_by_one_setting(own, others) if others else ""
        count = f" in {len(own)} of {len(judged)} configurations" if words[1:] else ""
        yield f"{word} for {which}" if which else word + count


def _name_by_one_setting(
    subset: Sequence[Mapping[str, Any]], others: Sequence[Mapping[str, Any]]
) -> str:
    """Describes the cells of `subset` by the values of one setting, because a list such as `push
    and 8 hosts` is ambiguous. A single cell, or one protocol of one result, may be described by
    two settings. Returns "" if nothing fits."""
    for name in subset[0]:
        sides = ([{name: each.get(name)} for each in side] for side in (subset, others))
        if text := describe_subset(*sides):
            return text
    own, rest = ({(s["protocol"], s.get(RESULT)) for s in side} for side in (subset, others))
    is_one_version = len(own) == 1 and own.isdisjoint(rest)
    if is_one_version:
        return rename(row_settings.format_label(subset[0]["protocol"], subset[0].get(RESULT, "")))
    return "" if subset[1:] else describe_subset(subset, others)


def make_title(cells: Sequence[PlotCell], layout: Layout) -> str:
    metrics_phrase = join_words([describe_metric(name, cells)[0] for name in layout.y])
    if cells[0].subnet and SUBNET not in layout.x:
        metrics_phrase += " in each subnet"
    if layout.kind == "dots":
        return f"{metrics_phrase} by {describe_setting(layout.x[0])[0]}"
    x_settings = (*layout.x, *find_paired_settings(cells, layout))
    settings_phrase = join_words([describe_setting(name, cells)[0] for name in x_settings])
    return f"{metrics_phrase} against {settings_phrase}"


def find_paired_settings(cells: Sequence[PlotCell], layout: Layout) -> list[str]:
    """Returns the settings of the experiment's `[run]` table that change together with the x axis,
    so that the points of one line differ in them too."""
    line_settings = (*layout.hue, *layout.shade, *layout.col)
    return [
        name
        for name in find_varied_settings(cells)
        if layout.kind == "lines" and name not in layout.x and hasattr(RunSettings, name)
        if any(cell.conditions.is_affected_by(name) for cell in cells)
        if count_combinations(cells, [*line_settings, name])
        > count_combinations(cells, line_settings)
    ]


def describe_conditions(cells: Sequence[PlotCell], layout: Layout) -> str:
    """Returns the footnote on the conditions: the settings that all cells share, and settings that
    vary but have no axis, line or panel."""
    shown_settings = (*layout.x, *layout.hue, *layout.shade, *layout.col)
    shows_seconds = any(map(measurement_checks.is_in_seconds, layout.y))
    but = ["round_s"] if "round_s" in shown_settings else []
    conditions = [cell.conditions for cell in cells]
    in_bytes = any(map(measurement_checks.is_in_bytes, layout.y))
    footnote = captions.describe_conditions(
        conditions, but, in_seconds=shows_seconds, in_bytes=in_bytes, with_paired=False
    )
    if count_combinations(cells, ["protocol"]) == 1:
        footnote = f"Protocol: {rename(cells[0].conditions.protocol)}. {footnote}"
    rows = [cell.row for cell in cells if figures.has_result(cell.row)]
    for state, word in (("dead", figures.name_dead_hosts(rows)), ("cut_off", "cut off")):
        if any(host_counts := [figures.count_hosts(state, row) for row in rows]):
            count_range = dict.fromkeys(
                figures.format_number(end, 3) for end in (min(host_counts), max(host_counts))
            )
            # A percentile includes the hosts that are cut off only for a while.
            may_count = state == "cut_off" and not PERCENTILES.keys().isdisjoint(layout.y)
            missed_remark = ", which do not count as missed"
            if may_count or figures.has_detection_only(rows):
                missed_remark = ""
            footnote += f" Hosts {word} at the end{missed_remark}: {' to '.join(count_range)}."
    shown_settings += tuple(captions.find_fixed_settings(conditions))
    if "faults" in shown_settings and all(each.is_live for each in conditions):  # it has all fields
        shown_settings += tuple(n.replace(" ", ".") for c in conditions for n in c.fault_settings)
    unshown_settings = [
        f"{describe_setting(name)[0]} ({_describe_range(cells, name)})"
        for name in find_multivalued_settings(cells)
        if name not in (*shown_settings, "network", REPETITION)
        if "." in name or any(cell.conditions.is_affected_by(name) for cell in cells)
    ]
    unshown_sentence = (
        f" The points also differ in {join_words(unshown_settings)}." if unshown_settings else ""
    )
    partial_cost_notes = dict.fromkeys(
        measurement_checks.make_partial_cost_footnote(name, rows) for name in layout.y
    )
    shows_load = any("packets" in name for name in layout.y)
    missing_load_notes = metric_lines.explain_unmeasurable_loads(rows) if shows_load else []
    sentences = (f"{text[0].upper()}{text[1:]}." for text in missing_load_notes)
    return " ".join(filter(None, [footnote + unshown_sentence, *partial_cost_notes, *sentences]))


def _describe_range(cells: Sequence[PlotCell], name: str) -> str:
    setting_values = list_distinct_values(cells, name)
    if all(map(is_number, setting_values)):
        ends = map(round_for_label, (setting_values[0], setting_values[-1]))
        return " to ".join(format_value(name, end) for end in ends)
    texts = []
    for value in setting_values:
        is_list = str(value).startswith("[")  # without brackets, the lists would run together
        texts.append(str(value) if is_list else format_value(name, value))
    return " or ".join(texts)
