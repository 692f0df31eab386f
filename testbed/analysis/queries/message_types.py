"""The numbers of message types, found by name in the manifest.

A copy of a shipped protocol has numbers of its own for messages of the same names.
"""

from collections.abc import Callable

from agents.api import Message
from testbed.records.tables import RunTables


def find_type_numbers(tables: RunTables, *kinds: type[Message]) -> list[int]:
    """Returns the type numbers of messages with these names; empty if no protocol of the runs sends
    them."""
    names = {kind.__name__ for kind in kinds}
    known = tables.manifest.get("message_types", {})
    return [int(number) for number, name in known.items() if name in names]


def make_sent_condition(kind: type[Message]) -> Callable[[RunTables], bool]:
    """Returns a predicate on tables: whether a protocol of the runs sends messages of this name."""
    return lambda tables: bool(find_type_numbers(tables, kind))
