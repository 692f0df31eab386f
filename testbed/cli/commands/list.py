"""`testbed list`: the protocols, topologies and other plug-ins that there are."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

import click

from testbed.cli.exits import print_json
from testbed.cli.options import (
    as_json,
)
from testbed.errors import UsageError, suggest_names

KINDS = ("protocols", "programs", "topologies", "experiments", "claims", "metrics", "plots")


@click.command("list")
@click.argument("kind", metavar="|".join(KINDS), shell_complete=lambda *_: list(KINDS))
@as_json
def list_(kind: str, as_json: bool) -> int:
    """Lists all protocols, topologies and so on, with their options."""
    from testbed.experiment import plugin_index

    if kind not in KINDS:
        raise UsageError(f"unknown kind {kind}; {suggest_names(kind, KINDS)}")
    entries = plugin_index.entries(kind)
    if as_json:
        print_json({"schema": 1, "kind": kind, "entries": entries})
    else:
        show(entries)
    return 0


def show(listed: Sequence[dict[str, Any]]) -> None:
    """Prints entries as text, with their options below them."""
    width = max((len(entry["name"]) for entry in listed), default=0)
    for entry in listed:
        unit = f" ({entry['unit']})" if "unit" in entry else ""
        click.echo(f"{entry['name']:<{width}}  {entry['about']}{unit}")
        for option in entry.get("options", []):
            default, unit = option["default"], f" {option['unit']}" if option["unit"] else ""
            value = "unset" if default is None else '""' if default == "" else f"{default}{unit}"
            click.echo(f"    {option['name']} = {value}  ({option['domain']})  {option['help']}")
