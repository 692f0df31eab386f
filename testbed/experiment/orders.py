"""The order that starts a run on all agents, and the report on a session after its end."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any

from agents.streams import due_ns
from testbed.experiment.settings import RunSettings


@dataclass(frozen=True, slots=True)
class Order:
    """The order that starts a run. `sources` are node numbers, or "all"."""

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
    """See `Cell.checked`."""
    until_quiet: bool = False
    """Whether the run waits for its protocol to stop, see `agents.api.Protocol.stops_by_itself`."""
    settings: RunSettings = field(default_factory=RunSettings)
    """All of `[run]`, so that a new setting needs no field here."""

    @property
    def first_ns(self) -> int:
        """When the first multicast of a source is due, in nanoseconds since the start of the
        run."""
        return due_ns(0, self.interval_s, self.warm_up_s)

    def _arguments(self, names: Iterable[str]) -> dict[str, Any]:
        """The values for a driver that takes these names. A field of the order wins over the
        setting of its name; names of neither are left to the caller."""
        return {
            name: getattr(record, name)
            for name in names
            for record in (self.settings, self)
            if hasattr(record, name)
        }


@dataclass(frozen=True, slots=True)
class SessionReport:
    """The report on a session whose agents have ended: complaints against all its runs, and
    facts."""

    complaints: list[str]
    facts: dict[str, Any]
    spoilt: Mapping[int, str] = field(default_factory=dict)
    """Runs that an agent did not finish although no fault stopped it, each with the reason."""
