"""A title holds only if runs have judged the parts that it rests on."""

from __future__ import annotations

import re
from dataclasses import replace
from pathlib import Path

import pytest

from testbed import claims
from testbed.analysis.stats.estimates import Estimate, Interval, Proportion
from testbed.claims.registry import standing, standings
from testbed.reports.html import claim_entries
from testbed.summary.verdicts import standing_lines, wording
from testbed.verdicts.claim_standing import choose_worst_status, exit_statuses
from testbed.verdicts.verdict import (
    INCONCLUSIVE,
    NOT_RUN,
    REFUTED,
    SUPPORTED,
    VERIFIED,
    Finding,
    Verdict,
    decide,
)

SIZES = [8, 16, 32, 64, 128]
MODEL = {"verdict": VERIFIED, "from_model": True, "evidence": "simulated"}
OUTSIDE = {"verdict": NOT_RUN, "runs": 0, "assumption": "x", "reasons": ["not run: it assumes x"]}
ONE = {"conditions": {"sizes": [12]}}
MINE = {"own": "mine"}


def row(claim: str, part: str, **values: object) -> Verdict:
    usual = {"verdict": SUPPORTED, "expected": SUPPORTED, "evidence": "emulated", "runs": 20}
    about = {"claim": claim, "part": part, "conditions": {"sizes": SIZES}}
    return Verdict.of_row({**about, **usual, **values})


def title_parts(name: str) -> list[str]:
    claim = claims.load(name).CLAIM
    return [part if isinstance(part, str) else part[0] for part in claim.rests_on]


@pytest.mark.parametrize("name", claims.names())
def test_a_title_needs_each_part_that_it_rests_on(name: str) -> None:
    claim = claims.load(name).CLAIM
    assert claim.rests_on or all(part.check for part in claim.parts.values())
    parts = {*claim.parts, *title_parts(name)}
    rows = [row(claim.id, part, check=part.startswith("check")) for part in parts]
    assert standing(rows).holds
    for needed in title_parts(name):
        assert needed in claim.parts
        unjudged = [row(claim.id, needed, **OUTSIDE) if r.part == needed else r for r in rows]
        assert not standing(unjudged).holds and standing(unjudged).status == 4
        assert claim.title not in standing_lines.describe_standing(standing(unjudged))


@pytest.mark.parametrize("name", claims.names())
def test_a_refuted_claim_names_the_file_with_its_assumptions(name: str) -> None:
    claim = claims.load(name).CLAIM
    rows = [row(claim.id, part, verdict=REFUTED) for part in claim.parts]
    file = standing_lines.suggest_remedy(standing(rows)).split()[-1]
    text = (Path(__file__).parents[4] / file).read_text()
    assert f"## {claim.id}: " in text or "assumptions=" in text


def test_a_partly_tested_claim_says_why_instead_of_naming_its_parts() -> None:
    left_out = {"verdict": NOT_RUN, "runs": 0, "skipped": "it needs the experiment early_death"}
    rows = [row("C7", part, **left_out) for part in title_parts("C7")]
    line = standing_lines.describe_standing(standing([row("C7", "loss alone"), *rows]))
    assert line.endswith("the claim was not tested: it needs the experiment early_death")


def test_a_title_gives_the_sizes_that_all_its_parts_cover() -> None:
    load = row("C12", "load: form", conditions={"sizes": [16, 64, 256]})
    found = standing([load, row("C12", "load: while spreading"), row("C12", "time: form")])
    assert standing_lines.format_title(found).endswith("(16 to 128 hosts)")


def test_a_title_says_which_sizes_were_only_simulated() -> None:
    larger = {"evidence": "simulated", "conditions": {"sizes": [*SIZES, 4096]}}
    found = standing([row("C1", "form"), row("C1", "form", **larger)])
    assert standing_lines.format_title(found).endswith("(8 to 128 hosts; simulated: 8 to 4,096)")


def test_a_title_says_up_to_which_size_the_runs_show_its_reliability() -> None:
    limited, whole = (standing([row("C1", "form", reach_shown_up_to=n)]) for n in (32, 128))
    assert standing_lines.format_title(limited).endswith(
        "128 hosts; 95% reliability shown up to 32 hosts)"
    )
    assert standing_lines.format_title(whole).endswith("(8 to 128 hosts)")


def test_a_constant_saturated_load_alone_does_not_make_c12_hold() -> None:
    spreading = row("C12", "load: while spreading", **OUTSIDE, **MINE)
    found = standing(
        [row("C12", "load: form", **MINE), spreading, row("C12", "time: form", **MINE)]
    )
    assert not found.holds and found.status == 4


@pytest.mark.parametrize("is_doubted", [False, True])
def test_a_users_choice_of_targets_is_blamed_only_if_it_keeps_a_part_open(is_doubted: bool) -> None:
    reason = "check: targets did not pass" if is_doubted else "the runs vary too much"
    still_open = {"verdict": INCONCLUSIVE, **MINE}
    found = standing(
        [
            row("C12", "load: form", **MINE),
            row("C12", "time: form", reasons=[reason], needs={"repeats": 300}, **still_open),
            row("C12", "check: targets", check=True, p_refute=0.0, **still_open),
        ]
    )
    assert ("does not choose its targets" in standing_lines.describe_standing(found)) == is_doubted
    assert ("repeats=300" in standing_lines.suggest_remedy(found)) != is_doubted


CASES = {
    "a model beside runs outside the assumptions": (
        [row("C1", "all", **OUTSIDE), row("C1", "large groups", **MODEL)],
        ("was not judged", 4),
    ),
    "a model of the title's own part": (
        [
            row("C5", "same reliability", verdict=NOT_RUN, runs=0),
            row("C5", "same reliability", **MODEL),
        ],
        ("was judged only in a model", 4),
    ),
    "a model of the title, and no runs at all": (
        [row("C9", "recurrence", **MODEL)],
        ("was judged only in a model", 4),
    ),
    "one size for a title about a power of n": (
        [row("C2", "form", **ONE), row("C2", "constant", **ONE)],
        ("was judged in part", 0),
    ),
    "a claim that is about a model": (
        [row("C4", "rounds: IPv4", **MODEL)],
        ("holds in simulation", 0),
    ),
    "a model that holds beside refuted runs": (
        [row("C1", "form", verdict=REFUTED), row("C1", "large groups", **MODEL)],
        ("is refuted", 3),
    ),
    "one of two networks outside the assumptions": (
        [row("C1", "form"), row("C1", "all", **OUTSIDE)],
        ("was judged in part", 4),
    ),
    "a check outside its assumptions": (
        [row("C1", "form"), row("C1", "check: time", check=True, **OUTSIDE)],
        ("holds", 0),
    ),
    "only checks": (
        [row("C1", "form", **OUTSIDE), row("C1", "check: time", check=True)],
        ("was not judged", 4),
    ),
    "one size": (
        [row("C11", "form", **OUTSIDE, **ONE), row("C11", "constant", **ONE)],
        ("was judged in part", 0),
    ),
    "one size with a wrong constant": (
        [row("C11", "form", **OUTSIDE, **ONE), row("C11", "constant", verdict=REFUTED, **ONE)],
        ("is refuted", 3),
    ),
    "one size for a title about growth": (
        [row("C13", "load", **ONE), row("C13", "arrives", **ONE)],
        ("was judged in part", 0),
    ),
    "the lecture's protocol with another constant": (
        [row("C11", "form"), row("C11", "constant", verdict=REFUTED)],
        ("holds in part", 3),
    ),
    "a user's protocol with another constant": (
        [row("C11", "form", **MINE), row("C11", "constant", verdict=REFUTED, **MINE)],
        ("holds", 0),
    ),
    "an older version, which judged the load's growth by its constant": (
        [row("C12", "load: constant"), row("C12", "time: form")],
        ("holds", 0),
    ),
}


@pytest.mark.parametrize(("rows", "expected"), CASES.values(), ids=CASES)
def test_verdicts_combine_into_the_expected_standing_and_status(
    rows: list[Verdict], expected: tuple[str, int]
) -> None:
    assert (standing(rows).word, standing(rows).status) == expected


def status(rows: list[Verdict], *, named: bool) -> int:
    return choose_worst_status(exit_statuses(standings(rows), named=named))


def test_a_claim_without_a_judged_run_fails_the_command_only_if_it_was_named() -> None:
    rows = [row("C1", "form"), row("C11", "all", **OUTSIDE)]
    assert (status(rows, named=True), status(rows, named=False)) == (4, 0)
    assert status(rows[1:], named=False) == 4


def test_other_claims_do_not_make_up_for_a_users_protocol_that_was_not_judged() -> None:
    assert status([row("C9", "recurrence"), row("C1", "all", **OUTSIDE, **MINE)], named=False) == 4


def test_the_headline_has_the_growth_that_contradicts_the_title() -> None:
    grows = row("C12", "load: form", shown="the load grows like N", **OUTSIDE)
    rows = [grows, row("C12", "load: constant"), row("C12", "time: form")]
    assert wording.summarize_validation(rows) == "C12 was partly tested: the load grows like N."


def test_an_open_part_is_not_given_as_the_cause_of_a_refutation() -> None:
    load = row("C23", "load", verdict=INCONCLUSIVE, shown="the load grows like N^0.43")
    found = standing([load, row("C23", "arrives", verdict=REFUTED)])
    assert (
        standing_lines.describe_standing(found) == "C23 is refuted: gossip is attractive at scale"
    )
    assert "the load grows like N^0.43" in standing_lines.list_detail_lines(found)


@pytest.mark.parametrize(
    ("fields", "missing"),
    [
        ({"needs": {"repeats": 600}}, "there are too few runs to evaluate its part “time: form”"),
        ({"blocked": True, "reasons": ["it needs 5 sizes"]}, "it needs 5 sizes"),
        ({"reasons": ["log N does not fit"]}, "“time: form” is undecided; log N does not fit"),
    ],
)
def test_an_open_claim_is_described_by_its_missing_evidence(fields, missing: str) -> None:
    guess = "the time grows like log N"
    rows = [row("C12", "time: form", verdict=INCONCLUSIVE, shown=guess, **fields)]
    assert wording.summarize_validation(rows) == f"C12 is still open: {missing}."
    assert standing_lines.describe_standing(standing(rows)) == f"C12 is still open: {missing}"
    refuted = row("C12", "load: form", verdict=REFUTED, shown="the load grows like N")
    assert (
        wording.summarize_validation([refuted, *rows]) == "C12 is refuted: the load grows like N."
    )


def open_claim(value: float, length: dict[str, int], se=0.05, **more: object) -> list[Verdict]:
    measured, margin = Estimate(value, se), Interval(0.9, 1.1)
    finding = Finding("C11", "form", "", "", SUPPORTED, {"sizes": SIZES}, runs=100, length=length)
    tests = {"p_support": measured.p_within(*margin), "p_refute": measured.p_outside(*margin)}
    return decide([replace(finding, measured=measured, margin=margin, **tests, **more)], {"C11": 1})


@pytest.mark.parametrize("setting", ["rounds", "repeats"])
def test_the_remedy_is_the_setting_that_narrows_the_interval_enough(setting: str) -> None:
    rows = open_claim(1.05, {setting: 20})
    # 1.645 standard errors fit into 0.05 with 2.7 times the runs, and the advice is twice that.
    assert standing_lines.suggest_remedy(standing(rows)) == f"add runs: --set {setting}=110"
    assert "p =" not in standing_lines.list_reasons(standing(rows))[0]


@pytest.mark.parametrize("runs", [10, 20, 30, 100, 400])
@pytest.mark.parametrize("share", [0, 1])
def test_the_advice_for_a_share_is_twice_the_runs_that_decide(runs: int, share: int) -> None:
    """598 runs without an exception show that fewer than 0.5% have one: 0.995^598 = 0.05."""
    margin = Interval(0.995, float("inf")) if share else Interval(-float("inf"), 0.005)
    finding = Finding("C7", "", "", "", SUPPORTED, runs=runs, length={"repeats": runs})
    finding = replace(finding, measured=Proportion(share * runs, runs), margin=margin)
    assert decide([finding], {"C7": 1})[0].needs == {"repeats": 1200}


@pytest.mark.parametrize(
    ("value", "more", "remedy"),
    [
        (1.099, {"se": 0.01}, ""),
        (1.05, {"remedy": "mend the protocol"}, "mend the protocol"),
        (1.05, {"no_verdict_reasons": ("no core",)}, ""),
        (
            1.05,
            {"no_verdict_reasons": ("few sizes",), "conditions": {"sizes": [8, 32]}},
            "add sizes: --set nodes=8,16,32,64,128",
        ),
    ],
)
def test_runs_are_not_asked_for_if_they_cannot_help(value, more, remedy) -> None:
    found = standing(open_claim(value, {"repeats": 20}, **more))
    assert standing_lines.suggest_remedy(found) == remedy
    assert "give a verdict" not in " ".join(standing_lines.list_reasons(found))


def test_a_wide_interval_near_a_bound_is_not_taken_for_a_value_at_the_edge() -> None:
    (found,) = open_claim(1.099, {"rounds": 10}, se=0.2)
    assert found.needs == {"rounds": 440}  # (2 * 0.658 / 0.2)^2 = 43.3 times the rounds


def test_a_users_differing_constant_is_reported_as_a_difference() -> None:
    other = {"verdict": REFUTED, "p_refute": 0.0, "reasons": ["6.4 at 256"], "refutation": "x"}
    rows = [row("C11", "form", **MINE), row("C11", "constant", **other, **MINE)]
    assert standing_lines.list_detail_lines(standing(rows)) == [
        "unlike the lecture's protocol: 6.4 at 256"
    ]
    assert [*map(wording.word, rows)] == ["kept", "differs"]


def test_a_claim_that_is_open_under_one_condition_says_where_it_holds() -> None:
    rows = [
        row("C1", "form", conditions={"loss_ratio": 0.0}, shown="the time grows like log N"),
        row("C1", "form", conditions={"loss_ratio": 0.5}, verdict=INCONCLUSIVE, reasons=["wide"]),
    ]
    held, still_open = standing_lines.list_detail_lines(standing(wording.select_testable(rows)))
    assert held == "it holds: the time grows like log N (loss = 0.0)"
    assert still_open == "wide (loss = 0.5)"


@pytest.mark.parametrize(
    ("more", "remedy"),
    [
        ({}, "about 110 rounds per size may give a verdict"),
        (
            {"no_verdict_reasons": ("few sizes",), "conditions": {"sizes": [8, 32]}},
            "8, 16, 32, 64, 128 hosts",
        ),
    ],
)
def test_the_report_of_a_script_advises_no_option(more, remedy: str) -> None:
    (claim,) = claim_entries.make_claim_entries(
        open_claim(1.05, {"rounds": 20}, **more), of_script=True
    )
    assert remedy in claim.facts[-1] and "--set" not in " ".join(claim.facts)


def test_a_report_gives_one_number_of_rounds_for_all_open_parts() -> None:
    few, many = (open_claim(1.05, {"rounds": rounds})[0] for rounds in (20, 200))
    rows = [replace(each, conditions={"loss_ratio": x}) for each, x in ((few, 0.0), (many, 0.5))]
    (claim,) = claim_entries.make_claim_entries(rows, of_script=True)
    assert re.findall(r"about (\S+) rounds", " ".join(claim.facts)) == ["1,100"]
    assert "about 110 rounds" in claim.parts[0].row.reasons[0]
