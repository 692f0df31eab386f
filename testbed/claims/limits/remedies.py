"""One remedy for each limit, with its effect and its cost.

A remedy is a measurement and not a test: it has no verdict, and changes none. Both quantities are
measured in the same way without the remedy and with it.
"""

import math
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from testbed.analysis.stats import estimates
from testbed.analysis.stats.estimates import Estimate
from testbed.claims.limits import measurements
from testbed.claims.limits.cases import LIMITS, Limit
from testbed.claims.limits.measurements import LARGEST, MissingRunsError, Runs
from testbed.records.tables import RunTables
from testbed.verdicts import load_samples
from testbed.verdicts.selection import ComparableRuns
from testbed.verdicts.verdict import CURVE_LEVEL

KEY = "remedies"
"""The key under which a validation's manifest stores the result of `measure_remedies`."""


@dataclass(frozen=True)
class Quantity:
    label: str
    metric: str
    is_relative_to_push: bool = False

    def measure(self, arm: ComparableRuns, runs: Runs) -> Estimate:
        """Returns the mean in `arm`. `runs` has the limit's own runs, which include push."""
        mean = self._estimate_mean(arm)
        if self.is_relative_to_push:
            return estimates.ratio(mean, self._estimate_mean(runs.get("push", arm.sizes[0])))
        return mean

    def _estimate_mean(self, arm: ComparableRuns) -> Estimate:
        if self.metric == "core_packets_per_round":
            # `has_memory` makes each run one sample, as for the routers and in the printed table.
            return load_samples.estimate_core_rate(arm.valid_runs.assign(has_memory=True))
        # A saturated run has a row for each round, but only its last one has the routers' counts.
        values = arm.valid_runs[self.metric].dropna().to_numpy(float)
        return estimates.mean(values) if len(values) > 1 else measurements.UNKNOWN


@dataclass(frozen=True)
class Remedy:
    title: str
    experiment: str
    protocol: str
    nodes: int
    effect: Quantity
    cost: Quantity
    note: str
    """Why the remedy helps, and what it leaves unsolved."""

    def select_runs(self, tables: Sequence[RunTables]) -> Runs:
        return Runs.select(tables, self.experiment, [self.protocol], {})


REMEDIES = {
    "synchronous_rounds": Remedy(
        title="unsynchronized timers",
        experiment="limit_synchronous_rounds_control",
        protocol="push",
        nodes=measurements.SYNC_HOSTS,
        effect=Quantity("hosts missed after 5 rounds, out of 64", "hosts_missed"),
        cost=Quantity("messages per host in 5 rounds", "traffic"),
        note="The fan-out is unchanged: hosts send more only because they receive the message "
        "sooner. The lecture's figure still needs slightly more time.",
    ),
    "burst_loss": Remedy(
        title="twice the fan-out",
        experiment="limit_burst_loss_remedy",
        protocol="push",
        nodes=measurements.BURST_HOSTS,
        effect=Quantity("rounds to reach all 32 hosts", "rounds_to_all"),
        cost=Quantity("messages per host to reach all hosts", "traffic_to_last"),
        note="Hosts send twice as many packets per round, so a burst of 10 packets ends sooner. "
        "C5 still fails: with this fan-out, simulated push needs 2.0 rounds without loss and 3.8 "
        "with independent loss, so bursts still triple the time. This result does not apply to "
        "outages of a fixed duration, which gossip must outlast.",
    ),
    "pull_with_loss": Remedy(
        title="both push and pull",
        experiment="limit_pull_with_loss_remedy",
        protocol="push_pull",
        nodes=LARGEST,
        effect=Quantity("rounds for the second half, relative to push", "rounds_second_half", True),
        cost=Quantity("messages per host, relative to push", "traffic_to_last", True),
        note="In push_pull, each call also pushes the message, which needs no reply. With 256 "
        "hosts, the exact Markov chains show that pull alone is faster than push up to about 26% "
        "loss.",
    ),
    "more_subnets": Remedy(
        title="group the subnets into two regions",
        experiment="limit_more_subnets_remedy",
        protocol="topology_aware",
        nodes=LARGEST,
        effect=Quantity("core packets per round at N = 256", "core_packets_per_round"),
        cost=Quantity(
            "packets per round at the busiest router", "busiest_router_packets_per_round"
        ),
        note="Both loads are measured while all hosts gossip; latency is not measured. The load of "
        "each region's router still grows like N. On a star, no protocol can have both a constant "
        "core load and O(log N) latency: every other subnet must receive a packet through the "
        "core, so the load per round times the number of rounds is at least the number of subnets "
        "minus one.",
    ),
    "small_subnet": Remedy(
        title="the protocol subnet_first",
        experiment="limit_small_subnet_remedy",
        protocol="subnet_first",
        nodes=LARGEST,
        effect=Quantity("rounds to reach all 256 hosts", "rounds_to_all"),
        cost=Quantity(
            "core packets per round while the message spreads", "core_crossings_per_round"
        ),
        note="It follows the lecture's rule for leaving a subnet, and then draws the other subnet "
        "before the host. C12 holds for a small subnet if the subnet is drawn first: separate "
        "runs with 16 to 256 hosts show both O(log N) latency and O(1) core load.",
    ),
}
"""The remedy for each limit, by the limit's name."""

_OF_TESTS = {name for limit in LIMITS for name in limit.experiments}
EXPERIMENTS = tuple(
    each.experiment for each in REMEDIES.values() if each.experiment not in _OF_TESTS
)
"""The experiments that run only to measure a remedy."""


def measure_remedies(tables: Sequence[RunTables]) -> dict[str, dict[str, Any]]:
    """Returns the figures of each remedy that was run, by the limit's name.

    `effect` and `cost` each list the mean and its 95% interval, `without` the remedy and `with` it.
    If the runs are unreliable, there is only a `reason`.
    """
    measured = {}
    for limit in LIMITS:
        try:
            measured[limit.name] = _measure_remedy(limit, tables)
        except MissingRunsError:
            continue
    return measured


def _measure_remedy(limit: Limit, tables: Sequence[RunTables]) -> dict[str, Any]:
    remedy = REMEDIES[limit.name]
    runs, _ = limit.select_runs(tables, {})
    arms = {
        "without": runs.get(limit.protocols[0], remedy.nodes),
        "with": remedy.select_runs(tables).get(remedy.protocol, remedy.nodes),
    }
    for arm in (arms["with"], *runs.arms):
        if reasons := (*arm.list_problems(), *load_samples.list_no_support_reasons(arm.valid_runs)):
            return {"reason": reasons[0]}
    figures: dict[str, Any] = {"effect": {}, "cost": {}}
    for name, quantity in (("effect", remedy.effect), ("cost", remedy.cost)):
        for side, arm in arms.items():
            mean = quantity.measure(arm, runs)
            if not math.isfinite(mean.value):
                return {"reason": "some runs ended too early to measure this"}
            low, high = mean.interval(CURVE_LEVEL)
            figures[name][side] = [mean.value, max(low, 0.0), high]
    return figures
