"""docs/reference/protocols.md says what the protocols say of themselves."""

from __future__ import annotations

import inspect
import re

import pytest

from agents import registry
from agents.options import describe
from tools.manual import protocols as protocols_page


def test_the_generated_protocols_page_is_up_to_date() -> None:
    written = protocols_page.PAGE.read_text(encoding="utf-8")
    assert written == protocols_page.make_page(), "run `make docs`"


@pytest.mark.parametrize("name", registry.names())
def test_a_docstring_ends_with_reference_timers_and_order(name: str) -> None:
    docstring = inspect.getdoc(inspect.getmodule(registry.load(name).protocol)) or ""
    found = protocols_page.parse_items(docstring)
    assert tuple(found) == protocols_page.ITEMS
    assert all(found.values())
    assert docstring.partition("\n")[0].endswith("."), "`testbed list` shows the first line alone"


def test_every_message_and_option_is_on_the_page() -> None:
    sections = dict(text.split("\n", 1) for text in protocols_page.make_page().split("\n## "))
    for plugin in map(registry.load, registry.names()):
        section = sections[plugin.name]
        items = protocols_page.parse_items(inspect.getdoc(inspect.getmodule(plugin.protocol)) or "")
        stated = re.findall(r"Delivery order:\* (.*)", section)
        assert [items["Order"]] == (stated or ["the order of arrival."])
        for kind in plugin.messages.values():
            group = "Data" if kind.DATA else "Control"
            assert re.search(rf"{group} messages:.*`{kind.__name__}` \({kind.TYPE:#04x}", section)
        for info in describe(plugin.protocol.Options):
            link = re.search(rf"Options shared with \[(\w+)\].*`{info.name}`", section)
            table = sections[link[1]] if link else section
            assert f"| `{info.name}` | {str(info.default).lower()} |" in table
            assert info.help.replace("|", "\\|") in table
