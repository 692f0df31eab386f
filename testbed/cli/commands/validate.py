"""`testbed validate`: judges claims. Its exit status sums up the verdicts."""

from __future__ import annotations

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


@click.command()
@click.argument("claims", nargs=-1, metavar="[CLAIM ...]", shell_complete=names_of("claims"))
@variant_option("quick", "Take fewer sizes and runs, and judge only some claims on hosts.")
@variant_option("full", "Take more sizes and runs, for narrower intervals.")
@click.option(
    "--registered", is_flag=True, help="Exit with 0 if every verdict is the expected one."
)
@click.option("--resume", is_flag=True, help="Continue an interrupted validation.")
@click.option(
    "--replace",
    multiple=True,
    metavar="OLD=NEW",
    help="Judge NEW (a name, ./file.py or ./file.toml) by the claims about OLD; repeatable.",
)
@click.option("--hosts", is_flag=True, help="Stop if hosts cannot be emulated here.")
@click.option("--simulate", is_flag=True, help="Judge by simulations, and emulate no hosts.")
@click.option("--sudo", is_flag=True, help="Use sudo if AppArmor denies namespaces to plain users.")
@click.option("--details", is_flag=True, help="List every claim, and each part with its rule.")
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
    """Judges the lecture's claims by experiments.

    Prints a summary of the results, and writes an HTML report with plots and intervals.

    CLAIM is a number or a name of `testbed list claims`; C1 to C23 by default. A claim that you
    name is run, also with --quick.

    --quick takes about 2 minutes, the default some 20, and --full hours. --full also judges
    claims without a number, such as `twins`, which compares runs on hosts with simulated ones.

    With --quick, hosts skip their idle time. By default they do so for claims about counts, and
    measure times in real time. --set clock=real runs everything in real time.

    With --simulate, and where hosts cannot be emulated, simulations judge the claims, as far as
    they can.

    Exits with 3 if a claim is refuted, else with 4 if one is open, or if no run judges a claim that
    you named.
    """
    from testbed.runner import tasks

    if simulate and hosts:
        raise UsageError("--simulate cannot be combined with --hosts; remove one")
    if sudo and not (simulate or cluster or remote):
        from testbed.cli import _sudo

        _sudo.restart_if_apparmor_refuses()

    from testbed.records import run_directory

    @run_directory.cache_loaded_tables()  # for verdicts and page
    def run_validation() -> int:
        from testbed import progress

        try:
            with progress.progress_bar() as shown:
                outcome = task.work(shown)
        except KeyboardInterrupt as stop:
            kept = "finished experiments are kept; the same command with --resume continues"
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
        stand_ins=dict(map(_parse_replacement, replace)),
        seed=seed,
        resume=resume,
        hosts=False if simulate else hosts or None,
        cluster=cluster,
        remote=remote,
    ) as task:
        if task.needs_lab:
            return in_lab(run_validation, kept="the same command with --resume continues")
        return run_validation()


def _write_page(run_dir: Path, *, quiet: bool) -> None:
    """Writes the validation's HTML page. A failure is only reported, because the verdicts have been
    shown already."""
    from testbed.reports import _summary_screen, html

    try:
        html.write(run_dir)
    except (TestbedError, OSError) as error:
        command = shlex.join(["testbed", "report", str(run_dir)])
        say(f"no page was written, `{command}` tries again: {error}", 0)
        return
    if not quiet:
        click.echo(_summary_screen.format_report_line(run_dir))


def _parse_replacement(text: str) -> tuple[str, str]:
    old, _, new = text.partition("=")
    if not (old and new):
        raise UsageError(f"--replace {text}: write --replace OLD=NEW")
    return old, new
