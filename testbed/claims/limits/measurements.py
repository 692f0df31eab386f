"""Measures the figure of each limit in the runs of its experiment or of its control."""

import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

import numpy as np

from testbed.analysis.stats import estimates
from testbed.analysis.stats.estimates import Estimate
from testbed.claims.rules import fault_tolerance
from testbed.records.tables import RunTables
from testbed.verdicts import infection_curves, rules, selection
from testbed.verdicts.selection import ComparableRuns

SYNC_HOSTS, SYNC_ROUNDS = 64, 5
BURST_HOSTS = 32
SMALLEST, LARGEST = 16, 256
"""The sizes that the experiments `limit_*` must include. Sizes in between are only plotted."""

UNKNOWN = Estimate(math.nan, math.nan)


class MissingRunsError(Exception):
    """An experiment lacks a configuration that a limit needs."""


@dataclass(frozen=True)
class Runs:
    """The runs of one experiment, with one arm for each configuration."""

    arms: Sequence[ComparableRuns]
    replacements: Mapping[str, str]

    @classmethod
    def select(
        cls,
        tables: Sequence[RunTables],
        experiment: str,
        protocols: Sequence[str],
        replacements: Mapping[str, str],
    ) -> Runs:
        own = [t for t in tables if t.manifest.get("experiment", {}).get("name") == experiment]
        arms = []
        for protocol in protocols:
            name = replacements.get(protocol, protocol)
            series = selection.select_dissemination_arms(own, name)
            for arm in series or selection.select_saturated_arms(own, name):
                arms += [arm.at_size(nodes) for nodes in arm.sizes]
        return cls(arms, replacements)

    @property
    def sizes(self) -> list[int]:
        return sorted({arm.sizes[0] for arm in self.arms})

    def get(self, protocol: str, nodes: int, loss_ratio: float | None = None) -> ComparableRuns:
        """Returns the only arm of a configuration, or raises `MissingRunsError`."""
        found = []
        for arm in self.arms:
            is_wanted = arm.protocol == self.replacements.get(protocol, protocol)
            has_loss = loss_ratio in (None, arm.conditions["loss_ratio"])
            if is_wanted and has_loss and arm.sizes == [nodes]:
                found.append(arm)
        if len(found) != 1:
            raise MissingRunsError(
                f"it needs one configuration of {protocol} with {nodes} hosts, "
                f"but there are {len(found)}"
            )
        return found[0]


def estimate_missed(arm: ComparableRuns, rounds: float) -> Estimate:
    """Returns the mean number of hosts that lack the multicast after some rounds."""
    if arm.conditions["timing"] == "sync":
        rounds += 0.5  # in real time, the packets of a round arrive just after it begins
    curves = arm.curves(arm.sizes[0])
    if len(curves) < 2:
        return UNKNOWN
    return estimates.mean(infection_curves.count_missing(curves, np.array([rounds]))[:, 0])


def estimate_rounds_to_one_missed(curves: infection_curves.Floats) -> Estimate:
    """Returns the rounds until one host is missing on average, which is the metric of C5.

    The delta method of C5 divides by the fall of ln(missing hosts) within one round. Bursts make
    that so noisy that a 95% interval of 40 runs covers only about 90%. So the error here uses the
    average fall from four missing hosts to one.
    """
    missing = infection_curves.count_missing(curves, fault_tolerance.PERIODS)
    to_one = infection_curves.time_until(missing, fault_tolerance.PERIODS, 1.0)
    if math.isnan(to_one.value):
        return to_one
    to_four = infection_curves.time_until(missing, fault_tolerance.PERIODS, 4.0)
    means, last_round = missing.mean(axis=0), math.ceil(to_one.value)
    last_fall = math.log(means[last_round - 1] / means[last_round])
    average_fall = math.log(4.0) / (to_one.value - to_four.value)
    return Estimate(to_one.value, to_one.se * last_fall / average_fall, to_one.df)


def estimate_second_half(runs: Runs, protocol: str, nodes: int) -> Estimate:
    arm = runs.get(protocol, nodes)
    return rules.estimate_column_mean(arm, "rounds_second_half", nodes)


def estimate_core_load(runs: Runs, nodes: int) -> Estimate:
    arm = runs.get("topology_aware", nodes)
    return arm.core_load() if len(arm.valid_runs) else UNKNOWN


def estimate_latency(runs: Runs, nodes: int, protocol: str = "topology_aware") -> Estimate:
    return rules.mean_time(runs.get(protocol, nodes), nodes)


def measure_missed(runs: Runs, _control: Runs) -> Estimate:
    return estimate_missed(runs.get("push", SYNC_HOSTS), SYNC_ROUNDS)


def measure_loss_factor(runs: Runs, control: Runs) -> Estimate:
    lossy = runs.get("push", BURST_HOSTS, 0.5).curves(BURST_HOSTS)
    lossless = control.get("push", BURST_HOSTS, 0.0).curves(BURST_HOSTS)
    return estimates.ratio(*map(estimate_rounds_to_one_missed, (lossy, lossless)))


def measure_pull_to_push(runs: Runs, _control: Runs) -> Estimate:
    pull = estimate_second_half(runs, "pull", LARGEST)
    return estimates.ratio(pull, estimate_second_half(runs, "push", LARGEST))


def measure_load_growth(runs: Runs, _control: Runs) -> Estimate:
    return estimates.ratio(estimate_core_load(runs, LARGEST), estimate_core_load(runs, SMALLEST))


def measure_latency_growth(runs: Runs, _control: Runs) -> Estimate:
    return estimates.ratio(estimate_latency(runs, LARGEST), estimate_latency(runs, SMALLEST))
