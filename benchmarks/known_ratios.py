"""Measures the rule for comparisons of `--expect` on resampled simulated runs.

    python benchmarks/known_ratios.py [--trials N] [--seed N]

The mean of all runs of a cell counts as its true mean. Each line has the shares of claims that hold
and that are refuted, if the worst true ratio is at the limit, 20% within it, and 20% beyond it.
Half of the claims have <=, and half >=. The exit status is 1 if over 5% hold or are refuted at the
limit.
"""

from __future__ import annotations

import argparse
import sys
import tempfile
from pathlib import Path

import numpy as np

sys.path.insert(0, str(Path(__file__).resolve().parent.parent))

RUNS = 300
ONCE = {"protocols": "push", "retention": "infect_and_die"}
CASES = {
    "time": (["rounds_to_all", "traffic"], {"protocols": ["topology_aware", "push"]}),
    "skewed time": (
        ["rounds_to_all", "rounds_second_half"],
        {"protocols": "topology_aware", "loss_ratio": [0.7, 0], "fan_out": 1},
    ),
    "dead hosts": (["rounds_to_all"], {"protocols": "push", "dead_ratio": [0.5, 0]}),
    "shares": (["reached_all", "residue"], {**ONCE, "fan_out": [4, 5]}),
}
"""The metrics and the settings. At each size, the first cell is held against the second."""


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--trials", type=int, default=500, help="of each direction at the limit")
    parser.add_argument("--seed", type=int, default=1)
    asked = parser.parse_args()

    import testbed
    from tests.generated.known_ratios import count_verdicts

    rng, worst = np.random.default_rng(asked.seed), 0.0
    print(f"{'holds / refuted':32}pairs runs   at the limit     20% within     20% beyond")
    for name, (metrics, settings) in CASES.items():
        with tempfile.TemporaryDirectory() as folder:
            quiet = {"plots": False, "progress": False, "results": folder, "seed": asked.seed}
            runs = testbed.simulate(
                "latency", nodes=[16, 32], repeats=RUNS, **quiet, **settings
            ).runs
        for metric in metrics:
            pairs = [
                [cell[metric].to_numpy() for _, cell in own.groupby("cell")]
                for _, own in runs.groupby("nodes")
            ]
            for count, size in (1, 5), (1, 35), (2, 35):
                shares = []
                for margin in 1, 0.8, 1.2:
                    trials = asked.trials if margin == 1 else max(1, asked.trials // 10)
                    both = [
                        count_verdicts(metric, pairs[:count], size, each, trials, rng)
                        for each in (margin, -margin)
                    ]
                    counts = both[0] + both[1]
                    shares.append([counts[word] / counts.total() for word in ("holds", "refuted")])
                worst = max(worst, *shares[0])
                columns = "".join(f"{holds:8.1%} /{refuted:6.1%}" for holds, refuted in shares)
                print(f"{name:13}{metric:19}{count:5}{size:5}{columns}", flush=True)
    return int(worst > 0.05)


if __name__ == "__main__":
    sys.exit(main())
