"""The results of checking a protocol: its mistakes, and a small run that shows one of them."""

from __future__ import annotations

from dataclasses import dataclass
from typing import NamedTuple

from agents.api import NodeId


class Finding(NamedTuple):
    """One thing that is wrong."""

    kind: str
    """A word for the rubric, such as `targets`; see `diagnosis.CRITERIA`."""
    text: str


@dataclass(frozen=True)
class Event:
    """What one node does."""

    at: float
    """In rounds."""
    node: NodeId
    what: str
    """multicasts, delivers, sends, signals (sends without data), fails, dies, returns, or a note
    such as `failed`."""
    to: tuple[NodeId, ...] = ()
    """The receivers, or the node that the note is about."""


@dataclass(frozen=True)
class Example:
    """A small run until a mistake shows."""

    nodes: int
    rounds: float
    events: tuple[Event, ...]
    culprit: NodeId | None
    """The node that makes the mistake in the last instant, or that nothing reaches."""
