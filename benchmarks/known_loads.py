"""Counts how often 95% intervals have a load that is known by hand, and broken bounds are kept.

    python benchmarks/known_loads.py FIRST END [--kind saturated] [--engine simulator]

The seeds are FIRST to END - 1. tests/generated/known_loads.py draws and checks the cases. The exit
status is 1 if under 90% of the cases have every value by hand in its interval, or if a bound that
is broken by a tenth is kept. PYTHONPATH can name another clone, whose testbed is then measured.
"""

from __future__ import annotations

import argparse
import sys
import tempfile
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parent.parent))

from tests.generated.known_loads import ENGINES, KINDS, check, draw


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("first", type=int)
    parser.add_argument("end", type=int)
    parser.add_argument("--kind", choices=KINDS, default=KINDS[0])
    parser.add_argument("--engine", choices=ENGINES, default=ENGINES[0])
    asked = parser.parse_args()
    seeds, kept = range(asked.first, asked.end), 0
    covers: dict[str, list[bool]] = {"random": [], "exact": []}
    if not seeds:
        parser.error(f"no seed is from {asked.first} to {asked.end} - 1; raise END")
    for seed in seeds:
        case = draw(seed, asked.kind, asked.engine)
        with tempfile.TemporaryDirectory() as folder:
            report = check(case, Path(folder))
        covers["random" if case.is_random else "exact"].append(not report.misses)
        kept += len(report.kept)
        if findings := [*report.misses, *(f"kept: {bound}" for bound in report.kept)]:
            print(case, *findings, sep="\n    ", flush=True)
    for name, own in covers.items():
        print(f"{sum(own)} of {len(own)} {name} loads have every value by hand in its interval")
    print(f"{kept} of {2 * len(seeds)} bounds that are broken by a tenth were kept")
    return int(sum(map(sum, covers.values())) < 0.9 * len(seeds) or kept > 0)


if __name__ == "__main__":
    sys.exit(main())
