"""From findings to verdicts: levels, reasons, and what is never said."""

from __future__ import annotations

import json
import math

import pytest

from testbed.analysis.stats.estimates import Estimate, Interval, Proportion
from testbed.summary.verdicts import wording
from testbed.verdicts import verdict
from testbed.verdicts.verdict import Finding, decide


def finding(**given: object) -> Finding:
    base: dict[str, object] = {
        "claim": "C1",
        "part": "form",
        "statement": "it holds",
        "source": "a lecture",
        "expected": "supported",
        "measured": Estimate(1.0, 0.01),
        "margin": Interval(0.9, 1.1),
        "p_support": 1e-6,
    }
    return Finding(**{**base, **given})  # type: ignore[arg-type]


def one(**given: object) -> verdict.Verdict:
    return decide([finding(**given)], {"C1": 1})[0]


def test_a_small_p_support_gives_supported() -> None:
    assert one().verdict == "supported"
    assert one().reasons == ()


def test_a_large_p_support_is_inconclusive_and_advises_more_repeats() -> None:
    found = one(p_support=0.3)
    assert found.verdict == "inconclusive"
    assert "more repeats" in found.reasons[0]


@pytest.mark.parametrize(
    ("given", "warns"),
    [
        ({"predicted": 1.13}, True),
        ({"predicted": 1.05}, False),
        ({"predicted": 1.13, "own": "mine"}, False),
        ({"predicted": 1.13, "refutation": "it has another rule"}, False),
    ],
)
def test_an_open_part_says_if_its_prediction_is_outside_the_margin(given, warns) -> None:
    found = one(measured=Estimate(1.12, 0.05), p_support=0.6, p_refute=0.4, runs=20, **given)
    assert found.verdict == "inconclusive"
    assert ("predicts 1.13, which is outside this margin" in found.reasons[0]) == warns
    assert ("more runs should refute it" in wording.summarize_claims([found])) == warns


def test_an_open_claim_says_how_many_more_runs_would_decide_it() -> None:

    def after(runs: int) -> verdict.Verdict:
        measured = Estimate(1.02, 0.4 / math.sqrt(runs))
        return one(measured=measured, runs=runs, p_support=measured.p_within(0.9, 1.1))

    few = after(20)
    assert few.verdict == "inconclusive"
    assert f"about {few.more_runs:,} more runs may give a verdict" in few.reasons[0]
    assert after(20 + few.more_runs).verdict == "supported"
    assert after(20 + few.more_runs // 2).verdict == "inconclusive"
    assert one(p_support=0.3, no_support_reasons=("needs 5 sizes",)).more_runs == 0


def test_a_small_p_refute_gives_refuted() -> None:
    assert one(p_support=1.0, p_refute=1e-6).verdict == "refuted"


def test_a_block_prevents_both_support_and_refutation() -> None:
    assert one(no_verdict_reasons=("busy machine",)).verdict == "inconclusive"
    found = one(p_support=1.0, p_refute=1e-9, no_verdict_reasons=("busy machine",))
    assert (found.verdict, found.reasons) == ("inconclusive", ("busy machine",))


def test_a_doubt_forbids_support_but_not_refutation() -> None:
    assert one(no_support_reasons=("a check failed",)).verdict == "inconclusive"
    assert (
        one(p_support=1.0, p_refute=1e-9, no_support_reasons=("a check failed",)).verdict
        == "refuted"
    )


def test_simulated_support_is_verified_by_the_model_only() -> None:
    assert one(evidence="simulated").verdict == "verified (model)"
    assert one(evidence="simulated", p_support=1.0, p_refute=1e-9).verdict == "refuted"


def test_a_failed_check_is_inconclusive_and_never_refuted() -> None:
    found = one(check=True, p_support=1.0, p_refute=1e-9)
    assert found.verdict == "inconclusive"
    assert "cannot support the claim" in found.reasons[0]


def test_checks_are_no_part_of_the_family() -> None:
    claims = [finding(p_support=0.04), finding(check=True, part="check", p_support=0.04)]
    assert [v.verdict for v in decide(claims, {"C1": 1})] == ["supported", "supported"]


def test_the_family_size_counts_registered_claims_even_if_not_run() -> None:
    assert decide([finding(p_support=0.02)], {"C1": 1})[0].verdict == "supported"
    assert decide([finding(p_support=0.02)], {"C1": 1, "C2": 2})[0].verdict == "inconclusive"


def test_claims_of_another_family_leave_the_level_alone() -> None:
    families = {"C1": "one", "C2": "another"}
    assert decide([finding(p_support=0.02)], {"C1": 1, "C2": 9}, families)[0].level == 0.9
    both = [finding(p_support=0.04), finding(claim="C2", p_support=0.04)]
    held = decide(both, {"C1": 1, "C2": 2}, families)
    assert [v.verdict for v in held] == ["supported", "inconclusive"]


def test_a_skipped_finding_is_not_run_and_gives_its_reason() -> None:
    found = one(skipped="no protocol", measured=None, p_support=1.0)
    assert (found.verdict, found.reasons) == ("not run", ("not run: no protocol",))


@pytest.mark.parametrize(
    ("evidence", "word"),
    [("arithmetic", "supported"), ("computed", "verified (model)"), ("emulated", "supported")],
)
def test_model_evidence_is_verified_and_arithmetic_is_supported(evidence: str, word: str) -> None:
    assert one(evidence=evidence).verdict == word


def test_further_conditions_enlarge_the_family() -> None:
    both = [finding(p_support=0.03), finding(p_support=0.04, conditions={"fan_out": 4})]
    assert [v.verdict for v in decide(both, {"C1": 1})] == ["inconclusive", "inconclusive"]


def test_the_interval_is_at_the_level_that_was_tested() -> None:
    estimate = Estimate(1.0, 0.05)
    found = decide([finding(measured=estimate)], {"C1": 1, "C2": 4})[0]
    assert found.level == pytest.approx(1 - 2 * 0.05 / 5)
    assert (found.low, found.high) == pytest.approx(estimate.interval(found.level))


@pytest.mark.parametrize("value", [0.93, 0.96, 1.0, 1.06, 1.2])
def test_support_means_that_the_interval_lies_within_the_margin(value: float) -> None:
    estimate = Estimate(value, 0.02)
    found = one(
        measured=estimate,
        p_support=estimate.p_within(0.9, 1.1),
        p_refute=estimate.p_outside(0.9, 1.1),
    )
    assert (found.verdict == "supported") == (found.low > 0.9 and found.high < 1.1)
    assert (found.verdict == "refuted") <= (found.low > 1.1 or found.high < 0.9)


def test_a_row_is_plain_json_without_infinities() -> None:
    row = one(margin=Interval(-math.inf, 0.4), predicted=math.nan).row()
    assert json.loads(json.dumps(row, allow_nan=False)) == row
    assert row["margin"] == [None, 0.4]
    assert row["predicted"] is None


def test_a_row_has_every_field_of_the_contract() -> None:
    fields = "claim part conditions statement source predicted measured low high level margin p"
    fields += " unit runs voided evidence verdict reasons expected"
    assert set(fields.split()) <= set(one().row())


def test_the_p_of_an_early_look_is_compared_with_the_same_bound() -> None:
    """At a fifth of the error rate, 0.02 is not enough, and the verdict shows it as 0.1."""
    (row,) = decide([finding(p_support=0.02)], {"C1": 1}, alphas={"": 0.01})
    assert row.verdict == "inconclusive" and row.p == pytest.approx(0.1)
    (row,) = decide([finding(p_support=0.009)], {"C1": 1}, alphas={"": 0.01})
    assert row.verdict == "supported" and row.p == pytest.approx(0.045)


def test_the_details_count_the_parts_that_were_judged() -> None:
    found = [finding(), finding(part="constant"), finding(part="growth", skipped="too long")]
    rows = decide(found, {"C1": 4})
    assert wording.summarize_claims(rows) == "C1 holds."
    assert wording.describe_partly_tested(rows) == "C1 (2 of 4)"
    whole = decide(found[:2], {"C1": 2})
    assert wording.summarize_claims(whole) == "C1 holds." and not wording.describe_partly_tested(
        whole
    )


def test_families_share_the_error_rate_of_refutation_and_not_of_support() -> None:
    close = {"p_support": 0.02, "p_refute": 1.0}, {"p_support": 1.0, "p_refute": 0.02}
    for among, words in ((1, ["supported", "refuted"]), (8, ["supported", "inconclusive"])):
        rows = [decide([finding(**each)], {"C1": 1}, among=among)[0] for each in close]
        assert [row.verdict for row in rows] == words


def test_the_advised_extra_runs_just_suffice_for_a_share_of_one() -> None:
    def after(runs: int) -> verdict.Verdict:
        share, margin = Proportion(runs, runs), Interval(0.85, math.inf)
        return one(measured=share, margin=margin, runs=runs, p_support=share.p_above(0.85))

    assert after(10).verdict == "inconclusive"
    assert after(10 + after(10).more_runs).verdict == "supported"
    assert after(9 + after(10).more_runs).verdict == "inconclusive"
