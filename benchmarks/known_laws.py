"""Validates generated protocols whose laws of growth are known, and counts the wrong titles.

    python benchmarks/known_laws.py FIRST END [--show]
    python benchmarks/known_laws.py FIRST END [--curves] [--runs RESULTS]

The seeds are FIRST to END - 1. tests/generated/known_laws.py draws and checks the cases. The exit
status is 1 if a case has a finding.

The second form measures the rule of `--expect`, on modelled curves or on resampled runs of
`latency`; see tests/generated/known_curves.py. The status is 1 if over 5% of the true laws are
refuted, or over 5% of the next slower ones hold.

The error rates in docs/internals/statistics.md come from `10 15 --curves`, which starts with 20
runs per size, and 1% or 12% noise. For `--runs`, RESULTS holds results of `latency` for push,
topology_aware and the protocols in tests/data/claims; 10, 20 or 50 runs per size are resampled.

A true claim stays open if its coefficient still rises towards its limit, as in N - sqrt N.
"""

from __future__ import annotations

import argparse
import gc
import os
import sys
import tempfile
from collections import Counter
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parent.parent))


def measure_rule(seeds: range, curves: bool, results: Path | None) -> int:
    from tests.generated import known_curves as known

    groups = []
    if curves:
        groups.append(("curves", known.draw_curves(known.CURVES, seeds)))
    if results:
        groups.append(("resampled runs", known.resample_runs(results, seeds)))
    has_failed = False
    for title, series in groups:
        counts = known.count_verdicts(series)
        print(f"\n{title:40}{'true law':>8}   holds refuted{'slower':>8}   holds refuted")
        for name, both in counts.items():
            columns = (
                f"{n:8}{each['holds'] / n:8.1%}{each['refuted'] / n:8.1%}"
                for each in both
                if (n := each.total())
            )
            print(f"{name:40}{''.join(columns)}")
        true, slower = counts["all"]
        errs = true["refuted"] > 0.05 * true.total() or slower["holds"] > 0.05 * slower.total()
        has_failed |= errs
    return int(has_failed)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("first", type=int)
    parser.add_argument("end", type=int)
    parser.add_argument("--show", action="store_true", help="print the output of each case")
    parser.add_argument("--curves", action="store_true", help="measure the rule on curves")
    parser.add_argument("--runs", type=Path, help="measure the rule on this results folder")
    asked = parser.parse_args()
    os.environ.setdefault("OPENBLAS_NUM_THREADS", "1")
    if asked.curves or asked.runs:
        return measure_rule(range(asked.first, asked.end), asked.curves, asked.runs)

    from testbed.__main__ import GC_THRESHOLDS
    from tests.generated import known_laws

    gc.set_threshold(*GC_THRESHOLDS)
    cases: Counter[bool] = Counter()
    held: Counter[bool] = Counter()
    failed = 0
    for case in map(known_laws.draw, range(asked.first, asked.end)):
        with tempfile.TemporaryDirectory() as folder:
            report = known_laws.check(case, Path(folder))
        cases[case.may_hold] += 1
        held[case.may_hold] += report.holds
        failed += bool(report.findings)
        if asked.show or report.findings:
            print(f"=== {case}\n{report.screen}", flush=True)
        for finding in report.findings:
            print(f"seed {case.seed}: {finding}", flush=True)
    print(f"{held[True]} of {cases[True]} true titles hold")
    print(f"{held[False]} of {cases[False]} titles hold that are false or cannot be shown")
    print(f"{failed} cases have a finding")
    return int(failed > 0)


if __name__ == "__main__":
    sys.exit(main())
