"""Defines the command that starts a run, and the final report of a session.

A session is one emulated network with its agents, from start to shutdown.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any

from agents.streams import due_ns
from testbed.experiment.plan.void_reasons import VoidReason
from testbed.experiment.settings import RunSettings


@dataclass(frozen=True, slots=True)
class StartCommand:
    """The command that starts one run on all agents, with everything that they need to know."""

    run: int
    """The run's number."""
    seed: int
    protocol: str
    options: dict[str, Any]
    timing: str
    round_s: float
    sources: list[int] | str
    """The numbers of the nodes that multicast, or "all"."""
    payload_bytes: int
    messages: int = 1
    """The number of multicasts that each source sends."""
    interval_s: float = 0.0
    warm_up_s: float = 0.0
    settle: bool = False
    """Whether each agent reports when it has delivered, or declared lost, every multicast of a
    stream."""
    payloads: str = ""
    """The texts that are multicast as payloads; if empty, payloads are all zeros. See
    `agents.streams.payload`."""
    overlay: str = ""
    """An edge list that says which nodes are neighbours, see `agents.api.View.neighbours`."""
    check_ms: float = 0.0
    """The time that a node needs to validate a received payload. The protocol gets the payload only
    after this time, see `agents.api.Protocol.on_arrival`."""
    checked: bool = True
    """Whether agents check that a node delivers only payloads that it has received."""
    until_quiet: bool = False
    """Whether the run lasts until the protocol has stopped sending, see
    `agents.api.Protocol.stops_by_itself`."""
    settings: RunSettings = field(default_factory=RunSettings)
    """All settings from the experiment's table `[run]`, also settings without a field above."""

    @property
    def first_multicast_ns(self) -> int:
        """Returns the time when the first multicast of a source is due, in nanoseconds since the
        start of the run."""
        return due_ns(0, self.interval_s, self.warm_up_s)

    def _arguments(self, names: Iterable[str]) -> dict[str, Any]:
        """Returns keyword arguments with these names. Each value comes from the field of that name,
        here or else in `settings`. Unknown names are left out."""
        return {
            name: getattr(record, name)
            for name in names
            for record in (self.settings, self)
            if hasattr(record, name)
        }


@dataclass(frozen=True, slots=True)
class SessionReport:
    """What a session reports when its network is shut down."""

    errors: list[str]
    """The errors that make all runs of the session void."""
    facts: dict[str, Any]
    """The session's entries for the manifest."""
    void_runs: Mapping[int, VoidReason] = field(default_factory=dict)
    """The runs that an agent did not finish although no fault stopped it: the reason, by run
    number."""
