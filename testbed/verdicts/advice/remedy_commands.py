"""Writes the command that would decide an open claim, for a stored result.

An open claim is an inconclusive one. A result's *steps* are the arguments of the command that
created it, and of each later command that extended it (`--extend`). In these arguments,
`PLACEHOLDER` stands for the folder with the stored copies of the user's files. The manifest's
"later_claims" are claims that the user stated after the runs.

A `Change` says what to do differently: new `settings`, another `experiment`, or a new `claim`. If
the experiment stays the same, `replaces` names the open claim that the new one replaces.
"""

import os
import shlex
import warnings
from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

from testbed import spelling
from testbed.experiment.expect import claim_parser
from testbed.experiment.expect.bound import Bound, count_needed_runs, read_bounds
from testbed.experiment.expect.metric_traits import fit_metric
from testbed.experiment.sources import FOLDER, PLACEHOLDER, has_digest
from testbed.records import origin
from testbed.verdicts.advice.remedies import Change
from testbed.verdicts.advice.remedy_text import (
    Row,
    describe_remedy,
    has_size_in_parameters,
    merge_sizes,
)
from testbed.verdicts.claim_standing import IS_OPEN, Standing

_OF_SATURATED_RUNS = ("kind", "sources", "rounds", "warmup_rounds")
"""The settings that describe a load measurement, in which all hosts gossip. They are dropped if the
new command runs the experiment `latency` instead."""


def write_command(
    run_dir: Path, manifest: Mapping[str, Any], change: Change, rows: Sequence[Row]
) -> str:
    """Returns the command that applies a change to a stored result, so that an open claim can be
    decided. It extends the stored runs if it can. If no command can be made, the change is
    described in words."""
    if "arguments" not in manifest or origin.describe_version_change(manifest):
        return describe_remedy(change, rows)
    if "nodes" in change.settings and has_size_in_parameters(rows):
        return describe_remedy(change, rows)
    verb = "run" if manifest["evidence"] == "emulated" else "simulate"
    folder = shorten_path(run_dir.parent.parent)
    results = {} if folder == "results" else {"results": folder}
    steps = manifest["arguments"]
    name = change.experiment or _resolve_placeholder(steps[0]["name"], run_dir, manifest)
    adds_sizes_or_runs = change.settings and change.settings.keys() <= {"nodes", "repeats"}
    if (
        (adds_sizes_or_runs or change.adds_cells)
        and not change.claim
        and origin.can_extend(manifest)
    ):
        arguments = {"extend": shorten_path(run_dir), **change.settings, **results}
        return f"{change.action}: {_write_extension(verb, name, arguments, manifest)}"
    settings = merge_sizes(change, rows, always=len(steps) > 1) | results
    if (options := _list_new_options(run_dir, manifest, change, settings, rows)) is None:
        return describe_remedy(change, rows)
    command = f"{change.action}: {shlex.join(['testbed', verb, name, *options])}"
    # `choose_spelling` returns its first argument on the command line, and its second in Python.
    return spelling.choose_spelling(command, describe_remedy(change, rows))


def write_validation(run_dir: Path, manifest: Mapping[str, Any], standing: Standing) -> str:
    """Returns the `testbed validate` command that decides a built-in claim for the user's protocol,
    under the result's conditions. It is "" unless the claim is open only for lack of runs, which
    that command adds.

    `standing` is the claim's overall result. Its `word` is the verdict, `own` is the name of the
    user's protocol, and `failed` has the verdicts on the parts that are refuted or open. A part is
    `blocked` if its runs are unusable.
    """
    steps = manifest.get("arguments", ())
    if standing.word != IS_OPEN or standing.claim is None or not (standing.own and steps):
        return ""
    if standing.fails_a_check or any(row.blocked for row in standing.failed):
        return ""
    built_in_protocols = standing.claim.protocols.get(steps[0]["name"], ())
    protocols = _collect_arguments(steps, "protocols")
    files = [each for each in protocols if each.endswith(f"/{standing.own}.py")]
    if len(built_in_protocols) != 1 or not files or not _fits_one_command(steps, ()):
        return ""
    path = _resolve_placeholder(files[0], run_dir, manifest)
    settings = []
    for setting in _collect_arguments(steps, "settings"):
        if setting.partition("=")[0].removeprefix("run.") not in ("repeats", "rounds"):
            settings.append(_resolve_placeholder(setting, run_dir, manifest))
    is_simulated = manifest["evidence"] != "emulated"
    words = [
        "testbed",
        "validate",
        standing.id,
        "--quick",
        "--replace",
        f"{built_in_protocols[0]}={path}",
    ]
    keywords: dict[str, Any] = {"variant": "quick", "replace": {built_in_protocols[0]: path}}
    if is_simulated:
        words.append("--simulate")
        keywords["simulate"] = True
    for setting in settings:
        words += ["--set", setting]
        keywords["settings"] = settings
    arguments = ", ".join(f"{name}={value!r}" for name, value in keywords.items())
    call = f"testbed.validate({standing.id!r}, {arguments})"
    return f"To decide {standing.id}: {spelling.choose_spelling(shlex.join(words), call)}"


def _write_extension(
    verb: str, name: str, arguments: dict[str, Any], manifest: Mapping[str, Any]
) -> str:
    """Returns the command or call that extends the stored runs."""
    later = manifest.get("later_claims", [])  # stated after the runs, so their command lacks them
    command = shlex.join(["testbed", verb, *spelling.format_options(arguments)])
    command += "".join(f" --expect {shlex.quote(claim)}" for claim in later)
    keywords = spelling.format_keywords(arguments | ({"expect": later} if later else {}))
    return spelling.choose_spelling(command, f"testbed.{verb}({name!r}, {keywords})")


def _list_new_options(
    run_dir: Path,
    manifest: Mapping[str, Any],
    change: Change,
    settings: dict[str, Any],
    rows: Sequence[Row],
) -> list[str] | None:
    """Returns the options of a command that starts anew; None if no command can make the change."""
    steps = manifest["arguments"]
    # Switching to a built-in experiment would drop the user's experiment file and its settings.
    loses_file = change.experiment and PLACEHOLDER in steps[0]["name"]
    if loses_file or not _fits_one_command(steps, settings):
        return None
    claims = manifest.get("later_claims") or _collect_arguments(steps, "expect")
    if change.experiment:
        claims = [change.claim]
    if change.replaces:
        claims = [
            change.claim if _states_bound(each, change.replaces, manifest, rows) else each
            for each in claims
        ]
        if (
            change.claim not in claims
        ):  # the open claim is in the experiment file, and would stay open
            return None
    words = _repeat_options(run_dir, manifest, change, settings)
    words += [word for claim in dict.fromkeys(claims) for word in ("--expect", claim)]
    repeats = max(step["repeats"] or 0 for step in steps)
    if repeats and change.replaces:
        repeats = max(repeats, *map(count_needed_runs, _parse_claim(change.claim, manifest, rows)))
    if repeats and not change.experiment:
        settings.setdefault("repeats", repeats)
    if change.replaces:  # the new claim was chosen to suit these runs
        settings["seed"] = manifest["seed"]
    if manifest.get("engine", "event") != "event":
        settings["engine"] = manifest["engine"]
    return [*words, *spelling.format_options(settings)]


def _fits_one_command(steps: Sequence[Mapping[str, Any]], replaced: Collection[str]) -> bool:
    """Returns whether the options of all steps, typed in one command, give all of a result's
    configurations. An extension adds a value, but in one command it would replace the earlier one
    or the default."""
    first, *extensions = steps
    for step in extensions:
        if step.get("protocols") and not first.get("protocols"):
            return False
        for setting in {*step["settings"]} - {*first["settings"]}:
            key = setting.partition("=")[0].removeprefix("run.").removeprefix("grid.")
            if key not in (*replaced, "repeats", "rounds"):
                return False
    return True


def _repeat_options(
    run_dir: Path, manifest: Mapping[str, Any], change: Change, settings: Mapping[str, Any]
) -> list[str]:
    """Returns the options of the stored command that still apply after a change: its variant (such
    as `--quick`), protocols, settings and metrics. The new command replaces the settings in
    `settings`."""
    steps, words = manifest["arguments"], list[str]()
    if steps[0]["variant"] != "default":
        words.append(f"--{steps[0]['variant']}")
    for protocol in _collect_arguments(steps, "protocols"):
        words += ["--protocol", _resolve_placeholder(protocol, run_dir, manifest)]
    replaced = {*settings, *(_OF_SATURATED_RUNS if change.experiment == "latency" else ())}
    for setting in _collect_arguments(steps, "settings"):
        if setting.partition("=")[0].removeprefix("run.") not in replaced:
            words += ["--set", _resolve_placeholder(setting, run_dir, manifest)]
    for metric in () if change.experiment else _collect_arguments(steps, "metrics"):
        words += ["--metric", metric]
    return words


def _states_bound(text: str, name: str, manifest: Mapping[str, Any], rows: Sequence[Row]) -> bool:
    """Returns whether a claim that the user typed contains the limit or comparison whose canonical
    text is `name`."""
    return name in map(str, _parse_claim(text, manifest, rows))


def _parse_claim(text: str, manifest: Mapping[str, Any], rows: Sequence[Row]) -> list[Bound]:
    """Returns the bounds of a typed claim, with the metrics that the experiment uses for them."""
    with warnings.catch_warnings(action="ignore"):  # the original command has shown them
        bounds = claim_parser.parse(text, read_bounds(manifest))
    kinds = {row["settings"]["kind"] for row in rows}
    return [replace(bound, metric=fit_metric(bound.metric, kinds)) for bound in bounds]


def _collect_arguments(steps: Sequence[Mapping[str, Any]], key: str) -> list[str]:
    """Returns the distinct values of one command-line argument over all steps of a result."""
    return [*dict.fromkeys(value for step in steps for value in step.get(key, ()))]


def shorten_path(path: Path) -> str:
    """Returns a path below the working directory as a relative one."""
    return os.path.relpath(path) if path.is_relative_to(Path.cwd()) else str(path)


def _resolve_placeholder(text: str, run_dir: Path, manifest: Mapping[str, Any]) -> str:
    """Replaces the placeholder in a stored argument by the path of the user's file. If that file
    has changed or is gone, uses the copy in the run directory."""
    before, found, name = text.partition(f"{PLACEHOLDER}/")
    originals = manifest["originals"]
    original = Path(originals.get(name) or Path(originals.get(".", "."), name))
    if not (found and has_digest(original, manifest["sources"].get(name))):
        return text.replace(PLACEHOLDER, shorten_path(run_dir / FOLDER))
    return before + os.path.join(".", shorten_path(original))
