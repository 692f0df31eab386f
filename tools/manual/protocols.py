"""Generates the protocol reference from each protocol's docstring, messages and options.

    python -m tools.manual.protocols

A protocol's module docstring describes the model, how it differs from its source, and what it
omits. It ends with a paragraph of three items: `Reference:`, `Timers:` and `Order:`. The timers,
and any paragraph that starts with `Implementation:`, are for readers of the code and are not shown.
"""

from __future__ import annotations

import inspect
import re
from collections.abc import Sequence

from agents import registry
from agents.options import OptionInfo, describe
from agents.registry import Plugin
from tools.manual import markdown

PAGE = markdown.REFERENCE / "protocols.md"
ITEMS = ("Reference", "Timers", "Order")
_USUAL_ORDER = "the order of arrival."
_INTERNAL_MODULE = re.compile(r"\s\(`testbed\.[\w.]+`\)")
"""A pointer for readers of the code. The reference omits it, because its names are public."""
PROMISES = {
    "FIFO": "each origin's multicasts are delivered in the order in which they were sent",
    "RELIABLE": "once packet loss ends, every multicast is delivered, provided that its origin and "
    "the receiver stay up",
    "AGREES": "once packet loss ends, all live nodes converge on the same data",
}

HEAD = f"""{markdown.format_header("Protocols", "agents/protocols/")}
Select a protocol with `--protocol NAME`, and set its options with
`--set protocol.NAME.OPTION=VALUE`. Each protocol's file in `agents/protocols/` also documents its
message formats, timers and implementation details. References to the *lecture* mean the slides from
which the [built-in claims](claims.md) are taken.

The first byte of a datagram is its message type. Routers keep a separate packet count for each
type. *Data* messages carry a payload, and *control* messages do not. A message type can declare how
its receivers are chosen (`DRAWN`): *uniform* means at random from all other nodes, and *nested*
means as in `topology_aware`. Both `testbed check` and the built-in claims verify this declaration.

Nodes deliver multicasts in the order of arrival, unless the protocol's section gives another
*delivery order*.

Every protocol guarantees that a node delivers a multicast at most once, and only if the multicast
was really sent and the node received its payload. Some protocols guarantee more with their default
options. `testbed check` tests all of these guarantees:
"""


def make_page() -> str:
    """Returns the Markdown page that describes all protocols."""
    plugins = [registry.load(name) for name in registry.names()]
    guarantees = (
        (
            f"`{name}`",
            text,
            ", ".join(_format_link(p) for p in plugins if getattr(p.protocol, name)),
        )
        for name, text in PROMISES.items()
    )
    table = markdown.format_table(("Guarantee", "Meaning", "Protocols"), guarantees)
    return "\n".join([HEAD, table, *(_format_protocol_section(each, plugins) for each in plugins)])


def parse_items(docstring: str) -> dict[str, str]:
    """Returns the items `Reference`, `Timers` and `Order` at the end of a protocol's docstring, by
    name."""
    last = docstring.rstrip().rpartition("\n\n")[2]
    parts = re.split(rf"^({'|'.join(ITEMS)}): ", last, flags=re.MULTILINE)[1:]
    pairs = zip(parts[::2], parts[1::2], strict=True)
    return {name: " ".join(text.split()) for name, text in pairs}


def _format_protocol_section(plugin: Plugin, plugins: Sequence[Plugin]) -> str:
    docstring = inspect.getdoc(inspect.getmodule(plugin.protocol)) or ""
    paragraphs = _INTERNAL_MODULE.sub("", docstring).split("\n\n")[:-1]
    items = parse_items(docstring)
    order = items.get("Order", "")
    lines = [
        f"## {plugin.name}\n",
        *(f"{text}\n" for text in paragraphs if not text.startswith("Implementation:")),
        f"- *Reference:* {items.get('Reference', '')}",
        *([] if order == _USUAL_ORDER else [f"- *Delivery order:* {order}"]),
        *(["- *Network:* uses multicast groups."] if plugin.protocol.GROUPS else []),
        *_list_messages(plugin),
        *_list_options(plugin, plugins),
    ]
    return "\n".join(lines).rstrip() + "\n"


def _list_messages(plugin: Plugin) -> list[str]:
    groups: dict[str, list[str]] = {"Data": [], "Control": []}
    for number, kind in sorted(plugin.messages.items()):
        details = f"{number:#04x}, {kind.DRAWN}" if kind.DRAWN else f"{number:#04x}"
        groups["Data" if kind.DATA else "Control"].append(f"`{kind.__name__}` ({details})")
    return [f"- *{name} messages:* {', '.join(kinds)}." for name, kinds in groups.items() if kinds]


def _list_options(plugin: Plugin, plugins: Sequence[Plugin]) -> list[str]:
    """Returns the lines that describe a protocol's options. A shared option is described only for
    the protocol with the fewest options, and the other protocols link to that one."""
    simplest_first = sorted(plugins, key=lambda each: len(describe(each.protocol.Options)))
    rows = []
    shared: dict[str, list[str]] = {}
    for info in describe(plugin.protocol.Options):
        owner = next(each for each in simplest_first if info in describe(each.protocol.Options))
        if owner is plugin:
            rows.append(_format_option_row(info))
        else:
            shared.setdefault(_format_link(owner), []).append(f"`{info.name}`")
    lines = [
        f"- *Options shared with {link}:* {', '.join(names)}." for link, names in shared.items()
    ]
    if rows:
        lines += ["", markdown.format_table(("Option", "Default", "Values", "Meaning"), rows)]
    return lines


def _format_option_row(info: OptionInfo) -> tuple[str, ...]:
    default = str(info.default).lower() if info.kind is bool else f"{info.default}"
    return f"`{info.name}`", default, f"{info.domain.replace('|', ', ')} {info.unit}", info.help


def _format_link(plugin: Plugin) -> str:
    return f"[{plugin.name}](#{plugin.name})"


def main() -> int:
    """Writes the page."""
    PAGE.write_text(make_page(), encoding="utf-8")
    return 0


if __name__ == "__main__":
    raise SystemExit(main())
