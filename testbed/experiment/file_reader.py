"""Reads an experiment file into a `Document`, checks its tables and keys, and applies a variant.

A `Document` holds the file's settings before they are expanded into cells. A variant is an optional
table, such as `[quick]` or `[full]`, that overrides some settings. The "owner" of an option is the
protocol or topology to which it applies.
"""

import os
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any

from agents.options import suggest_names
from testbed.errors import UsageError
from testbed.experiment import experiment_file, faults, setting_hints
from testbed.experiment.expect import expectations, metric_names
from testbed.experiment.experiment_file import (
    DEFAULT,
    GRID,
    RUN,
    TABLES,
    VARIANTS,
    Document,
    describe_options,
    find_source_by_name,
    list_built_in_owners,
)
from testbed.experiment.files import text, toml
from testbed.experiment.setting_values import parse_chosen_names
from topologies.links.impairments import FIELDS
from topologies.links.percent import read_percentages

EXPERIMENT_KEYS = {
    "name": "name of the results directory; defaults to the file name",
    "description": "a one-line description of what the experiment measures",
    "metrics": "the metrics in the results table and the overview plot; `--metric` overrides them",
    "claims": "the built-in claims that use this experiment, such as C1",
    "variants": "the modes of `testbed validate` that emulate this experiment: quick, default or "
    "full",
    "simulated": "the modes that simulate it instead",
}
"""The keys of [experiment], with their descriptions for the manual."""


def read(
    name: str, variant: str, protocols: Sequence[str] = (), settings: Sequence[str] = ()
) -> Document:
    """Reads an experiment by its name or path, and applies the changes of a variant.

    `protocols` and `settings` are the values of `--protocol` and `--set`, which the caller applies
    later. The file may have option tables for the protocols and topologies that they name, as well
    as for those in [grid], the table whose combinations of values become the cells.
    """
    path = _find_experiment_file(name)
    source = str(name)
    tables = _read_toml(source, path)
    if not any(tables.values()):
        raise UsageError(f"{source}: is empty; write [grid] and [run], see docs/tutorial.md")
    for table, content in tables.items():
        if table not in TABLES:
            raise UsageError(f"{source}: unknown table [{table}]; {suggest_names(table, TABLES)}")
        if table != "faults" and not isinstance(content, dict):
            raise UsageError(f"{source}: {table} = {content!r}: write a table, [{table}]")
    document = _make_document(source, path, tables.get("experiment", {}))
    document.grid = _check_keys(source, "grid", tables.get("grid", {}), GRID)
    document.run = _check_keys(source, "run", tables.get("run", {}), RUN)
    document.faults = faults.check(source, tables.get("faults", []))
    document.expect = expectations.read(source, tables.get("expect", {}))
    document.folder = path.parent
    document.protocol = _group_options_by_owner(tables.get("protocol", {}))
    document.topology = _group_options_by_owner(tables.get("topology", {}))
    _resolve_plugin_paths(document)
    _flatten_impairments(document, settings)
    _check_option_tables(document, protocols, settings)
    for values in (document.grid, *document.faults):
        values.update({key: read_percentages(key, value) for key, value in values.items()})
    # A list in [run] has one value per network size. Pair them before a variant changes the sizes.
    document.map_lists_to_sizes()
    for kind in VARIANTS:
        applies = kind == variant or (kind, variant) == ("default", "full")
        for key, value in _flatten_variant(tables.get(kind, {})):
            full_key = document.resolve_key(key)  # also reports mistakes in the other variants
            if full_key in ("grid.topology", "grid.protocol"):
                value = document.resolve_paths(value)
            if applies:
                document.assign(full_key, value)
        document.map_lists_to_sizes()
    return document


def _find_experiment_file(name: str) -> Path:
    if name.lower().endswith(".toml") or "/" in name:
        return text.user_path(name)
    if name not in experiment_file.names():
        for file_name in (name, f"{name}.toml"):
            if os.path.isfile(file_name):
                raise UsageError(f"unknown experiment {name}; for the file, write ./{file_name}")
        raise UsageError(
            f"unknown experiment {name}; {suggest_names(name, experiment_file.names())}"
        )
    return experiment_file.FOLDER / f"{name}.toml"


def _read_toml(source: str, path: Path) -> dict[str, Any]:
    try:
        content = text.read(path)
    except FileNotFoundError:
        raise UsageError(
            f"experiment {source}: no such file; give the path of a TOML file"
        ) from None
    except OSError as error:
        raise UsageError(f"{source}: {error.strerror}; specify a readable file") from error
    except ValueError as error:
        raise UsageError(f"{source}: invalid TOML: {error}") from error
    try:
        return toml.loads(content)
    except ValueError as error:
        raise UsageError(f"{source}: invalid TOML: {error}; fix the syntax") from error


def _make_document(source: str, path: Path, table: Mapping[str, Any]) -> Document:
    """Checks the table [experiment], and returns a `Document` with its values."""
    _check_keys(source, "experiment", table, EXPERIMENT_KEYS)
    claims = table.get("claims", [])
    for key in ("name", "description"):
        if not isinstance(table.get(key, ""), str):
            raise UsageError(f"{source}: [experiment] {key} = {table[key]!r}: give a string")
    if not isinstance(claims, list) or not all(isinstance(claim, str) for claim in claims):
        raise UsageError(f'{source}: [experiment] claims = {claims!r}: write a list, ["C1"]')
    name = table.get("name", path.stem)
    if not name or "/" in name or name.startswith("."):
        raise UsageError(
            f"{source}: [experiment] name = {name!r}: not usable as a folder name; use letters"
        )
    variants = table.get("variants", list(VARIANTS))
    simulated = table.get("simulated", [])
    for key, value in (("variants", variants or None), ("simulated", simulated)):
        if not isinstance(value, list) or not set(value) <= set(VARIANTS):
            raise UsageError(
                f"{source}: [experiment] {key} = {table[key]!r}: list one or more of "
                f"{', '.join(VARIANTS)}"
            )
    metrics = table.get("metrics", [])
    if not isinstance(metrics, list) or not all(isinstance(each, str) for each in metrics):
        raise UsageError(f'{source}: [experiment] metrics = {metrics!r}: write a list, ["traffic"]')
    # Checking metric names is slow, so a test does that for the built-in experiments.
    if path.parent != experiment_file.FOLDER:
        metrics = metric_names.parse_names(metrics, f"{source}: [experiment] metrics: ")
    description = table.get("description", "")
    return Document(source, name, description, claims, variants, simulated, metrics=tuple(metrics))


def _resolve_plugin_paths(document: Document) -> None:
    """Resolves the paths of protocols, programs and topologies in the grid and in the names of
    option tables."""
    for kind in ("protocol", "topology"):
        if kind in document.grid:
            document.grid[kind] = document.resolve_paths(document.grid[kind])
        tables = getattr(document, kind).items()
        setattr(document, kind, {document.resolve_paths(name): table for name, table in tables})


def _check_keys(
    source: str, table: str, content: Mapping[str, Any], known: Iterable[str]
) -> dict[str, Any]:
    """Returns a copy of a table. Raises `UsageError` for a key that is not `known`."""
    for key in content:
        if key not in known:
            remedy = setting_hints.suggest_impairment_key(key, [*known]) or suggest_names(
                key, known
            )
            raise UsageError(f"{source}: [{table}] unknown key {key}; {remedy}")
    return dict(content)


def _group_options_by_owner(table: Mapping[str, Any]) -> dict[str, dict[str, Any]]:
    """Returns the options by protocol or topology. [protocol] fan_out = 2 counts as
    [protocol.default] fan_out = 2."""
    owners: dict[str, dict[str, Any]] = {}
    for key, value in table.items():
        if isinstance(value, dict):
            owners.setdefault(key, {}).update(value)
        else:
            owners.setdefault(DEFAULT, {})[key] = value
    return owners


def _flatten_impairments(document: Document, settings: Sequence[str]) -> None:
    """Restores dotted keys such as `level1.loss_ratio`, which TOML reads as a nested table."""
    used = [*document.names("topology"), *parse_chosen_names(settings, "topology")]

    def has_fields(name: str, content: Any) -> bool:
        if not isinstance(content, dict):
            return False
        # A topology accepts all impairment fields under this name or none, so test only one.
        key = f"{name}.{min(FIELDS)}"
        infos = (info for each in used for info in describe_options("topology", each, [key]))
        return any(info.name == key for info in infos)

    tables = document.topology
    for name in [
        name for name in tables if find_source_by_name("topology", name, used) not in used
    ]:
        if name != DEFAULT and has_fields(name, tables[name]):
            tables.setdefault(DEFAULT, {})[name] = tables.pop(name)
    for table in tables.values():
        for name in [name for name in table if has_fields(name, table[name])]:
            table |= {f"{name}.{field}": value for field, value in table.pop(name).items()}


def _check_option_tables(
    document: Document, protocols: Sequence[str], settings: Sequence[str]
) -> None:
    """Checks the tables [protocol.NAME] and [topology.NAME], and keys each by the name or path that
    the grid uses."""
    for kind, command_line_names in (("protocol", protocols), ("topology", ())):
        tables: dict[str, dict[str, Any]] = getattr(document, kind)
        for name, content in [*tables.items()]:
            used = [*command_line_names, *document.names(kind)]
            if find_source_by_name(kind, name, used) not in (DEFAULT, *used):
                used += parse_chosen_names(settings, kind)
            if (owner := find_source_by_name(kind, name, used)) not in (DEFAULT, *used):
                dotted = f"{owner}.{min(content, default='')}"  # TOML reads `Level1.x` as a table
                if hint := setting_hints.suggest_impairment_key(dotted, document.options(kind)):
                    raise UsageError(f"{document.source}: [{kind}] unknown key {dotted}; {hint}")
                raise UsageError(
                    f"{document.source}: [{kind}.{owner}] is not in the grid;"
                    f" {suggest_names(owner, (DEFAULT, *used))}"
                )
            options = {info.name for each in used for info in describe_options(kind, each, content)}
            for key in content:
                if key not in options and (others := list_built_in_owners(kind, key)):
                    raise UsageError(
                        f"{document.source}: [{kind}.{name}] unknown key {key}; it does not apply "
                        f"to {' or '.join(used)}, only to {', '.join(others)}; choose one in "
                        "[grid]"
                    )
            _check_keys(document.source, f"{kind}.{name}", content, options)
            if owner != name:
                if duplicates := sorted(content.keys() & tables.get(owner, {}).keys()):
                    raise UsageError(
                        f'{document.source}: [{kind}.{name}] and [{kind}."{owner}"] both set '
                        f"{', '.join(duplicates)} of the same {kind}; keep one table"
                    )
                tables.setdefault(owner, {}).update(tables.pop(name))


def _flatten_variant(table: Mapping[str, Any], prefix: str = "") -> list[tuple[str, Any]]:
    """Returns a variant's changes as pairs of a dotted key and a value. The table of a [run]
    setting, which has one value per protocol, is not flattened."""
    pairs: list[tuple[str, Any]] = []
    for key, value in table.items():
        dotted = prefix + key
        if isinstance(value, dict) and dotted.removeprefix("run.") not in RUN:
            pairs += _flatten_variant(value, f"{dotted}.")
        else:
            pairs.append((dotted, value))
    return pairs
