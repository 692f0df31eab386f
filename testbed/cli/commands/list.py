"""`testbed list`: the protocols, topologies and other plug-ins, or the stored results."""

import shutil
import sys
from collections.abc import Sequence
from dataclasses import asdict
from pathlib import Path
from typing import Any

import click
lazy from rich import filesize

from agents.options import suggest_names
from testbed.cli.exits import print_json
from testbed.cli.options import as_json, results_option
from testbed.errors import UsageError
from testbed.spelling import wrap_lines
lazy from testbed.experiment import plugin_index
lazy from testbed.records.listing import StoredResult, list_stored_results

KINDS = ("protocols", "programs", "topologies", "experiments", "claims", "metrics", "plots")
_CHOICES = (*KINDS, "results")
_GENERAL_EXPERIMENTS = ("latency", "core_load", "three_levels_scaling", "three_levels_scaling_load")
"""These suit any protocol and size. Each of the others studies one question."""


@click.command("list")
@click.argument(
    "kind", required=False, metavar=f"[{'|'.join(_CHOICES)}]", shell_complete=lambda *_: [*_CHOICES]
)
@results_option
@as_json
def list_(kind: str | None, as_json: bool, results: Path = Path("results")) -> int:
    """Lists all protocols, topologies and so on, with their options.

    `results` lists the stored runs, sweeps and validations, the newest last. Commands such as
    `testbed show` and `testbed plot` accept a result's folder or its name.
    """
    if kind is None:
        if as_json:
            raise UsageError(f"--json: name the kind to list, one of {', '.join(_CHOICES)}")
        click.echo("\n".join(f"testbed list {each}" for each in _CHOICES))
        return 0
    if kind == "results":
        _list_results(results, as_json)
        return 0
    if kind not in KINDS:
        raise UsageError(f"unknown kind {kind}; {suggest_names(kind, _CHOICES)}")
    entries = plugin_index.list_entries(kind)
    if as_json:
        print_json({"schema": 1, "kind": kind, "entries": entries})
    elif kind == "experiments":
        by_name = {entry["name"]: entry for entry in entries}
        # Scripts read a name from each line of the standard output.
        click.echo("General experiments:", err=True)
        show([by_name.pop(name) for name in _GENERAL_EXPERIMENTS])
        click.echo("\nExperiments on specific questions:", err=True)
        show([*by_name.values()])
    else:
        show(entries)
    return 0


def show(listed: Sequence[dict[str, Any]]) -> None:
    """Prints plug-ins as text, each with its options. Options that all plug-ins share are printed
    once, at the end."""
    options = [entry.get("options", []) for entry in listed]
    common = [o for o in options[0] if all(o in each for each in options)] if listed[1:] else []
    width = max((len(entry["name"]) for entry in listed), default=0)
    for entry, own in zip(listed, options, strict=True):
        unit = f" ({entry['unit']})" if "unit" in entry else ""
        click.echo(f"{entry['name']:<{width}}  {entry['about']}{unit}")
        _show_options([option for option in own if option not in common])
    if common:
        click.echo("\nCommon options:")
        _show_options(common)


def _show_options(options: Sequence[dict[str, Any]]) -> None:
    for option in options:
        default, unit = option["default"], f" {option['unit']}" if option["unit"] else ""
        value = "unset" if default is None else '""' if default == "" else f"{default}{unit}"
        click.echo(f"    {option['name']} = {value}  ({option['domain']})  {option['help']}")


def _list_results(folder: Path, as_json: bool) -> None:
    stored = list_stored_results(folder)
    if as_json:
        print_json({"schema": 1, "kind": "results", "entries": [*map(asdict, stored)]})
    elif not stored:
        click.echo(f"No results in {folder}; run an experiment, or name a folder with --results.")
    else:
        _print_results(stored)
        click.echo(f"{filesize.decimal(sum(each.size_bytes for each in stored))} in total")


def _print_results(stored: Sequence[StoredResult]) -> None:
    """Prints one line per result. In a narrow terminal, the name and settings follow below it."""
    rows = [("folder", "date (UTC)", "ran", "size", "name and settings"), *map(_format_row, stored)]
    rows = [tuple("".join(c if c.isprintable() else "?" for c in x) for x in row) for row in rows]
    widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
    room = shutil.get_terminal_size().columns if sys.stdout.isatty() else sys.maxsize
    for *columns, settings in rows:
        line = "  ".join(map("{:{}{}}".format, columns, "<<<>", widths))
        if len(line) + 2 + widths[-1] <= room:
            click.echo(f"{line}  {settings}")
        else:
            click.echo("\n    ".join([line, *wrap_lines(settings, max(room - 4, 20))]))


def _format_row(result: StoredResult) -> tuple[str, ...]:
    about = ": ".join(filter(None, [result.given_name, result.describe_settings()])) or "-"
    return (
        result.name,
        result.date[:16].replace("T", " "),
        result.evidence.replace("emulated and simulated", "mixed") or "-",
        filesize.decimal(result.size_bytes),
        about if result.state == "complete" else f"{about}  ({result.state})",
    )
