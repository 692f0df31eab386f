"""Writes the command that would decide an open claim, for a stored result."""

from __future__ import annotations

import os
import shlex
import warnings
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from testbed import _spelling
from testbed.analysis.summaries._law_remedies import (
    describe,
    has_size_in_parameters,
    with_all_sizes,
)
from testbed.analysis.summaries._row import Row
from testbed.analysis.verdicts._remedies import Change
from testbed.experiment import _typed_bounds
from testbed.experiment._bound import read_bounds
from testbed.experiment._sources import FOLDER, PLACEHOLDER, file_digest

_OF_SATURATED_RUNS = ("kind", "sources", "rounds", "warmup_rounds")


def write_command(
    run_dir: Path, manifest: Mapping[str, Any], change: Change, rows: Sequence[Row]
) -> str:
    """Returns the remedy for a series of this run directory. It extends the runs if it can."""
    if "arguments" not in manifest or ("nodes" in change.settings and has_size_in_parameters(rows)):
        return describe(change, rows)
    verb = "run" if manifest["evidence"] == "emulated" else "simulate"
    folder, engine = shorten(run_dir.parent.parent), manifest.get("engine", "event")
    results = {} if folder == "results" else {"results": folder}
    steps = manifest["arguments"]
    name = change.experiment or _locate(steps[0]["name"], run_dir, manifest)
    if change.settings and change.settings.keys() <= {"nodes", "repeats"} and engine == "event":
        arguments = {"extend": shorten(run_dir), **change.settings, **results}
        command = shlex.join(["testbed", verb, *_spelling.format_options(arguments)])
        call = f"testbed.{verb}({name!r}, {_spelling.format_keywords(arguments)})"
        return f"{change.action}: {_spelling.either(command, call)}"
    words = ["testbed", verb, name]
    settings = with_all_sizes(change, rows, always=len(steps) > 1) | results
    if steps[0]["variant"] != "default":
        words.append(f"--{steps[0]['variant']}")
    for protocol in _list_typed(steps, "protocols"):
        words += ["--protocol", _locate(protocol, run_dir, manifest)]
    replaced = {*settings, *(_OF_SATURATED_RUNS if change.experiment == "latency" else ())}
    for setting in _list_typed(steps, "settings"):
        if setting.partition("=")[0].removeprefix("run.") not in replaced:
            words += ["--set", _locate(setting, run_dir, manifest)]
    for metric in () if change.experiment else _list_typed(steps, "metrics"):
        words += ["--metric", metric]
    claims = [change.claim] if change.experiment else _list_typed(steps, "expect")
    if change.replaces:
        claims = [
            change.claim if _states(each, change.replaces, manifest) else each for each in claims
        ]
        if change.claim not in claims:  # the open claim is in the file, and would stay open
            return describe(change, rows)
    words += [word for claim in claims for word in ("--expect", claim)]
    if steps[0]["repeats"] and not change.experiment:
        settings.setdefault("repeats", steps[0]["repeats"])
    if engine != "event":
        settings["engine"] = engine
    if change.experiment and PLACEHOLDER in steps[0]["name"]:  # the file's settings would be lost
        return describe(change, rows)
    command = f"{change.action}: {shlex.join([*words, *_spelling.format_options(settings)])}"
    return _spelling.either(command, describe(change, rows))


def _states(text: str, name: str, manifest: Mapping[str, Any]) -> bool:
    """Whether a typed claim is the bound of that name."""
    with warnings.catch_warnings(action="ignore"):  # the command has given them
        return name in map(str, _typed_bounds.parse(text, read_bounds(manifest)))


def _list_typed(steps: Sequence[Mapping[str, Any]], key: str) -> list[str]:
    return [*dict.fromkeys(value for step in steps for value in step.get(key, ()))]


def shorten(path: Path) -> str:
    """Returns a path below the working directory as a relative one."""
    return os.path.relpath(path) if path.is_relative_to(Path.cwd()) else str(path)


def _locate(text: str, run_dir: Path, manifest: Mapping[str, Any]) -> str:
    """Replaces the placeholder in a stored argument by the user's file, or else by its copy."""
    before, found, name = text.partition(f"{PLACEHOLDER}/")
    originals = manifest["originals"]
    original = Path(originals.get(name) or Path(originals.get(".", "."), name))
    if not (found and file_digest(original) == manifest["sources"].get(name, "unknown")):
        return text.replace(PLACEHOLDER, shorten(run_dir / FOLDER))
    return before + os.path.join(".", shorten(original))
