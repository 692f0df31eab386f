"""Defines the error that is raised if a network cannot be built."""

from __future__ import annotations


class GraphError(ValueError):
    """A network that cannot be built. The message names the object, the value and the fix."""
