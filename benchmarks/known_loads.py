"""Counts how often 95% intervals have a load that is known by hand, and broken bounds are kept.

    python benchmarks/known_loads.py FIRST END [--kind saturated] [--engine simulator]

The seeds are FIRST to END - 1. tests/generated/known_loads.py draws and checks the cases, and
known_samples.py those of `--kind samples`: dead hosts, slow timers and shares. The exit
status is 1 if under 90% of the cases have every value by hand in its interval, or if a bound that
is clearly broken is kept. PYTHONPATH can name another clone, whose testbed is then measured.

Each case generates a protocol for 6 to 12 hosts, with random or fixed peers, exchanges of one to
three packets, and timers that contact all hosts every 7 to 50 rounds. It runs on one of five
lossless networks, with random `repeats`, `concurrent`, `rounds` and `clock`. A case passes if the
intervals of all its two to four metrics contain the known value; with fixed peers the load must be
exact. Each case also has an upper and a lower bound that are wrong by 10%.

A case with `repeats = 1` may fail, because one run cannot show the variance between runs.

`--kind samples` uses 4 to 18 hosts. Its cases have dead hosts, timers of 30 to 300 rounds, or
bounds on fractions of the runs or hosts.

`--engine real` needs an idle machine. It allows an error of 1%, because counters are read slightly
before or after the ends of a run. In real time, the count for a stream or a failure detector also
includes about the last 50 ms of the protocol's `warm_up_s`.
"""

from __future__ import annotations

import argparse
import sys
import tempfile
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parent.parent))

from tests.generated import known_samples
from tests.generated.known_loads import ENGINES, KINDS, Report, check, draw


def run_case(seed: int, kind: str, engine: str, folder: Path) -> tuple[object, str, Report]:
    """Returns a seed's case, the group in which it is counted, and its report."""
    if kind == "samples":
        sample = known_samples.draw(seed)
        return sample, sample.subject, known_samples.check(sample, folder, engine)
    case = draw(seed, kind, engine)
    return case, "random loads" if case.is_random else "exact loads", check(case, folder)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("first", type=int)
    parser.add_argument("end", type=int)
    parser.add_argument("--kind", choices=(*KINDS, "samples"), default=KINDS[0])
    parser.add_argument("--engine", choices=ENGINES, default=ENGINES[0])
    asked = parser.parse_args()
    seeds, kept = range(asked.first, asked.end), 0
    covers: dict[str, list[bool]] = {}
    if not seeds:
        parser.error(f"no seed is from {asked.first} to {asked.end} - 1; raise END")
    for seed in seeds:
        with tempfile.TemporaryDirectory() as folder:
            case, group, report = run_case(seed, asked.kind, asked.engine, Path(folder))
        covers.setdefault(group, []).append(not report.misses)
        kept += len(report.kept)
        if findings := [*report.misses, *(f"kept: {bound}" for bound in report.kept)]:
            print(case, *findings, sep="\n    ", flush=True)
    for name, own in covers.items():
        print(f"{sum(own)} of {len(own)} cases of {name} have every value by hand in its interval")
    bounds = len(seeds) if asked.kind == "samples" else 2 * len(seeds)
    print(f"{kept} of {bounds} clearly broken bounds were kept")
    return int(sum(map(sum, covers.values())) < 0.9 * len(seeds) or kept > 0)


if __name__ == "__main__":
    sys.exit(main())
