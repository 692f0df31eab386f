"""Simulates generated experiments, and checks all that their output states.

    python benchmarks/generated.py FIRST END [--processes 1] [--keep failed] [--show] [--json]

The seeds are FIRST to END - 1. tests/generated/ has the generator and the checks. The files of each
case with a finding stay in a folder below `--keep`, with its output; the first line of the
experiment is the command that repeats it. The exit status is 1 if a case has a finding.
"""

from __future__ import annotations

import argparse
import gc
import json
import os
import sys
import tempfile
import time
import traceback
from collections.abc import Sequence
from concurrent.futures import ProcessPoolExecutor
from functools import partial
from pathlib import Path
from typing import Any

sys.path.insert(0, str(Path(__file__).resolve().parent.parent))


def play(seed: int, keep: Path) -> dict[str, Any]:
    from tests.generated import checker, generator

    began_s, case = time.process_time(), generator.draw(seed)
    with tempfile.TemporaryDirectory() as folder:
        try:
            report = checker.check(case, Path(folder))
        except Exception:
            report = checker.Report(findings=[f"the reader failed: {traceback.format_exc(-3)}"])
    if report.findings:
        case.write(keep / str(seed)).with_name("output.txt").write_text(report.screen)
    return {"seed": seed, **vars(report), "processor_s": time.process_time() - began_s}


def main(arguments: Sequence[str] | None = None) -> int:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("first", type=int)
    parser.add_argument("end", type=int)
    parser.add_argument("--processes", type=int, default=1)
    parser.add_argument("--keep", type=Path, default=Path("failed"))
    parser.add_argument("--show", action="store_true", help="print the output of each case")
    parser.add_argument("--json", action="store_true")
    asked = parser.parse_args(arguments)
    if asked.first >= asked.end or asked.processes < 1:
        parser.error("choose an END above FIRST, and at least one process")

    from testbed.__main__ import GC_THRESHOLDS

    os.environ.setdefault("OPENBLAS_NUM_THREADS", "1")
    gc.set_threshold(*GC_THRESHOLDS)
    cases = []
    with ProcessPoolExecutor(asked.processes) as pool:
        for case in pool.map(partial(play, keep=asked.keep), range(asked.first, asked.end)):
            cases.append(case)
            if asked.show and not asked.json:
                print(f"=== seed {case['seed']}\n{case['screen'].rpartition('results: ')[0]}")
            for finding in () if asked.json else case["findings"]:
                print(f"seed {case['seed']}: {finding}", flush=True)
    failed = {case["seed"]: case["findings"] for case in cases if case["findings"]}
    each_s = sum(case["processor_s"] for case in cases) / len(cases)
    if asked.json:
        print(json.dumps({"cases": len(cases), "processor_s_a_case": each_s, "findings": failed}))
    else:
        kept = f"; their files are in {asked.keep}" if failed else ""
        print(f"{len(failed)} of {len(cases)} cases have a finding{kept}")
        slowest = max(cases, key=lambda case: case["processor_s"])
        most = f"{slowest['processor_s']:.1f} s for seed {slowest['seed']}"
        print(f"{each_s:.2f} s of processor time a case, and at most {most}")
    return int(bool(failed))


if __name__ == "__main__":
    sys.exit(main())
