"""Where a stored result came from: its cells, seed and command, and the testbed's version."""

import json
import platform
import shlex
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any

from testbed import spelling
from testbed.experiment.sources import FOLDER
from testbed.install.commit import UNKNOWN
from testbed.records import provenance, run_directory, upgrade
from testbed.records.checkpoints import LINES
from testbed.records.repeat_command import format_repeat_command

COMMANDS = ("run", "simulate", "validate", "sweep")
"""The commands that make results."""
_COMMIT_CHARS = 12
"""This many characters identify a commit in any clone."""


def read_manifest(folder: Path) -> Mapping[str, Any]:
    """Returns the manifest of a run or validation, the plan of a sweep or an unfinished run, or an
    empty mapping if the folder has none of these."""
    for name in (run_directory.MANIFEST, run_directory.SWEEP):
        if (folder / name).is_file():
            return run_directory.read_manifest(folder, name)
    # An unfinished run has its plan in the first line of its checkpoints.
    with suppress(OSError, ValueError), (folder / LINES).open("rb") as file:
        return upgrade.upgrade_document(dict(json.loads(file.readline())), folder / LINES)
    return {}


def find_command(manifest: Mapping[str, Any]) -> str:
    """Returns the command that repeats a result, with its seed; "" if no known command made it."""
    if command := format_repeat_command(manifest):
        return command
    try:
        words = shlex.split(str(manifest.get("command", "")))
    except ValueError:
        return ""
    if len(words) < 2 or words[1] not in COMMANDS:
        return ""
    if not spelling.read_option_values(manifest["command"], "seed"):
        words += spelling.format_options({"seed": manifest.get("seed")})
    return shlex.join(words)


def describe_version_change(manifest: Mapping[str, Any]) -> str:
    """Returns what has changed since a result was stored, if new runs may differ from its own for
    that reason; otherwise ""."""
    now = {"testbed_code": provenance.code_hash(), "python": platform.python_version()}
    if manifest["evidence"] == "emulated":
        now["kernel"] = platform.release()
    for key, value in now.items():
        if manifest.get(key) != value:
            what = "the testbed's code" if key == "testbed_code" else f"the version of {key}"
            return f"{what} has changed from {manifest.get(key)} to {value}"
    return ""


def can_extend(manifest: Mapping[str, Any]) -> bool:
    """Returns whether `--extend` accepts a result, so that a message may suggest it."""
    if "arguments" not in manifest or manifest.get("stale_data"):
        return False
    return manifest.get("engine", "") in ("", "event") and not describe_version_change(manifest)


def describe_origin(manifest: Mapping[str, Any]) -> list[str]:
    """Returns the lines that `--details` prints on a result's seed, command and version."""
    if not manifest:
        return []
    command = manifest["command"] if "script" in manifest else find_command(manifest)
    command = command or "none, because a Python program made this result"
    lines = [f"seed:    {manifest.get('seed', 'not recorded')}", f"command: {command}"]
    if manifest.get("repeat") and f"./{FOLDER}" in command:
        lines.append("         (run it in the result's folder, which contains these files)")
    return [*lines, f"version: {_describe_version(manifest)}"]


def _describe_version(manifest: Mapping[str, Any]) -> str:
    parts = [manifest["version"]] if manifest["version"] else []
    commit = manifest.get("commit") or UNKNOWN
    if commit != UNKNOWN:
        changes = " with local changes" if manifest.get("modified") else ""
        parts.append(f"commit {commit[:_COMMIT_CHARS]}{changes}")
    return ", ".join(parts) or "not recorded"
