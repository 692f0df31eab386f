"""Each setting that varied gets a sentence for each protocol, from its lowest to its highest."""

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
        "Push sent 17 packets a round through the core router with 16 hosts, "
        "and sent 65 with 64 hosts. "
        "topology_aware sent 4 packets a round through the core router with 16 hosts, "
        "and sent 4 with 64 hosts."
    )


def test_a_ranking_is_followed_by_the_growth_of_each_protocol() -> None:
    times = {("push", 8): 2, ("push", 64): 5, ("pull", 8): 3, ("pull", 64): 4}
    rows = [row(name, rounds_to_all=x) | {"nodes": n} for (name, n), x in times.items()]
    assert headline.of(rows) == (
        "Pull was faster than push: they reached all 64 hosts in a mean of 4 and 5 rounds. "
        "Push reached all 8 hosts in a mean of 2 rounds, and all 64 hosts in a mean of 5 rounds. "
        "Pull reached all 8 hosts in a mean of 3 rounds, and all 64 hosts in a mean of 4 rounds."
    )


def test_along_one_axis_the_others_are_held_and_named() -> None:
    rows = [
        row("push", rounds_to_all=nodes / b) | {"nodes": nodes, "fan_out": b}
        for nodes in (8, 16)
        for b in (1, 2, 4)
    ]
    assert headline.of(rows) == (
        "Push reached all 16 hosts in a mean of 16 rounds with fan_out = 1, "
        "and in a mean of 4 rounds with fan_out = 4. "
        "Push (fan_out = 2) reached all 8 hosts in a mean of "
        "4 rounds, and all 16 hosts in a mean of 8 rounds."
    )


@pytest.mark.parametrize("swept", [[], ["access"]])
def test_a_number_in_an_impairment_is_an_axis(swept: list[str]) -> None:
    links = {rate: {"access": f"delay_ms=1,rate_mbit={rate}"} for rate in (10, 2, 5)}
    rows = [row("push", rounds_to_all=20 / x) | a | {"parameters": a} for x, a in links.items()]
    assert headline.of(rows, swept=swept).endswith(
        "in a mean of 10 rounds with access rate_mbit = 2, and "
        "in a mean of 2 rounds with access rate_mbit = 10."
    )


def test_settings_that_vary_together_are_no_axes() -> None:
    rows = [row("push", rounds_to_all=x) | {"a": x, "b": -x} for x in (1, 2, 3)]
    assert headline.of(rows, swept=["a", "b"]).startswith("The 3 variants of push reached")


def test_a_setting_that_is_no_number_is_compared_for_each_protocol() -> None:
    times = {("push", "sync"): 5, ("push", "free"): 4, ("pull", "sync"): 2, ("pull", "free"): 3}
    said = headline.of([row(n, rounds_to_all=x) | {"timing": t} for (n, t), x in times.items()])
    assert "Push (free) was faster than push (sync)" in said
    assert "Pull (sync) was faster than pull (free)" in said


def test_a_fault_goes_from_the_fewest_to_the_most_dead_hosts(tmp_path) -> None:
    fault = FAULT.format("kill", "at_s = 0\nnodes = [0.5, 0.125, 0.25]")
    said = headline.of(simulated(tmp_path, SMALL.format('protocol = ["pull", "srm"]', fault)))
    assert "Pull reached 14 of 16 hosts" in said and "srm reached 14 of 16 hosts" in said
    assert said.count("with kill nodes = 0.125, and 8 of 16 hosts") == 2


def test_fewer_hosts_for_more_deaths_are_no_chance() -> None:
    rows = [
        row("push", 3, hosts_dead=dead)
        | {"faults": f"kill {dead}"}
        | {"residue": cell_summary.describe([0, 0, dead / 12]), "dead": dead}
        for dead in (1, 6)
    ]
    said = headline.of(rows, swept=["dead"])
    assert "with dead = 6" in said and "chance" not in said
