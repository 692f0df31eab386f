"""Reads the names that users give to results with `--name`.

A name is stored inside its result, so it survives copying and reusing it overwrites nothing. A run
has the entry `name` in its manifest. The same sweep can be named again, so `sweep.json` also has
`names`, which maps each name to the time at which it was given.
"""

import json
from collections.abc import Iterator, Mapping
from contextlib import suppress
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from testbed.records import unfinished
from testbed.records.atomic_files import PARTIAL
from testbed.records.checkpoints import LINES


def read_name(folder: Path) -> str:
    """Returns the name of the run or sweep in `folder`, or "" if it has none."""
    return str(_read_description(folder).get("name", ""))


def add_sweep_name(plan: Mapping[str, Any], name: str) -> dict[str, Any]:
    """Returns the contents of `sweep.json` with a new name, unless `name` is empty."""
    names = {**plan.get("names", {}), name: datetime.now(UTC).strftime("%Y%m%dT%H%M%S.%fZ")}
    return {**plan, "name": name, "names": names} if name else {**plan}


def find_named_results(results: Path) -> dict[str, Path]:
    """Maps each name in a results folder to the newest result with that name. An unfinished run
    counts only if no other result has its name."""
    return {name: folder for _, _, name, folder in sorted(_list_names(results))}


def _list_names(results: Path) -> Iterator[tuple[bool, str, str, Path]]:
    """Yields (is finished, time, name, folder) for each use of a name."""
    for folder in results.glob("*/*/"):
        if folder.name != "latest" and not folder.name.startswith(PARTIAL):
            description = _read_description(folder)
            if name := description.get("name"):
                for each, time in description.get("names", {name: folder.name}).items():
                    yield not unfinished.is_unfinished(folder), time, each, folder


def _read_description(folder: Path) -> dict[str, Any]:
    """Returns the manifest or plan of a result. It is empty for a damaged result, which must not
    prevent others from being found."""
    for name in ("manifest.json", "sweep.json", LINES):
        with suppress(OSError, ValueError, TypeError), (folder / name).open("rb") as file:
            return dict(json.loads(file.readline() if name == LINES else file.read()))
    return {}
