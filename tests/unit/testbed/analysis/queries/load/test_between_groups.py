"""The load of a network without a core equals what the hosts sent to other sites."""

from dataclasses import replace

import networkx as nx
import pytest

import testbed
from testbed.analysis import metrics
from testbed.reports.plots.standard import choice

pytestmark = pytest.mark.long

SITES = "rtt_ms,eu,us,ap\neu,1,20,180\nus,20,1,40\nap,180,40,1\n"
GRID = {"topology": "./grid.csv", "nodes": 32}
"""It has no core, and most routes lead through other sites."""
FILE = '[grid]\nprotocol = "push"\ntopology = "./sites.csv"\nnodes = 12\n[run]\nround_s = 0.2\n'
DOWN = '[[faults]]\nkind = "link_down"\nat_s = 0\nlink = "eu-ap"\nreroute_s = 0\n'
TOTAL = "between_groups_packets_per_multicast"


@pytest.fixture
def simulate(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "sites.csv").write_text(SITES)
    links = (f"r{a}{b},r{c}{d},1\n" for (a, b), (c, d) in nx.grid_2d_graph(4, 4).edges)
    (tmp_path / "grid.csv").write_text("source,target,delay_ms\n" + "".join(links))

    def run(more="", **given):
        (tmp_path / "mine.toml").write_text(FILE + more)
        return testbed.simulate("./mine.toml", seed=1, plots=False, progress=False, **given)

    return run


def sent_to_other_sites(result):
    sends = result.events[result.events["event"] == "send"]
    site = result.tables.hosts.set_index("node")["subnet"]
    return [*(sends["host"].map(site) != sends["peer"].map(site)).groupby(sends["run"]).sum()]


def as_stored_earlier(tables):
    return replace(tables, links=tables.links.drop(columns=["own_packets", "own_bytes"]))


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize(
    ("more", "given", "has_transit"),
    [
        ("", {"link_loss_ratio": 0.2}, False),
        ('kind = "stream"\nmessages = 1\n', {}, False),
        ("", GRID | {"link_loss_ratio": 0.2}, True),
        (DOWN, {}, True),
    ],
)
def test_each_packet_counts_once(simulate, more, given, has_transit):
    result = simulate(more, repeats=3, **given)
    sent = sent_to_other_sites(result)
    assert [*result.runs[TOTAL]] == sent
    assert (result.links["packets"].sum() > sum(sent)) == has_transit
    earlier = metrics.per_batch(as_stored_earlier(result.tables))[TOTAL]
    assert [*earlier.dropna()] == ([] if has_transit else sent)


def test_a_saturated_load_has_the_value_by_hand_and_can_break_a_bound(simulate):
    more = 'kind = "saturated"\nsources = "all"\nrounds = 50\n'
    more += "[expect]\nbetween_groups_packets_per_round.most = 50\n"
    result = simulate(more, retention="forever", fan_out=2, **GRID)
    (row,) = result.summary
    assert row["between_groups_packets_per_round"]["mean"] == pytest.approx(64 * 30 / 31, rel=0.05)
    assert [bound["verdict"] for bound in row["bounds"]] == ["refuted"]
    assert "packets per round between groups" in result.headline


def test_an_ip_multicast_counts_for_each_site_that_it_enters(simulate):
    result = simulate(protocols="pbcast", repeats=6)
    assert result.runs[TOTAL].sum() == result.links["packets"].sum()


@pytest.mark.parametrize("given", [{"core": "us"}, {"weights": "*=0,eu=1"}])
def test_load_between_groups_is_omitted_with_a_core_or_a_single_group(simulate, given):
    assert TOTAL not in simulate(repeats=2, **given).summary[0]


@pytest.mark.thorough
@pytest.mark.parametrize("given", [{}, {"retention": "forever"}, {"topology": "two_subnets"}])
def test_the_load_decides_between_equal_costs(simulate, given):
    bound = "[expect]\nresidue = { most = 0.5, share = 0.5 }\n"
    result = simulate(bound, protocols=["push", "topology_aware"], repeats=8, nodes=24, **given)
    assert "at most 0.5 is topology_aware, with" in result.headline
    assert "may be as cheap" not in result.headline


def test_load_between_groups_is_the_first_panel_of_the_choice_plot(simulate):
    figure = choice.draw([simulate(fan_out=[2, 3, 4], repeats=3).tables])
    assert "load between groups" in figure.axes[0].get_xlabel().replace("\n", " ")


def test_the_rate_in_mbit_is_that_of_the_counted_packets(simulate):
    more = 'kind = "saturated"\nsources = "all"\nrounds = 4\n'
    result = simulate(more, retention="forever", repeats=2)
    packet_bytes = result.links["bytes"].sum() / result.links["packets"].sum()
    (row,) = result.summary
    bits_per_s = 8 * packet_bytes * row["between_groups_packets_per_round"]["mean"] / 0.2
    assert row["between_groups_mbit_per_second"]["mean"] == pytest.approx(bits_per_s / 1e6)
