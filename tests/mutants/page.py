"""Writes the summary in docs/internals/mutants.md, or lists every mutant and what detects it.

python -m tests.mutants.page [--list]
"""

from __future__ import annotations

import argparse
from collections import Counter
from collections.abc import Iterator
from pathlib import Path

from tests.mutants import trials
from tests.mutants.catalog import MUTANTS
from tests.mutants.checks import CHECKS
from tools.manual.markdown import format_table

PAGE = Path(__file__).parents[2] / "docs" / "internals" / "mutants.md"

KEPT = "\n<!-- `python -m tests.mutants.page` keeps the rest of this page. Edit it here. -->\n"

SUMMARY = """# Mutants

A *mutant* is a copy of the code with a deliberate bug. Mutants show which bugs the testbed can
detect. To list every mutant and the checks that detect it, run:

    .venv/bin/python -m tests.mutants.page --list

## Bugs in the testbed

`make test-all` injects each bug in `tests/mutants/catalog.py`, and fails if one goes undetected.
A bug is detected by a changed verdict, by the health check of the runs, or by a test. All of these
checks pass on the correct code.

{by_component}
The test suite has further mutants for emulated networks, and for the parts of claims.

## Wrong protocols, by claim

These mutants are protocols with typical implementation mistakes or seeded random edits. Each one
replaces the original protocol in a simulation with seed 1, as `testbed validate --replace` would,
and does not declare how it chooses its targets. No claim covers `buffered_push` or `lpbcast`, so
their mutants replace `push` and `hyparview`.

A claim *detects* a mutant if one of its parts is refuted, or is inconclusive for a reason other
than too few runs. No claim flags an unmodified protocol.

The claims detect their mutants in {detected} of {trials} trials.
`--list` gives the result of each trial, and the reason for each miss.

A real validation may detect more or fewer mutants. Here each mutant runs alone and only once, so
there are no comparisons with other protocols and no extra runs for inconclusive parts. Some
experiments are also scaled down.

These figures are stored results, which `python -m tests.mutants.trials` updates.
"""


def list_mutants() -> Iterator[str]:
    """Yields a line for each mutant, followed by an indented line for each check or claim."""
    for bug in MUTANTS:
        yield f"{bug.kind}: {bug.says}"
        yield f"    detected by {CHECKS[bug.check].name}"
    stored = trials.kept()
    for mutant in trials.all_mutants():
        if not mutant.says:
            continue
        yield f"{mutant.protocol}: {'(random edit) ' if mutant.random else ''}{mutant.says}"
        if mutant.key not in stored:
            yield "    not tested yet"
        for claim, parts in stored.get(mutant.key, {}).items():
            if parts:
                yield f"    detected by {claim}: {', '.join(parts)}"
            else:
                yield f"    missed by {claim}: {mutant.outside.get(claim, '')}"


def _list_detections() -> list[bool]:
    """Returns, for each mutant and each claim about its protocol, whether the claim detects it."""
    stored = trials.kept()
    detections: list[bool] = []
    for mutant in trials.all_mutants():
        if mutant.says:
            detections += map(bool, stored.get(mutant.key, {}).values())
    return detections


def text() -> str:
    components = Counter(mutant.kind for mutant in MUTANTS)
    detections = _list_detections()
    summary = SUMMARY.format(
        by_component=format_table(("Component", "Mutants"), components.items()),
        detected=sum(detections),
        trials=len(detections),
    )
    return summary + KEPT + PAGE.read_text(encoding="utf-8").partition(KEPT)[2]


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--list", action="store_true", help="print every mutant instead")
    if parser.parse_args().list:
        print(*list_mutants(), sep="\n")
    else:
        PAGE.write_text(text(), encoding="utf-8")
