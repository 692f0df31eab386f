"""Ends a command: finishes its output, prints any error as one line, and chooses the exit code."""

import json
import os
import re
import sys
import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any

import click

from testbed.errors import Notice, TestbedError, UsageError
lazy from agents.options import OptionError
lazy from testbed.claims import registry
lazy from testbed.emulator import lab
lazy from testbed.experiment import experiment_file
lazy from testbed.records import unfinished
lazy from testbed.reports.export import junit as junit_report
lazy from testbed.reports.terminal.outcome import Outcome
lazy from testbed.verdicts import claim_standing
lazy from topologies.graph import GraphError

INTERRUPTED = 130
"""The exit status after Ctrl-C."""
_VOID = 1
"""The exit status if a cell has no valid run."""

KILLED = (137, 134)
"""The exit statuses of a killed process: after SIGKILL, and after the SIGABRT with which a library
ends when it cannot allocate memory."""

_BLOCK_SEPARATOR = ":\n\n    "
"""The text between an error message and an indented block below it, such as a command to copy."""


def in_lab(work: Callable[[], int], runs: Path | None = None, *, kept: str = "") -> int:
    """Calls `work` in a new lab (private namespaces), and returns its exit status. Raises
    `LabRefused` if no lab can be made.

    If the lab is killed, an error message is printed that ends by saying which results survive.
    `kept` is the text for that ending. Without it, the results are looked for in `runs`, the folder
    with the experiment's run directories.
    """
    from testbed.runner.workers import plugin_exit

    started_s = time.time()
    status = lab.run(lambda: catch_user_errors(plugin_exit.convert_exit_to_error()(work)))
    if status not in KILLED:
        return status
    message = (
        "killed, possibly because the machine ran out of memory; free some memory, or choose "
        "fewer nodes or runs"
    )
    kept = kept or (_describe_surviving_results(runs, started_s) if runs else "")
    return say("; ".join(filter(None, [message, kept])), status)


def _describe_surviving_results(experiment_folder: Path, started_s: float) -> str:
    """Returns a hint on how to resume or open the results of a killed command, or "" if it left
    none. Results older than `started_s`, the start of that command, are ignored."""
    for path in unfinished.list_newest_first(experiment_folder):
        with unfinished.ignore_errors_if_ended(path):
            if any(file.stat().st_mtime >= started_s for file in path.iterdir()):
                return unfinished.resume_hint(path)
    complete_runs = [path.parent for path in experiment_folder.glob("[0-9]*/manifest.json")]
    latest = max(complete_runs, key=lambda path: path.stat().st_mtime, default=None)
    if latest is None or latest.stat().st_mtime < started_s:
        return ""
    return unfinished.completion_hint(latest)


def present(
    outcome: Outcome,
    as_json: bool,
    junit: Path | None = None,
    *,
    registered: bool | None = None,
    named: bool = False,
) -> int:
    """Prints the result of a command, and returns its exit status. With `junit`, the verdicts are
    also written to that file as JUnit XML.

    `registered` is None for an experiment: its status depends on the bounds in `[expect]`, and on
    whether every cell has a valid run. For a validation, the status depends on the verdicts. With
    `registered=True`, a refutation that its claim expects counts as a success. `named` says that
    the user chose the claims by name, so a claim that could not be judged is a failure.
    """
    if as_json:
        print_json(outcome.document())
    else:
        outcome.show()
    if registered is None:
        return conclude_experiment(outcome, junit)
    return _conclude_validation(outcome, junit, registered=registered, named=named)


def conclude_experiment(outcome: Outcome, junit: Path | None) -> int:
    """Returns the exit status of an experiment, and writes the JUnit file if one is wanted."""
    status = status_of(outcome.summary, outcome.bounds)
    if junit is not None:
        verdict_statuses = [
            exit_code([row], registered=False) if row in outcome.bounds else None
            for row in outcome.verdicts
        ]
        error = ""
        if status == _VOID:
            error = "; ".join(["all runs of a cell are void", *outcome.health["reasons"]])
        elif status and all(row.verdict == "not run" for row in outcome.bounds):
            error = "no claim was run"
        junit_report.write(junit, outcome, verdict_statuses, error)
    return status


def _conclude_validation(
    outcome: Outcome, junit: Path | None, *, registered: bool, named: bool
) -> int:
    """Returns the exit status of a validation, which is the worst status of its claims. Writes the
    JUnit file if one is wanted."""
    rows = (
        [*map(claim_standing.invert_expected_refutation, outcome.verdicts)]
        if registered
        else outcome.verdicts
    )
    standings = registry.standings(rows)
    claim_statuses = claim_standing.exit_statuses(standings, named=named)
    if junit is not None:
        deciding_row_ids = {id(row) for standing in standings for row in standing.deciding_verdicts}
        verdict_statuses = [
            exit_code([row], registered=False) if id(row) in deciding_row_ids else None
            for row in rows
        ]
        junit_report.write(
            junit, outcome, verdict_statuses, claims=[*zip(standings, claim_statuses, strict=True)]
        )
    return claim_standing.choose_worst_status(claim_statuses)


def exit_code(verdicts: Sequence[Any], *, registered: bool) -> int:
    """Returns 3 if a verdict is "refuted", or else 4 if one is "inconclusive", or else 0.

    With `registered`, each verdict is compared with the one that its claim expects: a match gives
    0, and the opposite verdict gives 3. "Verified (model)" counts as supported. Claims that were
    not run are ignored, but if none was run, the result is 4.
    """
    judged_rows = [row for row in verdicts if row.verdict != "not run"]
    worst_code = 4 if verdicts and not judged_rows else 0
    for row in judged_rows:
        wanted_verdict = row.expected if registered else "supported"
        if row.verdict == "inconclusive":
            worst_code = worst_code or 4
        elif row.verdict != wanted_verdict and (row.verdict, wanted_verdict) != (
            "verified (model)",
            "supported",
        ):
            worst_code = 3
    return worst_code


def status_of(rows: Iterable[Mapping[str, Any]], claims: Sequence[Any] = ()) -> int:
    """Returns the exit status of an experiment or a sweep, from its summary rows and the verdicts
    on the user's `claims`: 1 if all runs of a cell are void, and otherwise their `exit_code`."""
    # If there are claims, a protocol that only runs for comparison does not count.
    protocols = {each.conditions.get("protocol") for each in claims}
    counted = (row for row in rows if not protocols or row["protocol"] in protocols)
    is_void = any(row["runs"] == row["voided"] for row in counted)
    return _VOID if is_void else exit_code(claims, registered=False)


def print_json(document: dict[str, Any]) -> None:
    click.echo(json.dumps(document, indent=2, default=str))


def catch_user_errors(work: Callable[[], Any]) -> int:
    """Calls `work`, and returns its exit status. An error that the user can correct is printed as
    one line.

    `SystemExit` is not caught: the callers turn a plug-in's exit into an error themselves.
    """
    try:
        return int(work() or 0)
    except click.exceptions.NoArgsIsHelpError as error:
        click.echo(error.format_message(), err=True)  # the message is the help page
        return 2
    except click.ClickException as error:
        text = f"{error.format_message()}{_suggest_setting(error)}"
        return say(_add_notes(text, error), error.exit_code)
    except (UsageError, OptionError, GraphError) as error:
        return say(_add_notes(str(error), error), 2)
    except TestbedError as error:
        return say(_add_notes(str(error), error), 1)
    except (click.Abort, KeyboardInterrupt) as error:
        cause = error.__cause__ if isinstance(error, click.Abort) else None
        return say(_add_notes("interrupted", cause or error), INTERRUPTED)
    except BrokenPipeError:  # `testbed list protocols | head`
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
        return 0
    except (OSError, MemoryError) as error:
        from testbed.records import atomic_files

        if text := atomic_files.describe_shortage(error):
            return say(_add_notes(text, error), 1)
        raise


def _add_notes(text: str, error: BaseException) -> str:
    """Appends an exception's notes, such as how to resume, to its message. Also adds a hint if an
    option was typed with a typographic dash."""
    notes = [*getattr(error, "__notes__", ())]
    if dashed_option := re.search(r"(?<!\w)[\u2010-\u2015\u2212]+(\w[\w-]*)", text):
        notes.append(
            f"{dashed_option[0]} begins with a typographic dash; type --{dashed_option[1]}"
        )
    sentence, separator, block = text.partition(_BLOCK_SEPARATOR)
    return "; ".join([sentence, *notes]) + separator + block


def _suggest_setting(error: click.ClickException) -> str:
    """Returns a hint if an unknown option is really a setting or a kind of plot; otherwise ""."""
    if not (isinstance(error, click.NoSuchOption) and error.ctx):
        return ""
    key, command = error.option_name.lstrip("-").replace("-", "_"), error.ctx.command
    if command.name == "plot" and key in ("kind", "type", "plot", "name", "cdf"):
        return " Put the plot's name after the run; see `testbed list plots` for the names"
    if key not in (*experiment_file.GRID, *experiment_file.RUN):
        return ""
    if command.name == "plot":
        return f" It is a setting: draw its values with --x {key}, --hue {key} or --col {key}"
    has_set = any("--set" in parameter.opts for parameter in command.params)
    return f" It is a setting: --set {key}=VALUE" if has_set else ""


def say_warning(
    show: Callable[..., None],
    message: Warning | str,
    category: type[Warning],
    *location: Any,
    said: set[str] | None = None,
) -> None:
    """Replaces `warnings.showwarning`. Prints a `Notice` (a warning meant for the user) as one line
    on standard error, and passes all other warnings to `show`, the original function. `said`
    collects the notices, so that none is printed twice."""
    said = set() if said is None else said
    if not issubclass(category, Notice):
        show(message, category, *location)
    elif str(message) not in said:
        said.add(str(message))
        say(str(message), 0)


def say(message: str, status: int) -> int:
    """Prints a message as one line on standard error, and returns `status`. An indented block at
    its end, such as a command to copy, keeps its line breaks."""
    text, separator, block = message.partition(_BLOCK_SEPARATOR)
    click.echo(f"testbed: {' '.join(text.split())}{separator}{block}", err=True)
    return status
