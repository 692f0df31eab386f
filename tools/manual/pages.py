"""Writes the generated pages of the manual's reference.

    python -m tools.manual.pages [RUN ...]

RUN is the directory of a validation to publish in `results/published/`, the README and the manual.
"""

from __future__ import annotations

import inspect
import sys
from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Sequence
from importlib import import_module
from pathlib import Path

import click

from testbed.cli import app
from testbed.errors import TestbedError
from tools.manual import catalogs, claims, interfaces, protocols
from tools.manual.markdown import REFERENCE, format_header, format_table

_KEPT = "<!-- `make docs` keeps the rest of this page. Edit it here. -->"

_STATUSES = {
    0: "success; for `validate`, all tested claims hold",
    1: (
        "the command failed, or all runs of a cell (one combination of settings) are void (invalid)"
    ),
    2: "an argument or an input file is invalid",
    3: "a claim is refuted, or `check` failed",
    4: (
        "no claim is refuted, but a claim or bound is open (inconclusive), or a claim that you "
        "named could not be tested"
    ),
    129: "terminated by SIGHUP: the terminal was closed",
    130: "interrupted",
    137: "killed, possibly because the machine ran out of memory",
    143: "terminated by SIGTERM",
}
_EXPERIMENT = "EXPERIMENT is the name of a built-in experiment or the path of a TOML file."
_SAID_ONCE = (
    _EXPERIMENT,
    "With --expect or [expect], the command exits",
    "The exit status is",
    "Repeat the command to resume an interrupted sweep",
    "With three or more sizes, `testbed plot",
)
"""The starts of the help paragraphs that the manual replaces: with this page's introduction, exit
statuses and options, and with the guide to plots."""


def render_pages() -> dict[str, str]:
    """Returns the text of each generated page by its file name, except the claims and their
    verdicts."""
    generated = {
        **catalogs.make_pages(),
        "protocols.md": protocols.make_page(),
        "commands.md": _render_commands_page(),
        "python.md": _render_python_page(),
        "protocol-interface.md": _render_protocol_page(),
    }
    return {name: text + _read_handwritten_end(name) for name, text in generated.items()}


def _read_handwritten_end(name: str) -> str:
    """Returns the part of a page that is not generated, or an empty text."""
    page = REFERENCE / name
    _, mark, rest = (page.read_text(encoding="utf-8") if page.exists() else "").partition(_KEPT)
    return f"\n{mark}{rest}" if mark else ""


def _render_commands_page() -> str:
    commands = _walk_commands(app.cli.commands.values())
    uses = Counter(option for _, command in commands for option in _list_options(command))
    # A flag with several meanings is listed with its most frequent one.
    shared = dict(option for option, count in reversed(uses.most_common()) if count > 1).items()
    groups = "".join(
        f"## {heading}\n\n"
        + "".join(_render_command(name, each, shared) for name, each in _walk_commands(group))
        for heading, group in app.GROUPS.items()
    )
    return f"""{format_header("Commands", "testbed/cli/")}
`testbed COMMAND --help` prints the same information. To enable tab completion in bash, run
`eval "$(_TESTBED_COMPLETE=bash_source testbed)"`; for zsh or fish, use `zsh_source` or
`fish_source`. {_EXPERIMENT}

{groups}## Shared options

{_format_options(sorted(shared))}
## Exit statuses

{format_table(("Status", "Meaning"), _STATUSES.items())}
`run`, `simulate` and `sweep` exit with 3 or 4 only for the claims of `--expect` or `[expect]`.
[Statistics](../internals/statistics.md#when-a-claim-holds) lists the exit status for each verdict.
For `--registered`, all built-in claims are expected to hold.
"""


def _walk_commands(
    commands: Iterable[click.Command], parent: str = "testbed"
) -> Iterator[tuple[str, click.Command]]:
    """Yields each command with its full name, followed by its subcommands."""
    for command in commands:
        name = f"{parent} {command.name}"
        yield name, command
        yield from _walk_commands(getattr(command, "commands", {}).values(), name)


def _list_options(command: click.Command) -> list[tuple[str, str]]:
    """Returns the flags and the help text of each visible option."""
    context = click.Context(command)
    options = (each for each in command.params if isinstance(each, click.Option))
    return [record for each in options if (record := each.get_help_record(context))]


def _format_options(options: Iterable[tuple[str, str]]) -> str:
    rows = [(f"`{flags.replace('|', ',')}`", text) for flags, text in options]
    return format_table(("Option", "Meaning"), rows)


def _render_command(name: str, command: click.Command, shared: Collection[tuple[str, str]]) -> str:
    usage = " ".join([name, *command.collect_usage_pieces(click.Context(command))])
    paragraphs = inspect.cleandoc(command.help or "").replace("\b\n", "").split("\n\n")
    about = "\n\n".join(each for each in paragraphs if not each.startswith(_SAID_ONCE))
    text = f"### {name}\n\n    {usage}\n\n{about}\n\n"
    options = _list_options(command)
    if own := [each for each in options if each not in shared]:
        text += _format_options(own) + "\n"
    if flags := [f"`{each[0].split()[0]}`" for each in options if each in shared]:
        text += f"[Shared options](#shared-options): {', '.join(flags)}.\n\n"
    return text


def _render_python_page() -> str:
    testbed, emulator, topologies = map(
        import_module, ("testbed", "testbed.emulator", "topologies")
    )
    return f"""{format_header("Python interface", "the docstrings of the public names")}
This API and the [protocol interface](protocol-interface.md) remain available in later versions.

## Experiments and results

{interfaces.document_module(testbed)}
## Networks as data

{interfaces.document_module(topologies)}
## Mininet's classes

These classes provide Mininet's methods, with
[some differences](limitations.md#what-differs-from-mininet).

{interfaces.document_module(emulator, members=False)}"""


def _render_protocol_page() -> str:
    api, options = map(import_module, ("agents.api", "agents.options"))
    first = ["Protocol", "Message", "View"]
    return f"""{format_header("Protocol interface", "agents/api.py and agents/options.py")}
The [tutorial](../tutorial.md#6-your-own-protocol) shows a complete protocol.

{inspect.getdoc(api)}

A node may deliver a multicast only after the source's bytes have reached it, in the body of a
message or in a stored value. Otherwise the run is void (invalid). `ENCODES` and `AGREES` relax this
rule.

A protocol whose source never sends these bytes, such as one that gossips only IDs, still runs. It
passes `check` with a warning, but gets no verdict, and cannot use large payloads, `check_ms` or the
`drop` fault. Payloads consist of zeros unless the experiment sets `payloads`. If a protocol sends
zeros instead of the payload, that warning from `testbed check` is therefore the only sign of it.

## Protocols and messages

{interfaces.document_module(api, first)}
{interfaces.document_module(options, ["option"])}
## Actions and other names

{interfaces.document_module(api, [name for name in api.__all__ if name not in first])}"""


def main(arguments: Sequence[str]) -> int:
    """Writes all pages. Returns 2 if an argument is no directory with verdicts."""
    for name, text in render_pages().items():
        (REFERENCE / name).write_text(text, encoding="utf-8")
    if arguments:
        from tools.manual import published_validation

        try:
            published_validation.publish([*map(Path, arguments)], REFERENCE.parents[1])
        except TestbedError as error:
            print(f"testbed: {error}", file=sys.stderr)
            return 2
    return claims.main([])


if __name__ == "__main__":
    raise SystemExit(main(sys.argv[1:]))
