"""Deliberately wrong protocols, networks, runners and estimators, and what must notice each.

`patch` makes the mutant with pytest's monkeypatch; `check` names one of tests.mutants.checks. A
mutant that goes unnoticed is a hole in the checks: close it there, not here.
"""

from __future__ import annotations

import math
from collections.abc import Callable
from dataclasses import dataclass, replace
from typing import Any

import numpy as np
import pandas as pd

from agents import registry
from agents.parts import message_store, targets
from agents.parts.rumor_set import Rumours
from agents.timing import Timing
from testbed.analysis.metrics.spread import rounds_to_all
from testbed.experiment.plan import run_records
from testbed.records.tables import RunTables
from testbed.simulator.events import unicast_paths
from tests.mutants import checks
from tests.mutants.databases import DATABASES
from tests.mutants.estimators import ESTIMATORS
from tests.mutants.members import MEMBERS
from tests.mutants.multicasts import MULTICASTS
from tests.mutants.patching import Patch, put, wrapped

PROTOCOL, NETWORK, RUNNER, ESTIMATOR = "protocol", "network", "runner", "estimator"


@dataclass(frozen=True)
class Mutant:
    """`kind` says what is wrong with it, `says` how."""

    kind: str
    says: str
    check: str
    patch: Patch


def protocol(name: str) -> Any:
    return registry.load(name).protocol


def spoiling(change: Callable[[RunTables], RunTables]) -> Patch:
    """A runner that records wrongly."""
    return put(checks, "spoil", change)


def kept(table: str, share: float, event: str | None = None) -> Patch:
    """Loses lines of a table: keeps a share of the rows, or of those of one event."""

    def change(tables: RunTables) -> RunTables:
        rows: pd.DataFrame = getattr(tables, table)
        lucky = np.random.default_rng(1).random(len(rows)) < share
        chosen = lucky if event is None else lucky | (rows["event"] != event).to_numpy()
        fewer: dict[str, Any] = {table: rows[chosen]}
        return replace(tables, **fewer)

    return spoiling(change)


# Protocols.


def _among_all(rng: Any, group: range, without: range, count: int, _: bool) -> list[int]:
    return [group[rng.randrange(len(group))] for _ in range(count)]


def _sometimes_itself(true: Any) -> Any:
    def draw(rng: Any, group: range, without: range, count: int, again: bool) -> list[int]:
        drawn = true(rng, group, without, count, again)
        return [without.start if rng.random() < 0.005 else target for target in drawn]

    return draw


def _one_after_the_other(true: Any) -> Any:
    def draw(self: Any) -> list[int]:
        nodes, me = self.view.nodes, self.view.me
        self.place = getattr(self, "place", self.rng.randrange(nodes)) + 1
        return [(me + 1 + (self.place + i) % (nodes - 1)) % nodes for i in range(2)]

    return draw


def _lower_half(rng: Any, group: range, without: range, count: int, _: bool) -> list[int]:
    left = targets.size(group, without)
    low = [min(rng.randrange(left), rng.randrange(left)) for _ in range(count)]
    return [targets.member(group, without, index) for index in low]


def _next_door(rng: Any, group: range, without: range, count: int, _: bool) -> list[int]:
    subnet = range(group.start, group.stop // 2)
    near = subnet if without.start in subnet else range(subnet.stop, group.stop)
    inside = rng.random() < 0.7
    return [targets.pick(rng, near if inside else group, without) for _ in range(count)]


def _always_different(true: Any) -> Any:
    return lambda rng, group, without, count, _: true(rng, group, without, count, False)


def _one_more(true: Any) -> Any:
    return lambda *given: true(*given[:3], given[3] + 1, given[4])


def _every_other_round(true: Any) -> Any:
    return lambda self, k: true(self, k) if k % 2 else []


def _crosses_twice_as_often(self: Any) -> int:
    u = self.rng.random() / 2
    for group, inner in self.shells[:-1]:
        if u >= 1 / len(group):
            return targets.pick(self.rng, group, inner)
    return targets.pick(self.rng, *self.shells[-1])


def _stays(self: Any) -> int:
    for group, inner in self.shells[:-1]:
        if len(group) > 1 and self.rng.random() < 0.99:
            return targets.pick(self.rng, group, inner)
    return targets.pick(self.rng, *self.shells[-1])


def _passes_on_at_once(true: Any) -> Any:
    return lambda self, digest, now, *most: true(self, digest, math.inf, *most)


def _own_round_only(true: Any) -> Any:
    def begin_round(self: Any, k: int) -> Any:
        actions = list(true(self, k))
        for id in list(self.hot):
            del self.hot[id]
        return actions

    return begin_round


def _silent(self: Any, digest: bytes, sender: int, now: float) -> list[Any]:
    return []


PROTOCOLS = (
    ("a node may choose itself", "C1", put(targets, "pick_many", _among_all)),
    (
        "a node contacts itself once in 200 times",
        "C11 targets",
        wrapped(targets, "pick_many", _sometimes_itself),
    ),
    ("low numbers are chosen more often", "C11 targets", put(targets, "pick_many", _lower_half)),
    (
        "nodes take their targets in turn, not at random",
        "C11 targets",
        wrapped(protocol("push"), "draw", _one_after_the_other),
    ),
    (
        "targets never repeat, although they may",
        "C11 targets",
        wrapped(targets, "pick_many", _always_different),
    ),
    ("neighbours are preferred", "C11", put(targets, "pick_many", _next_door)),
    ("a node draws one target too many", "C1", wrapped(targets, "pick_many", _one_more)),
    (
        "every other round is lost with its timer",
        "C1",
        wrapped(protocol("push"), "on_round", _every_other_round),
    ),
    (
        "a rumor is dropped after one round",
        "C1",
        wrapped(Rumours, "begin_round", _own_round_only),
    ),
    (
        "topology-aware choice crosses twice as often",
        "C12",
        put(protocol("topology_aware"), "draw_one", _crosses_twice_as_often),
    ),
    (
        "topology-aware choice hardly leaves its subnet",
        "C12",
        put(protocol("topology_aware"), "draw_one", _stays),
    ),
    ("pull never answers", "C9", put(protocol("pull"), "_answer_request", _silent)),
    (
        "pull asks in every other round only",
        "pull chain",
        wrapped(protocol("pull"), "on_round", _every_other_round),
    ),
    (
        "push-pull passes on a multicast in the instant of its arrival",
        "push_pull chain",
        wrapped(message_store.Store, "missing", _passes_on_at_once),
    ),
)


# Networks.


def _lost_again(true: Any) -> Any:
    def carry(self: Any, sender: int, to: int, kind: int, size: int) -> Any:
        late = true(self, sender, to, kind, size)
        return true(self, sender, to, kind, size) if late else late

    return carry


def _without_loss(true: Any) -> Any:
    def carry(self: Any, *given: Any) -> Any:
        true(self, *given)
        return (0,)

    return carry


def _twice(true: Any) -> Any:
    def carry(self: Any, *given: Any) -> Any:
        return [*true(self, *given), 0]

    return carry


def _busy(tables: RunTables) -> RunTables:
    ticks = tables.events["event"] == "tick"
    late_ns = 0.15e9 * tables.runs["round_s"].iloc[0]
    value = tables.events["value"].where(~ticks, late_ns)
    return replace(tables, events=tables.events.assign(value=value))


def _slow(tables: RunTables) -> RunTables:
    stretched = {"time_ns": (tables.deliveries["time_ns"] * 1.15).astype("int64")}
    later = {"time_ns": (tables.events["time_ns"] * 1.15).astype("int64")}
    return replace(
        tables,
        deliveries=tables.deliveries.assign(**stretched),
        events=tables.events.assign(**later),
    )


NETWORKS = (
    (
        "the loss of a link applies twice",
        "push chain, loss",
        wrapped(unicast_paths.UnicastPath, "carry", _lost_again),
    ),
    (
        "the configured loss does not happen",
        "push chain, loss",
        wrapped(unicast_paths.UnicastPath, "carry", _without_loss),
    ),
    ("each datagram arrives twice", "crossed", wrapped(unicast_paths.UnicastPath, "carry", _twice)),
    ("agents are late by 15% of a round", "gates", spoiling(_busy)),
    ("a clock is 15% slow", "C1 recorded", spoiling(_slow)),
)


# Runners.


def _node_zero(true: Any) -> Any:
    def drawn(*given: Any) -> Any:
        for record in true(*given):
            yield replace(
                record,
                start_command=replace(
                    record.start_command, sources=[record.start_command.sources[0] // 2]
                ),
            )

    return drawn


def _not_reset(tables: RunTables) -> RunTables:
    batches = tables.batches.copy()
    batches["core_packets"] = batches.groupby("batch")["core_packets"].cumsum()
    return replace(tables, batches=batches)


def _counts_both_ways(tables: RunTables) -> RunTables:
    return replace(
        tables, batches=tables.batches.assign(core_packets=tables.batches["core_packets"] * 2)
    )


def _round_too_many(true: Any) -> Any:
    return lambda *given: true(*given) + 1


def _round_early(true: Any) -> Any:
    def make(self: Any, mode: str, round_s: float, rng: Any) -> None:
        true(self, mode, round_s, rng)
        if mode == "sync":
            self._first = self.due = 0.0

    return make


def _forgets_lateness(tables: RunTables) -> RunTables:
    late = tables.events["event"].isin(["tick", "receive", "duplicate"])
    return replace(tables, events=tables.events[~late])


RUNNERS = (
    (
        "sources are drawn from the lower half",
        "sources",
        wrapped(run_records, "plan_runs", _node_zero),
    ),
    ("a counter is not reset between periods", "C11 recorded", spoiling(_not_reset)),
    ("packets are counted on their way in and out", "C11 recorded", spoiling(_counts_both_ways)),
    ("a quarter of the records of sends is lost", "C1 recorded", kept("events", 0.75, "send")),
    (
        "a hundredth of the records of deliveries is lost",
        "C1 recorded",
        kept("deliveries", 0.99),
    ),
    ("lateness is not recorded", "gates", spoiling(_forgets_lateness)),
    (
        "times are a round too long",
        "C1 recorded",
        wrapped(rounds_to_all, "compute", _round_too_many),
    ),
    ("rounds begin a round early", "push chain", wrapped(Timing, "__init__", _round_early)),
)


MUTANTS = tuple(
    Mutant(kind, *each)
    for kind, group in (
        (PROTOCOL, (*PROTOCOLS, *MULTICASTS, *DATABASES, *MEMBERS)),
        (NETWORK, NETWORKS),
        (RUNNER, RUNNERS),
        (ESTIMATOR, ESTIMATORS),
    )
    for each in group
)
