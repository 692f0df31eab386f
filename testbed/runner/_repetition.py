"""Builds the manifest's entries from which a result can be reproduced: arguments and command
lines."""

from __future__ import annotations

import sys
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import Any

from testbed.experiment import Experiment
from testbed.experiment._sources import FOLDER, PLACEHOLDER, Sources
from testbed.records import atomic_files, unfinished
from testbed.records._repeat_command import repeat_command

Arguments = Mapping[str, Any]
"""`name`, `variant`, `protocols`, `settings` and `repeats`, as `testbed.experiment.load` takes
them."""

_MODULE_PATH = f"PYTHONPATH={PLACEHOLDER}"


def with_arguments(
    experiment: Experiment, arguments: Arguments, earlier: Sequence[Arguments] = (), **more: Any
) -> Experiment:
    """Returns the experiment with the command's arguments attached, for its manifest. Paths of the
    user's files now point to the stored copies. `earlier` are the arguments of the
    commands whose result this one extends."""
    sources = experiment.sources
    relocated = {
        "name": sources.relocate(arguments.get("name") or ""),
        "variant": arguments.get("variant", "default"),
        "protocols": [*map(sources.relocate, arguments.get("protocols", ()))],
        "settings": [*map(sources.relocate_setting, arguments.get("settings", ()))],
        "repeats": arguments.get("repeats"),
    }
    return replace(experiment, origin={"arguments": [*earlier, relocated], **more})


def commands(plan: Mapping[str, Any], sources: Sources) -> list[list[str]]:
    """Returns the command lines that reproduce a result: the first one, and one for each
    `--extend`."""
    subcommand = "run" if plan["evidence"] == "emulated" else "simulate"
    options = ["--pcap"] if "pcap" in plan[unfinished.ASKED] else []
    if plan.get("engine", "event") != "event":
        options += ["--engine", plan["engine"]]
    endings = ["--seed", str(plan["seed"])], ["--extend", plan["experiment"]["name"]]
    return [
        [
            *_make_command_prefix(sources),
            subcommand,
            *_format_arguments(arguments),
            *options,
            *endings[step > 0],
        ]
        for step, arguments in enumerate(plan["arguments"])
    ]


def keep_for_command(
    verb: str, experiments: Iterable[Experiment], seed: int, folder: Path, final: Path
) -> dict[str, Any]:
    """Writes the user's files of a validation or a sweep below `folder`, which becomes `final`.
    Returns the manifest's entries for the typed command, if that has read such files."""
    sources = Sources()
    for experiment in experiments:
        sources.merge(experiment.sources)
    for name, content in sources.contents.items():
        path = folder / FOLDER / name
        with atomic_files.catch_write_errors(path):
            atomic_files.make(path.parent)
            path.write_bytes(content)
            atomic_files.chown_to_sudo_user(path)
        if name in sources.executable:
            make_executable(path)
    if not sources.contents or sys.argv[1:2] != [verb]:
        return {}
    typed = _rewrite_command_line(sys.argv[2:], sources)
    entries = {"repeat": [[*_make_command_prefix(sources), verb, *typed, "--seed", str(seed)]]}
    return {**entries, "command": repeat_command(entries, final)}


def make_executable(path: Path) -> None:
    with suppress(OSError):  # some file systems have no modes
        path.chmod(0o755)


def _rewrite_command_line(typed: Sequence[str], sources: Sources) -> Iterator[str]:
    """Yields the user's arguments with the paths of the stored copies, and without the options that
    concern only this machine. `--over` keeps its paths, because a trial's seed is derived from its
    values."""
    split = (word.split("=", 1) if word.startswith("--") else [word] for word in typed)
    words = (word for pair in split for word in pair)
    for word in words:
        if word in ("--results", "--junit", "--seed"):
            next(words, "")
        elif word in ("--set", "--replace"):
            yield from (word, sources.relocate_setting(next(words, "")))
        elif word != "--resume":
            yield sources.relocate(word)


def add_stored_modules_to_path(manifest: Mapping[str, Any], run_dir: Path) -> None:
    """Lets a stored protocol import the copies of the user's modules. The copies come last on
    Python's path, so an original that was edited is still found, and refused."""
    folder = str(run_dir.absolute() / FOLDER)
    if any(_MODULE_PATH in words for words in manifest["repeat"]) and folder not in sys.path:
        sys.path.append(folder)


def _make_command_prefix(sources: Sources) -> list[str]:
    return ["env", _MODULE_PATH, "testbed"] if sources.has_modules else ["testbed"]


def _format_arguments(arguments: Arguments) -> list[str]:
    words = [arguments["name"]] if arguments["name"] else []
    if arguments["variant"] != "default":
        words.append(f"--{arguments['variant']}")
    for option, key in (("--protocol", "protocols"), ("--set", "settings")):
        words += [word for value in arguments[key] for word in (option, value)]
    if arguments["repeats"] is not None:
        words += ["--repeats", str(arguments["repeats"])]
    return words
