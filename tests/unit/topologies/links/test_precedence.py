"""Two places impair the same link: both act, or a line says which one won."""

import warnings
from itertools import combinations

import pytest

from testbed import experiment
from testbed.experiment.faults.weather import Weather, map_port_impairments
from topologies import catalog
from topologies.graph import PERFECT, Edge, Impairment, Mesh, Router, Site, topology

# The places of the manual's table, in its order, for three ports.
OF_HOSTS = ["the topology", "host_classes", "links", "weather"]
PLACES = {
    "h1": ["access_delay_ms", "access", *OF_HOSTS],
    "h1>": ["access_delay_ms", "access", "access_up", *OF_HOSTS],
    "b>a": ["core_delay_ms", "link_loss_ratio", "core", "core_up", *OF_HOSTS[::2], "weather"],
}


def places_of(field):
    for port, places in PLACES.items():
        yield port, [p for p in places if p.endswith(field) or not p.endswith(("_ms", "_ratio"))]


@pytest.fixture
def load(tmp_path, monkeypatch):
    def ports_and_notices(port, field, values, *settings):
        own, fault, settings = None, "", [*settings, "nodes=2", "fan_out=1"]
        for place, value in values.items():
            if place == "the topology":
                own = value if value is PERFECT else Impairment(**{field: value})
            elif place == "weather":
                (tmp_path / "w.csv").write_text(f"time_s,link,{field}\n0,{port},{value}\n")
                fault = '[[faults]]\nkind = "weather"\nat_s = 0\nprofile = "w.csv"'
            else:
                head = {"host_classes": "100% ", "links": "a-b " if port == "b>a" else "h1 "}
                text = value if place.endswith(field) else f"{head.get(place, '')}{field}={value}"
                settings.append(f"{place}={text}")

        @topology
        def build():
            sites = [Site(name, receive=own, send=own) for name in "ab"]
            return Mesh([*map(Router, "ab")], [Edge("a", "b", own)], sites, root="a")

        monkeypatch.setattr(catalog, "find_builder", lambda _: build)
        (tmp_path / "x.toml").write_text(f"[run]\nround_s = 1.0\n{fault}")
        with warnings.catch_warnings(record=True, action="always") as notices:
            settings.insert(0, "topology=./mine.py")
            (cell,) = experiment.load(str(tmp_path / "x.toml"), settings=settings).cells
        now = map_port_impairments(cell.graph())
        for each in cell.faults:
            now |= Weather(cell.graph(), each.profile).take(0)
        return now, "\n".join(str(each.message).replace("`", "") for each in notices)

    return ports_and_notices


@pytest.mark.ci_cases(1)
@pytest.mark.long
@pytest.mark.parametrize("field", ["loss_ratio", "delay_ms", "rate_mbit"])
def test_of_two_places_the_later_one_wins_and_a_line_says_so(load, field):
    for port, places in places_of(field):
        for first, second in combinations(places, 2):
            now, notices = load(port, field, {first: 0.1, second: 0.2})
            assert getattr(now[port], field) == 0.2, (first, second)
            if second == f"{first}_up":
                assert getattr(now[{"h1>": "h1", "b>a": "a>b"}[port]], field) == 0.1
            else:
                loser = "the link's own value" if second == "weather" else first
                winner = "the weather fault" if second == "weather" else second
                assert f"{winner} overrides {loser}" in notices


def test_the_loss_of_the_experiment_acts_in_addition_to_every_other(load):
    for port, places in places_of("loss_ratio"):
        settings = "loss_ratio=0.5", f"loss={'end_to_end' if port == 'h1' else 'per_link'}"
        for place in places:
            now, notices = load(port, "loss_ratio", {place: 0.02}, *settings)
            assert (now[port].loss_ratio, notices) == (pytest.approx(0.51), ""), place


@pytest.mark.parametrize(
    ("values", "loss", "notice"),
    [
        ({"access": "0.1,loss_ratio=0.5"}, 0.75, "only loss_ratio=0.5 is used"),
        ({"links": 0}, 0, "links overrides the experiment"),
        ({"host_classes": 0}, 0.5, "also applies where host_classes sets 0"),
        ({"access": "0,burst_packets=4", "links": 0.5}, 0.75, "loss has no bursts"),
        ({"the topology": PERFECT}, 0, "the topology overrides the experiment"),
        ({"access": "0.2,burst_packets=4", "weather": 0}, 0.5, "weather fault overrides"),
        ({"access": "0.2,burst_packets=4", "links": 1}, 1, "links overrides access"),
    ],
)
def test_a_loss_that_does_not_act_is_named(load, values, loss, notice):
    now, notices = load("h1", "loss_ratio", values, "loss_ratio=0.5")
    assert now["h1"].loss_ratio == loss
    assert notice in notices
