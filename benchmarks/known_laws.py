"""Validates generated protocols whose laws of growth are known, and counts the wrong titles.

    python benchmarks/known_laws.py FIRST END [--show]

The seeds are FIRST to END - 1. tests/generated/known_laws.py draws and checks the cases. The exit
status is 1 if a case has a finding.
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


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("first", type=int)
    parser.add_argument("end", type=int)
    parser.add_argument("--show", action="store_true", help="print the output of each case")
    asked = parser.parse_args()
    os.environ.setdefault("OPENBLAS_NUM_THREADS", "1")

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
