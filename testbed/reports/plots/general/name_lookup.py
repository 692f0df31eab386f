"""Finds the setting or metric that a user means by a name in `--x`, `--y`, `--hue`, `--col` or
`--where`, and explains the mistake if there is none.

`role` is always the name of that option, such as "hue". `--hue` selects the setting that gets one
line per value, and `--col` the setting that gets one panel per value.
"""

import re
from collections.abc import Sequence
from difflib import get_close_matches

from testbed.analysis import metrics
from testbed.errors import UsageError
from testbed.evaluation.effects.groups import advise_label
from testbed.evaluation.rows import cell_summary, load_metric, measurement_checks
from testbed.reports.plots.general.cells import (
    SUBNET,
    PlotCell,
    find_multivalued_settings,
    list_distinct_values,
)
from testbed.spelling import choose_spelling, spell_option
from testbed.summary.answer import metric_lines

_TIME_SERIES_NAMES = {
    "x": ("round", "rounds", "period", "step", "t", "seconds", "ms"),
    "y": ("infected", "infections", "informed", "susceptible", "cdf"),
}
"""For each axis, the names that suggest that the user wants a plot of the spread over time."""


def match_settings(cells: Sequence[PlotCell], name: str) -> list[str]:
    """Returns the settings that a name typed by the user may refer to. The name may be any key of
    `--set`, or of a sweep's `--over`."""
    setting_names = [*dict.fromkeys(setting for cell in cells for setting in cell.settings)]
    # The results table calls `loss_ratio` "loss", which is also the name of a topology parameter.
    if name == "loss" and len(list_distinct_values(cells, name)) < 2:
        return ["loss_ratio"]
    if name in setting_names:
        return [name]
    # A key may begin with its table in the experiment's TOML file, as in `run.repeats`.
    table, field = name.partition(".")[0], name.rpartition(".")[2]
    if fault_match := re.fullmatch(r"faults\.(\d+)\.\w+", name):
        index = int(fault_match[1])
        kinds = max(([fault.kind for fault in cell.conditions.faults] for cell in cells), key=len)
        if index >= len(kinds):
            return []
        kind, occurrence = kinds[index], kinds[: index + 1].count(kinds[index])
        name_parts = (
            ["faults"] if field == "kind" else [f"{kind}.{field}", f"{kind}.{occurrence}.{field}"]
        )
        return [match for part in name_parts for match in _match_name_part(setting_names, part)]
    impairment_field = ".".join(name.split(".")[-2:])  # such as `access.delay_ms`
    if table == "topology" and impairment_field in setting_names:
        return [impairment_field]
    if table in ("grid", "run", "protocol", "topology"):
        if f"{table}.{field}" in setting_names:
            return [f"{table}.{field}"]
        return _match_name_part(setting_names, field)
    return _match_name_part(setting_names, name)


def _match_name_part(setting_names: Sequence[str], part: str) -> list[str]:
    """Returns the setting named `part`, or else the settings that have `part` between the dots of
    their names."""
    if part in setting_names:
        return [part]
    return [name for name in setting_names if f".{part}." in f".{name}."]


def resolve_setting(cells: Sequence[PlotCell], role: str, name: str) -> str:
    """Returns the setting that the user means by `name`. `role` is the option in which it was
    typed, such as "hue". Raises `UsageError` if no setting matches, or several do."""
    matches = [
        setting for setting in match_settings(cells, name) if list_distinct_values(cells, setting)
    ]
    varied_settings = find_multivalued_settings(cells)
    varied_matches = [setting for setting in matches if setting in varied_settings]
    # This may suggest that a script give labels to its saved runs, to tell them apart.
    advice = advise_label([cell.row for cell in cells])
    varied_phrase = f"the runs vary {', '.join(varied_settings) or 'nothing'}{advice}"
    if name == "source" and not varied_matches and name not in matches:  # each fault has a `source`
        raise UsageError(
            f"{spell_option(role, name)}: the source was not varied as a setting; {varied_phrase}"
        )
    matches = varied_matches or matches
    if len(matches) == 1:
        return matches[0]
    if matches:
        raise UsageError(
            f"{spell_option(role, name)}: this is ambiguous, and could mean "
            f"{' or '.join(matches)}; choose one"
        )
    if role == "x" and not any(setting.startswith(f"{name}_") for setting in varied_settings):
        _reject_time_series(role, name)
    setting_names = {setting for cell in cells for setting in cell.settings}
    if role != "where":
        setting_names |= {"router", "level", SUBNET}
    prefix_matches = [setting for setting in varied_settings if setting.startswith(name)]
    suggestion = (
        f" did you mean {' or '.join(prefix_matches)}?"
        if prefix_matches
        else _suggest_name(name, [*setting_names, *(metrics.names() if role == "x" else ())])
    )
    problem = f"these runs have no such setting;{suggestion}"
    if name in metrics.names():
        problem = (
            f"that is a metric, which only {spell_option('x')} and {spell_option('y')} accept;"
        )
    raise UsageError(f"{spell_option(role, name)}: {problem} {varied_phrase}")


def resolve_metric(cells: Sequence[PlotCell], name: str, role: str = "y") -> str:
    """Returns the metric, or its equivalent in these cells. Raises `UsageError` if they lack it."""
    # If these runs lack the metric but have an equivalent one, that is used instead.
    [name] = cell_summary.fit_metrics([name], [cell.row for cell in cells])
    measured_metrics = [
        metric for metric in metrics.names() if any(metric in cell.row for cell in cells)
    ]
    if name in measured_metrics:
        return name
    _reject_time_series(role, name)
    if name not in metrics.names() and match_settings(cells, name):
        raise UsageError(
            f"{spell_option(role, name)}: that is a setting, not a metric; to draw one line per "
            f"value, use {spell_option('hue', name)}"
        )
    if any(measurement_checks.is_unmeasurable(name, cell.row) for cell in cells):
        reason, *_ = metric_lines.explain_unmeasurable_loads([cell.row for cell in cells])
        raise UsageError(f"{spell_option(role, name)}: {reason}")
    if not measured_metrics:
        raise UsageError("all runs are void, so there is nothing to draw; run the experiment again")
    rows = [cell.row for cell in cells]
    has_core = any("core_routers" in row for row in rows)
    if name.startswith("core_") and not has_core and (loads := load_metric.choose_loads(rows)):
        raise UsageError(
            f"{spell_option(role, name)}: the network has no core; try "
            f"{spell_option(role, loads[0].metric)}"
        )
    raise UsageError(
        f"{spell_option(role, name)}: these runs have no such "
        f"metric;{_suggest_name(name, measured_metrics)} the available metrics are "
        f"{', '.join(measured_metrics)}"
    )


def _reject_time_series(role: str, name: str) -> None:
    """Raises `UsageError` if an unknown name asks for the spread over time, which other plots
    show."""
    if name.casefold() in _TIME_SERIES_NAMES[role]:
        command = choose_spelling("testbed plot RUN infection_curve", 'plot("infection_curve")')
        raise UsageError(
            f"{spell_option(role, name)}: this plot has one point for each cell; for the infected "
            f"hosts in each round, use {command}, or arrival_times for seconds; for the core's "
            f"load over time, use {spell_option('x', 'time')}"
        )


def _suggest_name(name: str, valid_names: Sequence[str]) -> str:
    close_matches = get_close_matches(name.casefold(), valid_names)
    return f" did you mean {' or '.join(close_matches)}?" if close_matches else ""
