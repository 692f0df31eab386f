"""Gives a TYPE to each message class that declares none.

An agent loads fewer protocols than the process that starts it, and both must find the same numbers.
So a protocol's numbers depend only on its own messages, and never on earlier assignments.
"""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path
from zlib import crc32

from agents.api import Message
from agents.options import OptionError

OWN = range(0x80, 0x100)
"""The numbers for messages of users' protocols. No built-in protocol has one of them."""

_ASSIGNED = "__assigned_type__"


def assign(messages: Sequence[type[Message]]) -> None:
    """Numbers the messages of one protocol. Raises `OptionError` if another protocol needs another
    number for a class that both import."""
    for message, number in _choose_numbers(messages).items():
        if "TYPE" not in vars(message):
            message.TYPE = number
            setattr(message, _ASSIGNED, number)
        elif number != message.TYPE:
            raise OptionError(
                f"{message.__module__}.{message.__qualname__}: its automatic TYPE collides with "
                f"that of another message, so it is {message.TYPE:#04x} in a protocol that was "
                f"loaded earlier, but {number:#04x} in this one; set TYPE in its definition to an "
                "unused number in 0x80..0xff"
            )


def is_assigned(owner: object, attribute: str) -> bool:
    """Returns whether an attribute is a TYPE that was assigned here, and not changed since."""
    own = vars(owner)
    return attribute == "TYPE" and _ASSIGNED in own and own[_ASSIGNED] == own[attribute]


def _choose_numbers(messages: Sequence[type[Message]]) -> dict[type[Message], int]:
    """Returns each message's declared TYPE, or else the first free number from a hash of its name.
    A subclass inherits only a declared TYPE."""
    numbers = {}
    for message in messages:
        for owner in reversed(message.__mro__):
            if "TYPE" in vars(owner) and not is_assigned(owner, "TYPE"):
                numbers[message] = vars(owner)["TYPE"]
    # The module of a protocol's file has a name such as `protocol:/study/mine.py`. No other
    # protocol shares its classes, so they choose last.
    for message in sorted(messages, key=lambda each: (":" in each.__module__, each.__qualname__)):
        if message not in numbers:
            module = Path(message.__module__).name.removesuffix(".py")
            first = crc32(f"{module}.{message.__name__}".encode()) % len(OWN)
            turn = (*OWN[first:], *OWN[:first])
            numbers[message] = next(number for number in turn if number not in numbers.values())
    return numbers
