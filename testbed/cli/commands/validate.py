"""`testbed validate`: tests the built-in claims. Its exit status sums up the verdicts."""

import dataclasses
import shlex
from pathlib import Path

import click

from testbed.cli.exits import INTERRUPTED, in_lab, present, say
from testbed.cli.options import (
    as_json,
    cluster_options,
    junit_option,
    names_of,
    results_option,
    seed_option,
    set_option,
    variant_option,
)
from testbed.errors import TestbedError, UsageError
lazy from testbed import progress
lazy from testbed.cli import sudo_restart
lazy from testbed.reports import html
lazy from testbed.reports.terminal import summary_screen
lazy from testbed.runner import tasks


@click.command()
@click.argument("claims", nargs=-1, metavar="[CLAIM ...]", shell_complete=names_of("claims"))
@variant_option("quick", "Use fewer group sizes and runs, and test only some claims in emulation.")
@variant_option("full", "Use more group sizes and runs, for narrower confidence intervals.")
@click.option(
    "--registered", is_flag=True, help="Exit with 0 if every verdict is the expected one."
)
@click.option("--resume", is_flag=True, help="Continue an interrupted validation.")
@click.option(
    "--replace",
    multiple=True,
    metavar="OLD=NEW",
    help="Test NEW (a name, ./file.py or ./file.toml) against the claims about OLD; repeatable.",
)
@click.option("--hosts", is_flag=True, help="Stop if hosts cannot be emulated here.")
@click.option("--simulate", is_flag=True, help="Test the claims in simulation only.")
@click.option(
    "--sudo", is_flag=True, help="Use sudo if AppArmor denies namespaces to unprivileged users."
)
@click.option(
    "--details", is_flag=True, help="List every claim and its parts, with their decision rules."
)
@cluster_options
@set_option
@seed_option()
@results_option
@as_json
@junit_option
def validate(
    claims: tuple[str, ...],
    variant: str,
    registered: bool,
    resume: bool,
    replace: tuple[str, ...],
    hosts: bool,
    simulate: bool,
    cluster: str | None,
    remote: str | None,
    settings: tuple[str, ...],
    seed: int | None,
    results: Path,
    as_json: bool,
    junit: Path | None,
    details: bool = False,
    sudo: bool = False,
) -> int:
    """Runs experiments to test the lecture's claims.

    Prints a summary of the results, and writes an HTML report with plots and intervals.

    CLAIM is a number or a name from `testbed list claims`; the default is C1 to C23 and
    `hierarchy`. A claim that you name is run even with --quick. `limits` shows where the
    claims stop holding, and runs only if you name it.

    Start with --quick: the default takes much longer, and --full takes hours (see
    docs/reference/performance.md). --full also tests the other named claims, such as `twins`,
    which compares emulation with simulation.

    With --quick, emulated hosts run in virtual time, which skips idle periods. By default, counts
    and the latency of `hierarchy` are measured in virtual time, and other latencies in real time.
    --set clock=real runs everything in real time.

    With --simulate, or if emulation is unavailable, the claims are tested in simulation where
    possible.

    The exit status is 3 if a claim is refuted. Otherwise it is 4 if a claim is open (inconclusive),
    or if a claim that you named could not be tested.
    """
    if simulate and hosts:
        raise UsageError("--simulate cannot be combined with --hosts; remove one")
    if sudo and not (simulate or cluster or remote):
        sudo_restart.restart_if_apparmor_refuses()

    from testbed.records import run_directory

    @run_directory.cache_loaded_tables()  # for verdicts and page
    def run_validation() -> int:
        try:
            with progress.progress_bar() as shown:
                outcome = task.work(shown)
        except KeyboardInterrupt as stop:
            kept = "finished experiments are kept; repeat the command with --resume to continue"
            cells = getattr(stop, "__notes__", ["no experiment was finished"])
            what = kept if stop.args else cells[0]
            return say(f"interrupted; {what}", INTERRUPTED)
        outcome = dataclasses.replace(outcome, details=details)
        status = present(outcome, as_json, junit, registered=registered, named=bool(claims))
        if not outcome.verdicts:
            return say("no claim got a verdict; try again without --set and --replace", 4)
        _write_page(outcome.run_dir, quiet=as_json)
        return status

    with tasks.validate(
        claims,
        results=results,
        variant=variant,
        settings=settings,
        replacements=dict(map(_parse_replacement, replace)),
        seed=seed,
        resume=resume,
        hosts=False if simulate else hosts or None,
        cluster=cluster,
        remote=remote,
    ) as task:
        if task.needs_lab:
            return in_lab(run_validation, kept="repeat the command with --resume to continue")
        return run_validation()


def _write_page(run_dir: Path, *, quiet: bool) -> None:
    """Writes the validation's HTML page. A failure is only reported, because the verdicts have been
    shown already."""
    try:
        html.write(run_dir)
    except (TestbedError, OSError) as error:
        command = shlex.join(["testbed", "report", str(run_dir)])
        say(f"the report could not be written (retry with `{command}`): {error}", 0)
        return
    if not quiet:
        click.echo(summary_screen.format_report_line(run_dir))


def _parse_replacement(text: str) -> tuple[str, str]:
    old, _, new = text.partition("=")
    if not (old and new):
        raise UsageError(f"--replace {text}: write --replace OLD=NEW")
    return old, new
