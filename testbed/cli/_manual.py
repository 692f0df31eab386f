"""Writes the generated pages of the manual's reference.

    python -m testbed.cli._manual [RUN ...]

RUN is the directory of a validation to publish in `results/published/`, the README and the manual.
"""

from __future__ import annotations

import inspect
import sys
from collections.abc import Iterator, Sequence
from importlib import import_module
from pathlib import Path

import click

from testbed.cli import app
from testbed.errors import TestbedError
from testbed.reports.docs import catalogs, claims, interfaces, protocols
from testbed.reports.docs.markdown import REFERENCE, format_header, format_table

_KEPT = "<!-- `make docs` keeps the rest of this page. Edit it here. -->"

_STATUSES = {
    0: "done; for `validate`, all that was judged holds",
    1: "the command failed, or all runs of a cell are void",
    2: "an argument or an input file is wrong",
    3: "a claim is refuted, a bound is broken, or `check` found a broken promise. A sweep only "
    "marks the cells that break a bound, and exits with 0",
    4: "none is refuted, but a claim or a bound is open, or a named claim could not be judged",
    129: "ended by SIGHUP: the terminal was closed",
    130: "interrupted",
    137: "killed, perhaps because the machine lacks memory",
    143: "ended by SIGTERM",
}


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
    groups = "".join(
        f"## {heading}\n\n"
        + "".join(line for each in group for line in _render_command(each, "testbed"))
        for heading, group in app.GROUPS.items()
    )
    return f"""{format_header("Commands", "testbed/cli/")}
`testbed COMMAND --help` prints the same texts. `eval "$(_TESTBED_COMPLETE=bash_source testbed)"`
completes commands and names in bash; other shells take `zsh_source` or `fish_source`.

{groups}## Exit statuses

{format_table(("Status", "Meaning"), _STATUSES.items())}
[Statistics](../internals/statistics.md#when-a-claim-holds) has the status of each standing.
With `--registered`, the status of `validate` is 0 if every verdict is the one that the claim
expects. All shipped claims expect to hold.
"""


def _render_command(command: click.Command, above: str) -> Iterator[str]:
    name = f"{above} {command.name}"
    context = click.Context(command)
    usage = " ".join([name, *command.collect_usage_pieces(context)])
    about = inspect.cleandoc(command.help or "").replace("\b\n", "")
    yield f"### {name}\n\n    {usage}\n\n{about}\n\n"
    records = (
        each.get_help_record(context) for each in command.params if isinstance(each, click.Option)
    )
    if options := [(f"`{flags.replace('|', ',')}`", text) for flags, text in filter(None, records)]:
        yield format_table(("Option", "Meaning"), options) + "\n"
    for each in getattr(command, "commands", {}).values():
        yield from _render_command(each, name)


def _render_python_page() -> str:
    testbed, emulator, topologies = map(
        import_module, ("testbed", "testbed.emulator", "topologies")
    )
    return f"""{format_header("Python interface", "the docstrings of the public names")}
Later versions keep these names, and those of the [protocol interface](protocol-interface.md).

## Experiments and results

{interfaces.document_module(testbed)}
## Networks as data

{interfaces.document_module(topologies)}
## Mininet's classes

They have Mininet's methods, with
[some differences](limitations.md#what-differs-from-mininet).

{interfaces.document_module(emulator, members=False)}"""


def _render_protocol_page() -> str:
    api, options = map(import_module, ("agents.api", "agents.options"))
    first = ["Protocol", "Message", "View"]
    return f"""{format_header("Protocol interface", "agents/api.py and agents/options.py")}
The [tutorial](../tutorial.md#6-your-own-protocol) has a whole protocol.

{inspect.getdoc(api)}

A node may deliver a multicast only after the source's bytes have reached it, in the body of a
message or in a stored value. Otherwise its run is void; `ENCODES` and `AGREES` loosen this rule.
If not even the source sends these bytes, as when a protocol gossips only ids, the protocol runs
and passes `check` with a warning, and gets no verdict. It cannot have large payloads, `check_ms`
or the fault `drop`.
Payloads are zeros unless the experiment sets `payloads`, so only `testbed check` notices a protocol
that sends zeros in their place, and only by that warning.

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
        from testbed.reports.docs import _published

        try:
            _published.publish([*map(Path, arguments)], REFERENCE.parents[1])
        except TestbedError as error:
            print(f"testbed: {error}", file=sys.stderr)
            return 2
    return claims.main([])


if __name__ == "__main__":
    raise SystemExit(main(sys.argv[1:]))
