"""Adds a stored run directory to the new one that extends it.

The stored runs, batches and networks keep their numbers, and the new ones follow them. The stored
directory is only read.
"""

import shutil
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import pandas as pd

from testbed.experiment import sources
from testbed.records import atomic_files, planned_runs, run_directory, schema_checks
from testbed.records.fidelity import health
from testbed.records.run_directory import RunDirectory
from testbed.records.tables import COLUMNS

Document = dict[str, Any]

_EARLIER = "logs/earlier"
"""The folder for the stored run's logs and captures, whose names may occur again."""
_MAPPINGS = ("message_types", "drawn_types", "programs", "memory", "variables")
_LISTS = ("data_types", "failure_detectors", "environments")
"""The entries of a manifest to which a new protocol adds."""


def merge_stored_run(
    directory: RunDirectory, manifest: Mapping[str, Any], state: Mapping[str, Any]
) -> tuple[Document, Document]:
    """Rewrites the tables in `directory` with the stored rows before them. Returns the manifest and
    the health of all runs."""
    extends = manifest["extends"]
    stored_dir = Path(extends["run"])
    stored, indices = run_directory.load(stored_dir), dict(extends["indices"])
    offsets = {
        "run": int(stored.runs["run"].max()),
        "batch": int(stored.batches["batch"].max()) + 1 if len(stored.batches) else 0,
        "boot": max(network["boot"] for network in stored.manifest["boots"]) + 1,
    }
    for name in COLUMNS:
        old = getattr(stored, name)
        old = old.assign(cell=old["cell"].map(indices)) if "cell" in old else old
        new = schema_checks.read_parquet(directory.partial / f"{name}.parquet")
        table = _concatenate_tables(old, _renumber_rows(new, offsets))
        directory.write_table(name, table)
        if name == "runs":
            state = _merge_health(table, stored.health, state)
    _copy_files(stored_dir, stored.manifest, directory.partial)
    return _merge_manifests(stored.manifest, manifest, offsets, indices), dict(state)


def describe_looks(manifest: Mapping[str, Any]) -> list[str]:
    """Returns a warning that an extended result has a higher error rate; none for other results. By
    Bonferroni's inequality, k analyses of growing data err at most k times as often as one."""
    if "extends" not in manifest:
        return []
    looks = len(manifest["arguments"])
    return [
        f"These runs were collected in {looks} steps. If you added runs because of an earlier "
        f"result, a verdict's error rate can be up to {min(5 * looks, 100)}% instead of 5%. For a "
        "result that you will publish, choose the number of runs in advance and use a new seed."
    ]


def _renumber_rows(table: pd.DataFrame, offsets: Mapping[str, int]) -> pd.DataFrame:
    shifted = {name: table[name] + offsets[name] for name in ("batch", "boot") if name in table}
    # An idle batch and a driver's own events belong to no run, and keep their 0.
    for name in {"run", "first_run"} & {*table}:
        shifted[name] = table[name].mask(table[name] > 0, table[name] + offsets["run"])
    return table.assign(**shifted)


def _concatenate_tables(old: pd.DataFrame, new: pd.DataFrame) -> pd.DataFrame:
    if old.empty or new.empty:  # an empty table has no types
        return new if old.empty else old
    table = pd.concat([old, new], ignore_index=True)
    return table.astype(dict.fromkeys(old.select_dtypes("category"), "category"))


def _merge_health(runs: pd.DataFrame, old: Mapping[str, Any], new: Mapping[str, Any]) -> Document:
    computed = {"ok", "reasons", "unexplained", "runs", "voided", *health.LATENESS_CHECKS}
    notes = {
        name: old[name] + new[name] if name in old and name in new else value
        for name, value in {**old, **new}.items()
        if name not in computed
    }
    return health.summarize(runs, [*old["unexplained"], *new["unexplained"]], notes)


def _merge_manifests(
    old: Mapping[str, Any],
    new: Mapping[str, Any],
    offsets: Mapping[str, int],
    indices: Mapping[int, int],
) -> Document:
    extends = new["extends"]
    networks = [{**network, "boot": network["boot"] + offsets["boot"]} for network in new["boots"]]
    timelines = [{**each, "cell": indices[each["cell"]]} for each in old["timelines"]]
    timelines += [
        {**each, "runs": [run + offsets["run"] for run in each["runs"]]}
        for each in new["timelines"]
    ]
    checked = {cell["index"]: cell["checked"] for cell in new["experiment"]["cells"]}
    cells = [
        {**cell, "checked": checked.get(cell["index"], cell["checked"])}
        for cell in extends["cells"]
    ]
    # The user has now chosen the number of runs of an extended cell, so all of them count.
    plans = [{**each, "cell": indices[each["cell"]]} for each in old.get(planned_runs.KEY, ())]
    return {
        **old,
        planned_runs.KEY: [each for each in plans if each["cell"] not in checked],
        **{name: new[name] for name in ("arguments", "repeat", "machine", "tools", "sysctls")},
        **{key: new[key] | old[key] for key in _MAPPINGS},
        **{key: sorted({*old[key], *new[key]}) for key in _LISTS},
        "metrics": new["metrics"],
        "experiment": {**new["experiment"], "cells": cells},
        **_merge_file_entries(old, new),
        "extends": {name: extends[name] for name in extends.keys() - {"cells", "indices"}},
        "boots": [*old["boots"], *networks],
        "timelines": timelines,
    }


def _merge_file_entries(old: Mapping[str, Any], new: Mapping[str, Any]) -> Document:
    """Merges the entries of two manifests on the user's files. A file that has a stored copy is not
    needed at the path where the extension has found it."""
    copied = {(Path(n).name, old["sources"][n]) for n in old["sources"].keys() - old["not_copied"]}
    needless = {n for n in new["not_copied"] if (Path(n).name, new["sources"][n]) in copied}
    return {
        **{
            key: {name: each for name, each in new[key].items() if name not in needless} | old[key]
            for key in ("sources", "opened", "not_copied", "originals", "listed", "rewritten")
        },
        **{key: sorted({*old[key], *new[key]}) for key in ("written", "stale_data")},
    }


def _copy_files(stored_dir: Path, stored: Mapping[str, Any], folder: Path) -> None:
    """Copies the stored run's sources, logs and packet captures into `folder`. Sources that its
    manifest lists as not copied, such as private files, are left out."""
    with atomic_files.catch_write_errors(folder):
        for name in stored["sources"].keys() - stored["not_copied"].keys():
            copy = Path(sources.FOLDER, name)
            if (stored_dir / copy).is_file() and not (folder / copy).exists():
                (folder / copy).parent.mkdir(parents=True, exist_ok=True)
                shutil.copy(stored_dir / copy, folder / copy)
        if (stored_dir / "logs").is_dir():
            shutil.copytree(stored_dir / "logs", folder / _EARLIER, dirs_exist_ok=True)
        for capture in stored_dir.glob("*.pcap"):
            (folder / _EARLIER).mkdir(parents=True, exist_ok=True)
            shutil.copy(capture, folder / _EARLIER)
