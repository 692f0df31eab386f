"""The error of a network that cannot be built, and the words for a name that does not exist."""

from __future__ import annotations

from agents.options import LISTED, suggest_names

__all__ = ["LISTED", "GraphError", "suggest_names"]


class GraphError(ValueError):
    """A network that cannot be built. The message names the object, the value and the fix."""
