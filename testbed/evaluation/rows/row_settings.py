"""Finds the settings in which the rows of a result differ, and names the rows by them.

A row summarizes one cell, and has the settings of that cell's `Conditions`. A setting that the user
varied is in the row's name, spelled as the user types it. Settings that come with a protocol or a
topology are listed only once, by `format_fixed_settings`. Tables, sentences and legends take their
names from this module.
"""

import json
import math
import re
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import fields
from typing import Any

from agents.parts.retention import RumourOptions, round_limit
from testbed.analysis.queries.conditions import Conditions
from testbed.analysis.queries.networks import UNIMPAIRED
from testbed.evaluation.rows import cell_row, fault_names, long_values, optional_parameters
from testbed.evaluation.rows.cell_row import Row
from testbed.experiment.settings import RunSettings
from testbed.spelling import join_words
from testbed.verdicts.selection import ComparableRuns
from topologies.parameters.setting_names import parse_level_number

Settings = Mapping[str, Any]
"""The settings of one row, by the names that users give them."""

IN_COLUMNS = ("protocol", "nodes", "loss_ratio")
"""Every table has a column for these settings, so the names of rows omit them."""
STOPS = "infect_and_die"
"""This value of `retention` (the rule for when a host stops sending) is always stated. Otherwise
hosts that stop early would look like a faulty protocol."""
_CHOSEN_FOR_PROGRAMS = ("round_s", "horizon_rounds", "concurrent")
"""The testbed chooses the values of these settings for an external program. The notes on times and
on stopped runs state them where they matter."""
COMMON_OPTIONS = ("fan_out", "replacement", "retention")
_GRAPHS = ("network", "overlay")
"""The values of these settings are hashes of graphs, which change with the size, the loss and the
topology's parameters."""
RUN_SETTING_NAMES = {each.name for each in fields(RunSettings)}
"""The names of the settings in an experiment's table `[run]`."""
SHOWN_WITHOUT_NAME = ("topology", "timing", "faults")
"""The settings whose values are shown without the setting's name."""
_NUMERIC_FIELD = re.compile(r"(\w+)=(\d+(?:\.\d+)?)(?=[ ,;]|$)")


def find_varied(rows: Sequence[Row], swept: Sequence[str] = ()) -> list[dict[str, Any]]:
    """Returns, for each row, its protocol, size and loss, and the other settings that were varied.
    Rows of a sweep also have the `swept` keys."""
    settings = _find_readable_differences(rows, swept)
    fixed = _find_implied_settings(rows, settings, swept)
    return [
        {name: cell_settings[name] for name in cell_settings if name not in fixed}
        for cell_settings in settings
    ]


def describe_fixed_settings(rows: Sequence[Row], swept: Sequence[str] = ()) -> dict[str, str]:
    """Returns a text for each setting in which protocols or topologies differ, although the user
    did not vary it: `fan_out = 2 for push, 1 for pull and push_pull`.

    The retention `infect_and_die` is included even if all rows have it. If the retention was
    varied, the entry "round limit" says when its value `rounds` stops a host.
    """
    settings = _find_readable_differences(rows, swept)
    owner_of = _find_implied_settings(rows, settings, swept)
    if "retention" not in list_differing(settings):
        for row, cell_settings in zip(rows, settings, strict=True):
            if _collect_settings(row).get("retention") == STOPS:
                cell_settings["retention"], owner_of["retention"] = STOPS, "protocol"
    stated = {}
    for name, owner in owner_of.items():
        owners: dict[str, list[str]] = {}
        for cell_settings in (cell_settings for cell_settings in settings if name in cell_settings):
            owners.setdefault(format_value(cell_settings[name]), []).append(
                cell_settings.get(owner, "")
            )
        values = (f"{value} for {join_words(each)}" for value, each in owners.items())
        stated[name] = f"{name} = {', '.join(values)}"
    if "retention" in {*list_differing(settings)} - {*owner_of}:
        stated |= _describe_round_limit(rows)
    parameters = [row.get("parameters", {}) for row in rows]
    for name, meaning in long_values.explain_numbers(settings, parameters).items():
        stated[name] = f"{name} is {meaning}"
    return stated


def get_retention(options: Settings) -> str:
    """Returns the stopping rule of a protocol that has all `RumourOptions`, and otherwise "". A
    user's own `retention` or `c` may mean anything."""
    has_all = all(each.name in options for each in fields(RumourOptions))
    return str(options["retention"]) if has_all else ""


def _describe_round_limit(rows: Sequence[Row]) -> dict[str, str]:
    """Returns the "round limit" entry, which says for how many rounds a host gossips; {} if no row
    has the retention "rounds". The limit follows from the option `c` and the number of hosts."""
    limits = sorted(
        round_limit(cell_settings["c"], cell_settings["nodes"])
        for cell_settings in map(_collect_settings, rows)
        if get_retention(cell_settings) == "rounds"
    )
    if not limits:
        return {}
    span = " to ".join(map(str, dict.fromkeys([limits[0], limits[-1]])))
    return {
        "round limit": (
            f"retention = rounds stops each host after it has gossiped for {span} rounds"
        )
    }


def format_fixed_settings(rows: Sequence[Row], swept: Sequence[str] = ()) -> str:
    """Returns the `settings:` line below the results table, with the settings that come with a
    protocol or topology; "" if there are none."""
    stated = describe_fixed_settings(rows, swept).values()
    return f"settings: {'; '.join(stated)}" if stated else ""


def _find_readable_differences(rows: Sequence[Row], swept: Sequence[str]) -> list[dict[str, Any]]:
    """Returns the result of `find_all_differences`, with readable names in place of the hashes that
    stand for long values."""
    parameters = [row.get("parameters", {}) for row in rows]
    return long_values.replace_digests(find_all_differences(rows, swept), parameters)


def _find_implied_settings(
    rows: Sequence[Row], settings: Sequence[Settings], swept: Sequence[str]
) -> dict[str, str]:
    """Returns the settings that only follow from the protocol or the topology, each mapped to
    "protocol" or "topology"."""
    options = {
        *RUN_SETTING_NAMES,
        *COMMON_OPTIONS,
        *(n for row in rows for n in row.get("options") or ()),
    }
    # "grouping" is the topology's rule for grouping hosts into a hierarchy.
    parameters = {"grouping", *(name for row in rows for name in row.get("parameters", ()))}
    explicit_names = {*IN_COLUMNS, *(key.rpartition(".")[2] for key in swept)}
    return {
        name: owner
        for owner, owned_settings in (("protocol", options), ("topology", parameters))
        for name in list_differing(settings)
        if name.removeprefix(f"{owner}.") in owned_settings
        and name.rpartition(".")[2] not in explicit_names
        if not varies_within(
            settings, name, (cell_settings.get(owner) for cell_settings in settings)
        )
    }


def find_all_differences(rows: Sequence[Row], swept: Sequence[str] = ()) -> list[dict[str, Any]]:
    """Returns, for each row, its protocol, size and loss, and all other settings in which the rows
    differ.

    A setting differs if two rows have it with different values. So an option that only one of two
    protocols has does not count.
    """
    settings = [_collect_settings(row) for row in rows]
    _qualify_parameters(rows, settings)
    optional_parameters.fill_in_parameters(settings, [row.get("parameters", {}) for row in rows])
    _split_impairments(rows, settings)
    _choose_fault_settings(rows, settings)
    _add_unequal_rounds(rows, settings)
    _drop_program_defaults(settings)
    networks = [repr([r.get(key) for key in ("topology", "nodes", "loss_ratio")]) for r in rows]
    networks = [key + repr(row.get("parameters")) for key, row in zip(networks, rows, strict=True)]
    shown = {*IN_COLUMNS, *list_differing(settings)}
    shown -= {name for name in _GRAPHS if not varies_within(settings, name, networks)}
    shown -= {"warmup_rounds"} if all(row.get("has_default_warm_up") for row in rows) else set()
    # A topology from a file repeats the number of hosts as a parameter.
    shown -= (
        {"size"}
        if all(cell_settings.get("size") == cell_settings["nodes"] for cell_settings in settings)
        else set()
    )
    words_in_names = {word for name in shown for word in re.split(r"[. ]", name)}
    for key in swept:
        *owners, name = key.split(".")
        # The key may be a field of an impairment, such as `level1.delay_ms`. `UNIMPAIRED` has the
        # names of the other parameters that take an impairment.
        is_field = any(
            each in UNIMPAIRED or parse_level_number(each) is not None for each in owners[-1:]
        )
        if name not in words_in_names and not is_field:  # such as `repeats`
            shown.add(name)
            for cell_settings, row in zip(settings, rows, strict=True):
                cell_settings[name] = _make_hashable(cell_row.get_swept(row, key))
    return [
        {name: value for name, value in cell_settings.items() if name in shown}
        for cell_settings in settings
    ]


def list_differing(settings: Sequence[Settings]) -> list[str]:
    """Returns the names of the settings that have more than one value."""
    values: dict[str, set[Any]] = {}
    for cell_settings in settings:
        for name, value in cell_settings.items():
            values.setdefault(name, set()).add(value)
    return [name for name, distinct in values.items() if len(distinct) > 1]


def varies_within(settings: Sequence[Settings], name: str, groups: Iterable[Any]) -> bool:
    """Returns whether two rows of one group differ in a setting. `groups` has a key for each
    row."""
    pairs = {
        (key, cell_settings[name])
        for key, cell_settings in zip(groups, settings, strict=True)
        if name in cell_settings
    }
    return len(pairs) > len(dict(pairs))


def list_varied_within_protocol(settings: Sequence[Settings]) -> list[str]:
    """Returns the settings in which two rows of one protocol differ."""
    protocols = [cell_settings["protocol"] for cell_settings in settings]
    return [name for name in list_differing(settings) if varies_within(settings, name, protocols)]


def list_paired_with_size(settings: Sequence[Settings]) -> list[str]:
    """Returns the settings that change only together with the size, such as those for which the
    experiment file lists one value per size."""
    sizes = [(cell_settings["protocol"], cell_settings["nodes"]) for cell_settings in settings]
    return [
        name
        for name in list_varied_within_protocol(settings)
        # "evidence" says whether the runs were emulated or simulated.
        if name not in (*IN_COLUMNS, "evidence") and not varies_within(settings, name, sizes)
    ]


def name_rows(settings: Sequence[Settings], omitted_settings: Collection[str] = ()) -> list[str]:
    """Returns the protocol of each row, with the settings in which it differs from the others:
    `push (fan_out = 2, sync)`. Size and loss are left out, and so are the settings listed in
    `omitted_settings`."""
    shown = {*list_differing(settings)} - {*IN_COLUMNS, *omitted_settings}
    return [
        format_label(
            cell_settings["protocol"],
            format_settings({name: cell_settings[name] for name in cell_settings if name in shown}),
        )
        for cell_settings in settings
    ]


def name_arms(arms: Sequence[ComparableRuns]) -> list[str]:
    """Returns the name of each `ComparableRuns` (the runs of one protocol across all sizes): its
    protocol, and how it differs from the others."""
    return [*map(format_label, (arm.protocol for arm in arms), name_variants(arms))]


def name_variants(arms: Sequence[ComparableRuns]) -> list[str]:
    """Returns a text for each arm (the runs of one protocol across all sizes). It lists the
    settings that were varied, and the loss if the arms differ in it. Arms are compared at the sizes
    that all of them have."""
    shared_sizes = {cell.nodes for cell in arms[0].cells} if arms else set()
    shared_sizes.intersection_update(*({cell.nodes for cell in arm.cells} for arm in arms))
    rows = []
    for arm in arms:
        series = [
            make_naming_row(c) for c in arm.cells if c.nodes in shared_sizes or not shared_sizes
        ]
        first, *_ = along_sizes = [row["settings"] for row in series]
        for name in list_differing(along_sizes):
            first[name] = ",".join(
                dict.fromkeys(
                    format_value(cell_settings.get(name)) for cell_settings in along_sizes
                )
            )
        rows.append(cell_row.merge(series[0], {"nodes": 0, "faults": arm.conditions.get("faults")}))
    settings = find_varied(rows)
    shown = {*list_differing(settings)} - {"protocol"}
    return [
        format_settings({name: cell_settings[name] for name in cell_settings if name in shown})
        for cell_settings in settings
    ]


def make_naming_row(cell: Conditions) -> Row:
    """Returns a partial summary row for a cell, with the fields from which its name is made. It
    lacks the text of the faults."""
    settings = cell.effective_settings
    if "round_s" in settings:  # as it was given, so that emulation and simulation agree on "auto"
        settings["round_s"] = cell.run.round_s or "auto"
    names = (*IN_COLUMNS, "topology", "options", "parameters", "fault_settings")
    row = {name: getattr(cell, name) for name in (*names, "has_default_warm_up")}
    return cell_row.merge({"settings": settings}, row, describe_script(cell))


def describe_script(cell: Conditions) -> dict[str, Any]:
    """Returns the fields that only the rows of a script have: the label under which the script
    saved the runs, and a description of the faults that it injected."""
    label = {} if cell.label is None else {"label": cell.label}
    has_faults = cell.is_live and cell.faults
    return label | ({"faults_in_words": fault_names.name_live_faults(cell)} if has_faults else {})


def format_label(protocol: str, variant: str) -> str:
    """Returns a protocol's name, followed by its variant in parentheses if it has one."""
    return f"{protocol} ({variant})" if variant else protocol


def format_settings(settings: Settings) -> str:
    """Formats settings as they appear in a name: `fan_out = 2, adaptive`."""
    return ", ".join(
        format_setting(n, value, bare=is_choice(n, value)) for n, value in settings.items()
    )


def format_setting(name: str, value: Any, *, bare: bool = False) -> str:
    """Formats a setting with its value: `fan_out = 2`, `access delay_ms=10`. If `bare`, only the
    value."""
    if name == "nodes" and not bare:
        return f"{value:,} hosts"
    if name == "loss_ratio" and not bare:
        return f"loss {100 * value:.4g}%"
    if name == "faults" and not value:
        return "no faults"
    # A long value, such as a file's contents, is shown as a hash or a serial number.
    abbreviation = long_values.find_stand_in(value)
    text = abbreviation or format_value(value)
    if bare or name in SHOWN_WITHOUT_NAME:
        return text
    has_fields = "=" in str(value)
    return f"{name} {text}" if abbreviation or has_fields else f"{name} = {text}"


def format_value(value: Any) -> str:
    """Formats a value as a user would type it."""
    if isinstance(value, bool):
        return str(value).lower()
    if isinstance(value, float):
        return f"{value:.12g}"
    return str(value) or '""'


def name_loss(rows: Sequence[Row]) -> str:
    """Returns the noun for `loss_ratio` in these rows: "loss", "loss per link", or "added loss" if
    packets are also lost for other reasons. "Initial" marks a ratio that changes during a run."""
    noun = "added loss" if _has_other_loss(rows) else "loss"
    if _is_loss_per_link(rows):
        noun = "loss per link"
    return f"initial {noun}" if _is_loss_initial(rows) else noun


def _has_other_loss(rows: Sequence[Row]) -> bool:
    """Returns whether links or faults lose packets in addition to `loss_ratio`."""
    return any(
        row.get("other_losses")
        or any(abs(end - row["loss_ratio"]) > 1e-9 for end in row.get("path_loss") or ())
        for row in rows
    )


def _is_loss_per_link(rows: Sequence[Row]) -> bool:
    is_per_link = all(row.get("parameters", {}).get("loss") == "per_link" for row in rows)
    return is_per_link and any(row["loss_ratio"] for row in rows)


def _is_loss_initial(rows: Sequence[Row]) -> bool:
    return any(row.get("loss_is_initial") for row in rows)


def describe_loss(rows: Sequence[Row]) -> str:
    """Returns `at 20% loss` or `without loss`, for rows with one `loss_ratio`."""
    ratio = rows[0]["loss_ratio"]
    return f"at {100 * ratio:.4g}% {name_loss(rows)}" if ratio else f"without {name_loss(rows)}"


def describe_shared_loss(rows: Sequence[Row], grid: Sequence[Row]) -> str:
    """Returns the `loss_ratio` that `rows` share, as `at 20% loss` or `without loss`; "" if they
    differ in it. If it is 0 in the whole table (`grid`), returns `on lossy links` if all `rows`
    have such links throughout, and otherwise ""."""
    if not any(row["loss_ratio"] for row in grid):
        return "on lossy links" if all(map(_has_lossy_links, rows)) else ""
    return describe_loss(rows) if len({row["loss_ratio"] for row in rows}) == 1 else ""


def describe_path_loss(rows: Sequence[Row]) -> str:
    """Returns the loss between hosts, as in `(39% between hosts)`, if the rows have one
    `loss_ratio` and their paths lose another fraction; otherwise "". Also "" if that ratio is only
    the initial one, or if it is 0 and not all rows have lossy links throughout."""
    # "path_loss" holds the lowest and the highest loss ratio of the paths between hosts.
    ends = [100 * end for row in rows for end in row.get("path_loss") or ()]
    ratio, *others = {row["loss_ratio"] for row in rows}
    is_lossy = ratio or all(map(_has_lossy_links, rows))
    if others or not is_lossy or all(math.isclose(end, 100 * ratio) for end in ends):
        return ""
    if _is_loss_initial(rows) or not (_has_other_loss(rows) or _is_loss_per_link(rows)):
        return ""
    percentages = dict.fromkeys(f"{end:.3g}%" for end in (min(ends), max(ends)))
    return f"({' to '.join(percentages)} between hosts)"


def _has_lossy_links(row: Row) -> bool:
    """Returns whether links lose or corrupt packets, and there is no `weather` fault (a schedule of
    link changes) that could end the loss."""
    is_lossy = any(row.get("path_loss", ())) or "corruption" in row.get("other_losses", ())
    return is_lossy and "weather" not in row.get("fault_kinds", ())


def is_choice(name: str, value: Any) -> bool:
    """Returns whether a value is a word that can stand without its setting's name."""
    is_word = isinstance(value, str) and value.isidentifier() and " " not in name
    return is_word and name not in RUN_SETTING_NAMES and name not in UNIMPAIRED


def _collect_settings(row: Row) -> dict[str, Any]:
    """Returns all settings of a row, with hashable values."""
    settings = row.get("settings", {}) | {
        name: cell_row.get_field(row, name) for name in IN_COLUMNS
    }
    if not settings.get("timing"):  # a program has none
        settings.pop("timing", None)
    return {name: _make_hashable(value) for name, value in settings.items() if value is not None}


def _make_hashable(value: Any) -> Any:
    return json.dumps(value, default=repr) if isinstance(value, dict | list) else value


def _qualify_parameters(rows: Sequence[Row], settings: Sequence[dict[str, Any]]) -> None:
    """Prefixes `topology.` to each topology parameter that has the name of a protocol's option in
    any row, such as `fan_out`."""
    options = {name for row in rows for name in row.get("options") or ()}
    options |= {name for name in COMMON_OPTIONS if any(row.get(name) for row in rows)}
    for row, cell_settings in zip(rows, settings, strict=True):
        for name in options & row.get("parameters", {}).keys() & cell_settings.keys():
            if f"topology.{name}" not in cell_settings:
                cell_settings[f"topology.{name}"] = cell_settings.pop(name)


def _split_impairments(rows: Sequence[Row], settings: Sequence[dict[str, Any]]) -> None:
    """Splits impairment texts such as `r0-r1 rate_mbit=10` into numeric settings such as
    `links r0-r1 rate_mbit`, in place, if the rows' texts differ only in their numbers."""
    for name in list_differing(settings):
        texts = [row.get("parameters", {}).get(name, "") for row in rows]
        if not all(isinstance(text, str) and _NUMERIC_FIELD.search(text) for text in texts):
            continue
        if len({_NUMERIC_FIELD.sub(r"\1", text) for text in texts}) > 1:
            continue
        for cell_settings, text in zip(settings, texts, strict=True):
            del cell_settings[name]
            for part in text.split(";"):
                place = part.partition("=")[0].split()[:-1]
                for field, number in _NUMERIC_FIELD.findall(part):
                    cell_settings[" ".join([name, *place, field])] = float(number)


def _choose_fault_settings(rows: Sequence[Row], settings: Sequence[dict[str, Any]]) -> None:
    """Keeps either the fields of the faults (`kill at_s = 3`) or their whole description among the
    settings. The fields stay if all rows have the same ones, unless a script made the faults. The
    `profile` (schedule of link changes) of a `weather` fault is always kept."""
    field_names = {tuple(row.get("fault_settings", ())) for row in rows}
    if len(field_names) > 1 or any("faults_in_words" in row for row in rows):
        for row, cell_settings in zip(rows, settings, strict=True):
            cell_settings["faults"] = row.get("faults_in_words") or row.get("faults")
            for name in row.get("fault_settings", ()):
                if not name.endswith(" profile"):
                    cell_settings.pop(name, None)
    elif any(field_names):
        for cell_settings in settings:
            cell_settings.pop("faults", None)


def _add_unequal_rounds(rows: Sequence[Row], settings: Sequence[dict[str, Any]]) -> None:
    """Adds `round_s` to the settings if rows of one size differ in it. The length of a round may
    not affect the number of rounds, but it does affect the time in seconds."""
    given = [{"round_s": row.get("given_round_s") or "auto"} for row in rows]
    given = [each if row.get("has_period") else {} for each, row in zip(given, rows, strict=True)]
    if varies_within(given, "round_s", (row["nodes"] for row in rows)):
        for cell_settings, each in zip(settings, given, strict=True):
            cell_settings |= each


def _drop_program_defaults(settings: Sequence[dict[str, Any]]) -> None:
    """Removes the settings that the testbed chose for programs, unless they were varied. A program
    is the only kind of row without a `timing`."""
    programs = [cell_settings for cell_settings in settings if "timing" not in cell_settings]
    for name in {*_CHOSEN_FOR_PROGRAMS} - {*list_varied_within_protocol(programs)}:
        for cell_settings in programs:
            cell_settings.pop(name, None)
