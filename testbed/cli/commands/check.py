"""`testbed check`: looks for mistakes in a protocol, without a network."""

import click

from testbed.cli.exits import print_json
from testbed.cli.options import (
    as_json,
    names_of,
    seed_option,
)
lazy from testbed import progress
lazy from testbed.teaching.checker import report
lazy from testbed.teaching.grading import assignment as assignments


@click.command()
@click.argument("protocol", metavar="FILE", shell_complete=names_of("protocols"))
@click.option(
    "--schedules",
    type=click.IntRange(1),
    metavar="N",
    help="Number of random schedules. The default is 100, or 20 for an assignment, as in `testbed "
    "grade`.",
)
@click.option(
    "--assignment",
    "task",
    metavar="NAME",
    help="Check the protocol against this assignment. The default is the assignment named in the "
    "file.",
)
@seed_option(default=1)
@as_json
def check(protocol: str, schedules: int | None, task: str | None, seed: int, as_json: bool) -> int:
    """Checks a protocol for mistakes, without starting a network.

    The protocol runs under many random schedules of messages, losses and crashes. It fails if it
    violates a guarantee or, unless it is a failure detector, if it reaches no other host. FILE is
    ./file.py or a name from `testbed list protocols`.
    """
    question = assignments.find_requirements(protocol, task)
    schedules = schedules or report.default_schedules(question)
    with progress.progress_bar() as shown:
        result = report.check(protocol, schedules, seed, shown, question=question)
    if as_json:
        print_json(report.make_json_document(result))
    else:
        report.show(result)
    return 0 if result.ok else 3
