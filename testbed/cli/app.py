"""Defines the top-level command group, and the function that runs a command.

Exit codes: 0 done (`validate`: all claims supported), 1 something failed, 2 a wrong argument, 3 a
claim refuted (`check`: a promise broken), 4 a claim inconclusive and none refuted, 130 interrupted.
With --json, standard output contains one JSON document and nothing else; messages and progress go
to standard error.
"""

import io
import sys
import warnings
from collections.abc import Sequence
from functools import partial
from itertools import chain

import click

from agents.options import suggest_names
from testbed import sudo_command
from testbed.cli.commands.check import check
from testbed.cli.commands.compare import compare
from testbed.cli.commands.doctor import doctor
from testbed.cli.commands.grade import assignment, grade
from testbed.cli.commands.list import list_
from testbed.cli.commands.open import open_
from testbed.cli.commands.remote import remote
from testbed.cli.commands.report import plot, report
from testbed.cli.commands.run import run
from testbed.cli.commands.setup import setup
from testbed.cli.commands.shell import attach, shell
from testbed.cli.commands.show import show
from testbed.cli.commands.simulate import simulate
from testbed.cli.commands.site import site
from testbed.cli.commands.sweep import sweep
from testbed.cli.commands.validate import validate
from testbed.cli.exits import catch_user_errors, say_warning
from testbed.cli.help import keep_words_whole
from testbed.errors import UsageError
lazy from testbed.runner.workers import lost_interrupts, plugin_exit

GROUPS = {
    "Start here": (validate, doctor, setup),
    "Experiments": (list_, check, run, simulate, sweep),
    "Results": (show, open_, report, plot, compare),
    "Your own network": (shell, attach),
    "Teaching": (site, assignment, grade),
    "Machines": (remote,),
}
"""All commands, under their headings in `--help`."""

EXAMPLES = {
    "testbed validate --quick": "test the lecture's claims",
    "testbed run latency --set nodes=16": "measure gossip on 16 hosts",
    "testbed simulate latency --protocol ./mine.py": "try your own protocol",
    'testbed simulate latency --quick --expect "rounds_to_all = O(log N)"': "test your own claim",
}
"""The example commands at the end of `--help`, each with its purpose."""


class Commands(click.Group):
    """A group of commands that lists them by subject, and suggests similar names for a misspelt
    one."""

    def format_commands(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        name_width = max(map(len, self.commands))
        for heading, commands in GROUPS.items():
            with formatter.section(heading):
                formatter.write_dl(
                    [
                        (f"{command.name:<{name_width}}", command.get_short_help_str(sys.maxsize))
                        for command in commands
                    ]
                )

    def format_epilog(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        command_width = max(map(len, EXAMPLES))
        with formatter.section("Examples"):
            for command, purpose in EXAMPLES.items():  # not wrapped, so that they can be copied
                formatter.write(f"  {command:<{command_width}}  # {purpose}\n")

    def invoke(self, ctx: click.Context) -> object:
        # Not around `cli.main`, where click itself exits after a completion or a closed pipe.
        with plugin_exit.convert_exit_to_error(), lost_interrupts.reraise_lost_interrupts():
            return super().invoke(ctx)

    def resolve_command(
        self, ctx: click.Context, args: list[str]
    ) -> tuple[str | None, click.Command | None, list[str]]:
        if args and not args[0].startswith("-") and self.get_command(ctx, args[0]) is None:
            raise UsageError(
                f"unknown command {args[0]}; {suggest_names(args[0], self.list_commands(ctx))}"
            )
        return super().resolve_command(ctx, args)


@click.group(cls=Commands, context_settings={"help_option_names": ["-h", "--help"]})
@click.version_option(package_name="gossip-testbed", prog_name="testbed")
def cli() -> None:
    """Tests claims about epidemic multicast on networks of emulated routers.

    \b
    In a clone, each topology is also a script that opens Mininet's prompt:
      sudo python3 topologies/two_subnets.py --hosts 16
    """


for _command in chain.from_iterable(GROUPS.values()):
    cli.add_command(_command)
keep_words_whole(cli)


def main(arguments: Sequence[str] | None = None) -> int:
    """Runs one command; returns its exit code."""
    from testbed.emulator.lab.init_process import complete_environment

    complete_environment()
    if isinstance(sys.stdout, io.TextIOWrapper) and sys.stdout.encoding.lower() != "utf-8":
        sys.stdout.reconfigure(errors="replace")  # users' names may have any character
    argument_list = None if arguments is None else list(arguments)
    command_line = sys.argv[1:] if argument_list is None else argument_list
    with warnings.catch_warnings(), sudo_command.running_command(command_line):
        warnings.showwarning = partial(say_warning, warnings.showwarning, said=set())
        return catch_user_errors(
            lambda: cli.main(argument_list, prog_name="testbed", standalone_mode=False)
        )
