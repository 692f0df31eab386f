"""Words what would decide an open claim on growth, if possible as a command that does it."""

from __future__ import annotations

import os
import shlex
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, NamedTuple

from testbed import _spelling
from testbed.analysis.summaries._row import Row
from testbed.experiment._sources import FOLDER, PLACEHOLDER


class Change(NamedTuple):
    """Settings or another experiment. `nodes` are further sizes."""

    action: str
    settings: Mapping[str, Any]
    experiment: str = ""
    claim: str = ""
    """The only claim that the other experiment is to judge."""


def describe(change: Change, rows: Sequence[Row]) -> str:
    """Returns the remedy for a series whose command is not known, as in a sweep or a script."""
    sizes = change.settings.get("nodes")
    if sizes and (rows[0].get("live") or _has_size_in_parameters(rows)):
        return f"{change.action}: also run with {_spelling.join_words(map(str, sizes))} hosts"
    if change.experiment:
        other = "measure_load" if rows[0].get("live") else f"the experiment {change.experiment}"
        return f"{change.action}: use {other}"
    settings = _with_all_sizes(change, rows)
    words = _spelling.either(shlex.join(_format_options(settings)), _format_keywords(settings))
    return f"{change.action}: run it again with {words}"


def write_command(
    run_dir: Path, manifest: Mapping[str, Any], change: Change, rows: Sequence[Row]
) -> str:
    """Returns the remedy for a series of this run directory. It extends the runs if it can."""
    if "arguments" not in manifest or (
        "nodes" in change.settings and _has_size_in_parameters(rows)
    ):
        return describe(change, rows)
    verb = "run" if manifest["evidence"] == "emulated" else "simulate"
    folder, engine = shorten(run_dir.parent.parent), manifest.get("engine", "event")
    results = {} if folder == "results" else {"results": folder}
    steps = manifest["arguments"]
    name = change.experiment or _locate(steps[0]["name"], run_dir, manifest)
    if change.settings.keys() & {"nodes", "repeats"} and engine == "event":
        arguments = {"extend": shorten(run_dir), **change.settings, **results}
        command = shlex.join(["testbed", verb, *_format_options(arguments)])
        call = f"testbed.{verb}({name!r}, {_format_keywords(arguments)})"
        return f"{change.action}: {_spelling.either(command, call)}"
    words = ["testbed", verb, name]
    if steps[0]["variant"] != "default":
        words.append(f"--{steps[0]['variant']}")
    for option, key in (("--protocol", "protocols"), ("--set", "settings"), ("--expect", "expect")):
        values = dict.fromkeys(value for step in steps for value in step.get(key, ()))
        for value in [change.claim] if change.claim and key == "expect" else values:
            words += [option, _locate(value, run_dir, manifest)]
    settings = _with_all_sizes(change, rows, always=len(steps) > 1) | results
    if steps[0]["repeats"] and not change.experiment:
        settings.setdefault("repeats", steps[0]["repeats"])
    if engine != "event":
        settings["engine"] = engine
    if change.experiment and PLACEHOLDER in steps[0]["name"]:  # the file's settings would be lost
        return describe(change, rows)
    command = f"{change.action}: {shlex.join([*words, *_format_options(settings)])}"
    return _spelling.either(command, describe(change, rows))


def shorten(path: Path) -> str:
    """Returns a path below the working directory as a relative one."""
    return os.path.relpath(path) if path.is_relative_to(Path.cwd()) else str(path)


def _locate(text: str, run_dir: Path, manifest: Mapping[str, Any]) -> str:
    """Replaces the placeholder in a stored argument by the user's file, or else by its copy."""
    before, found, name = text.partition(f"{PLACEHOLDER}/")
    if not found or name not in manifest["originals"]:
        return text.replace(PLACEHOLDER, shorten(run_dir / FOLDER))
    return before + os.path.join(".", shorten(Path(manifest["originals"][name])))


def _has_size_in_parameters(rows: Sequence[Row]) -> bool:
    return any(rows[0][key] != rows[-1][key] for key in ("parameters", "topology"))


def _with_all_sizes(change: Change, rows: Sequence[Row], *, always: bool = False) -> dict[str, Any]:
    settings = {**change.settings}
    if always or "nodes" in settings:
        settings["nodes"] = sorted([*(row["nodes"] for row in rows), *settings.get("nodes", ())])
    return settings


def _format_options(arguments: Mapping[str, Any]) -> list[str]:
    words = []
    for key, value in arguments.items():
        text = ",".join(map(str, value)) if isinstance(value, list) else str(value)
        is_option = key in ("extend", "repeats", "results", "engine")
        words += [f"--{key}", text] if is_option else ["--set", f"{key}={text}"]
    return words


def _format_keywords(arguments: Mapping[str, Any]) -> str:
    return ", ".join(f"{key}={value!r}" for key, value in arguments.items())
