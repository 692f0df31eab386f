"""Draws samples for claims from the simulator's engines, once per validation.

A sample's seed depends on the validation's seed, the engine and the conditions. So a claim gets the
same runs, no matter which other claims are judged. The manifest of the validation lists all
samples. The engines are models, so they can only support "verified (model)".
"""

from collections.abc import Callable, Mapping
from typing import Any

import pandas as pd

from agents.seeds import derive
from testbed.simulator.oracles import reference, srm_star
from testbed.simulator.rounds import counts, median, rumor, uniform
from testbed.simulator.rounds.curves import InfectionCurves
from testbed.simulator.rounds.parameters import EpidemicParameters
from testbed.verdicts.selection import ComparableRuns

FACTOR = {"quick": 1.0, "default": 2.0, "full": 10.0}
"""The factor for the number of runs that a claim asks for, by the variant of a validation."""

PER_NODE = 1 << 14
"""Below this size every node is drawn. From here on only the numbers of nodes are drawn, which is
just as exact, and at this size five times as fast."""


class ModelSampler:
    """Draws samples and remembers them. `drawn` lists them for the manifest."""

    def __init__(self, seed: int = 1, factor: float = 1.0) -> None:
        self.seed, self.factor = seed, factor
        self.drawn: list[dict[str, Any]] = []
        self._samples: dict[str, Any] = {}

    def runs(self, wanted: int) -> int:
        """Returns the number of runs to draw: `wanted` times the sampler's `factor`, at least 2."""
        return max(2, round(wanted * self.factor))

    def rounds(self, runs: int, *, keep_nodes: bool = False, **conditions: Any) -> InfectionCurves:
        """Samples epidemics in synchronous rounds. `conditions` are the fields of
        `EpidemicParameters`; by default, targets may repeat.

        `keep_nodes` keeps each node's round of infection, for groups of up to `PER_NODE`.
        """
        conditions = {"replacement": True, **conditions}
        mixing = EpidemicParameters(**conditions)
        if mixing.nodes > PER_NODE or (mixing.nodes == PER_NODE and not keep_nodes):
            return self._draw_cached(
                "counts", runs, conditions, lambda n, s: counts.spread(mixing, n, s)
            )
        name = "rounds, each node" if keep_nodes else "rounds"
        return self._draw_cached(
            name,
            runs,
            conditions,
            lambda n, s: uniform.spread(mixing, n, s, keep_nodes=keep_nodes),
        )

    def arm(
        self, runs: Mapping[int, int], protocol: str = "push", *, crashed: float = 0.0, **given: Any
    ) -> ComparableRuns:
        """Samples epidemics in synchronous rounds, and returns them as an arm. `runs` maps each
        size to its number of runs, before scaling by `factor`. `crashed` is the share of the nodes
        that are dead from the start."""
        frames = []
        for nodes, wanted in runs.items():
            asked = {**given, "nodes": nodes, "protocol": protocol}
            if crashed:
                asked["crashed"] = int(nodes * crashed)
            drawn = self.rounds(wanted, **asked)
            columns = {
                "rounds_to_all": drawn.rounds_to_all,
                "rounds_to_half": drawn.rounds_to_half,
                "infected_at": [*drawn.infected_at],
            }
            frames.append(pd.DataFrame({"nodes": nodes, **columns}))
        rows = pd.concat(frames, ignore_index=True).assign(voided=False, unhealthy="")
        stated = make_conditions(protocol, **given, evidence="simulated")
        if crashed:
            stated["crashed_ratio"] = crashed
        return ComparableRuns(str(stated.pop("protocol")), stated, rows)

    def free(self, runs: int, **conditions: Any) -> reference.Sample:
        """Samples epidemics with unsynchronised timers. `conditions` are the arguments of
        `reference.sample`."""
        return self._draw_cached(
            "reference",
            runs,
            conditions,
            lambda n, s: reference.sample(runs=n, seed=s, **conditions),
        )

    def rumor(self, runs: int, **conditions: Any) -> rumor.RumorOutcome:
        """Samples rumor mongering in cycles. `conditions` are the fields of `RumorParameters`."""
        spreads = rumor.RumorParameters(**conditions)
        return self._draw_cached(
            "rumor", runs, conditions, lambda n, s: rumor.spread(spreads, n, s)
        )

    def median(self, runs: int, *, nodes: int) -> median.MedianOutcome:
        """Samples push-pull with the median-counter rule, from one source among `nodes` nodes."""
        return self._draw_cached(
            "median", runs, {"nodes": nodes}, lambda n, s: median.spread(nodes, n, s)
        )

    def star(self, runs: int, **conditions: Any) -> srm_star.Requests:
        """Samples the requests of an SRM star. `conditions` are the arguments of
        `srm_star.sample`."""
        return self._draw_cached(
            "srm_star", runs, conditions, lambda n, s: srm_star.sample(n, s, **conditions)
        )

    def _draw_cached[T](
        self, engine: str, runs: int, conditions: Mapping[str, Any], draw: Callable[[int, int], T]
    ) -> T:
        runs = self.runs(runs)
        name = f"{engine} {runs} {sorted(conditions.items())}"
        if name not in self._samples:
            seed = derive(self.seed, name).getrandbits(48)
            self._samples[name] = draw(runs, seed)
            row = {"engine": engine, "runs": runs, "seed": seed, "conditions": dict(conditions)}
            self.drawn.append(row)
        sample: T = self._samples[name]
        return sample


def make_conditions(
    protocol: str = "push",
    *,
    timing: str = "sync",
    fan_out: int = 1,
    loss_ratio: float = 0.0,
    retention: str = "forever",
    **more: Any,
) -> dict[str, Any]:
    """Returns the `conditions` of a finding on a model's samples. `replacement` defaults to
    True."""
    return {
        "protocol": protocol,
        "timing": timing,
        "fan_out": fan_out,
        "replacement": True,
        "retention": retention,
        "loss_ratio": loss_ratio,
        **more,
    }
