"""Checks that the files of a run directory have the form that their readers expect.

A directory may come from another version, be cut off, edited by hand, or hostile. Each check raises
a `RunError` of one line that names the file and the remedy. So later code need not check again.
"""

from __future__ import annotations

import json
import os
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Any

from testbed.errors import UsageError
from testbed.experiment.faults import kinds as fault_kinds
from testbed.records.tables import ROUTER_TRAFFIC_COLUMNS, TRAFFIC_COLUMNS, get_columns

if TYPE_CHECKING:
    import pandas as pd

NUMBERS = frozenset(
    {"run", "cell", "nodes", "loss_ratio", "round_s", "subnets", "survivors", "boot", "start_ns"}
    | {"stop_ns", "time_ns", "host", "peer", "type", "origin", "sequence", "hop", "parent", "round"}
    | {"bytes", "value", "node", "batch", "level", "packets", "runs", "rounds", "core_packets"}
    | {"part", "quiet_ns", "own_packets", "own_bytes", *TRAFFIC_COLUMNS}
    | {"returned_packets", "returned_bytes", "duration_ns", "gossip", *ROUTER_TRAFFIC_COLUMNS}
)
"""Columns that must hold numbers, in any table."""

TRUTHS = frozenset({"voided"})

THREADS_BYTES = 2**20
"""A smaller table is read and written faster without Arrow's threads."""


NUMBER, WHOLE, TEXT, TABLE = "a number", "a whole number", "a string", "a JSON object"
OPTIONAL, PAIR = "a number or null", "two numbers or null"
EITHER = "a number, two of them, or null"
TRUTH = "true or false"
_FAULT, _PROFILE, _SETTING = "a kind of fault", "link profile rows or null", "a name and a value"
_LIMIT = 2**63
"""The largest number allowed in a manifest. Real ones are far smaller. Numbers like 1e308, or with
400 digits, would overflow later."""

KINDS: dict[str, Callable[[Any], bool]] = {
    NUMBER: lambda value: isinstance(value, int | float) and abs(value) < _LIMIT,
    WHOLE: lambda value: isinstance(value, int) and abs(value) < _LIMIT,
    TEXT: lambda value: isinstance(value, str),
    TABLE: lambda value: isinstance(value, dict),
    OPTIONAL: lambda value: value is None or KINDS[NUMBER](value),
    PAIR: lambda value: value is None or _is_number_pair(value),
    EITHER: lambda value: KINDS[OPTIONAL](value) or _is_number_pair(value),
    TRUTH: lambda value: isinstance(value, bool),
    _FAULT: lambda value: isinstance(value, str) and value in fault_kinds.KINDS,
    _PROFILE: lambda value: value is None or not any(_find_schema_errors(value, [_WEATHER])),
    _SETTING: lambda value: isinstance(value, list) and len(value) == 2,
}


def _is_number_pair(value: Any) -> bool:
    return isinstance(value, list) and len(value) == 2 and all(map(KINDS[OPTIONAL], value))


_WEATHER: dict[str, Any] = {"time_s": NUMBER, "link": TEXT, "fields": [_SETTING]}
_STEP = {"do": TEXT, "nodes": [WHOLE]}
_CELL = {
    "index": WHOLE,
    "protocol": TEXT,
    "options": TABLE,
    "topology": TEXT,
    "parameters": TABLE,
    "nodes": WHOLE,
    "loss_ratio": NUMBER,
    "timing": TEXT,
    "network?": TEXT,
    "overlay?": TEXT,
    "impairment_rule?": WHOLE,
    "left_out?": [TEXT],
    "assumptions?": [TEXT],
    "run": {"kind": TEXT, "messages": WHOLE, "interval_s": NUMBER},
    "faults": [{"kind": _FAULT, "at_s": OPTIONAL, "for_s": OPTIONAL, "profile?": _PROFILE}],
}
_GOSSIP = {
    "id": TEXT,
    "gossip": WHOLE,
    "cell_indices": [WHOLE],
    "changes": [{"time_ns": WHOLE, "text": TEXT}],
}
MANIFEST = {
    "experiment": {"name": TEXT, "cells": [_CELL]},
    "metrics?": [TEXT],
    "data_types?": [WHOLE],
    "drawn_types?": TABLE,
    "script?": {"gossips?": [_GOSSIP]},
    "timelines?": [
        {
            "runs": [WHOLE],
            "steps": [{"at_s": NUMBER, **_STEP}],
            "played?": [{"at_ns": WHOLE, **_STEP}],  # on hosts
        }
    ],
}
"""The fields that readers of a manifest need, each with its type. A list names the type of its
elements. A field with a `?` may be missing."""

VERDICTS = {
    "verdicts": [
        {
            "claim": TEXT,
            "verdict": TEXT,
            "conditions?": TABLE,
            "check?": TRUTH,
            **dict.fromkeys(("part?", "statement?", "source?", "unit?", "evidence?"), TEXT),
            **dict.fromkeys(("plot?", "expected?"), TEXT),
            **dict.fromkeys(("measured?", "low?", "high?", "level?", "p?", "p_refute?"), OPTIONAL),
            "predicted?": EITHER,
            "margin?": PAIR,
            "runs?": WHOLE,
            "voided?": WHOLE,
            "reasons?": [TEXT],
            "notes?": [TEXT],
            "details?": [TABLE],
            "curves?": [
                {
                    **dict.fromkeys(("name", "prediction", "x", "y", "log"), TEXT),
                    "points": [
                        dict.fromkeys(("x", "mean?", "low?", "high?", "predicted?"), NUMBER)
                    ],
                }
            ],
        }
    ]
}
"""The same for verdicts.json."""


class RunError(UsageError):
    """A run directory that cannot be read; the message names the file and the remedy."""


def read_document(path: Path) -> dict[str, Any]:
    """Reads the JSON object in a file. Raises `RunError` if it is missing or damaged."""
    try:
        data = path.read_bytes()
        content = json.loads(data)
        # A recorded path may have bytes that are not UTF-8, which no page or table could show.
        # They are stored as surrogates, whose escapes range from \ud800 to \udfff.
        if b"\\ud" in data.lower() or not data.isascii():
            text = json.dumps(content, ensure_ascii=False)
            content = json.loads(text.encode(errors="surrogateescape").decode(errors="replace"))
    except FileNotFoundError:
        raise RunError(f"{path}: missing; name another run, or run it again") from None
    except OSError as error:
        raise RunError(f"{path}: {error.strerror}; specify a readable run") from error
    except (ValueError, RecursionError) as error:
        raise RunError(f"{path}: not JSON ({error}); restore it or run again") from error
    if not isinstance(content, dict):
        raise RunError(f"{path}: not a JSON object; restore it or run again")
    return content


def read_parquet(path: Path) -> pd.DataFrame:
    """Reads a Parquet file. Raises `RunError` if it is missing or damaged."""
    import pyarrow as pa  # imported here, because folders are checked before it is loaded
    import pyarrow.parquet as pq

    try:
        # pandas.read_parquet would load Arrow's datasets, and take twice as long for a small table.
        # With a Python file object, Arrow's threads may need the GIL while Python exits, and abort.
        with pa.OSFile(os.fsencode(path)) as file:
            threads = path.stat().st_size > THREADS_BYTES
            read = pq.ParquetFile(file).read(use_threads=threads)
            frame: pd.DataFrame = read.to_pandas(use_threads=threads)
    except FileNotFoundError:
        raise RunError(f"{path}: missing; name another run, or run it again") from None
    except PermissionError as error:
        raise RunError(f"{path}: Permission denied; specify a readable run") from error
    except Exception as error:  # for a damaged file, Arrow and pandas may raise any exception
        reason = f"{type(error).__name__}: {error}".splitlines()[0]
        raise RunError(f"{path}: not a complete Parquet file ({reason}); run again") from error
    return frame


def check_columns(found: pd.DataFrame, name: str, path: Path) -> None:
    """Checks the columns of a table that was read from a file."""
    from pandas.api.types import is_bool_dtype, is_numeric_dtype

    types = dict(zip(found.columns, found.dtypes, strict=True))
    for column in get_columns(name):
        if column not in types:
            raise RunError(f"{path}: has no column {column}; run again, or restore it")
        kinds: dict[str, tuple[Callable[[Any], bool], frozenset[str]]] = {
            "numbers": (is_numeric_dtype, NUMBERS),
            "booleans": (is_bool_dtype, TRUTHS),
        }
        for word, (holds, columns) in kinds.items():
            if column in columns and len(found) and not holds(types[column]):
                raise RunError(
                    f"{path}: column {column} has values that are not {word}; run again, "
                    "or restore it"
                )


def check_loads(found: pd.DataFrame, batches: pd.DataFrame, path: Path) -> None:
    """Checks that the table `routers` or `links` holds complete measurements, each of which belongs
    to a row of `batches`."""
    import numpy as np

    if found.empty:
        return
    known, batch = batches["batch"].to_numpy(float), found["batch"].to_numpy(float)
    rows = np.searchsorted(known, batch) + found["part"].to_numpy(float)
    if (np.diff(rows, prepend=0, append=len(known) - 1) >= 0).all():
        ends, sizes = np.unique(rows.astype(int), return_counts=True)
        cells = batches["cell"].to_numpy()[ends]
        alike = len({*zip(cells, sizes, strict=True)}) == len({*cells})
        paired = "link" not in found or not (sizes % 2).any()
        if alike and paired and (known[rows.astype(int)] == batch).all():
            return
    raise RunError(f"{path}: its rows do not match batches.parquet; run again, or restore both")


def check_manifest(found: Mapping[str, Any], path: Path) -> None:
    """Checks the manifest of a run on hosts or of a simulated one."""
    experiment = found.get("experiment")
    if not isinstance(experiment, dict) or not isinstance(experiment.get("name"), str):
        raise RunError(f"{path}: names no experiment; restore it or run again")
    for misfit in _find_schema_errors(found, MANIFEST):
        raise RunError(f"{path}: {misfit}; restore it or run again")


def _find_schema_errors(value: Any, shape: Any, where: str = "") -> Iterator[str]:
    """Yields a message for each part of a JSON value that does not fit the schema `shape`."""
    if isinstance(shape, str):
        if not KINDS[shape](value):
            yield f"{where} is {repr(value)[:20]}, not {shape}"
    elif not isinstance(value, type(shape)):
        kind = "a JSON list" if isinstance(shape, list) else TABLE
        yield f"{where} is {repr(value)[:20]}, not {kind}"
    elif isinstance(shape, list):
        for place, each in enumerate(value):
            yield from _find_schema_errors(each, shape[0], f"{where}[{place}]")
    else:
        for key, inner in shape.items():
            name = key.rstrip("?")
            path = f"{where}.{name}".lstrip(".")
            if name in value:
                yield from _find_schema_errors(value[name], inner, path)
            elif name == key:
                yield f"{path} is missing"


def check_verdicts(found: Mapping[str, Any], path: Path) -> None:
    """Checks the verdicts of a run or a validation."""
    for misfit in _find_schema_errors(found, VERDICTS):
        raise RunError(f"{path}: {misfit}; restore it or run again")


def check_health(found: Mapping[str, Any], path: Path) -> None:
    """Checks the file health.json."""
    lists = [found.get("reasons"), found.get("unexplained")]
    texts = all(
        isinstance(each, list) and all(isinstance(text, str) for text in each) for each in lists
    )
    if not isinstance(found.get("ok"), bool) or not texts:
        raise RunError(f"{path}: does not say whether the run is healthy; restore it or run again")
