"""Predicts the figure of each limit, from exact chains and from small reference models.

The predictions are fixed in advance. They read neither the runs nor the experiment files, and share
no code with the agents or the simulator's links. So a condition that does not take effect in the
runs refutes its prediction.
"""

import math
from functools import cache

from testbed.analysis.queries.conditions import Conditions
from testbed.analysis.stats import estimates
from testbed.analysis.stats.estimates import Estimate
from testbed.analysis.theory import burst_loss, chain, network_time
from testbed.analysis.theory.pull_chain import pull_chain
from testbed.analysis.theory.push_chain import push_chain
from testbed.analysis.theory.target_laws import NESTED
from testbed.analysis.theory.topology_aware_crossings import topology_aware_crossings
from testbed.claims.limits.measurements import (
    BURST_HOSTS,
    LARGEST,
    SMALLEST,
    SYNC_HOSTS,
    SYNC_ROUNDS,
    estimate_rounds_to_one_missed,
)

FAN_OUT = 2
"""The fan-out of all experiments except pull's, which has 1 as in C10."""
LOSS_RATIO, BURST_PACKETS = 0.5, 10
SUBNET_HOSTS, SMALL_SUBNET_HOSTS = 8, 2
_MODEL_RUNS = 1000
"""A model's standard error is then about 2% or less, and enters the test."""


def compute_lecture_missed(rounds: float, exponent: float = 2) -> float:
    """Returns the lecture's n^(2 - cb) missed hosts after c ln n rounds."""
    return math.pow(SYNC_HOSTS - 1, exponent) * math.exp(-FAN_OUT * rounds)


@cache
def predict_missed(rounds: int = SYNC_ROUNDS) -> Estimate:
    missing = push_chain(SYNC_HOSTS, FAN_OUT, replacement=True).mean_missing(rounds)
    return Estimate(float(missing[rounds]), 0.0)


def sample_bursts(loss_ratio: float = LOSS_RATIO) -> chain.Floats:
    return burst_loss.sample_infection_times(
        BURST_HOSTS, FAN_OUT, loss_ratio, BURST_PACKETS, _MODEL_RUNS
    )


def predict_loss_factor() -> Estimate:
    lossy = estimate_rounds_to_one_missed(sample_bursts())
    return estimates.ratio(lossy, estimate_rounds_to_one_missed(sample_bursts(0.0)))


@cache
def predict_second_half(protocol: str, nodes: int, loss_ratio: float = LOSS_RATIO) -> float:
    make_chain = pull_chain if protocol == "pull" else push_chain
    exact = make_chain(nodes, 1, replacement=True, loss_ratio=loss_ratio)
    return chain.mean(exact.rounds_to_all()) - chain.mean(exact.rounds_to_half())


def predict_pull_to_push() -> Estimate:
    ratio = predict_second_half("pull", LARGEST) / predict_second_half("push", LARGEST)
    return Estimate(ratio, 0.0)


def predict_core_load(nodes: int) -> float:
    return topology_aware_crossings([SUBNET_HOSTS] * (nodes // SUBNET_HOSTS), FAN_OUT)


def predict_load_growth() -> Estimate:
    return Estimate(predict_core_load(LARGEST) / predict_core_load(SMALLEST), 0.0)


def predict_latency(nodes: int) -> Estimate:
    large = (nodes - SMALL_SUBNET_HOSTS) // 2
    parameters = {"hosts_per_subnet": (SMALL_SUBNET_HOSTS, large, large), "subnets": 3}
    graph = Conditions(topology="star", nodes=nodes, parameters=parameters).graph
    times = network_time.sample_rounds_to_all(graph, NESTED, FAN_OUT, True, 1.0, _MODEL_RUNS)
    return estimates.mean(times)


def predict_latency_growth() -> Estimate:
    return estimates.ratio(predict_latency(LARGEST), predict_latency(SMALLEST))
