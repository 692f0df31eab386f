"""How a command ends: its output, its exit code, and errors as one line."""

from __future__ import annotations

import json
import os
import re
import sys
import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from testbed.errors import Notice, TestbedError, UsageError

if TYPE_CHECKING:
    from testbed.reports.outcome import Outcome

INTERRUPTED = 130


KILLED = (137, 134)
"""The exit status after SIGKILL, and after the SIGABRT of a library that gets no memory."""

_BEFORE_BLOCK = ":\n\n    "
"""Separates a message from an indented block of lines for copying."""


def in_lab(work: Callable[[], int], runs: Path | None = None, *, kept: str = "") -> int:
    """Calls `work` in a new lab (private namespaces), and returns its exit status.

    If the lab is killed, a message says so, and which results survive: the text `kept`, or else a
    description of the experiment's folder `runs`. Raises `LabRefused` if no lab can be made.
    """
    from testbed.emulator import lab
    from testbed.runner import _plugin_exit

    since_s = time.time()
    status = lab.run(lambda: catch_user_errors(_plugin_exit.as_error()(work)))
    if status not in KILLED:
        return status
    text = (
        "killed, perhaps because the machine lacks memory; free some, or choose fewer nodes or runs"
    )
    kept = kept or (_describe_remains(runs, since_s) if runs else "")
    return say("; ".join(filter(None, [text, kept])), status)


def _describe_remains(runs: Path, since_s: float) -> str:
    """Returns a hint on how to resume or open the results of a killed command, or "" if it left
    none."""
    from testbed.records import unfinished

    for path in unfinished.newest_first(runs):
        with unfinished.may_end(path):
            if any(file.stat().st_mtime >= since_s for file in path.iterdir()):  # else another's
                return unfinished.resume_hint(path)
    complete_runs = [path.parent for path in runs.glob("[0-9]*/manifest.json")]
    latest = max(complete_runs, key=lambda path: path.stat().st_mtime, default=None)
    if latest is None or latest.stat().st_mtime < since_s:
        return ""
    return f"the run itself is complete: testbed plot {latest}"


def present(
    outcome: Outcome,
    as_json: bool,
    junit: Path | None = None,
    *,
    registered: bool | None = None,
    named: bool = False,
) -> int:
    """Prints the result, and writes the verdicts into the file `junit`. Returns the exit status.

    For an experiment, `registered` is None, and the status follows from its bounds (`exit_code`)
    and from cells without a result (`status_of`). For a validation it follows from the verdicts on
    the claims; with `registered`, they are compared with the expected verdicts. `named` says that
    the user listed the claims, so each one must have been judged.
    """
    if as_json:
        print_json(outcome.document())
    else:
        outcome.show()
    if registered is None:
        return _status(outcome, junit)
    return _validation_status(outcome, junit, registered=registered, named=named)


def _status(outcome: Outcome, junit: Path | None) -> int:
    # If there are bounds, a protocol that only runs for comparison does not count.
    judged = {row.conditions.get("protocol") for row in outcome.bounds}
    void = status_of(row for row in outcome.summary if not judged or row["protocol"] in judged)
    status = void or exit_code(outcome.bounds, registered=False)
    if junit is not None:
        from testbed.reports import junit as report

        statuses = [
            exit_code([row], registered=False) if row in outcome.bounds else None
            for row in outcome.verdicts
        ]
        error = ""
        if void:
            error = "; ".join(["all runs of a cell are void", *outcome.health["reasons"]])
        elif status and all(row.verdict == "not run" for row in outcome.bounds):
            error = "no claim was run"
        report.write(junit, outcome, statuses, error)
    return status


def _validation_status(
    outcome: Outcome, junit: Path | None, *, registered: bool, named: bool
) -> int:
    from testbed.analysis.claims import _registry
    from testbed.analysis.verdicts import _standing
    from testbed.reports import junit as report

    rows = (
        [*map(_standing.against_expectation, outcome.verdicts)] if registered else outcome.verdicts
    )
    standings = _registry.standings(rows)
    statuses = _standing.exit_statuses(standings, named=named)
    if junit is not None:
        deciding = {id(row) for each in standings for row in each.deciding}
        of_rows = [exit_code([r], registered=False) if id(r) in deciding else None for r in rows]
        report.write(junit, outcome, of_rows, claims=[*zip(standings, statuses, strict=True)])
    return _standing.worst(statuses)


def exit_code(verdicts: Sequence[Any], *, registered: bool) -> int:
    """Returns 3 if a verdict is "refuted", or else 4 if one is "inconclusive", or else 0.

    With `registered`, a verdict counts as 0 if its claim expects it; any other definite verdict
    counts as 3. "Verified (model)" counts as supported. Claims that were not run do not count, but
    if nothing was run at all, the result is 4.
    """
    judged = [row for row in verdicts if row.verdict != "not run"]
    worst = 4 if verdicts and not judged else 0
    for row in judged:
        wanted = row.expected if registered else "supported"
        if row.verdict == "inconclusive":
            worst = worst or 4
        elif row.verdict != wanted and (row.verdict, wanted) != ("verified (model)", "supported"):
            worst = 3
    return worst


def status_of(rows: Iterable[Mapping[str, Any]]) -> int:
    """Returns 1 if some cell has no result, because all its runs are void; otherwise 0."""
    return int(any(row["runs"] == row["voided"] for row in rows))


def print_json(document: dict[str, Any]) -> None:
    click.echo(json.dumps(document, indent=2, default=str))


def catch_user_errors(work: Callable[[], Any]) -> int:
    """Calls `work`, and returns its exit status. An error that the user can correct is printed as
    one line.

    `SystemExit` is not caught: the callers turn a plug-in's exit into an error themselves.
    """
    from agents.options import OptionError
    from topologies.graph import GraphError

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
        wrapped = error.__cause__ if isinstance(error, click.Abort) else None
        return say(_add_notes("interrupted", wrapped or error), INTERRUPTED)
    except BrokenPipeError:  # `testbed list protocols | head`
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
        return 0
    except (OSError, MemoryError) as error:
        from testbed.records import atomic_files

        if text := atomic_files.shortage(error):
            return say(_add_notes(text, error), 1)
        raise


def _add_notes(text: str, error: BaseException) -> str:
    """Appends an exception's notes, such as how to resume, to its message. Also adds a hint if an
    option was typed with a typographic dash."""
    notes = [*getattr(error, "__notes__", ())]
    if dashed := re.search(r"(?<!\w)[\u2010-\u2015\u2212]+(\w[\w-]*)", text):
        notes.append(f"{dashed[0]} begins with a typographic dash; type --{dashed[1]}")
    sentence, gap, block = text.partition(_BEFORE_BLOCK)
    return "; ".join([sentence, *notes]) + gap + block


def _suggest_setting(error: click.ClickException) -> str:
    """Suggests `--set` for an unknown option that is a setting of experiments."""
    if isinstance(error, click.NoSuchOption):
        from testbed.experiment import experiment_file

        key = error.option_name.lstrip("-").replace("-", "_")
        if key in (*experiment_file.GRID, *experiment_file.RUN):
            return f" It is a setting: --set {key}=VALUE"
    return ""


def say_warning(
    show: Callable[..., None], message: Warning | str, category: type[Warning], *place: Any
) -> None:
    """Prints a `Notice` as one line on standard error, and passes all other warnings to `show`."""
    if issubclass(category, Notice):
        say(str(message), 0)
    else:
        show(message, category, *place)


def say(message: str, status: int) -> int:
    """Prints a message as one line on standard error, and returns `status`. An indented block at
    its end, such as a command to copy, keeps its line breaks."""
    text, gap, block = message.partition(_BEFORE_BLOCK)
    click.echo(f"testbed: {' '.join(text.split())}{gap}{block}", err=True)
    return status
