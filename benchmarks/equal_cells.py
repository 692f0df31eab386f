"""Counts how often equal cells show an effect, and how often 95% intervals cover the truth.

    python benchmarks/equal_cells.py FIRST_SEED [--experiments 20] [--kind KIND]

tests/generated/equal_cells.py has the cases, and each gets seeds of its own. The total of a kind of
run lacks the cases whose output always says what their intervals leave out. The exit status is 1 if
a total has effects in over 8% of its experiments, or the truth in under 90% of its intervals.

The cases cover each source of dependence between rounds: loss bursts, weather, faults, fixed views,
queues, slow timers and long delays. Each cell has the default number of runs.

docs/internals/statistics.md gives the results for FIRST_SEED 3000.
"""

from __future__ import annotations

import argparse
import gc
import sys
from collections import defaultdict
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parent.parent))

from testbed.__main__ import GC_THRESHOLDS
from tests.generated.equal_cells import CASES, KINDS, Tally, measure


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("first_seed", type=int)
    parser.add_argument("--experiments", type=int, default=20, help="of each case")
    parser.add_argument("--kind", choices=KINDS, help="only this kind of run")
    asked = parser.parse_args()
    gc.set_threshold(*GC_THRESHOLDS)
    totals: defaultdict[str, Tally] = defaultdict(Tally)
    for index, case in enumerate(CASES):
        if asked.kind in (None, case.kind):
            tally = measure(case, asked.first_seed + index, asked.experiments)
            show(f"{case.kind}, {case.memory}", tally)
            if tally.with_remark < tally.experiments:
                totals[case.kind] += tally
    for kind, total in totals.items():
        show(f"total: {kind}", total)
    return any(
        total.with_effect > 0.08 * total.experiments or total.covering < 0.9 * total.intervals
        for total in totals.values()
    )


def show(name: str, tally: Tally) -> None:
    remark = ", with a remark" if tally.with_remark else ""
    print(
        f"{name:32} an effect in {tally.with_effect} of {tally.experiments}, the truth in "
        f"{tally.covering} of {tally.intervals} intervals{remark}",
        flush=True,
    )


if __name__ == "__main__":
    sys.exit(main())
