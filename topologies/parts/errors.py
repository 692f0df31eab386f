"""The error of a network that cannot be built, and the words for a name that does not exist."""

from __future__ import annotations

import difflib
from collections.abc import Iterable


class GraphError(ValueError):
    """A network that cannot be built. One line: the thing, the value, the remedy."""


LISTED = 12
"""The most names in an error message. With more, nobody would see the end of the line."""


def suggest_names(name: str, known: Iterable[str]) -> str:
    """Suggests existing names: `did you mean star? there are hierarchy, star, two_subnets`."""
    names = sorted(known)
    close = difflib.get_close_matches(name, names)
    hint = f"did you mean {' or '.join(close)}? " if close else ""
    more = f" and {len(names) - LISTED} more" if len(names) > LISTED else ""
    return f"{hint}there are {', '.join(names[:LISTED]) or 'none'}{more}"
