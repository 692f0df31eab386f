"""The command that starts a run on all agents, and the final report of a session."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any

from agents.streams import due_ns
from testbed.experiment.settings import RunSettings


@dataclass(frozen=True, slots=True)
class Order:
    """The parameters of the command that starts a run. `sources` are node numbers, or "all"."""

    run: int
    seed: int
    protocol: str
    options: dict[str, Any]
    timing: str
    round_s: float
    sources: list[int] | str
    payload_bytes: int
    messages: int = 1
    interval_s: float = 0.0
    warm_up_s: float = 0.0
    settle: bool = False
    """Whether agents report when they have the whole stream; see `Session.settlements`."""
    payloads: str = ""
    """Texts that are multicast instead of zeros, see `agents.streams.payload`."""
    overlay: str = ""
    """The text of an edge list, see `agents.api.View.neighbours`."""
    check_ms: float = 0.0
    """How long a received payload waits, see `agents.api.Protocol.on_arrival`."""
    checked: bool = True
    """Whether a node must have received a payload before it may deliver it."""
    until_quiet: bool = False
    """Whether the run waits for its protocol to stop, see `agents.api.Protocol.stops_by_itself`."""
    settings: RunSettings = field(default_factory=RunSettings)
    """The experiment's whole table `[run]`, so that a new setting needs no field here."""

    @property
    def first_ns(self) -> int:
        """Returns the time when the first multicast of a source is due, in nanoseconds since the
        start of the run."""
        return due_ns(0, self.interval_s, self.warm_up_s)

    def _arguments(self, names: Iterable[str]) -> dict[str, Any]:
        """Returns the value of each name, from this order or else from its `settings`. Names that
        neither has are left out."""
        return {
            name: getattr(record, name)
            for name in names
            for record in (self.settings, self)
            if hasattr(record, name)
        }


@dataclass(frozen=True, slots=True)
class SessionReport:
    """The final report of a session. `complaints` are errors that void all its runs, and `facts`
    are its entries for the manifest."""

    complaints: list[str]
    facts: dict[str, Any]
    spoilt: Mapping[int, str] = field(default_factory=dict)
    """Runs that an agent did not finish although no fault stopped it, each with the reason."""
