"""C4: log N is low: 10, 20, 30, 32 and 128 for a thousand nodes up to all IPv6 addresses.

The slide's table is arithmetic, so it gets a note and no verdict. Gossip over all IPv4 addresses
takes some fifty rounds; that is sampled from the exact chain for the number of infected nodes.
"""

import math
from collections.abc import Mapping

from testbed.analysis.stats import estimates
from testbed.analysis.stats.estimates import Interval
from testbed.analysis.theory.asymptotics import push_rounds_bounds
from testbed.claims.rules.model_samples import ModelSampler, make_conditions
from testbed.verdicts.claim import Claim, Part
from testbed.verdicts.curves import make_curve
from testbed.verdicts.relation import OTHER_SOURCE, Relation
from testbed.verdicts.verdict import Finding

FIGURES, ADDRESSES = "figures", "rounds: IPv4"
TABLE = {10**3: 10, 10**6: 20, 10**9: 30, 2**32: 32, 2**128: 128}
IPV4 = 2**32
RUNS = 60

CLAIM = Claim(
    id="C4",
    title="log N is low: about 55 rounds reach all IPv4 addresses",
    rests_on=(ADDRESSES,),
    statement=(
        "The base-2 logarithm is about 10 for a thousand nodes, 20 for a million, 30 for a "
        "billion, 32 for all IPv4 addresses and 128 for all IPv6 addresses. Push with a fan-out of "
        "1 reaches every IPv4 address in a few dozen rounds."
    ),
    source='lecture, "Why is log(N) low?"; Doerr & Kuennemann, ANALCO 2014',
    relation=Relation(
        OTHER_SOURCE, "the lecture gives log2 N = 32; Doerr & Kuennemann give the rounds"
    ),
    assumptions=(
        "push takes log2 N + ln N rounds plus a constant, not just log2 N",
        "the protocol cannot be run with 2^32 nodes, so the testbed samples the exact Markov chain "
        "for synchronous rounds, uniform targets and no loss",
    ),
    parts={
        ADDRESSES: Part(
            summary="log N is low: with fan-out 1, {value:.0f} rounds reach all 2^32 IPv4 "
            "addresses",
            says="push with b = 1 needs log2 N = 32 rounds and about ln N = 22 more. It reached "
            "all IPv4 addresses in {} rounds",
            margin=Interval(*push_rounds_bounds(IPV4)),
            reason="mean number of rounds to reach 2^32 nodes, compared with the proven bounds",
        ),
    },
    refuted_if="the interval of the mean lies outside the proven bounds",
    evidence=("simulated",),
    estimator="mean number of rounds to reach all of 2^32 nodes",
    expect=(
        "the five figures are arithmetic, and are not judged: they are off by 0.34% at most",
        "rounds: 32 + 22.2 + about 1.2 with b = 1 in synchronous rounds; fewer with a larger "
        "fan-out",
    ),
    family="push analysis",
)


def _compute_midpoint_of_bounds(nodes: int) -> float:
    return sum(push_rounds_bounds(nodes)) / 2


def model(engines: ModelSampler, table: Mapping[int, float] = TABLE) -> list[Finding]:
    rounds = engines.rounds(RUNS, nodes=IPV4).rounds_to_all
    sizes = dict.fromkeys(2**power for power in range(8, 33, 8))
    means, y = sizes | {IPV4: estimates.mean(rounds)}, "rounds to reach all hosts"
    curves = (
        make_curve(
            y,
            means,
            "predicted: about log2 N + ln N",
            _compute_midpoint_of_bounds,
            name="push, b = 1",
        ),
        make_curve(y, sizes, "the lecture's figure: log2 N", math.log2),
    )
    return [
        CLAIM.modelled(
            ADDRESSES,
            make_conditions(sizes=[IPV4]),
            estimates.mean(rounds),
            predicted=Interval(*push_rounds_bounds(IPV4)),
            unit="rounds to reach all of 2^32 nodes",
            runs=len(rounds),
            curves=curves,
            notes=(
                f"the lecture's {FIGURES} are within {_max_relative_error(table):.2%} of log2 N",
            ),
        ),
    ]


def _max_relative_error(table: Mapping[int, float]) -> float:
    return max(abs(math.log2(n) - figure) / figure for n, figure in table.items())
