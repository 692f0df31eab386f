"""Chooses whether a command reads the user's files, or their copies in a stored result.

A run directory keeps such copies in its folder `sources`. In stored arguments, a placeholder stands
for the path of that folder, so that a result can be moved.

A *repeat* is a command with the same arguments and seed as a stored result. An *extension*
(`--extend`) adds runs to a stored result. `stored.locate` replaces the placeholder with the chosen
folder.
"""

import json
import os
import re
from itertools import chain
from pathlib import Path
from typing import NamedTuple

from testbed.errors import UsageError
from testbed.experiment.sources import FOLDER, PLACEHOLDER
from testbed.runner.stored.repetition import Arguments
from testbed.runner.stored.stored_result import StoredResult, map_path_arguments, open_stored_result

_COPY = re.compile(rf"""([^"'=:,\[]*)/{FOLDER}/""")
"""The path of a copy within an argument. The capture group is the run directory."""


class Inputs(NamedTuple):
    """Where a command finds the user's files."""

    arguments: Arguments
    """The command's arguments, with the paths of the chosen originals or copies."""
    working_directory: str
    """The folder in which the user's code must run; "" for the current one."""
    repeated: StoredResult | None
    """The result that the command repeats, if it is a repeat."""
    uses_only_copies: bool
    """Whether all files in the arguments are stored copies, so the working directory may change."""


def choose_inputs(
    arguments: Arguments, seed: int | None, results: Path, *, is_extension: bool
) -> Inputs:
    """Chooses between the user's files and a stored result's copies, for `run` or `simulate`.

    Most commands have nothing to do with a stored result, and keep their arguments. A repeat uses
    files whose checksums match those of its result. Any other command that names copies uses them
    without that check.
    """
    stored, portable_arguments = find_copies(arguments, seed, results)
    uses_only_copies = not names_other_files(portable_arguments)
    if stored is None:
        return Inputs(arguments, "", None, uses_only_copies)
    if not is_extension and is_repeat(stored, portable_arguments, seed):
        stored.choose_files(results)
        return Inputs(
            stored.locate(portable_arguments), stored.working_directory, stored, uses_only_copies
        )
    stored.use_copies(results)
    if not is_extension and names_copies(portable_arguments):
        stored.warn_of_incomplete_folder()
    folder = stored.working_directory if uses_only_copies else ""
    return Inputs(stored.locate(portable_arguments), folder, None, uses_only_copies)


def choose_series_inputs(arguments: Arguments, results: Path) -> tuple[Arguments, Path, str]:
    """Checks and locates the stored copies of user files that a sweep or a validation names.
    Returns its arguments, results folder and working directory ("" for the current one)."""
    stored, portable_arguments = find_copies(arguments, None, results)
    if not (stored and names_copies(portable_arguments)):
        return arguments, results, ""
    stored.check_files()
    if names_other_files(portable_arguments):
        return arguments, results, ""
    stored.use_copies(results)
    stored.warn_of_incomplete_folder()
    folder = stored.working_directory
    return stored.locate(portable_arguments), results.absolute() if folder else results, folder


def find_copies(
    arguments: Arguments, seed: int | None, results: Path
) -> tuple[StoredResult | None, Arguments]:
    """Returns the stored result whose files a command names, or in whose folder it runs (None if
    there is none), and the arguments with a placeholder for that result's `sources`.

    If `./sources` is missing, the result is looked for in subfolders and in `results`.
    """
    paths = [match[1] for word in list_path_arguments(arguments) for match in _COPY.finditer(word)]
    for path in (*paths, "."):
        portable_arguments = map_path_arguments(lambda w: _insert_placeholder(w, path), arguments)  # noqa: B023
        if stored := open_stored_result(Path(path).expanduser()):
            return stored, portable_arguments
    if "." not in paths or seed is None or os.path.isdir(FOLDER):
        return None, arguments
    nearby = (*Path().glob(f"*/{FOLDER}"), *results.glob(f"*/[0-9]*-{seed}/{FOLDER}"))
    found = filter(None, (open_stored_result(copies.parent) for copies in sorted(nearby)))
    matches = [each for each in found if is_repeat(each, portable_arguments, seed)]
    if len({json.dumps(each.manifest["sources"], sort_keys=True) for each in matches}) != 1:
        raise UsageError(f"./{FOLDER}: no such folder; run this command inside its run directory")
    return matches[0], portable_arguments


def is_repeat(stored: StoredResult, arguments: Arguments, seed: int | None) -> bool:
    """Returns whether a command has the same arguments and seed as the stored result's first
    command, apart from metrics and claims. Paths of stored copies must already be placeholders."""
    first = stored.manifest.get("arguments", [{}])[0]
    same_path_arguments = list_path_arguments(first) == list_path_arguments(arguments)
    same_options = all(first.get(key) == arguments.get(key) for key in ("variant", "repeats"))
    return same_path_arguments and same_options and stored.manifest.get("seed") == seed


def names_copies(arguments: Arguments) -> bool:
    """Returns whether any argument has the placeholder for a stored result's `sources`."""
    return any(PLACEHOLDER in word for word in list_path_arguments(arguments))


def names_other_files(arguments: Arguments) -> bool:
    """Returns whether arguments name a file that is not a stored copy. Its path may be relative, so
    the working directory must not change."""
    parts = (
        part
        for word in list_path_arguments(arguments)
        for part in re.split(r"""["'=:,\[\]]""", word)
    )
    return any(os.path.isfile(os.path.expanduser(part.strip())) for part in parts)


def list_path_arguments(arguments: Arguments) -> list[str]:
    """Returns the arguments that may contain paths."""
    lists = (arguments.get(key, ()) for key in ("protocols", "settings"))
    # The stored key "stand_ins" maps each built-in protocol of a validation to the user's
    # replacement.
    return [arguments.get("name") or "", *chain(*lists, arguments.get("stand_ins", {}).values())]


def _insert_placeholder(word: str, run_dir: str) -> str:
    # Match only at the start of a path: after a leading "protocol." or "topology.", or where the
    # previous character cannot belong to a path.
    start = r"(?:(?<=^protocol\.)|(?<=^topology\.)|(?<![\w./]))"
    return re.sub(f"{start}{re.escape(run_dir)}/{FOLDER}/", f"{PLACEHOLDER}/", word)
