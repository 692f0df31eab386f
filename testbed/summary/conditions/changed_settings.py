"""Finds the settings that the user changed, in the manifest of a new or stored result.

These are the settings given with `--set` or as keyword arguments. A user's experiment file and a
script have no such list, so their cells are compared with the defaults. The screen, the summary of
a validation and the captions of plots all use `describe_changed_settings`.

A *manifest* is the JSON record of how a result was produced. Its `arguments` have one *step* for
the first command, and one for each *extension* (`--extend`), which adds runs.
"""

import re
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from typing import Any

from agents.options import describe
from testbed.analysis.queries.cell_conditions import parse_conditions
from testbed.analysis.queries.conditions import MEASUREMENT_EFFORT_SETTINGS, Conditions
from testbed.evaluation.rows import row_settings
from testbed.evaluation.rows.cell_row import Row
from testbed.experiment.settings import RunSettings
from testbed.records.derived_tables import list_cells
from testbed.spelling import read_option_values
from topologies import catalog

Manifest = Mapping[str, Any]
"""The manifest of a run or validation, or the plan of a sweep."""

_ALWAYS_SHOWN = ("protocol", "topology", "nodes", "loss_ratio", "repeats", "faults", "dead_ratio")
"""The settings that the results table, its caption, or the lines on the network and faults already
show."""
_TABLES = ("grid", "run", "protocol", "topology")
"""The TOML tables of an experiment file, whose names may precede a key."""
_SOURCES_PLACEHOLDER = "{sources}/"
"""In stored arguments, the placeholder for the folder with the copies of the user's files.
`testbed.experiment.sources` defines it too, but plots must not import that module, because it reads
files."""
_MAX_VALUE_CHARS = 60
"""A longer value, such as a list of links, is shortened, so that the other settings remain easy to
find."""


def describe_changed_settings(manifests: Iterable[Manifest], but: Collection[str] = ()) -> str:
    """Returns the changed settings, as in `access.burst_packets = 10; fan_out = 1,2`, or "" if
    there are none. `but` names the settings that the caller already shows."""
    changed = find_changed_settings(manifests, but)
    return "; ".join(f"{key} = {text}" for key, text in changed.items())


def find_changed_settings(
    manifests: Iterable[Manifest], but: Collection[str] = ()
) -> dict[str, str]:
    """Maps the key of each changed setting to its value. If the manifests, or the steps of an
    extended result, give it several values, all of them are listed."""
    shown = {_normalize_key(name) for name in but}
    values: dict[str, list[str]] = {}
    for manifest in manifests:
        for key, text in _read_settings(manifest):
            name = _normalize_key(key)
            # A varied field, such as `access.delay_ms`, replaces that field of `access`.
            fields = [
                field
                for field in text.split(",")
                if f"{name} {field.partition('=')[0].strip()}" not in shown
            ]
            rest = ",".join(fields)
            if fields and name not in shown and rest not in values.setdefault(key, []):
                values[key].append(rest)
    return {key: _shorten_value(" or ".join(texts)) for key, texts in values.items()}


def is_variation(manifest: Manifest) -> bool:
    """Returns whether the user ran a built-in experiment with other settings, protocols or
    repeats."""
    if manifest.get("experiment_file") or "script" in manifest:
        return False
    steps = manifest.get("arguments", ())
    has_options = any(step.get("protocols") or step.get("repeats") for step in steps)
    return has_options or any(_list_typed_settings(manifest))


def may_have_added_runs(manifest: Manifest) -> bool:
    """Returns whether an extension may have raised the number of runs or rounds. A variant of the
    experiment, such as `[full]`, or an edited experiment file can do that too."""
    steps = manifest.get("arguments", [])[1:]
    keys = {*map(_normalize_key, find_changed_settings([{"arguments": steps}]))}
    has_options = any(step.get("repeats") or step["variant"] != "default" for step in steps)
    return bool(has_options or keys & {"repeats", "rounds"} or manifest.get("experiment_file"))


def format_changed_line(
    manifests: Iterable[Manifest], rows: Sequence[Row] | None, swept: Sequence[str] = ()
) -> str:
    """Returns the line `changed: ...` with the settings that the table of `rows` does not show, or
    "" if there are none. `rows` is None for a validation, which has no such table. `swept` names
    the settings that a sweep varies."""
    shown = []
    if rows is not None:
        shown = [*_ALWAYS_SHOWN, *swept]
        for differing_settings in row_settings.find_all_differences(rows, swept) if rows else ():
            shown += differing_settings
        # The output of an emulation already has a separate line about its clock.
        if any("clock" in row.get("settings", ()) for row in rows):
            shown.append("clock")
    text = describe_changed_settings(manifests, shown)
    return f"changed: {text}" if text else ""


def _normalize_key(key: str) -> str:
    """Returns a key of `--set` as the results table spells it: `run.round_s` becomes `round_s`,
    and `access.delay_ms` becomes `access delay_ms`. `topology.fan_out` keeps its prefix, because
    protocols have an option of that name."""
    words = re.split(r"[. ]", key)
    if len(words) > 1 and words[0] in _TABLES and key != "topology.fan_out":
        words = words[-1:] if words[0] == "protocol" else words[1:]
    return " ".join(words)


def _shorten_value(text: str) -> str:
    text = " ".join(text.replace(_SOURCES_PLACEHOLDER, "").split())
    return text if len(text) <= _MAX_VALUE_CHARS else f"{text[:_MAX_VALUE_CHARS]}..."


def _read_settings(manifest: Manifest) -> Iterator[tuple[str, str]]:
    """Yields the key and value of each setting that one manifest has changed."""
    typed_names = set()
    for settings in _list_typed_settings(manifest):
        last_values = {}  # within one command, a later value replaces an earlier one
        for setting in settings:
            key, _, text = (part.strip() for part in setting.partition("="))
            text = re.sub(r'^"([^"]+)"$', r"\1", text)  # the Python API quotes strings
            last_values[_normalize_key(key) if key.startswith(("grid.", "run.")) else key] = text
            typed_names.add(_normalize_key(key).partition(" ")[0])
        yield from last_values.items()
    if manifest.get("experiment_file") or "script" in manifest:
        for name, value in _compare_with_defaults(manifest):
            if _normalize_key(name) not in typed_names:
                yield name, row_settings.format_value(value)


def _list_typed_settings(manifest: Manifest) -> list[Sequence[str]]:
    """Returns the `key=value` texts of each command that contributed to a result."""
    if "arguments" in manifest:
        return [step["settings"] for step in manifest["arguments"]]
    if manifest.get("settings") is not None or "script" in manifest:
        return [manifest.get("settings") or ()]
    # Older results, and the experiments of a validation, have only the command line.
    return [read_option_values(manifest.get("command", ""), "set")]


def _compare_with_defaults(manifest: Manifest) -> Iterator[tuple[str, Any]]:
    """Yields each setting of the manifest's cells that differs from its default."""
    for stored in list_cells(manifest):
        # "evidence" says whether the runs were emulated or simulated.
        cell = parse_conditions(stored, manifest["evidence"])
        defaults = manifest.get("option_defaults", {}).get(cell.protocol, {})
        if "script" in manifest and defaults.get("retention") == "rounds":
            # By default, a script's hosts forward a message forever, instead of for some rounds.
            defaults = {**defaults, "retention": "forever"}
        for name, value in cell.options.items():
            # The testbed itself lowers a default fan-out that exceeds the number of peers.
            is_lowered = name == "fan_out" and value == cell.nodes - 1 < defaults.get(name, 0)
            if value != defaults.get(name, value) and not is_lowered:
                yield name, value
        if cell.timing not in ("", Conditions.timing):
            yield "timing", cell.timing
        if "script" not in manifest:  # a script builds its own network, and starts its own runs
            yield from _compare_parameters(cell)
            yield from _compare_run_settings(cell)
        elif cell.run.payload_bytes != RunSettings().payload_bytes:
            yield "payload_bytes", cell.run.payload_bytes


def _compare_parameters(cell: Conditions) -> Iterator[tuple[str, Any]]:
    if cell.network or cell.topology not in catalog.names():  # the user's file defines it
        return
    defaults = catalog.fill(cell.topology, {})
    for name, value in cell.parameters.items():
        stored = tuple(value) if isinstance(value, list) else value
        if stored != defaults.get(name):
            yield f"topology.{name}" if name in cell.options else name, value


def _compare_run_settings(cell: Conditions) -> Iterator[tuple[str, Any]]:
    """Yields the changed settings of `[run]` that affect the result. It omits those that the
    testbed may have chosen itself, and those that set only the amount of measurement, such as
    `repeats`."""
    automatic = [*MEASUREMENT_EFFORT_SETTINGS, "kind"]
    if cell.has_default_warm_up:
        automatic.append("warmup_rounds")
    if cell.run.kind == "saturated":
        automatic.append("sources")
    if cell.is_program:
        automatic += ["round_s", "horizon_rounds"]
    for info in describe(RunSettings):
        value = getattr(cell.run, info.name)
        is_changed = value not in (info.default, None)  # None stands for "auto"
        if is_changed and info.name not in automatic and cell.is_affected_by(info.name):
            yield info.name, value
