"""Lists the runs, sweeps and validations of a results folder. It reads no tables."""

import json
import os
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from testbed import spelling
from testbed.errors import TestbedError, UsageError
from testbed.records import run_directory, schema_checks, unfinished
from testbed.records.atomic_files import PARTIAL
from testbed.records.checkpoints import LINES

_GRID = ("protocol", "topology", "nodes", "loss_ratio", "timing")
_GROUPS = {"parameters": "topology.", "options": "", "run": ""}
"""The tables of a cell, each with the prefix that its keys have in `--set`."""
_TOO_LONG = ("faults", "network")
"""Settings that are listed without their values."""
_MOST_VALUES = 4
"""If a setting has more values than this, only the first and the last are shown."""


@dataclass(frozen=True)
class StoredResult:
    """One row in the list of stored results. docs/reference/json.md describes the fields."""

    name: str
    date: str
    size_bytes: int
    evidence: str = ""
    varied: Mapping[str, list[Any]] = field(default_factory=dict)
    state: str = "complete"
    given_name: str = ""
    protocols: Sequence[str] = ()
    sizes: Sequence[int] = ()

    def describe_settings(self) -> str:
        """Returns the protocols, the sizes and the varied settings as one line."""
        settings = {"nodes": self.sizes, **self.varied} if self.sizes else self.varied
        texts = (_format_setting(key, x) for key, x in settings.items() if key != "protocol")
        return "  ".join([",".join(self.protocols), *texts]).strip()


def _format_setting(name: str, values: Sequence[Any]) -> str:
    if len(values) > _MOST_VALUES:
        return f"{name}={values[0]},...,{values[-1]} ({len(values)})"
    return f"{name}={','.join(map(str, values))}" if values else name


def list_stored_results(results: Path) -> list[StoredResult]:
    """Returns the runs, sweeps and validations in a results folder, oldest first. A damaged one is
    listed as unreadable."""
    found = []
    for path in find_result_folders(results):
        with suppress(FileNotFoundError):  # a run that ends meanwhile removes its folder
            found.append(replace(describe_result(path), size_bytes=_measure_size_bytes(path)))
    return sorted(found, key=lambda each: (each.date, each.name))


def find_result_folders(results: Path) -> list[Path]:
    """Returns the folders of all runs, sweeps and validations. Unreadable subfolders, such as
    `lost+found`, are skipped. Raises `UsageError` if `results` itself is unreadable."""
    try:
        folders = [*results.iterdir()]
    except FileNotFoundError:
        return []
    except OSError as error:
        raise UsageError(
            f"results folder {results}: {error.strerror}; choose another one with "
            f"{spelling.spell_results_option()}"
        ) from error
    return [path for folder in folders for path in folder.glob("*") if _is_result(path)]


def _is_result(path: Path) -> bool:
    if path.name.startswith(PARTIAL) or (path.name == run_directory.LATEST and path.is_symlink()):
        return False
    files = (run_directory.MANIFEST, run_directory.SWEEP, LINES)
    return any(os.path.isfile(path / name) for name in files)


def describe_result(path: Path) -> StoredResult:
    """Returns the row of a result, without its size on disk, which is slow to measure."""
    date = _find_date(path).isoformat(timespec="seconds")
    result = StoredResult(f"{path.parent.name}/{path.name}", date, 0)
    try:
        if run_directory.is_complete_run(path):
            manifest = schema_checks.read_document(path / run_directory.MANIFEST)
            if "experiment" in manifest:
                return _add_run_details(result, manifest)
            return _add_validation_details(result, manifest, path.parents[1])
        if unfinished.is_unfinished(path):
            with (path / LINES).open("rb") as lines:
                return replace(
                    _add_run_details(result, json.loads(lines.readline())), state="unfinished"
                )
        return _add_sweep_details(result, path)
    except TestbedError, OSError, ValueError, LookupError, TypeError, AttributeError:
        return replace(result, state="unreadable")


def _add_run_details(result: StoredResult, manifest: Mapping[str, Any]) -> StoredResult:
    cells = manifest["experiment"]["cells"]
    return replace(
        result,
        evidence=str(manifest["evidence"]),
        varied=_find_varied_settings([*map(_flatten_settings, cells)]),
        given_name=str(manifest.get("name", "")),
        protocols=_list_distinct([*result.protocols, *(str(cell["protocol"]) for cell in cells)]),
        sizes=sorted({*result.sizes, *(cell["nodes"] for cell in cells)}),
    )


def _add_validation_details(
    result: StoredResult, manifest: Mapping[str, Any], results: Path
) -> StoredResult:
    evidence = set() if manifest["runs"] else {"simulated"}  # models need no runs
    for run in manifest["runs"]:
        with suppress(TestbedError):  # the run was deleted
            file = run_directory.relocated_run(run, results) / run_directory.MANIFEST
            evidence.add(schema_checks.read_document(file)["evidence"])
    claims = {"claims": [*manifest["claims"]]}
    return replace(result, evidence=" and ".join(sorted(evidence)), varied=claims)


def _add_sweep_details(result: StoredResult, path: Path) -> StoredResult:
    plan = schema_checks.read_document(path / run_directory.SWEEP)
    points = [trial["point"] for trial in sorted(plan["trials"], key=lambda each: each["index"])]
    varied = {key: _list_distinct(point[key] for point in points) for key in points[0]}
    finished = run_directory.complete_runs(path)
    for manifest in reversed(finished):  # each trial has a grid of its own
        result = _add_run_details(result, schema_checks.read_document(manifest))
    state = "complete" if len(finished) >= len(points) else "unfinished"
    return replace(
        result,
        evidence=str(plan["evidence"]),
        varied={**result.varied, **varied},
        state=state,
        given_name=str(plan.get("name", "")),
    )


def _flatten_settings(cell: Mapping[str, Any]) -> dict[str, Any]:
    settings = {key: cell[key] for key in _GRID}
    for group, prefix in _GROUPS.items():
        settings |= {prefix + key: value for key, value in cell[group].items()}
    settings |= {"label": cell["label"]} if "label" in cell else {}
    for key, value in cell["parameters"].items():
        if (key, value) in cell["run"].items():  # a saved script repeats these as parameters
            del settings[_GROUPS["parameters"] + key]
    return settings | {key: cell.get(key) for key in _TOO_LONG}


def _find_varied_settings(cells: Sequence[Mapping[str, Any]]) -> dict[str, list[Any]]:
    """Returns the values of each setting that differs between cells. Settings that follow from
    earlier ones, such as the defaults of each protocol, are left out."""
    varied = {}
    points: list[tuple[str, ...]] = [()] * len(cells)
    keys = dict.fromkeys(key for cell in cells for key in cell)
    for key in sorted(keys, key=_TOO_LONG.__contains__):
        values = _list_distinct(cell[key] for cell in cells if key in cell)
        if len(values) > 1:
            finer = [(*at, repr(cell.get(key))) for at, cell in zip(points, cells, strict=True)]
            if key in _GRID or len({*finer}) > len({*points}):
                varied[key], points = [] if key in _TOO_LONG else values, finer
    return varied


def _list_distinct(values: Iterable[Any]) -> list[Any]:
    return [*{repr(value): value for value in values}.values()]


def _find_date(path: Path) -> datetime:
    """Returns the date of a result. The time in its name is preferred, because a copied folder has
    a new modification time."""
    with suppress(ValueError):
        stamp = path.name.removeprefix(unfinished.PREFIX).partition("-")[0]
        return datetime.strptime(stamp, "%Y%m%dT%H%M%S.%fZ").replace(tzinfo=UTC)
    if trials := run_directory.complete_runs(path):
        return _find_date(trials[0].parent)
    return datetime.fromtimestamp(path.stat().st_mtime, UTC)


def _measure_size_bytes(path: Path) -> int:
    """Returns the disk space that a folder takes, as `du` counts it."""
    blocks = 0
    for entry in (path, *path.rglob("*")):
        with suppress(OSError):
            blocks += entry.lstat().st_blocks
    return blocks * 512
