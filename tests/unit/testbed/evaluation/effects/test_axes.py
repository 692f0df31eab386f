"""Each setting that varied has a line of effects for each protocol, and so has each rival."""

from __future__ import annotations

import pytest

from testbed.evaluation.effects.comparison_table import make_comparison_table
from testbed.evaluation.rows import cell_summary, figures
from testbed.summary.answer import assembly, headline
from testbed.summary.answer.effect_words import format_factor
from tests.unit.testbed.summary.answer.test_headline import (
    FAULT,
    SMALL,
    entries,
    row,
    simulated,
)


def test_the_load_of_one_protocol_grows_and_that_of_the_other_stays() -> None:
    rows = [
        row(name, core_packets_per_round=load) | {"nodes": nodes, "sources": "all"}
        for nodes in (64, 16, 32)
        for name, load in (("push", nodes + 1), ("topology_aware", 4))
    ]
    assert entries(rows)["push from 16 to 64 hosts"] == ["17 to 65, like N"]
    assert entries(rows)["topology_aware from 16 to 64 hosts"] == ["4, flat"]
    assert entries(rows)["topology_aware against push, with 64 hosts"] == ["4 vs 65, 0.062 times"]


def test_the_growth_of_each_protocol_is_followed_by_the_rivals_at_each_size() -> None:
    times = {("push", 64): 5, ("push", 8): 2, ("pull", 64): 4, ("pull", 8): 3}
    rows = [row(name, rounds_to_all=x) | {"nodes": n} for (name, n), x in times.items()]
    assert [*entries(rows).items()] == [
        ("push from 8 to 64 hosts", ["2 to 5, 2.5 times"]),
        ("pull from 8 to 64 hosts", ["3 to 4, 1.3 times"]),
        ("pull against push, with 8 hosts", ["3 vs 2, 1.5 times"]),
        ("pull against push, with 64 hosts", ["4 vs 5, 0.8 times"]),
    ]


def test_a_large_grid_holds_the_other_settings_and_counts_the_further_lines() -> None:
    rows = [
        row("push", rounds_to_all=nodes / b) | {"nodes": nodes, "fan_out": b}
        for nodes in (4, 8, 16)
        for b in (1, 2, 4)
    ]
    assert headline.make_headline(rows) == (
        "Push from fan_out = 1 to 4, with 16 hosts: the time to reach all hosts fell from 16 to 4 "
        "rounds (0.25 times). Push from 4 to 16 hosts, with fan_out = 2: the time to reach all "
        "hosts rose from 2 to 8 rounds (like N). The HTML report lists 4 more comparisons."
    )
    assert len(entries(rows)) == 6


def test_a_large_grid_hides_no_effect_in_the_other_direction() -> None:
    rows = [
        row("push", rounds_to_all=b if nodes == 4 else nodes / b) | {"nodes": nodes, "fan_out": b}
        for nodes in (4, 8, 16)
        for b in (1, 2, 4)
    ]
    assert (
        "from fan_out = 1 to 4, with 4 hosts: the time to reach all hosts rose"
        in headline.make_headline(rows)
    )


def test_a_random_search_shows_its_extremes() -> None:
    times = [5, 6, 4, 7, 1, 3, 9, 8, 2]
    rows = [row("push", rounds_to_all=x) | {"a": a, "b": -a} for a, x in enumerate(times)]
    (table,) = assembly.make_answer(rows, swept=["a", "b"]).tables
    assert [line.effects[0].values for line in table.main_lines] == [[5, 1], [5, 9]]


def test_each_measure_is_in_the_answer() -> None:
    """More gossip between subnets saves time and messages, and loads the core."""
    rows = [
        row("biased", rounds_to_all=time, traffic=time, core_packets_per_round=load) | {"p": p}
        for p, time, load in ((0.01, 7, 0.4), (0.3, 4, 10))
    ]
    assert headline.make_headline(rows, swept=["p"]) == (
        "Biased from p = 0.01 to 0.3: the time to reach all hosts fell from 7 to 4 rounds (0.57 "
        "times), the core load rose from 0.4 to 10 packets per round (25 times), and the cost "
        "fell from 7 to 4 messages per host (0.57 times)."
    )


def test_a_network_is_a_condition_and_no_rival() -> None:
    loads = {"push": (17, 3.8), "aware": (2, 2)}
    rows = [
        row(name, core_packets_per_round=load) | {"sources": "all", "settings": {"sizes": sizes}}
        for name in loads
        for load, sizes in zip(loads[name], ("even", "uneven"), strict=True)
    ]
    assert entries(rows) == {
        "push from sizes = even to uneven, with 8 hosts": ["17 to 3.8, 0.22 times"],
        "aware from sizes = even to uneven, with 8 hosts": ["2, flat"],
        "aware against push, with 8 hosts and sizes = even": ["2 vs 17, 0.12 times"],
        "aware against push, with 8 hosts and sizes = uneven": ["2 vs 3.8, 0.53 times"],
    }


def test_times_are_compared_only_where_all_hosts_were_reached() -> None:
    rows = [
        row("push", rounds_to_all=time, residue=0 if time else 0.5) | {"loss_ratio": loss}
        for loss, time in ((0, 3), (0.3, 6), (0.9, None))
    ]
    time = "3 to 6 to n/a, 2 times from 0% to 30%"
    assert entries(rows) == {"push from 0% to 90% loss": [time, "100% to 50%, lower"]}


@pytest.mark.parametrize("of_ends", [0.01, 9])
def test_equal_ends_do_not_hide_a_middle_that_may_differ(of_ends: float) -> None:
    rows = [
        row("push", 9, half, rounds_to_all=x) | {"fan_out": b}
        for b, x, half in ((1, 3, of_ends), (2, 6, 9), (3, 3, of_ends))
    ]
    assert entries(rows) == {"push from fan_out = 1 to 3": ["3 to 6 to 3, unclear"]}


@pytest.mark.parametrize(("of_first", "lines"), [(9, 3), (0.1, 2)])
def test_two_values_are_compared_if_the_first_hides_their_difference(of_first, lines) -> None:
    timings = (("poisson", 3, of_first), ("free", 2, 0.1), ("sync", 4, 0.1))
    found = entries(
        [row("push", 9, half, rounds_to_all=x) | {"timing": t} for t, x, half in timings]
    )
    assert len(found) == lines
    assert lines == 2 or found["push from timing = free to sync"] == ["2 to 4, 2 times"]


def test_a_parameter_of_only_the_first_network_is_in_the_heading() -> None:
    networks = (("star", {"subnets": 4}, 8), ("star", {"subnets": 8}, 16), ("hierarchy", {}, 4))
    rows = [
        row("push", rounds_to_all=x)
        | {"topology": name, "parameters": own, "settings": {"topology": name, **own}}
        for name, own, x in networks
    ]
    found = entries(rows)
    assert found["push from topology = star (subnets = 4) to hierarchy"] == ["8 to 4, 0.5 times"]
    assert found["push from topology = star (subnets = 8) to hierarchy"] == ["16 to 4, 0.25 times"]


def test_a_cost_that_was_cut_short_takes_no_other_comparison_away() -> None:
    rows = [row(name, rounds_to_all=3, traffic=x) for name, x in (("a", 9), ("b", 4), ("c", 8))]
    rows = [each | {"cost_until": "until the runs ended"} for each in rows]
    rows[0]["runs_cut_short"] = 5
    assert entries(rows) == {
        "a against b": ["3 vs 3, alike", ">9 vs 4, no test"],
        "c against b": ["3 vs 3, alike", "8 vs 4, 2 times"],
    }
    said = assembly.make_pair_answer(make_comparison_table(rows[:2], is_paired=True)).effects
    assert said[-1]["text"] == "4 vs >9, no test"


def test_an_end_that_scatters_does_not_hide_a_clear_change_before_it() -> None:
    rows = [
        row("push", 9, half, rounds_to_all=x) | {"fan_out": b}
        for b, x, half in ((1, 3, 0.1), (2, 6, 0.1), (3, 7, 9))
    ]
    assert entries(rows) == {"push from fan_out = 1 to 3": ["3 to 6 to 7, 2 times from 1 to 2"]}


@pytest.mark.parametrize("swept", [[], ["access"]])
def test_a_number_in_an_impairment_is_an_axis(swept: list[str]) -> None:
    links = {rate: {"access": f"delay_ms=1,rate_mbit={rate}"} for rate in (10, 2, 5)}
    rows = [row("push", rounds_to_all=20 / x) | a | {"parameters": a} for x, a in links.items()]
    assert entries(rows, swept) == {"push from access rate_mbit = 2 to 10": ["10 to 2, 0.2 times"]}


def test_settings_that_vary_together_are_named_together() -> None:
    rows = [row("push", rounds_to_all=x) | {"a": x, "b": -x} for x in (1, 2, 3)]
    assert entries(rows, ["a", "b"]) == {
        f"push from a = 1 to {x} and from b = -1 to -{x}": [f"1 to {x}, {x} times"] for x in (2, 3)
    }


def test_a_setting_that_is_no_number_is_compared_for_each_protocol() -> None:
    times = {("push", "sync"): 5, ("push", "free"): 4, ("pull", "sync"): 2, ("pull", "free"): 3}
    said = entries([row(n, rounds_to_all=x) | {"timing": t} for (n, t), x in times.items()])
    assert said["push from timing = sync to free"] == ["5 to 4, 0.8 times"]
    assert said["pull from timing = sync to free"] == ["2 to 3, 1.5 times"]


@pytest.mark.long
def test_a_fault_goes_from_the_fewest_to_the_most_dead_hosts(tmp_path) -> None:
    fault = FAULT.format("kill", "at_s = 0\nnodes = [0.5, 0.125, 0.25]")
    said = headline.make_headline(
        simulated(tmp_path, SMALL.format('protocol = ["pull", "srm"]', fault))
    )
    assert said.startswith("Pull from kill nodes = 0.125 to 0.5: the time to reach all live hosts ")
    assert "srm from kill nodes = 0.125 to 0.5: " in said
    assert "Of the 16 hosts, 2 to 8 were dead at the end." in said


def test_the_cell_with_the_most_deaths_is_named() -> None:
    rows = [
        row("push", 3, hosts_dead=dead)
        | {"faults": f"kill {dead}"}
        | {"residue": cell_summary.summarize_values([0, 0, dead / 12]), "dead": dead}
        for dead in (1, 6)
    ]
    said = headline.make_headline(rows, swept=["dead"])
    assert "With dead = 6" in said


@pytest.mark.parametrize(
    ("times", "words"),
    [
        ((3, 9, 4), "went from 3 to 9 to 4 rounds (peak at 2)."),
        ((5, 2, 5), "went from 5 to 2 to 5 rounds (dip at 2)."),
        ((3, 1, 6, 3), "went from 3 to 1 to 6 to 3 rounds (dip at 2 and peak at 3)."),
        ((3, 4.1, 4), "rose from 3 to 4 rounds (1.3 times)."),
    ],
)
def test_the_headline_describes_a_middle_that_differs_from_the_ends(
    times: tuple, words: str
) -> None:
    rows = [row("push", 9, 0.2, rounds_to_all=x) | {"fan_out": b} for b, x in enumerate(times, 1)]
    assert headline.make_headline(rows).endswith(words)


@pytest.mark.parametrize(("half", "verb"), [(0.05, "like log N"), (9, "unclear")])
def test_a_law_is_named_only_if_the_runs_show_it(half: float, verb: str) -> None:
    rows = [row("push", 20, half, rounds_to_all=x) | {"nodes": 2**x} for x in range(3, 9)]
    assert entries(rows) == {"push from 8 to 256 hosts": [f"3 to 8, {verb}"]}


@pytest.mark.parametrize(
    ("times", "half", "change"),
    [
        ((4, 4, 4, 4, 4.2), 0.25, "flat"),
        ((4, 4, 4, 4, 4.2), 2, "(×1.1)"),
        ((4, 4, 4.45, 4, 4), 0.45, "(×1.0)"),
        ((4, 4.1, 4.2, 4.3, 4.5), 0.45, "(×1.1)"),
        ((1.5, 1.75, 1.875, 1.9375), 0, "at most log N"),
    ],
)
def test_all_sizes_together_decide_on_the_change(times: tuple, half: float, change: str) -> None:
    rows = [
        row("push", 10, half, rounds_to_all=x) | {"nodes": 4 * 2**at} for at, x in enumerate(times)
    ]
    (line,) = assembly.make_answer(rows).tables[0].lines
    assert format_factor(line.between_ends, 0) == change
    assert change != "flat" or headline.make_headline(rows).endswith("from 4 to 4.2 rounds (flat).")


def test_a_clear_but_tiny_change_has_its_ratio() -> None:
    rows = [row("push", rounds_to_all=x) | {"nodes": n} for n, x in ((4, 6), (12, 6.2))]
    assert headline.make_headline(rows).endswith("from 6 to 6.2 rounds (1.03 times).")


@pytest.mark.parametrize(
    ("half", "verb"),
    [(1, "(2 times)."), (2.2, "(unclear)."), (4, "(unclear).")],
)
def test_a_trend_that_only_just_fails_the_test_is_not_denied(half: float, verb: str) -> None:
    rows = [row("push", 5, half, rounds_to_all=x) | {"nodes": x} for x in (3, 6)]
    assert f"from 3 to 6 rounds {verb}" in headline.make_headline(rows)


def test_cells_that_a_fault_struck_unequally_say_why_they_are_not_compared() -> None:
    rows = [row("push", rounds_to_all=4 / b) | {"fan_out": b} for b in (1, 2, 4)]
    assert "comparable" not in headline.make_headline(rows)
    rows[2]["late_faults"] = {"after_delivery": {"slow": 5}}
    assert "had unequal effects, so the cells are not comparable." in headline.make_headline(rows)


def test_fewer_but_longer_rounds_are_never_called_faster() -> None:
    rows = [
        row(name, rounds_to_all=rounds * factor)
        | {"nodes": nodes, "given_round_s": round_s, "options": {"round_s": round_s}}
        for name, factor in (("push", 1), ("topology_aware", 2))
        for nodes, round_s, rounds in ((8, 0.1, 6), (16, 2, 4))
    ]
    assert (
        "from round_s = 0.1 to 2: the time to reach all hosts fell from 6 to 4 rounds"
        in headline.make_headline(rows)
    )


def test_a_cost_that_was_cut_short_is_not_the_cheapest() -> None:
    kept = [{"bound": "residue at most 0", "metric": "residue", "hosts": 0, "verdict": "supported"}]
    rows = [
        row(name, rounds_to_all=3, traffic=x)
        | {"cost_until": "until the runs ended", "bounds": kept}
        for name, x in (("a", 4), ("b", 9))
    ]
    assert "cheapest that meets residue at most 0 is a" in headline.make_headline(rows)
    rows[0]["runs_cut_short"] = 5
    assert "cheapest" not in headline.make_headline(rows)


def test_a_stream_without_a_living_host_is_no_saturated_run() -> None:
    stream = row("push", hosts_dead=8) | {"sources": "all", "settings": {"kind": "stream"}}
    assert not figures.is_saturated([stream])
    assert figures.is_saturated([stream | {"settings": {"kind": "saturated"}}])
