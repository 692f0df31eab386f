"""Each setting that varied gets a trend for each protocol, from its lowest to its highest."""

from __future__ import annotations

import pytest

from testbed.analysis.summaries import cell_summary, headline
from tests.unit.testbed.analysis.summaries.test_headline import FAULT, SMALL, row, simulated


def test_the_load_of_one_protocol_grows_and_that_of_the_other_stays() -> None:
    rows = [
        row(name, core_packets_per_round=load) | {"nodes": nodes, "sources": "all"}
        for nodes in (64, 16, 32)
        for name, load in (("push", nodes + 1), ("topology_aware", 4))
    ]
    assert headline.of(rows) == (
        "From 16 to 64 hosts, the core's load grew like N for push (17 to 65 packets a round), "
        "and stayed at 4 for topology_aware. With 64 hosts, topology_aware put 6.2% as much load "
        "on the core as push (4 against 65 packets a round)."
    )


def test_the_growth_of_each_protocol_is_followed_by_a_ranking() -> None:
    times = {("push", 8): 2, ("push", 64): 5, ("pull", 8): 3, ("pull", 64): 4}
    rows = [row(name, rounds_to_all=x) | {"nodes": n} for (name, n), x in times.items()]
    assert headline.of(rows) == (
        "From 8 to 64 hosts, the time to reach all hosts grew 2.5-fold for push (2 to 5 rounds), "
        "and grew 1.3-fold for pull (3 to 4). "
        "With 64 hosts, pull was 1.2 times as fast as push (4 against 5 rounds)."
    )


def test_along_one_axis_the_others_are_held_and_named() -> None:
    rows = [
        row("push", rounds_to_all=nodes / b) | {"nodes": nodes, "fan_out": b}
        for nodes in (8, 16)
        for b in (1, 2, 4)
    ]
    assert headline.of(rows) == (
        "With 16 hosts, from fan_out = 1 to 4, the time to reach all hosts fell 4-fold for push "
        "(16 to 4 rounds). With fan_out = 2, from 8 to 16 hosts, the time to reach all hosts grew "
        "2-fold for push (4 to 8 rounds)."
    )


@pytest.mark.parametrize("swept", [[], ["access"]])
def test_a_number_in_an_impairment_is_an_axis(swept: list[str]) -> None:
    links = {rate: {"access": f"delay_ms=1,rate_mbit={rate}"} for rate in (10, 2, 5)}
    rows = [row("push", rounds_to_all=20 / x) | a | {"parameters": a} for x, a in links.items()]
    assert headline.of(rows, swept=swept) == (
        "From access rate_mbit = 2 to 10, the time to reach all hosts fell 5-fold for push "
        "(10 to 2 rounds)."
    )


def test_settings_that_vary_together_are_no_axes() -> None:
    rows = [row("push", rounds_to_all=x) | {"a": x, "b": -x} for x in (1, 2, 3)]
    assert headline.of(rows, swept=["a", "b"]).startswith(
        "Among the 3 variants, push (a = 1, b = -1) was the fastest"
    )


def test_a_setting_that_is_no_number_is_compared_for_each_protocol() -> None:
    times = {("push", "sync"): 5, ("push", "free"): 4, ("pull", "sync"): 2, ("pull", "free"): 3}
    said = headline.of([row(n, rounds_to_all=x) | {"timing": t} for (n, t), x in times.items()])
    assert "Push (free) reached all 8 hosts 1.2 times as fast as push (sync)" in said
    assert "Pull (sync) reached all 8 hosts 1.5 times as fast as pull (free)" in said


def test_a_fault_goes_from_the_fewest_to_the_most_dead_hosts(tmp_path) -> None:
    fault = FAULT.format("kill", "at_s = 0\nnodes = [0.5, 0.125, 0.25]")
    said = headline.of(simulated(tmp_path, SMALL.format('protocol = ["pull", "srm"]', fault)))
    assert said.startswith("From kill nodes = 0.125 to 0.5, the time to reach all live hosts ")
    assert "for pull" in said and "for srm" in said
    assert said.endswith("Of the 16 hosts, 2 to 8 were dead at the end.")


def test_fewer_hosts_for_more_deaths_are_no_chance() -> None:
    rows = [
        row("push", 3, hosts_dead=dead)
        | {"faults": f"kill {dead}"}
        | {"residue": cell_summary.describe([0, 0, dead / 12]), "dead": dead}
        for dead in (1, 6)
    ]
    said = headline.of(rows, swept=["dead"])
    assert "With dead = 6" in said and "chance" not in said


@pytest.mark.parametrize(
    ("times", "words"),
    [
        ((3, 9, 4), "peaked at 9 rounds for push with fan_out = 2 (3 and 4 at the ends)."),
        ((5, 2, 5), "dipped to 2 rounds for push with fan_out = 2 (5 and 5 at the ends)."),
        ((3, 4.1, 4), "grew 1.3-fold for push (3 to 4 rounds)."),
    ],
)
def test_a_curve_is_not_told_by_its_ends_if_the_middle_differs(times: tuple, words: str) -> None:
    rows = [row("push", 9, 0.2, rounds_to_all=x) | {"fan_out": b} for b, x in enumerate(times, 1)]
    assert headline.of(rows).endswith(words)


@pytest.mark.parametrize(
    ("half", "verb"), [(0.05, "grew like log N"), (9, "showed no clear trend")]
)
def test_a_law_is_named_only_if_the_runs_show_it(half: float, verb: str) -> None:
    rows = [row("push", 20, half, rounds_to_all=x) | {"nodes": 2**x} for x in range(3, 9)]
    assert f"the time to reach all hosts {verb} for push (3 to 8 rounds)" in headline.of(rows)


def test_a_clear_but_tiny_change_is_no_growth() -> None:
    rows = [row("push", rounds_to_all=x) | {"nodes": n} for n, x in ((4, 6), (12, 6.2))]
    assert headline.of(rows).endswith("stayed at 6 to 6.2 rounds for push.")


@pytest.mark.parametrize(
    ("half", "verb"), [(1, "grew 2-fold"), (2.2, "may have grown"), (4, "showed no clear trend")]
)
def test_a_trend_that_only_just_fails_the_test_is_not_denied(half: float, verb: str) -> None:
    rows = [row("push", 5, half, rounds_to_all=x) | {"nodes": x} for x in (3, 6)]
    assert f"{verb} for push (3 to 6 rounds)" in headline.of(rows)


def test_cells_that_a_fault_struck_unequally_say_why_they_are_not_ranked() -> None:
    rows = [row("push", rounds_to_all=4 / b) | {"fan_out": b} for b in (1, 2, 4)]
    assert "ranked" not in headline.of(rows)
    rows[2]["late_faults"] = {"after_delivery": {"slow": 5}}
    assert "struck unequally, so no cells are ranked." in headline.of(rows)


def test_fewer_but_longer_rounds_are_never_called_faster() -> None:
    rows = [
        row(name, rounds_to_all=rounds * factor)
        | {"nodes": nodes, "given_round_s": round_s, "options": {"round_s": round_s}}
        for name, factor in (("push", 1), ("topology_aware", 2))
        for nodes, round_s, rounds in ((8, 0.1, 6), (16, 2, 4))
    ]
    assert "fell 1.5-fold for push (6 to 4 rounds)" in headline.of(rows)
