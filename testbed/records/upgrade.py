"""Converts what an older format stored into today's format, in memory, when it is loaded.

To raise `format`, append a `Step` to `STEPS`; `testbed.verdicts.upgrade` has the steps for
verdicts. A step adds what the older format lacks, and gives None to what was not recorded.
"""

import math
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

lazy import pandas as pd

from testbed.records.schema_checks import RunError, check_columns
from testbed.records.tables import UNRECORDED
from testbed.spelling import read_option_values

Document = dict[str, Any]

_CODE_OF_0_6_0 = "4546d6ba09aa8c5b"
"""The `testbed_code` of the one release that stored its dry runs' findings without saying so."""


type TableConversion = Callable[[str, pd.DataFrame], None]
"""As an alias, it does not import pandas when a class is defined."""


@dataclass(frozen=True)
class Step:
    """The changes from one format to the next. Each function edits its last argument."""

    run: Callable[[Document], None] = lambda manifest: None
    validation: Callable[[Document], None] = lambda manifest: None
    sweep: Callable[[Document], None] = lambda plan: None
    table: TableConversion = lambda name, table: None


# Format 2 was written by all versions up to 1.0.0, and gained many fields in that time.


def _complete_origin(document: Document) -> None:
    document.setdefault("version", None)
    if "sources" in document:  # the user's files are recorded
        document.setdefault("opened", None)
        document.setdefault("variables", None)


def _complete_run(manifest: Document) -> None:
    _complete_origin(manifest)
    manifest.setdefault("failure_detectors", ["cassandra", "swim"])  # there were no others
    manifest.setdefault("has_dry_runs", manifest.get("testbed_code") == _CODE_OF_0_6_0)
    for cell in manifest["experiment"]["cells"]:
        cell.setdefault("impairment_rule", 2 if "max_horizon_rounds" in cell["run"] else 1)
        cell["has_old_core_rule"] = True
        if manifest.get("programs"):
            cell["run"].setdefault("congestion_control", UNRECORDED)
    for network in manifest.get("boots", ()):
        if network.get("whole_paths"):
            network["counted_early"] = True  # also packets that waited for their sender's rate
    if not any("draw" in timeline for timeline in manifest.get("timelines", ())):
        _infer_draws(manifest)


def _infer_draws(manifest: Document) -> None:
    """Numbers the draws of faults. Consecutive timelines of a cell shared a draw if they have the
    same faults, unless their runs took place one at a time."""
    settings = {cell["index"]: cell["run"] for cell in manifest["experiment"]["cells"]}
    latest: dict[int, Document] = {}
    for number, timeline in enumerate(manifest.get("timelines", ())):
        cell = timeline.get("cell")
        run, before = settings.get(cell, {}), latest.get(cell, {})
        concurrent = run.get("concurrent", 1)
        is_serial = concurrent == 1 or (run["kind"] == "stream" and not concurrent)
        is_alone = is_serial and len(timeline["runs"]) == 1
        is_same = all(timeline.get(key) == before.get(key) for key in ("steps", "sides"))
        timeline["draw"] = before["draw"] if is_same and not is_alone else number
        timeline["is_draw_inferred"] = True
        latest[cell] = timeline


def _complete_validation(manifest: Document) -> None:
    _complete_origin(manifest)
    manifest.setdefault("named", None)
    manifest.setdefault("clock_notes", [])
    manifest.setdefault("notes", manifest["clock_notes"])
    manifest.setdefault("summary_notes", manifest["clock_notes"])


def _complete_sweep(plan: Document) -> None:
    _complete_origin(plan)
    plan.setdefault("metrics", [])
    plan.setdefault("settings", None)
    plan.setdefault("expect", read_option_values(plan["command"], "expect"))
    # A grid has every combination of its values.
    points = [trial["point"] for trial in plan["trials"]]
    combinations = math.prod(len({str(point[key]) for point in points}) for key in points[0])
    plan.setdefault("random", combinations > len(points))


def _complete_table(name: str, table: pd.DataFrame) -> None:
    if name == "batches":
        for column, value in ("core_bytes", math.nan), ("idle", False):
            if column not in table:
                table[column] = value


def _rename_agents_value(document: Document) -> None:
    """Versions up to 2.0.0 stored `agents = "shared"` as "crew". Both values occur in format 3.
    Malformed cells are left for `schema_checks` to report."""
    match document:
        case {"experiment": {"cells": [*cells]}}:
            for cell in cells:
                match cell:
                    case {"run": {"agents": "crew"}}:
                        cell["run"]["agents"] = "shared"


OLDEST = 2
"""The format of the first release."""
STEPS = [Step(_complete_run, _complete_validation, _complete_sweep, _complete_table)]
"""The first step converts `OLDEST`, and each further one the next format."""
FORMAT = OLDEST + len(STEPS)
"""The format that this version writes."""


def check_format(stored_format: Any, path: Path) -> int:
    """Returns the `format` of a file. Raises `RunError` unless this version reads that format."""
    shown = repr(stored_format)[:20]
    if not isinstance(stored_format, int) or stored_format < OLDEST:
        raise RunError(
            f"{path}: format {shown}, but this version reads formats {OLDEST} to {FORMAT}; "
            "restore the file or run again"
        )
    if stored_format > FORMAT:
        raise RunError(
            f"{path}: a newer version wrote this result in format {shown}, and "
            f"this version reads formats up to {FORMAT}; upgrade the testbed"
        )
    return stored_format


@contextmanager
def report_damage(path: Path) -> Iterator[None]:
    """Raises `RunError` if a step fails, which means that the file at `path` is damaged."""
    try:
        yield
    except (LookupError, TypeError, AttributeError, ValueError) as error:
        raise RunError(f"{path}: damaged ({error!r}); restore it or run again") from error


def upgrade_document(document: Document, path: Path) -> Document:
    """Converts the manifest of a run or validation, or the plan of a sweep, in place, and returns
    it. Raises `RunError` if its format is unknown or it is too damaged to convert."""
    stored_format = check_format(document.get("format"), path)
    with report_damage(path):
        for step in STEPS[stored_format - OLDEST :]:
            if "trials" in document:
                step.sweep(document)
            elif "experiment" in document:
                step.run(document)
            else:
                step.validation(document)
    _rename_agents_value(document)
    document["format"] = FORMAT
    return document


def upgrade_table(table: pd.DataFrame, name: str, stored_format: int, path: Path) -> pd.DataFrame:
    """Converts a run's table `name` in place, checks its columns, and returns it."""
    with report_damage(path):
        for step in STEPS[stored_format - OLDEST :]:
            step.table(name, table)
    check_columns(table, name, path)
    return table
