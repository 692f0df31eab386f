"""Chosen metrics add to an answer, and leave the usual tests their error rates."""

import pytest

import testbed
from testbed.summary.answer import assembly
from tests.unit.testbed.summary.answer.test_headline import row


def test_chosen_metrics_that_move_the_baseline_take_no_comparison_away() -> None:
    rows = [row("push", 9, 0.2, rounds_to_all=4)]
    rows += [row(name, 9, 0.2, rounds_to_all=8, last_hop=3) for name in ("pull", "tree")]
    chosen = [each | {"chosen_metrics": ["last_hop", "rounds_to_all"]} for each in rows]
    usual, own = (
        [
            (each["metric"], each["name"], each["comparison"])
            for each in assembly.make_answer(cells).effects
        ]
        for cells in (rows, chosen)
    )
    assert ("last_hop", "tree", "against pull") in own
    assert {*usual} < {*own} and len(own) == len({*own})


def test_chosen_metrics_add_to_the_effects_and_replace_the_measures_of_the_headline() -> None:
    rows = [row(name, 9, rounds_to_all=x, last_hop=x) for name, x in (("push", 4), ("pull", 8))]
    usual = assembly.make_answer(rows)
    own = assembly.make_answer(
        [each | {"chosen_metrics": ["last_hop", "rounds_to_all"]} for each in rows]
    )
    assert own.effects[:-1] == usual.effects and own.effects[-1]["metric"] == "last_hop"
    assert own.headline.count("Pull against push") == 1 and "last_hop was 8" in own.headline
    assert [each.alpha for each in own.tables[0].measures] == pytest.approx([0.0225, 0.025])


def test_a_chosen_mean_has_the_digits_of_its_interval():
    cell = row("push", 9, last_hop=0.2032)
    cell["last_hop"] |= {"low": 0.2022, "high": 0.2042}
    headline = assembly.make_answer([cell | {"chosen_metrics": ["last_hop"]}]).headline
    assert "was 0.203 " in headline and "0.202 to 0.204" in headline


def test_the_headline_says_that_a_chosen_mean_omits_missed_deliveries() -> None:
    cell = row("push", 9, residue=0.2, t_last=3, last_hop=2)
    cell["last_hop"] |= {"low": -1, "high": 5}
    headline = assembly.make_answer([cell | {"chosen_metrics": ["t_last", "last_hop"]}]).headline
    assert ", which excludes missing deliveries. The mean of last_hop was about 2" in headline


@pytest.mark.long
@pytest.mark.parametrize(
    ("name", "words"),
    [("core_packets_per_multicast", "mean load was 8 packets"), ("Traffic", "mean of traffic was")],
)
def test_a_chosen_metric_may_have_any_name_that_a_claim_takes(tmp_path, name, words) -> None:
    quiet = {"results": tmp_path, "plots": False, "progress": False}
    result = testbed.simulate(
        "latency", protocol="centralized", nodes=8, repeats=2, metrics=[name], **quiet
    )
    assert words in result.headline and "lack" not in result.headline
