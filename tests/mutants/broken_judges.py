"""Breaks the judge of each claim in two ways, and shows that the claim's test then fails.

python -m tests.mutants.broken_judges [CLAIM ...]

The exit status is 1 if a test passes with a broken judge, or fails with the right one.
"""

from __future__ import annotations

import io
import multiprocessing
import sys
from collections.abc import Callable, Sequence
from contextlib import redirect_stdout
from dataclasses import replace
from pathlib import Path

import pytest

from testbed import claims
from testbed.verdicts.verdict import Finding
from tests.mutants import test_refutations

UNIT_TESTS = Path(__file__).parents[1] / "unit/testbed/claims"
UNCHANGED = "is unchanged"
CHANGES: dict[str, Callable[[list[Finding]], list[Finding]]] = {
    UNCHANGED: lambda findings: findings,
    "returns nothing": lambda findings: [],
    "always holds": lambda findings: [
        replace(each, p_support=0.0, p_refute=1.0, no_verdict_reasons=(), no_support_reasons=())
        for each in findings
    ],
}


def selection(claim: str) -> list[str]:
    """Arguments of pytest that select the tests of a claim."""
    if claim in test_refutations.ELSEWHERE:
        file, *options = test_refutations.ELSEWHERE[claim].split()
        return [str(UNIT_TESTS / file), *options]
    case = next(each for each in test_refutations.CASES if claim in each.refuted)
    test = test_refutations.test_a_mutant_is_refuted_and_the_right_protocol_is_not
    return [f"{test_refutations.__file__}::{test.__name__}[{' '.join(case.refuted)}]"]


def run_tests(claim: str, change: str) -> pytest.ExitCode:
    """Changes the claim for good, so it needs a process of its own."""
    module = claims.load(claim)
    name = "judge" if hasattr(module, "judge") else "model"
    judge = getattr(module, name)
    setattr(module, name, lambda *arguments: CHANGES[change](judge(*arguments)))
    options = ["-x", "-p", "no:cacheprovider", "-m", "thorough or not thorough"]
    with redirect_stdout(io.StringIO()):
        return pytest.ExitCode(pytest.main([*options, *selection(claim)]))


def main(names: Sequence[str]) -> int:
    surprises = 0
    with multiprocessing.Pool(1, maxtasksperchild=1) as pool:
        for claim in (claims.load(name).CLAIM.id for name in claims.files(names)):
            for change in CHANGES:
                status = pool.apply(run_tests, (claim, change))
                surprises += status.name != ("OK" if change == UNCHANGED else "TESTS_FAILED")
                print(f"{claim} {change}: {status.name}", flush=True)
    print(f"Unexpected results: {surprises}")
    return int(surprises > 0)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
