"""Series of means whose law of growth is known, for the error rates of `--expect`.

`benchmarks/known_laws.py` prints the rates. The runs of a series double at each look.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Callable, Iterator, Mapping
from functools import partial
from itertools import product
from math import atan, ceil, exp, log, log2, sqrt, tanh
from pathlib import Path

import numpy as np

from testbed.analysis import metrics
from testbed.analysis.stats import estimates, growth_tests
from testbed.experiment.expect.growth_laws import LAWS
from testbed.records import run_directory

CONSTANT, LOG, SQRT, LINEAR, N_LOG_N, SQUARE = LAWS
Draw = Callable[[int, int], np.ndarray]
"""Returns so many new runs of a size."""
Series = tuple[str, str, Mapping[int, int], Draw]
"""A name, the slowest law that bounds the series, its planned runs by size, and their source."""

CURVES = {
    "3 - 4 / sqrt N": (CONSTANT, lambda n: 3 - 4 / sqrt(n)),
    "min(N - 1, 30)": (CONSTANT, lambda n: min(n - 1, 30)),
    "6 (1 - exp(-N / 12))": (CONSTANT, lambda n: 6 * (1 - exp(-n / 12))),
    "2 + 5 / ln N": (CONSTANT, lambda n: 2 + 5 / log(n)),
    "2, and 3 from 100 hosts": (CONSTANT, lambda n: 2 + (n >= 100)),
    "log2 N + ln N": (LOG, lambda n: log2(n) + log(n)),
    "log3 N + log2 ln N": (LOG, lambda n: log(n, 3) + log2(log(n))),
    "harmonic number": (LOG, lambda n: sum(1 / k for k in range(1, n))),
    "ceil(log3 N)": (LOG, lambda n: ceil(log(n, 3))),
    "1 + ceil(log5 N)": (LOG, lambda n: 1 + ceil(log(n, 5))),
    "2 log2 N - 3": (LOG, lambda n: 2 * log2(n) - 3),
    "2 (ceil(sqrt N) - 1)": (SQRT, lambda n: 2 * (ceil(sqrt(n)) - 1)),
    "ln N + sqrt N": (SQRT, lambda n: log(n) + sqrt(n)),
    "N^0.4": (SQRT, lambda n: n**0.4),
    "ceil(N / 10)": (LINEAR, lambda n: ceil(n / 10)),
    "ln N + N / 8": (LINEAR, lambda n: log(n) + n / 8),
    "N - sqrt N": (LINEAR, lambda n: n - sqrt(n)),
    "N / ln N": (LINEAR, lambda n: n / log(n)),
    "(N - 1)(1 + ln N)": (N_LOG_N, lambda n: (n - 1) * (1 + log(n))),
    "N ceil(log3 N)": (N_LOG_N, lambda n: n * ceil(log(n, 3))),
    "ln N!": (N_LOG_N, lambda n: sum(map(log, range(1, n + 1)))),
    "N^2 / 4 + 5 N": (SQUARE, lambda n: n * n / 4 + 5 * n),
    "N^1.7": (SQUARE, lambda n: n**1.7),
    "5 N / (N + 4)": (CONSTANT, lambda n: 5 * n / (n + 4)),
    "atan(N / 10)": (CONSTANT, lambda n: atan(n / 10)),
    "ln(N + 8)": (LOG, lambda n: log(n + 8)),
    "ceil(1.5 ln N)": (LOG, lambda n: ceil(1.5 * log(n))),
    "2 sqrt N - ln N": (SQRT, lambda n: 2 * sqrt(n) - log(n)),
    "N - log2 N": (LINEAR, lambda n: n - log2(n)),
    "N log2(N / 2)": (N_LOG_N, lambda n: n * log2(n / 2)),
    "(N - 1)(N - 2) / 2": (SQUARE, lambda n: (n - 1) * (n - 2) / 2),
    "4 (1 - 2 / N)^2": (CONSTANT, lambda n: 4 * (1 - 2 / n) ** 2),
    "3 tanh(N / 20)": (CONSTANT, lambda n: 3 * tanh(n / 20)),
    "1 + ln N / N": (CONSTANT, lambda n: 1 + log(n) / n),
    "ln N + 4 / N": (LOG, lambda n: log(n) + 4 / n),
    "2 ln N - ln ln N": (LOG, lambda n: 2 * log(n) - log(log(n))),
    "ceil(log2 N)": (LOG, lambda n: ceil(log2(n))),
    "3 ceil(log6 N)": (LOG, lambda n: 3 * ceil(log(n, 6))),
    "sqrt(N + 10)": (SQRT, lambda n: sqrt(n + 10)),
    "ceil(sqrt(N / 2))": (SQRT, lambda n: ceil(sqrt(n / 2))),
    "N^2 / (N + 5)": (LINEAR, lambda n: n * n / (n + 5)),
    "20 + N / 2": (LINEAR, lambda n: 20 + n / 2),
    "N + 4 sqrt N": (LINEAR, lambda n: n + 4 * sqrt(n)),
    "N (ln N + ln ln N)": (N_LOG_N, lambda n: n * (log(n) + log(log(n)))),
    "N ceil(log2 N) - N": (N_LOG_N, lambda n: n * ceil(log2(n)) - n),
    "N^2 - N ln N": (SQUARE, lambda n: n * n - n * log(n)),
    # The true law of these hardly shows at the tested sizes.
    "N / (N + 200)": (CONSTANT, lambda n: n / (n + 200)),
    "50 + ln N": (LOG, lambda n: 50 + log(n)),
    "ln N + sqrt N / 10": (SQRT, lambda n: log(n) + sqrt(n) / 10),
    "N^(1/4)": (SQRT, lambda n: n**0.25),
    "N (20 + ln N)": (N_LOG_N, lambda n: n * (20 + log(n))),
}
SIZES = (
    (8, 16, 32, 64, 128),
    (8, 16, 32, 64, 256, 1024),
    (8, 16, 32, 64, 256),
    (16, 32, 64, 256, 1024),
    (10, 20, 50, 100, 200, 500),
)
SCATTER, RUNS = (0.01, 0.12), 20
"""The relative standard deviation of a run, and the runs of a size."""

OF_RUNS = {
    **{(name, "rounds_to_all"): LOG for name in ("push", "topology_aware", "gateway")},
    **{(name, "traffic"): LOG for name in ("push", "topology_aware", "gateway")},
    ("push", "core_packets_per_round"): LINEAR,
    ("push", "added_core_packets"): N_LOG_N,
    ("topology_aware", "core_packets_per_round"): CONSTANT,
    ("gateway", "core_packets_per_round"): CONSTANT,
    ("cube", "rounds_to_all"): SQRT,
    ("late", "rounds_to_all"): LOG,
    ("torus", "rounds_to_all"): SQRT,
    ("torus", "core_packets_per_round"): SQRT,
}
"""The laws of protocols in the experiment `latency`. The files are in tests/data/claims."""


def draw_curves(curves: dict, seeds: range) -> Iterator[Series]:
    for rng in map(np.random.default_rng, seeds):
        for (name, (law, curve)), sizes, scatter in product(curves.items(), SIZES, SCATTER):
            yield name, law, dict.fromkeys(sizes, RUNS), partial(_draw_normal, rng, curve, scatter)


def _draw_normal(rng, curve, scatter: float, nodes: int, runs: int) -> np.ndarray:
    return curve(nodes) * rng.normal(1, scatter, runs)


def _resample(rng, pool: dict, nodes: int, runs: int) -> np.ndarray:
    return rng.choice(pool[nodes], runs)


def resample_runs(results: Path, seeds: range) -> Iterator[Series]:
    """Pools the runs in a results folder, and draws 10, 20 and 50 of each size."""
    pools: dict = defaultdict(lambda: defaultdict(list))
    for manifest in run_directory.complete_runs(results):
        tables = run_directory.load(manifest.parent)
        frames = {"run": metrics.per_run(tables), "batch": metrics.per_batch(tables)}
        for protocol, metric in OF_RUNS:
            frame = frames[metrics.load(metric).OF]
            for nodes, rows in frame[frame["protocol"] == protocol].groupby("nodes"):
                pools[protocol, metric][nodes] += [*rows[metric].dropna()]
    for rng in map(np.random.default_rng, seeds):
        for (key, pool), runs in product(pools.items(), (10, 20, 50)):
            planned = dict.fromkeys(pool, runs)
            yield " ".join(key), OF_RUNS[key], planned, partial(_resample, rng, pool)


def decide(planned: Mapping[int, int], draw: Draw, law: str) -> str:
    """Returns the verdict after doubling the runs for as long as that may decide the law."""
    runs = {n: draw(n, count) for n, count in planned.items()}
    for look in range(growth_tests.LOOKS):
        if look:
            runs = {n: np.append(own, draw(n, len(own))) for n, own in runs.items()}
        means = {n: estimates.mean(own) for n, own in runs.items()}
        decision = growth_tests.judge(means, law)
        if decision.word != "open" or decision.hosts:
            break
        if not growth_tests.estimate_run_factor(means, law):
            break
    return decision.word


def count_verdicts(series: Iterator[Series]) -> dict[str, tuple[Counter, Counter]]:
    """Returns the verdicts on the true law and on the next slower one, by name and for "all"."""
    counts: dict = defaultdict(lambda: (Counter(), Counter()))
    for name, law, planned, draw in series:
        for is_slower, claimed in enumerate(LAWS[LAWS.index(law) :: -1][:2]):
            word = decide(planned, draw, claimed)
            for key in ("all", name):
                counts[key][is_slower][word] += 1
    return counts
