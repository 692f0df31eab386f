"""The load of every router and link, from simulated runs to metrics, bounds and the claim."""

from dataclasses import replace

import pytest

import testbed
from testbed import claims, experiment
from testbed.errors import Notice, UsageError
from testbed.reports.terminal import text_tables
from testbed.verdicts.verdict import VERIFIED
from tests import meshes
from topologies import catalog

pytestmark = pytest.mark.long

RING = """
from topologies.graph import Edge, Impairment, Mesh, Router, topology

@topology
def build():
    delays = {"AB": 2, "BC": 3, "CD": 4, "DA": 6, "CE": 1}
    edges = [Edge(*ends, Impairment(delay_ms=ms)) for ends, ms in delays.items()]
    return Mesh([Router(name, label=name + "town") for name in "ABCDE"], edges)
"""
FILE = """
[grid]
protocol = "push"
topology = "./towns.py"
nodes = 20
[protocol.push]
fan_out = 2
retention = "forever"
[run]
round_s = 0.2
"""
SATURATED = 'kind = "saturated"\nsources = "all"\nconcurrent = 5\nrounds = 300\n'
DOWN = '[[faults]]\nkind = "link_down"\nat_s = 0\n'


@pytest.fixture
def written(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "towns.py").write_text(RING)

    def write(more):
        (tmp_path / "mine.toml").write_text(FILE + more)
        return "./mine.toml"

    return write


@pytest.fixture
def simulate(written):
    quiet = {"seed": 1, "plots": False, "progress": False}
    return lambda more="", **given: testbed.simulate(written(more), **quiet, **given)


def per_link(result):
    return result.links.groupby("link")["packets_per_round"].sum().to_dict()


def sends(result):
    return result.events[result.events["event"] == "send"]


@pytest.mark.thorough
@pytest.mark.parametrize("kind", ["", 'kind = "stream"\nmessages = 2\n'])
def test_every_count_of_a_fat_tree_equals_the_prediction_from_the_traces(simulate, kind):
    result = simulate(kind, protocols="push_pull", topology="fat_tree", nodes=16, repeats=21)
    graph, sent = catalog.build("fat_tree", hosts=16), sends(result)
    data = sent["type"].isin(result.tables.manifest["data_types"])
    assert 0 < data.mean() < 1
    assert meshes.counted(result.tables, "data_packets") == meshes.loads(graph, sent[data])
    assert meshes.counted(result.tables, "control_packets") == meshes.loads(graph, sent[~data])
    up = result.access_links.iloc[::2]
    assert [*up["packets"]] == [*sent.groupby("host").size()]
    assert up["bytes"].sum() == result.routers["bytes"].sum() - result.links["bytes"].sum()


@pytest.mark.thorough
def test_the_busiest_router_and_link_are_named_and_bounded(simulate):
    bounds = "busiest_link_packets_per_round.most = 15\nbusiest_router_packets_per_round.most = 30"
    result = simulate(f"{SATURATED}[expect]\n{bounds}")
    right = {"A-B": 10.11, "A-D": 3.37, "B-C": 16.84, "C-D": 10.11, "C-E": 13.47}
    assert per_link(result) == pytest.approx(right, abs=0.6)
    assert result.remarks[-1].endswith("router was Ctown, and the busiest link was Btown-Ctown.")
    (row,) = result.summary
    assert row["busiest_link_packets_per_round"]["mean"] == pytest.approx(per_link(result)["B-C"])
    assert [row.verdict for row in result.verdicts] == ["refuted", VERIFIED]


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize("kind", ["", SATURATED, 'kind = "stream"\nmessages = 2\n'])
def test_a_network_without_a_core_has_no_figure_of_the_core(simulate, kind, tmp_path):
    (tmp_path / "regions.csv").write_text("rtt_ms,a,b,c\na,2,8,6\nb,8,2,4\nc,6,4,2\n")
    repeats = None if kind == SATURATED else 2
    (row,) = simulate(kind, repeats=repeats, topology="./regions.csv").summary
    assert [name for name in row if "core" in name] == []


def test_a_core_of_several_routers_is_called_so(simulate):
    result = simulate(SATURATED.replace("300", "5"), topology="fat_tree")
    assert result.headline.endswith("through the core routers together (95% CI 28 to 34).")
    assert result.remarks[-1].startswith("The busiest router")
    assert "traffic" not in [
        column.head for column in text_tables.make_result_columns(result.summary)
    ]


def test_a_switch_is_not_called_a_router(simulate, tmp_path):
    (tmp_path / "towns.py").write_text(RING.replace("label=", "switch=True, label="))
    assert "The busiest switch was" in simulate(repeats=2).remarks[-1]


def test_hyphenated_labels_stay_apart_and_no_idle_link_is_the_busiest(simulate, tmp_path):
    (tmp_path / "two.csv").write_text("rtt_ms,eu-1,us-1\neu-1,2,80\nus-1,80,2\n")
    label = "eu-1 \N{EN DASH} us-1"
    assert f"busiest link was {label}." in simulate(topology="./two.csv", repeats=2).remarks[-1]
    graph = catalog.build("./two.csv")
    assert graph.link_named(label) == graph.link_named("eu-1-us-1")
    idle = simulate(topology="./two.csv", repeats=2, weights="us*=0")
    assert idle.remarks[-1].endswith("; no packet crossed a link between routers.")


@pytest.mark.parametrize(
    ("name", "given", "said"),
    [
        ("core_load", {"repeats": 5, "settings": ["rounds=3"]}, "rounds is raised from 3 to 5"),
        ("latency", {"settings": ["nodes=8", "run.rounds=3"]}, "rounds = 3 is ignored.*--repeats"),
    ],
)
def test_a_length_that_does_not_apply_is_named(name, given, said, recwarn):
    experiment.load(name, network=False)
    assert not recwarn
    with pytest.warns(Notice, match=said):
        experiment.load(name, network=False, **given)


def test_a_detour_moves_the_load(simulate):
    result = simulate(f'{SATURATED}{DOWN}link = "Ctown-Btown"\nreroute_s = 0')
    right = {"A-B": 13.47, "A-D": 20.21, "B-C": 0, "C-D": 20.21, "C-E": 13.47}
    assert per_link(result) == pytest.approx(right, abs=0.6)


@pytest.mark.thorough
@pytest.mark.parametrize(("reroute", "first_s"), [("reroute_s = 1", 1), ("", 2)])
def test_a_route_is_broken_until_the_detour_or_the_repair(simulate, reroute, first_s):
    text = f'sources = "all"\nlinger_rounds = 5\n{DOWN}link = "B-C"\nfor_s = 2\n{reroute}'
    result, graph = simulate(text, repeats=5), meshes.ring()
    b, c = (graph.span(graph.subnets_of(name)[0].name) for name in "BC")
    heard = result.events[result.events["event"] == "duplicate"]
    times_ns = heard.loc[heard["peer"].isin(b) & heard["host"].isin(c), "time_ns"]
    assert first_s < times_ns.min() / 1e9 < first_s + 0.2


@pytest.mark.thorough
@pytest.mark.parametrize(("links", "survivors"), [(["B-C"], {20}), (["B-C", "A-D"], {8, 12})])
def test_only_nodes_without_any_path_are_cut_off(simulate, links, survivors):
    runs = simulate("".join(f'{DOWN}link = "{link}"\n' for link in links), repeats=10).runs
    assert set(runs["survivors"]) == survivors and not runs["residue"].any()


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize(
    ("fault", "counted"),
    [
        ('kind = "partition"\nsets = ["s1"]', "r0 r2"),
        ('kind = "loss"\nrouter = "r0"\nloss_ratio = 1', "r0 r2"),
        ('kind = "loss"\nrouter = "r1"\nloss_ratio = 1', "r0"),
        ('kind = "link_down"\nlink = "r0-r2"', "r0"),
        ('kind = "link_down"\nnodes = "s1"\nsource = "any"', ""),
    ],
)
def test_a_packet_loads_the_links_before_the_fault_that_drops_it(simulate, fault, counted):
    text = f'sources = "all"\nlinger_rounds = 3\n[[faults]]\nat_s = 0\n{fault}'
    result = simulate(text, topology="two_subnets", repeats=1)
    across = len(sends(result).query("host < 10 <= peer"))
    found = meshes.counted(result.tables, "packets")
    assert across
    for ends in ("r1", "r0"), ("r0", "r2"):
        assert found[ends] == across * (ends[1] in counted)


@pytest.mark.ci_cases(6)
@pytest.mark.filterwarnings("error::testbed.errors.Notice")
@pytest.mark.parametrize(
    ("text", "words"),
    [
        (f'{DOWN}link = "A-C"', "no link 'A-C'"),
        (f'{DOWN}router = "E"', 'as in link = "C-E"'),
        (f'{DOWN}link = "A-B"\nnodes = 2', "has both link and nodes"),
        (f"{DOWN}nodes = 2\nreroute_s = 1", "needs a link between routers"),
        (f'{DOWN}link = "C-E"\nreroute_s = 1', "no alternative path around"),
        (f'{DOWN}link = "A-B"\nreroute_s = 2\nfor_s = 1', "up again"),
        (f'{SATURATED}{DOWN}link = "A-B"\nreroute_s = 1', "reroute_s = 0 or unset"),
        (
            "[expect]\nbusiest_link_packets_per_round = {most = 1, share = 0.5}",
            "remove the key share",
        ),
    ],
)
def test_a_setting_without_effect_is_refused_or_named(written, text, words):
    with pytest.raises((UsageError, Notice), match=words):
        experiment.load(written(text))


def test_a_run_without_the_tables_opens_and_one_with_torn_tables_is_refused(simulate):
    result = simulate(repeats=2)
    result.tables.links.iloc[1:].to_parquet(result.run_dir / "links.parquet")
    with pytest.raises(UsageError, match="do not match"):
        testbed.load(result.run_dir)
    for name in "links", "routers":
        (result.run_dir / f"{name}.parquet").unlink()
    old = testbed.load(result.run_dir)
    assert old.links.empty and old.routers.empty and "busiest" not in f"{old} {old.summary}"


@pytest.mark.thorough
def test_the_claim_holds_and_notices_a_wrong_link_and_a_wrong_protocol(tmp_path):
    rounds = {"push": [300, 50, 20, 40, 50], "default": [1000, 200, 50, 150, 250]}
    sizes = {"nodes": [12, 24, 36, 48, 72], "rounds": rounds}
    tables = testbed.simulate("backbone", seed=1, results=tmp_path, plots=False, **sizes).tables

    def verdicts(tables, **replacements):
        found = claims.load("backbone").judge([tables], replacements)
        return [row.verdict for row in claims.decide_claims(found)]

    assert verdicts(tables) == [VERIFIED] * 4
    assert verdicts(tables, push="topology_aware", topology_aware="push") == ["refuted"] * 4
    links = tables.links
    more = links["packets"] * (1 + 0.3 * ((links["source"] == "r3") & (links["target"] == "r4")))
    assert verdicts(replace(tables, links=links.assign(packets=more))).count("refuted") == 2


@pytest.mark.thorough
def test_hosts_too_few_to_share_equal_paths_give_no_verdict_on_growth(simulate):
    tables = simulate(SATURATED, topology="ring", nodes=[6, 12, 18, 24, 48], rounds=10).tables
    _, growth, *_ = claims.load("backbone").judge([tables], {})
    assert "spread unevenly" in growth.no_verdict_reasons[0]
