"""Stores what reproduces a result: its arguments, its command lines and the user's files."""

import fnmatch
import os
import stat
import sys
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any

from testbed.experiment import Experiment
from testbed.experiment.sources import FOLDER, PLACEHOLDER, Sources
from testbed.records import atomic_files, unfinished
from testbed.records.repeat_command import format_repeat_command
from testbed.summary.notes import Note, make_detail

Arguments = Mapping[str, Any]
"""`name`, `variant`, `protocols`, `settings`, `repeats` and perhaps `metrics` and `expect`, as
`testbed.experiment.load` takes them."""

MODULE_PATH = f"PYTHONPATH={PLACEHOLDER}"

_MAX_LISTED = 8
"""So many names of files fit into a line or two."""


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
    if arguments.get("expect"):
        relocated["expect"] = [*arguments["expect"]]
    if arguments.get("metrics"):
        relocated["metrics"] = [*experiment.metrics]
    return replace(experiment, origin={"arguments": [*earlier, relocated], **more})


def without_metrics(steps: Sequence[Arguments]) -> list[Arguments]:
    """Returns each command's arguments without `metrics`, which do not affect the runs."""
    return [{key: step[key] for key in step if key != "metrics"} for step in steps]


def describe_metrics(plan: Mapping[str, Any], experiment: Experiment) -> dict[str, Any]:
    """Returns the manifest's entries that depend on the chosen metrics. They follow `experiment`,
    even if a resumed run began with other metrics in its manifest (`plan`)."""
    entries: dict[str, Any] = {"metrics": [*experiment.metrics]}
    if "arguments" in plan and "arguments" in experiment.origin:
        *earlier, last = plan["arguments"]
        typed = experiment.origin["arguments"][-1].get("metrics")
        if typed != last.get("metrics"):
            last = {**without_metrics([last])[0], **({"metrics": typed} if typed else {})}
            entries["arguments"] = [*earlier, last]
            entries["repeat"] = build_commands({**plan, **entries}, experiment.sources)
    return entries


def build_commands(plan: Mapping[str, Any], sources: Sources) -> list[list[str]]:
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
            *format_arguments(arguments),
            *options,
            *endings[step > 0],
        ]
        for step, arguments in enumerate(plan["arguments"])
    ]


def store_sources_and_command(
    verb: str, experiments: Iterable[Experiment], seed: int, folder: Path
) -> dict[str, Any]:
    """Copies the user's files of a validation or a sweep below `folder`. Returns the manifest's
    entries for them and, if the user typed `testbed VERB`, for the repeat command; empty if there
    are no such files."""
    sources = Sources()
    for experiment in experiments:
        sources.merge(experiment.sources)
    write_copies(sources, folder)
    if not sources.contents:
        return {}
    entries = sources.describe()
    if sys.argv[1:2] == [verb]:
        typed = _rewrite_command_line(sys.argv[2:], sources)
        entries["repeat"] = [[*_make_command_prefix(sources), verb, *typed, "--seed", str(seed)]]
        entries["command"] = format_repeat_command(entries)
    return entries


def write_copies(sources: Sources, run_dir: Path) -> None:
    """Copies the user's files into the run directory's folder `sources`. No copy gives others more
    access than its original."""
    for name, content in sources.contents.items():
        path, mode = run_dir / FOLDER / name, sources.modes[name] | stat.S_IRUSR | stat.S_IWUSR
        with atomic_files.catch_write_errors(path):
            atomic_files.make_folder(path.parent)
            path.unlink(missing_ok=True)
            with open(path, "wb", opener=partial(os.open, mode=mode)) as file:
                file.write(content)
            atomic_files.chown_to_sudo_user(path)


def describe_copies(manifest: Mapping[str, Any]) -> Iterator[Note]:
    """Yields a line on the user's copied files, and one on the other files that a repeat needs."""
    reasons = manifest.get("not_copied", {})
    if kept := sorted(manifest.get("sources", {}).keys() - reasons.keys()):
        yield make_detail(f"Copied to {FOLDER}/: {_join_names(kept)}.")
    needed = [f"{name} ({why})" for name, why in sorted(reasons.items())]
    needed += [f"{each} (a virtual environment)" for each in manifest.get("environments", ())]
    for name, listing in sorted(manifest.get("listed", {}).items()):
        if len(fnmatch.filter(manifest["sources"], name.replace("**/", ""))) < listing["files"]:
            needed.append(f"the rest of {name} (listed, but not opened)")
    if needed:
        yield Note(f"Not copied, but needed to reproduce this result: {_join_names(needed)}.")
    if stale := manifest.get("stale_data"):
        yield Note(
            "Edited after your module read it, so a rerun may give different results: "
            f"{_join_names(stale)}."
        )


def _join_names(names: Sequence[str]) -> str:
    rest = len(names) - _MAX_LISTED
    more = f" and {rest} more in the manifest" if rest > 0 else ""
    return ", ".join(names[:_MAX_LISTED]) + more


def _rewrite_command_line(typed: Sequence[str], sources: Sources) -> Iterator[str]:
    """Yields the user's arguments with the paths of the stored copies, and without `--results`,
    `--junit`, `--seed`, `--name` and `--resume`. `--over` keeps its paths, because a trial's seed
    is derived from its values."""
    split = (word.split("=", 1) if word.startswith("--") else [word] for word in typed)
    words = (word for pair in split for word in pair)
    for word in words:
        if word in ("--results", "--junit", "--seed", "--name"):
            next(words, "")
        elif word in ("--set", "--replace"):
            yield from (word, sources.relocate_setting(next(words, "")))
        elif word != "--resume":
            yield sources.relocate(word)


def _make_command_prefix(sources: Sources) -> list[str]:
    return ["env", MODULE_PATH, "testbed"] if sources.has_modules else ["testbed"]


def format_arguments(arguments: Arguments) -> list[str]:
    words = [arguments["name"]] if arguments["name"] else []
    if arguments["variant"] != "default":
        words.append(f"--{arguments['variant']}")
    for option, key in (
        ("--protocol", "protocols"),
        ("--set", "settings"),
        ("--metric", "metrics"),
        ("--expect", "expect"),
    ):
        words += [word for value in arguments.get(key, ()) for word in (option, value)]
    if arguments["repeats"] is not None:
        words += ["--repeats", str(arguments["repeats"])]
    return words
