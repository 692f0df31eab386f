"""Verdicts on a user's comparisons: the rule on made-up rows, and then from the command."""

import shlex
import subprocess
from pathlib import Path

import numpy as np
import pytest

import testbed
from testbed.cli import main
from testbed.evaluation.effects import baseline_choice, comparability
from testbed.evaluation.effects.axes import Grid
from testbed.evaluation.expect import comparison_claims
from testbed.evaluation.rows import cell_summary, measurement_checks
from testbed.experiment.expect import claim_parser
from testbed.summary.verdicts import wording
from tests.generated.known_ratios import count_verdicts, make_row

pytestmark = [pytest.mark.long, pytest.mark.filterwarnings("ignore::testbed.errors.Notice")]


def around(mean, sd=1.0, runs=30):
    return mean + sd * np.resize([-1, 1], runs)


def judge(claim, *pairs, **of_own):
    """Each pair has the samples of mine and of push, with twice the hosts of the pair before."""
    [bound] = claim_parser.parse(claim)
    rows = [
        make_row(bound, name, samples, 16 << index, **(of_own if name == "mine" else {}))
        for index, pair in enumerate(pairs)
        for name, samples in zip(("mine", "push"), pair, strict=True)
        if samples is not None
    ]
    [verdict] = comparison_claims.evaluate_comparisons(rows)
    return verdict


def tell(verdict):
    return "; ".join(
        filter(None, [wording.word(verdict), verdict.shown, *verdict.reasons, *verdict.notes])
    )


def test_a_comparison_holds_if_every_pair_shows_it():
    verdict = judge("traffic <= 0.7 * push", (around(5), around(10)), (around(6), around(10)))
    assert tell(verdict) == "holds; ×0.50 to ×0.60, over 16 to 32 hosts"


def test_one_pair_refutes_it_and_the_others_are_named():
    verdict = judge("traffic <= 0.7 * push", (around(9), around(10)), (around(5), around(10)))
    assert tell(verdict) == "refuted; ×0.90 [0.84, 0.96] with 16 hosts; it holds with 32 hosts"


@pytest.mark.parametrize(
    ("claim", "own", "word"),
    [
        ("<= 0.51", 5, "open"),
        (">= 0.51", 5, "open"),
        ("<= 0.53", 5, "holds"),
        ("<= 0.49", 5, "refuted"),
        ("<= 2", 9.9, "holds"),
    ],
)
def test_a_factor_must_hold_with_the_delay_of_ignored_rates(claim, own, word):
    pair, omitted = (around(own, 0.01), around(10, 0.01)), {"seconds_to_all": 0.2}
    verdict = judge(f"seconds_to_all {claim} * push", pair, omitted_delay=omitted)
    assert wording.word(verdict) == word
    assert ("clock=real" in verdict.remedy) == (word == "open")


def test_a_negative_mean_is_no_lower_bound():
    """A program's load can be negative, because its idle traffic is subtracted."""
    [bound] = claim_parser.parse("added_core_packets <= push")
    assert not measurement_checks.omits_transmission_delay(
        bound.metric, make_row(bound, "mine", around(-1))
    )


def test_the_interval_is_fiellers():
    """By hand: (5 - 10 r)^2 = t^2 (1 + r^2) / 29 with t = 2.0017 gives r = 0.4591 and 0.5423."""
    verdict = judge("traffic <= push", (around(5), around(10)))
    assert (verdict.low, verdict.high) == pytest.approx((0.4591, 0.5423), abs=1e-4)


def test_only_a_refutation_shares_its_error_rate_among_the_pairs():
    """t = 2.19 has a one-sided p of 0.016: below 2.5%, but not below half of that."""
    above, below, clear = ((around(mean), around(10)) for mean in (5.455, 4.545, 1))
    words = [
        wording.word(judge("traffic <= 0.5 * push", *pairs))
        for pairs in ([above], [above, clear], [below, clear])
    ]
    assert words == ["refuted", "open", "holds"]


def test_no_verdict_rests_on_a_factor_that_the_table_calls_chance():
    pair = around(9.42), around(10)  # t = 2.2; the table tests a cost at 1% in both directions
    verdict = judge("traffic < push", pair)
    assert wording.word(verdict) == "open" and verdict.high < 1
    assert "not significant" in verdict.reasons[0]
    assert wording.word(judge("traffic >= push", pair)) == "open"
    assert wording.word(judge("traffic < 1.01 * push", pair)) == "holds"


def test_more_runs_are_advised_unless_the_ratio_is_at_the_limit():
    wide = judge("traffic <= push", (around(9, 3, runs=10), around(10, 3, runs=10)))
    assert wording.word(wide) == "open" and "--repeats 80" in wide.remedy
    narrow = judge("traffic <= push", (around(9.99), around(10)))
    assert not narrow.remedy and "at the limit" in tell(narrow)


@pytest.mark.parametrize(
    ("claim", "own", "baseline", "word"),
    [
        ("most_sends <= push", [4] * 9, [4] * 9, "holds"),
        ("most_sends < push", [4] * 9, [4] * 9, "refuted"),
        ("most_sends <= 0.9 * push", [4] * 9, [5] * 9, "holds"),
        ("most_sends <= 0.9 * push", [4] * 3, [5] * 3, "open"),  # 1 of 20 orders by chance
        ("false_convictions <= 0.5 * push", [0] * 30, around(3), "holds"),
        ("false_convictions <= 9 * push", around(3), [0] * 30, "refuted"),
        ("false_convictions <= push", [0] * 30, [0] * 30, "open"),
        ("reached_all >= push", [1] * 30, [1] * 30, "open"),
        ("reached_all >= 0.99 * push", [1] * 30, [1] * 30, "open"),  # 30 runs show only 88%
        ("reached_all >= 0.8 * push", [1] * 30, [1] * 30, "holds"),
        ("reached_all >= push", [0, 1] * 15, [1] * 30, "refuted"),
        ("residue < push", around(0.2, 0.05), around(0.5, 0.05), "holds"),
        ("rounds_to_all <= push", [3, 4, np.inf], around(9), "open"),
    ],
)
def test_ratio_claims_handle_zeros_shares_and_runs_without_scatter(claim, own, baseline, word):
    assert wording.word(judge(claim, (own, baseline))) == word


@pytest.mark.parametrize(
    ("fields", "reason"),
    [
        ({"blocks": ["void"]}, "void"),
        ({"doubts": ["first copies"]}, "first copies"),
        ({"stopped_runs": 1, "stopped_after_rounds": 9}, "cut short"),
        ({"stopped_runs": 1, "is_stuck": True}, "no new host in their last rounds; a longer"),
        ({"residue": {"mean": 0.11}}, "more than 10%"),
        ({"cost_until": "until the last host had it"}, "mine never stops"),
        ({"runs_before_fault": 1}, "before their fault"),
    ],
)
def test_nothing_holds_by_unfit_runs(fields, reason):
    verdict = judge("traffic <= push", (around(5), around(10)), **fields)
    assert wording.word(verdict) == "open" and reason in verdict.reasons[0]
    assert ("horizon_rounds" in verdict.remedy) == (reason == "cut short")


def test_runs_that_share_a_draw_are_one_sample():
    [bound] = claim_parser.parse("traffic <= push")
    rows = [make_row(bound, "mine", around(5)), make_row(bound, "push", around(10))]
    rows[0]["traffic"]["draws"] = 2
    [verdict] = comparison_claims.evaluate_comparisons(rows)
    assert wording.word(verdict) == "open" and "concurrent=1" in verdict.remedy


def test_a_cell_without_a_baseline_leaves_the_claim_open():
    verdict = judge("traffic <= push", (around(5), around(10)), (around(5), None))
    assert tell(verdict) == (
        "open; no baseline has the same conditions as the runs of mine with 32 hosts; "
        "it holds with 16 hosts"
    )


def test_a_lower_limit_reports_its_lowest_ratio():
    verdict = judge("traffic >= push", (around(8), around(10)), (around(5), around(10)))
    assert verdict.measured == 0.5 and verdict.shown.endswith("with 32 hosts")


def test_clear_pairs_pass_their_error_rate_on_as_in_the_table():
    """t = 2.74 has a two-sided p of 0.008: below the table's level, but not a quarter of it."""
    close, clear = (around(9.28), around(10)), (around(5), around(10))
    assert wording.word(judge("traffic < push", close, clear, clear, clear)) == "holds"
    assert wording.word(judge("traffic < push", close, close, close, close)) == "open"


def judge_rows(claim, own, baseline, means=(5, 10)):
    """`own` and `baseline` are further fields of the two rows."""
    [bound] = claim_parser.parse(claim)
    rows = [
        make_row(bound, name, around(mean)) | fields
        for name, mean, fields in zip(("mine", "push"), means, (own, baseline), strict=True)
    ]
    [verdict] = comparison_claims.evaluate_comparisons(rows)
    return verdict


@pytest.mark.parametrize(
    ("own", "baseline", "word"),
    [
        ({}, {"loss_ratio": 0.5}, "open"),
        ({}, {"nodes": 32}, "open"),
        ({}, {"topology": "hierarchy"}, "open"),
        ({"faults": ""}, {"faults": "kill"}, "open"),
        ({"parameters": {"access_delay_ms": 0}}, {"parameters": {"access_delay_ms": 9}}, "open"),
        ({"fan_out": 1}, {"fan_out": 2}, "holds"),
        ({"settings": {"label": "new"}}, {"settings": {"label": "old"}}, "holds"),
    ],
)
def test_a_baseline_needs_the_same_conditions(own, baseline, word):
    assert wording.word(judge_rows("traffic < push", own, baseline)) == word


@pytest.mark.parametrize(
    ("live", "payload_bytes", "is_paired"),
    [(True, 64, True), (True, 900, False), (False, 900, True)],
)
def test_a_scripts_baseline_needs_the_same_payload(live, payload_bytes, is_paired):
    [bound] = claim_parser.parse("traffic < push")
    rows = [
        make_row(bound, name, around(mean), live=live, settings={"payload_bytes": size})
        for name, mean, size in [("mine", 5, 64), ("push", 10, payload_bytes)]
    ]
    [verdict], grid = comparison_claims.evaluate_comparisons(rows), Grid(rows)
    assert wording.word(verdict) == ("holds" if is_paired else "open")
    assert bool(baseline_choice.find_pairs(grid, grid.cells, lambda _: 0)) == is_paired


def test_a_named_option_does_not_excuse_another_loss_rate():
    [bound] = claim_parser.parse("traffic(fan_out=1) < traffic(fan_out=2)")
    rows = [
        make_row(bound, "push", around(5), fan_out=1, differs_in=["fan_out"]),
        make_row(bound, "push", around(10), fan_out=2, differs_in=[], loss_ratio=0.5),
    ]
    assert "no baseline" in tell(*comparison_claims.evaluate_comparisons(rows))


GIVES_UP = {"residue": cell_summary.summarize_values(around(0.05, 0.01))}
ONE_MISS = {"residue": cell_summary.summarize_values([1 / 16] + [0] * 29)}


@pytest.mark.parametrize("metric", ["traffic_to_last", "t_last", "t_ave", "most_hops"])
@pytest.mark.parametrize(
    ("relation", "own", "baseline", "word"),
    [
        ("<= 0.7", GIVES_UP, {}, "open"),
        (">= 0.7", GIVES_UP, {}, "open"),
        ("<= 0.3", GIVES_UP, {}, "refuted"),
        ("<= 0.7", {}, GIVES_UP, "holds"),
        ("<= 0.3", {}, GIVES_UP, "open"),
        ("<= 0.7", ONE_MISS, {}, "holds"),
    ],
)
def test_a_side_that_gives_up_can_lose_but_not_win(metric, relation, own, baseline, word):
    verdict = judge_rows(f"{metric} {relation} * push", own, baseline)
    assert wording.word(verdict) == word and "coverage" in tell(verdict)


def test_the_table_does_not_reward_giving_up_either():
    [bound] = claim_parser.parse("traffic_to_last < push")
    rows = [make_row(bound, "mine", around(5), **GIVES_UP), make_row(bound, "push", around(10))]
    assert [*comparability.find_mismatches(bound.metric, rows)] == [
        comparability.Mismatch.UNEQUAL_COVERAGE
    ]


def test_totals_are_compared_with_both_coverages():
    text = tell(judge_rows("traffic < push", GIVES_UP, {}))
    assert text == "holds; ×0.50 [0.46, 0.54]; coverage 95% against 100%"


@pytest.mark.parametrize(
    ("metric", "own_mean", "word"),
    [
        ("sent_bytes", 5, "holds"),
        ("sent_bytes", 20, "open"),
        ("core_peak_mbit_per_second", 5, "holds"),
        ("core_peak_mbit_per_second", 20, "open"),
        ("core_packets_per_round", 5, "open"),
    ],
)
def test_a_partial_count_or_peak_is_a_lower_limit_but_a_rate_is_not(metric, own_mean, word):
    endless = {"cost_until": "until the last host had it"}
    verdict = judge_rows(f"{metric} < push", {}, endless, (own_mean, 10))
    assert wording.word(verdict) == word and "push never stops" in tell(verdict)
    assert "crossings" not in verdict.remedy  # the core's counts do not confirm them


@pytest.mark.parametrize(
    ("metric", "word"), [("false_convictions", "holds"), ("seconds_to_last_notice", "open")]
)
def test_missing_failure_reports_block_only_detection_times(metric, word):
    own, baseline = ({"only_detects": True, "noticed": {"mean": x}} for x in (0.1, 1.0))
    assert wording.word(judge_rows(f"{metric} < push", own, baseline)) == word


@pytest.mark.parametrize(("runs", "word"), [(25, "open"), (100, "holds")])
@pytest.mark.parametrize("stray", [0, 3])
def test_stray_misses_do_not_rule_out_a_rare_large_miss(runs, stray, word):
    [bound] = claim_parser.parse("coverage > push")
    own = make_row(bound, "mine", [1] * (runs - stray) + [15 / 16] * stray)
    baseline = make_row(bound, "push", around(0.93, 0.01))
    [verdict] = comparison_claims.evaluate_comparisons([own, baseline])
    assert wording.word(verdict) == word


def test_few_verdicts_are_given_at_the_limit():
    rng = np.random.default_rng(1)
    pairs = [(rng.gamma(9, size=500), rng.gamma(4, size=500))]
    counts = count_verdicts("traffic", pairs, runs=20, margin=1, trials=100, rng=rng)
    assert counts["open"] >= 90


@pytest.fixture
def run(tmp_path, monkeypatch, capfd):
    monkeypatch.chdir(tmp_path)

    def run_line(line):
        status = main([*shlex.split(line.removeprefix("testbed ")), "--no-plots"])
        return status, " ".join("".join(capfd.readouterr()).split())

    return run_line


@pytest.mark.thorough
def test_a_missing_value_is_refused_with_the_command_that_adds_it(run):
    claim = "rounds_to_all(loss_ratio=0.5) >= 1.2 * rounds_to_all(loss_ratio=0)"
    status, text = run(f"simulate latency --set nodes=8,16 --repeats 20 --expect '{claim}'")
    assert status == 2 and not Path("results").exists()
    status, text = run(f"{text.partition('run: ')[2]} --seed 1 --junit j.xml")
    assert status == 0 and "push holds ×" in text and "topology_aware holds ×" in text
    words = "rounds to all at 50% loss: at least 1.2 times those without loss, on average"
    assert words in Path("j.xml").read_text()
    result = testbed.load()
    assert words[1:] in result.report().read_text()
    table = testbed.compare("loss_ratio=0", "loss_ratio=0.5", run=result, metrics="rounds_to_all")
    ratios = table.differences["ratio"]
    assert all(np.isclose(ratios, each.measured).any() for each in result.verdicts[-2:])


@pytest.mark.thorough
def test_a_sweep_compares_its_trials_and_narrows_a_bound(run):
    status, text = run(
        "sweep latency --simulate --protocol push --over fan_out=1,4 --set nodes=16 --repeats 12 "
        "--expect 'rounds_to_all(fan_out=4) < rounds_to_all(fan_out=1)' "
        "--expect 'rounds_to_all(fan_out=1) <= 1'"
    )
    assert status == 3 and "push holds ×" in text
    assert "<= 1, in 95% of the runs, with fan_out = 1 push refuted met by 0 of 12 runs" in text


@pytest.mark.thorough
def test_a_baseline_may_have_several_values_and_an_extension_a_new_claim(run):
    claim = "rounds_to_all(loss_ratio=0.5) <= 9 * rounds_to_all(loss_ratio=0,0.1)"
    run("simulate latency --protocol push --set nodes=8 --set loss_ratio=0,0.1,0.5 --repeats 5")
    status, text = run(
        f"simulate --extend latest --repeats 9 --expect '{claim}' --expect 'seconds_to_all < 0.1'"
    )
    assert status == 3 and "push holds ×" in text and text.count("loss refuted met by") == 3
    command = testbed.load().tables.manifest["command"]
    stub = "testbed() { echo step; return 4; }; "  # each step is open
    assert (
        subprocess.run(["sh", "-c", stub + command], capture_output=True).stdout.count(b"step") == 2
    )
