"""Caches a run's summary and predictions, so that `plot` and `report` need not compute them again.

The file is only a cache. It is ignored if it is damaged, or if the tables or any of the testbed's
code have changed since, and it may be deleted. It is JSON, because run directories are passed on.
"""

import json
import os
import zlib
from collections.abc import Iterable
from contextlib import suppress
from functools import cache
from pathlib import Path
from typing import Any

import numpy as np

from testbed.records import atomic_files, computed, run_directory
from testbed.records.tables import RunTables

FILE = ".analysis-cache.json"
_MAX_RUNS = 20_000
"""With more runs, reading the metrics as text would take as long as computing them."""
_TUPLE = "(tuple)"
"""The key that marks a tuple, which JSON would turn into a list."""


def save_cache(run_dir: Path, tables: RunTables) -> None:
    """Writes the summary and predictions computed so far into the run's cache file. A full disk is
    no error here."""
    # A link in someone else's result must not make a mere reading overwrite a file.
    if len(tables.runs) > _MAX_RUNS or os.path.islink(run_dir / FILE):
        return
    with suppress(OSError, TypeError, atomic_files.ResultsError):
        # The checksum would vouch for new code, although the old code has computed the results.
        if any(path.stat().st_ctime_ns > computed.LOADED_NS for path in _list_code()):
            return
        content = {
            "results": _encode_for_json(computed.results.get(tables, {})),
            "predictions": computed.predictions,
        }
        text = json.dumps(content, separators=(",", ":"))
        atomic_files.write_atomically(run_dir / FILE, f"{_compute_checksum(run_dir, text)}\n{text}")


def load_tables(run_dir: Path) -> RunTables:
    """Returns the tables, with the summary and the predictions that `save_cache` wrote, if these
    are still valid."""
    tables = run_directory.load(run_dir)
    with suppress(OSError, ValueError):
        checksum, _, text = (run_dir / FILE).read_text("utf-8").partition("\n")
        if checksum == _compute_checksum(run_dir, text):
            content = json.loads(text, object_hook=_restore_tuple)
            computed.results[tables] = content["results"] | computed.results.get(tables, {})
            computed.predictions.update(content["predictions"])
    return tables


def _encode_for_json(value: Any) -> Any:
    """Returns a value in a form for JSON: arrays become lists, and tuples are tagged. Raises
    `TypeError` for a key that is not a string."""
    if isinstance(value, np.ndarray):
        return value.tolist()
    if isinstance(value, tuple):
        return {_TUPLE: [*map(_encode_for_json, value)]}
    if isinstance(value, list):
        return [*map(_encode_for_json, value)]
    if isinstance(value, dict):
        if not all(isinstance(key, str) for key in value):
            raise TypeError(f"keys must be text: {[*value]}")
        return {key: _encode_for_json(each) for key, each in value.items()}
    return value


def _restore_tuple(fields: dict[str, Any]) -> Any:
    return tuple(fields[_TUPLE]) if _TUPLE in fields else fields


def _compute_checksum(run_dir: Path, text: str) -> str:
    """Returns a checksum of the testbed's code, the run's files and the cache's own text."""
    records = [run_dir / "manifest.json", run_dir / "health.json", *run_dir.glob("*.parquet")]
    return f"{_compute_code_crc():x} {_compute_crc(records):x} {zlib.crc32(text.encode()):x}"


@cache
def _compute_code_crc() -> int:
    return _compute_crc(_list_code())


def _list_code() -> list[Path]:
    """Returns the testbed's Python files, which include a user's own metrics."""
    root = Path(__file__).parents[2]
    packages = ("agents", "testbed", "topologies")
    return [path for package in packages for path in (root / package).rglob("*.py")]


def _compute_crc(paths: Iterable[Path]) -> int:
    crc = 0
    for path in sorted(paths, key=str):
        with path.open("rb") as file:
            while block := file.read(1 << 20):
                crc = zlib.crc32(block, crc)
    return crc
