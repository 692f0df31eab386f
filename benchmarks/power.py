"""How often a validation supports each claim, leaves it open or refutes it.

Runs whole simulated validations with consecutive seeds: the protocols' own code, the shipped
experiments, and second looks. With the shipped protocols, every verdict but "holds" is an error.
With `--replace` and a wrong protocol, "holds" is one.

Few validations cannot show a rare error. So the table also names the part of each claim that is
nearest to an end of its margin, and its distance in standard deviations between the validations.

    python benchmarks/power.py [CLAIM ...] [--validations 10] [--seed 1] [--quick]
                               [--replace OLD=NEW] [--keep FOLDER]
"""

from __future__ import annotations

import argparse
import json
import subprocess
import sys
import tempfile
from collections.abc import Sequence
from pathlib import Path

import pandas as pd

sys.path.insert(0, str(Path(__file__).resolve().parent.parent))

from testbed.verdicts.verdict import INCONCLUSIVE, NOT_RUN, REFUTED, Verdict


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.split("\n")[0])
    parser.add_argument("claims", nargs="*")
    parser.add_argument("--validations", type=int, default=10)
    parser.add_argument("--seed", type=int, default=1, help="of the first validation")
    parser.add_argument("--quick", action="store_true")
    parser.add_argument("--replace", action="append", default=[], metavar="OLD=NEW")
    parser.add_argument("--keep", type=Path, help="a folder for the verdicts; known seeds are read")
    given = parser.parse_args()
    quick = ["--quick"] if given.quick else []
    asked = [*given.claims, *quick, *(f"--replace={r}" for r in given.replace)]
    seeds = range(given.seed, given.seed + given.validations)
    print(report({seed: validate(asked, seed, given.keep) for seed in seeds}))


def validate(asked: Sequence[str], seed: int, keep: Path | None) -> list[Verdict]:
    """The verdicts of one validation."""
    with tempfile.TemporaryDirectory() as results:
        file = (keep or Path(results)) / f"{' '.join([*asked, str(seed)]).replace('/', '_')}.json"
        if not file.exists():
            command = [sys.executable, "-m", "testbed", "validate", "--simulate", *asked]
            command += [f"--seed={seed}", f"--results={results}"]
            done = subprocess.run(command, capture_output=True, text=True, check=False)
            if done.returncode not in (0, 3, 4):
                sys.exit(done.stderr)
            file.parent.mkdir(parents=True, exist_ok=True)
            file.write_bytes(Path(results, "validation", "latest", "verdicts.json").read_bytes())
        rows = map(Verdict.of_row, json.loads(file.read_bytes())["verdicts"])
        return [row for row in rows if row.verdict != NOT_RUN]


def report(validations: dict[int, list[Verdict]]) -> str:
    """A table by claim, and a line for each part that did not hold."""
    pairs = [(seed, row) for seed, rows in validations.items() for row in rows]
    table = []
    for claim in dict.fromkeys(row.claim for _, row in pairs):
        mine = [(seed, row) for seed, row in pairs if row.claim == claim]
        refuted = {seed for seed, row in mine if row.verdict == REFUTED}
        undecided = {seed for seed, row in mine if row.verdict == INCONCLUSIVE} - refuted
        held = {seed for seed, _ in mine} - refuted - undecided
        counts = len(held), len(undecided), len(refuted)
        table.append((claim, *counts, *nearest([row for _, row in mine])))
    head = ["claim", "holds", "open", "refuted", "nearest part", "distance"]
    failures = [
        f"seed {seed}: {row.claim} {row.part} is {row.verdict}: {'; '.join(row.reasons)}"
        for seed, row in pairs
        if row.verdict in (REFUTED, INCONCLUSIVE)
    ]
    return "\n".join([pd.DataFrame(table, columns=head).to_string(index=False), *failures])


def nearest(rows: Sequence[Verdict]) -> tuple[str, str]:
    """The part whose mean is nearest to an end of its margin, and the distance."""
    rooms: dict[tuple[str, str], list[tuple[float, float]]] = {}
    for row in rows:
        if row.margin is not None:
            room = row.measured - row.margin.low, row.margin.high - row.measured
            rooms.setdefault((row.part, str(row.conditions)), []).append(room)
    distances = []
    for (part, _), both in rooms.items():
        ends = pd.DataFrame(both).dropna()
        if len(ends) > 1 and (nearer := ends[ends.mean().idxmin()]).std() > 1e-9:
            distances.append((nearer.mean() / nearer.std(), part))
    return (min(distances)[1], f"{min(distances)[0]:.1f}") if distances else ("", "")


if __name__ == "__main__":
    main()
