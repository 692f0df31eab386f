"""Plans the runs of a cell: their seeds, sources and spacing. Emulator and simulator both use this.

Seeds and sources depend only on the experiment's seed, the cell and the repeat. So a run has the
same ones on hosts and in the simulator.
"""

import json
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from math import ceil, inf, log
from random import Random
from typing import Any

from agents.options import make
from agents.parts.retention import round_limit
from agents.seeds import derive_seed
from testbed.errors import UsageError
from testbed.experiment import faults
from testbed.experiment.cells import Cell
from testbed.experiment.plan import link_state, saturation
from testbed.experiment.plan.start_command import StartCommand
from testbed.experiment.plan.void_reasons import VoidReason, make_columns
from testbed.experiment.probes.protocol_traits import runs_until_quiet
from testbed.experiment.programs import catalog

MEAN_ACTIVITY = 2 / 3
"""An estimate of the share of nodes that are sending, averaged over the time in which a multicast
spreads. It is high on purpose: for push at 256 nodes the true share is 0.5, because few nodes are
infected in the first half of that time."""


EULER = 0.5772
"""The Euler-Mascheroni constant: the n-th harmonic number H(n) is about ln n plus this value."""


@dataclass
class RunRecord:
    """One run: the command that starts it, and its result."""

    start_command: StartCommand
    cell: Cell
    network_id: int
    """The serial number, within the experiment, of the network on which the run takes place."""
    start_ns: int = 0
    """The time when the run's first multicast is due, which is after the protocol's warm-up."""
    stop_ns: int = 0
    settled: set[int] = field(default_factory=set)
    """Nodes that have delivered each multicast of a stream or declared it lost."""
    faulty: frozenset[int] = frozenset()
    """Nodes that are dead, stopped or cut off from the source when the run ends."""
    void_reasons: list[VoidReason] = field(default_factory=list)
    pending: str = ""
    """The protocol's remaining work when the run ended, in the words of `Simulation.pending`.
    In emulation it is "nothing" if the protocol had stopped, "events" if the agents' traces show a
    pending timer, and otherwise empty."""
    quiet_ns: int = -1
    """The time of the protocol's last message if it stopped sending during the run, and otherwise
    -1. An external program counts as stopped at `stop_ns` if its traffic fell back to the idle
    rate."""
    until_idle: bool = False
    """Whether an external program's packets were counted past the end of the run, until its traffic
    was idle."""
    program_start: int = 0
    """The number, from 1 within the network, of the program's start that served the run."""

    def note_quiet(self, last_message_ns: int) -> None:
        """Records that the protocol has stopped sending, and the time of its last message."""
        self.quiet_ns, self.pending = max(self.start_ns, last_message_ns), "nothing"

    @property
    def window_ns(self) -> int:
        """Returns the length of the run for computing rates, such as packets per round. If the
        protocol stopped by itself, that time ends at its last message, except in a stream."""
        ends_at_last_message = self.quiet_ns >= 0 and self.cell.run.kind != "stream"
        return (self.quiet_ns if ends_at_last_message else self.stop_ns) - self.start_ns

    def row(self) -> dict[str, Any]:
        """Returns the run's row for the table `runs`."""
        cell, start_command = self.cell, self.start_command
        return {
            "run": start_command.run,
            "cell": cell.index,
            **make_cell_columns(cell),
            "round_s": start_command.round_s,
            "seed": start_command.seed,
            "boot": self.network_id,
            "start_ns": self.start_ns,
            "stop_ns": self.stop_ns,
            "until_quiet": start_command.until_quiet or self.until_idle,
            "quiet_ns": self.quiet_ns,
            "survivors": cell.nodes - len(self.faulty),
            "faulty": sorted(self.faulty),
            "pending": self.pending,
            **make_columns(self.void_reasons),
            **({"program_start": self.program_start} if self.program_start else {}),
        }


COMMON = ("fan_out", "replacement", "retention")
"""The protocol options that have their own column in `runs`, because claims about several protocols
use them."""


def make_cell_columns(cell: Cell, subnets: int | None = None) -> dict[str, Any]:
    """Returns a cell's settings as columns of the table `runs`.

    Each protocol option in `COMMON` has its own column, which is None if the protocol lacks it. The
    other options share one JSON column, and the topology's parameters another. `subnets` is the
    number of subnets; with None, they are counted in the cell's network.
    """
    other_options = {name: value for name, value in cell.options.items() if name not in COMMON}
    return {
        "protocol": cell.protocol,
        "topology": cell.topology,
        "nodes": cell.nodes,
        "loss_ratio": cell.loss_ratio,
        "timing": cell.timing or None,
        **{name: cell.options.get(name) for name in COMMON},
        "options": json.dumps(other_options, sort_keys=True),
        "parameters": json.dumps(dict(cell.parameters), sort_keys=True),
        "subnets": len(cell.graph().subnets) if subnets is None else subnets,
        "kind": cell.run.kind,
        "sources": cell.run.sources,
        "messages": cell.run.messages,
        "interval_s": cell.run.interval_s,
        "faults": faults.describe(cell.faults),
    }


def compute_concurrency(cell: Cell, round_s: float) -> int:
    """Returns how many runs of a cell take place at the same time; at least one. Unless the cell
    fixes that number, it is as many as fit within the sending rate `run.datagrams_per_s`."""
    if fixed_count := link_state.find_fixed_concurrency(cell):
        return fixed_count
    if cell.run.kind == "stream" or catalog.find(cell.protocol_source) is not None:
        return 1
    datagrams_per_round = cell.nodes * int(cell.options.get("fan_out", 1))
    active_share = 1.0 if cell.run.kind == "saturated" else MEAN_ACTIVITY
    max_runs = max(
        1, int(cell.run.datagrams_per_s * round_s / (datagrams_per_round * active_share))
    )
    if cell.run.kind == "saturated" and cell.run.clock == "skip":
        wanted_runs = ceil(cell.run.rounds / _ROUNDS_PER_RUN_WHEN_SKIPPING)
        run = cell.run
        runs, _ = saturation.divide_rounds(run.rounds, run.repeats, wanted_runs, is_steady=True)
        return min(max_runs, runs)
    return max_runs


_ROUNDS_PER_RUN_WHEN_SKIPPING = 30
"""With `clock = "skip"`, a saturated cell has a simultaneous run for so many of its rounds. More
and shorter runs would save no time, and each needs its own warm-up."""


SPARE = 4 / 3
"""The safety factor for estimating a multicast's datagrams from the formula for push. Some
protocols send more: topology-aware gossip sends 1.3 times as many."""


def compute_spacing_s(cell: Cell) -> float:
    """Returns the seconds between the starts of two successive multicasts.

    An external program's description may set this time. Otherwise it is the estimated number of
    datagrams of one multicast, divided by the sending rate `run.datagrams_per_s`. Push needs (N-1)
    H(N-1) datagrams to reach N nodes, as in the coupon collector's problem. Nodes with fan-out b
    that stop after R rounds send N b R datagrams in all.
    """
    program = catalog.find(cell.protocol_source)
    if program is not None and program.apart_s is not None:
        return program.apart_s
    datagrams = cell.nodes * (log(cell.nodes) + EULER) / max(1 - cell.loss_ratio, 0.01)
    datagrams *= SPARE
    if cell.options.get("retention") == "rounds" and runs_until_quiet(cell):
        rounds = round_limit(float(cell.options.get("c", 1)), cell.nodes)
        datagrams = max(datagrams, cell.nodes * int(cell.options.get("fan_out", 1)) * rounds)
    return datagrams / cell.run.datagrams_per_s


def warm_up_s(cell: Cell) -> float:
    """Returns the seconds that the protocol runs before the first multicast of a stream; 0 for
    other runs."""
    if cell.run.kind != "stream":
        return 0.0
    protocol = catalog.load(cell.protocol_source).protocol
    seconds = protocol.warm_up_s(make(protocol.Options, cell.options), cell.nodes)
    if not 0 <= seconds < inf:
        raise UsageError(f"{cell.protocol}: warm_up_s is {seconds!r}; return seconds, 0 or more")
    return seconds


def plan_runs(
    seed: int,
    numbers: Iterator[int],
    network_id: int,
    cell: Cell,
    count: int,
    round_s: float,
    *,
    first: int = 0,
    among: Sequence[int] | None = None,
) -> Iterator[RunRecord]:
    """Yields `count` runs of a cell, beginning with repeat number `first`.

    `numbers` supplies the run numbers. Sources are drawn from the nodes in `among`, or from all
    nodes if it is None.
    """
    warm_up_time_s, until_quiet = warm_up_s(cell), runs_until_quiet(cell)
    for repeat in range(first, first + count):
        run_seed = derive_seed(seed, "run", cell.index, cell.first_repeat + repeat)
        rng = Random(derive_seed(run_seed, "source"))
        start_command = StartCommand(
            run=next(numbers),
            seed=run_seed,
            protocol=cell.protocol_source,
            options=dict(cell.options),
            timing=cell.timing,
            round_s=round_s,
            sources=_draw_sources(cell, rng, among or range(cell.nodes)),
            payload_bytes=cell.run.payload_bytes,
            messages=cell.run.messages,
            interval_s=cell.run.interval_s,
            warm_up_s=warm_up_time_s,
            settle=cell.run.kind == "stream",
            payloads=cell.run.payloads,
            overlay=cell.overlay,
            check_ms=cell.run.check_ms,
            checked=cell.checked,
            until_quiet=until_quiet,
            settings=cell.run,
        )
        yield RunRecord(start_command, cell, network_id)


def _draw_sources(cell: Cell, rng: Random, candidates: Sequence[int]) -> list[int] | str:
    """Draws the sources of one run; "all" if every node has a multicast from the start."""
    settings = cell.run
    if settings.kind == "stream" and settings.sources != "one":
        return sorted(rng.sample(candidates, min(settings.senders(cell.nodes), len(candidates))))
    return "all" if settings.sources == "all" else [rng.choice(candidates)]
