"""Writes the page of the protocols from their files: docstrings, messages and options.

    python -m testbed.reports.docs.protocols

The docstring of a protocol's file ends with a paragraph of three items: `Reference:`, `Timers:` and
`Order:`. The text before them describes the model, choices that the source leaves open, and what is
left out.
"""

from __future__ import annotations

import inspect
import re

from agents import registry
from agents.api import Message
from agents.options import OptionInfo, describe
from agents.registry import Plugin
from testbed.reports.docs import markdown

PAGE = markdown.REFERENCE / "protocols.md"
ITEMS = ("Reference", "Timers", "Order")
PROMISES = {
    "FIFO": "multicasts of one origin in their order",
    "RELIABLE": "delivery at every node that stays up, once losses end",
    "AGREES": "the same data at all nodes that are up, once losses end",
}

HEAD = f"""{markdown.format_header("Protocols", "agents/protocols/")}
`--protocol` takes a protocol's name, and `--set protocol.NAME.OPTION=VALUE` sets an option. Byte 0
of a datagram is its message type, and routers count packets by it. *Data* messages carry a payload,
*control* messages do not.

Every protocol promises that no node delivers a multicast twice, or one that was never sent, or one
whose payload it has not received. Some protocols promise more. `testbed check` tests these
promises. If an option breaks a promise, the text of the protocol says so.

A message type can declare how its receivers are drawn (`DRAWN`): *uniform* from all other nodes, or
*nested* as `topology_aware` does. `testbed check` and the claims test whether protocols keep to
this declaration.
"""


def make_page() -> str:
    """Returns the Markdown page that describes all protocols."""
    plugins = [registry.load(name) for name in registry.names()]
    lines = [HEAD, "| protocol | messages | promises |", "|---|---|---|"]
    for plugin in plugins:
        kinds = ", ".join(f"{number:#04x}" for number in sorted(plugin.messages))
        promised = [name for name in PROMISES if getattr(plugin.protocol, name)]
        lines.append(f"| [{plugin.name}](#{plugin.name}) | {kinds} | {', '.join(promised)} |")
    return "\n".join([*lines, "", *map(_format_protocol_section, plugins)])


def parse_items(docstring: str) -> dict[str, str]:
    """Returns the items `Reference`, `Timers` and `Order` at the end of a protocol's docstring, by
    name."""
    last = docstring.rstrip().rpartition("\n\n")[2]
    parts = re.split(rf"^({'|'.join(ITEMS)}): ", last, flags=re.MULTILINE)[1:]
    pairs = zip(parts[::2], parts[1::2], strict=True)
    return {name: " ".join(text.split()) for name, text in pairs}


def _format_protocol_section(plugin: Plugin) -> str:
    docstring = inspect.getdoc(inspect.getmodule(plugin.protocol)) or ""
    title, _, rest = docstring.rpartition("\n\n")[0].partition("\n\n")
    entries = parse_items(docstring)
    promised = [text for name, text in PROMISES.items() if getattr(plugin.protocol, name)]
    lines = [
        f"## {plugin.name}\n",
        f"{title}\n",
        f"{rest}\n",
        *(f"- *{name}:* {entries.get(name, '')}" for name in ITEMS),
        f"- *Promises:* {'; '.join(promised) or 'no more than every protocol'}.",
        *(["- *Network:* uses multicast groups."] if plugin.protocol.GROUPS else []),
        "\n| type | message | | |",
        "|---|---|---|---|",
        *(_format_message_row(plugin.messages[number]) for number in sorted(plugin.messages)),
    ]
    infos = describe(plugin.protocol.Options)
    if infos:
        lines += [
            "\n| option | default | domain | |",
            "|---|---|---|---|",
            *map(_format_option_row, infos),
        ]
    return "\n".join([*lines, ""])


def _format_message_row(kind: type[Message]) -> str:
    about = " ".join((inspect.getdoc(kind) or "").split())
    sort = "data" if kind.DATA else "control"
    if kind.DRAWN:
        about += f" Receivers: {kind.DRAWN}."
    return f"| {kind.TYPE:#04x} | `{kind.__name__}` | {sort} | {markdown.escape_cell(about)} |"


def _format_option_row(info: OptionInfo) -> str:
    default = str(info.default).lower() if info.kind is bool else f"{info.default}"
    domain = f"{info.domain} {info.unit}".rstrip()
    return (
        f"| `{info.name}` | {default} | {markdown.escape_cell(domain)} | "
        f"{markdown.escape_cell(info.help)} |"
    )


def main() -> int:
    """Writes the page."""
    PAGE.write_text(make_page(), encoding="utf-8")
    return 0


if __name__ == "__main__":
    raise SystemExit(main())
