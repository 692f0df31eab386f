"""Writes docs/internals/mutants.md: the deliberate errors, and the check that notices each of them.

python -m tests.mutants.page
"""

from __future__ import annotations

from collections import Counter
from pathlib import Path

from tests.mutants import trials
from tests.mutants.catalog import MUTANTS
from tests.mutants.checks import CHECKS

PAGE = Path(__file__).parents[2] / "docs" / "internals" / "mutants.md"

KEPT = "\n<!-- `python -m tests.mutants.page` keeps the rest of this page. Edit it here. -->\n"

HEAD = """# Mutants

A *mutant* is a copy of the code with a deliberate error. `make test-long` makes each mutant of the
first table, and fails if nothing notices its error. So the page shows which errors the testbed
would find.

The error is in a protocol, in the network, in the runner that records the runs, or in an
estimator of the statistics. It is noticed by a verdict that differs from the verdict on the
correct code, by the health check of the runs, or by a test. All these checks pass with the
correct code.

Two other files have further mutants:
`tests/network/counters/test_mutant_networks.py` for real hosts, and
`tests/unit/testbed/analysis/claims/test_engine_claims.py` for each part of each claim. `python -m
tests.mutants.page` writes this page.

| error | in | noticed by | kind of check |
|---|---|---|---|
"""


JUDGED = """
## Wrong protocols, by claim

These mutants are copies of protocols, with mistakes that a careless implementer or a student could
make, and with random edits that a seeded tool draws. Each copy takes the protocol's place in the
claims about it, in simulated runs, as with `testbed validate --replace`. It does not say how it
chooses its targets. The same runs notice nothing about a copy without a mistake. No claim is about
`buffered_push`, so it takes the place of push, and `lpbcast` that of HyParView.

A claim notices a mutant if a part of it is refuted, or cannot be judged for another reason than too
few runs. The experiments have the seed 1, and their shipped settings unless they are listed below.
Only the copy runs, and only once, so parts that compare it with another protocol are left out,
and so is the second look.
The tables show stored results, which `python -m tests.mutants.trials` writes. The tests judge
a few of these mutants anew, in small runs, so that each claim about simulated runs must refute one.
`python -m tests.mutants.broken_judges` checks these tests: it makes each claim's `judge` find
nothing, and then always hold, and expects a failure each time.

| claim | mutants | noticed | by these parts |
|---|---|---|---|
"""
EACH = """
| protocol | mistake | noticed by | not noticed by |
|---|---|---|---|
"""
SETTINGS = """
These mutants are judged in smaller runs, so a validation may notice more or fewer of them:

"""


def settings() -> str:
    """The trials that differ from the shipped experiments."""
    return SETTINGS + "".join(
        f"- {mutant}: `{name}` with `{' '.join(given)}`\n"
        for mutant, experiments in trials.SMALLER.items()
        for name, given in experiments.items()
    )


def judged() -> str:
    """The mutants that claims judge: a table by claim, and one by mutant."""
    known, lines = trials.kept(), []
    tried: dict[str, list[list[str]]] = {}
    for mutant in trials.all_mutants():
        if not mutant.says:
            continue
        found = known.get(mutant.key)
        if found is None:
            lines.append(f"| {mutant.protocol} | {mutant.says} | not judged yet | |\n")
            continue
        for claim, parts in found.items():
            tried.setdefault(claim, []).append(parts)
        noticed = "; ".join(
            f"{claim}: {', '.join(parts)}" for claim, parts in found.items() if parts
        )
        missed = "; ".join(
            f"{claim}: {mutant.outside.get(claim, '')}"
            for claim, parts in found.items()
            if not parts
        )
        says = f"(random edit) {mutant.says}" if mutant.random else mutant.says
        lines.append(f"| {mutant.protocol} | {says} | {noticed} | {missed} |\n")
    rows = []
    for claim in sorted(tried, key=lambda claim: (len(claim), claim)):
        each = tried[claim]
        by = Counter(part for parts in each for part in parts)
        words = ", ".join(f"{part} ({count})" for part, count in by.most_common())
        rows.append(f"| {claim} | {len(each)} | {sum(map(bool, each))} | {words} |\n")
    return JUDGED + "".join(rows) + settings() + EACH + "".join(lines)


def text() -> str:
    rows = [
        f"| {mutant.says} | {mutant.kind} | {CHECKS[mutant.check].name} "
        f"| {CHECKS[mutant.check].kind} |\n"
        for mutant in MUTANTS
    ]
    _, _, rest = PAGE.read_text(encoding="utf-8").partition(KEPT)
    return HEAD + "".join(rows) + judged() + KEPT + rest


if __name__ == "__main__":
    PAGE.write_text(text(), encoding="utf-8")
