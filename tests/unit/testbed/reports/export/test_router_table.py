"""The tables of `--by router` and `--by level`."""

import csv
import io
import json
from dataclasses import replace

import pytest

import testbed
from testbed.cli import main
from testbed.errors import UsageError
from testbed.reports.export import router_table
from testbed.reports.plots import plotted_values
from tests import released

pytestmark = [pytest.mark.long, pytest.mark.filterwarnings("ignore::testbed.errors.Notice")]

LINK_LOSS = 0.2
SENT_BY_SUBNET = {
    "push": [4 * 2 * others / 31 for others in (3, 4, 8, 16)],
    "topology_aware": [6, 1, 0.5, 0.5],
}
"""The packets per round that a subnet of 4 hosts sends with fan-out 2, by the number of levels that
they climb. With topology-aware gossip, 2 packets leave each group of every level."""


def calculate_level_loads(protocol):
    """A router counts a packet that has survived all earlier links between routers."""
    loads = [0.0] * 4
    for climbed, packets in enumerate(SENT_BY_SUBNET[protocol]):
        for hop in range(2 * climbed + 1):
            level = 3 - min(hop, 2 * climbed - hop)
            loads[level] += 8 * packets * (1 - LINK_LOSS) ** hop
    return loads


def read_records(result, by, **more):
    return [*router_table.list_records(router_table.load(result.run_dir, by, **more))]


@pytest.fixture(scope="module")
def simulate(tmp_path_factory):
    def run(experiment, **settings):
        results = tmp_path_factory.mktemp("results")
        return testbed.simulate(experiment, seed=1, plots=False, results=results, **settings)

    return run


@pytest.fixture(scope="module")
def tree(simulate):
    network = {"topology": "hierarchy", "branches": "2x2x2", "link_loss_ratio": LINK_LOSS}
    return simulate("core_load", nodes=32, loss_ratio=0.1, rounds=300, repeats=12, **network)


@pytest.mark.parametrize(("by", "count"), [("router", 15), ("level", 4)])
def test_a_lossy_hierarchy_has_the_loads_that_follow_from_its_paths(tree, by, count):
    records = read_records(tree, by)
    assert len(records) == 2 * count
    for each in records:
        expected = calculate_level_loads(each["protocol"])[each["level"]]
        expected /= 2 ** each["level"] if by == "router" else 1
        width = each["packets_per_round_high"] - each["packets_per_round_low"]
        assert abs(each["packets_per_round_mean"] - expected) < width < 0.25 * expected, each


def test_the_screen_groups_the_routers_and_names_a_sum(tree, capsys):
    assert main(["show", str(tree.run_dir), "--by", "router"]) == 0
    lines = [line.split() for line in capsys.readouterr().out.splitlines() if "±" in line]
    assert lines[0][:3] == ["r0", "(core)", "0"]
    levels = [1] * 2 + [2] * 4 + [3] * 8
    assert [line[:2] for line in lines[1:]] == [[f"r{n}", str(k)] for n, k in enumerate(levels, 1)]
    tree.show(by="level")
    assert "Packets per round summed over each level's routers" in capsys.readouterr().out
    main(["show", str(tree.run_dir), "--metric", "router_packets_per_round"])
    assert "sum of all routers" in capsys.readouterr().out


def test_a_plot_names_the_levels_and_a_sum(tree):
    names = [label.get_text() for label in tree.plot(x="router").axes[0].get_yticklabels()]
    assert (names[0], names[1], names[-1]) == ("r0 (core)", "r1 (level 1)", "r14 (level 3)")
    label = tree.plot(y="router_packets_per_round").axes[0].get_xlabel()
    assert "summed over all routers" in label


@pytest.mark.parametrize(
    "suffix", [".md", ".tex", ".txt", pytest.param(".html", marks=pytest.mark.thorough)]
)
def test_each_format_has_the_table(tree, tmp_path, suffix):
    text = tree.report(tmp_path / f"table{suffix}", by="router").read_text()
    assert "Packets per round at each router" in text and "r14" in text


def test_csv_and_json_have_the_same_rows(tree, tmp_path, capsys):
    file, words = tmp_path / "levels.csv", [str(tree.run_dir), "--by", "level"]
    assert main(["show", *words, "--json"]) == 0
    loads = json.load(io.StringIO(capsys.readouterr().out))["loads"]
    assert main(["report", *words, "--output", str(file)]) == 0
    rows = [*csv.DictReader(file.read_text().splitlines())]
    assert [row["routers"] for row in rows] == ["1", "2", "4", "8"] * 2
    means = [each["packets_per_round_mean"] for each in loads]
    assert [float(row["packets_per_round_mean"]) for row in rows] == pytest.approx(means)


@pytest.mark.parametrize(
    ("experiment", "settings", "unit"),
    [
        ("latency", {"protocols": ["push"], "topology": "fat_tree"}, "packets_per_round"),
        ("latency", {"protocols": ["push"], "kind": "stream"}, "packets_per_multicast"),
        ("failure_detection", {"loss_ratio": 0.1}, "bytes_per_second"),
    ],
)
def test_level_0_is_the_core_load_of_the_main_table(simulate, experiment, settings, unit):
    result = simulate(experiment, nodes=12, repeats=2, **settings)
    core = read_records(result, "level")[0]
    for name in f"{unit}_mean", f"{unit}_high":
        assert core[name] == pytest.approx(result.cells[f"core_{name}"][0])


def test_a_core_with_hosts_has_the_same_level_load_in_tables_and_plots(simulate):
    result = simulate("latency", protocols=["push"], topology="ring", nodes=12, repeats=2)
    (record,) = read_records(result, "level")
    (drawn,) = plotted_values.read_table(result.plot(x="level"))["mean"]
    assert record["packets_per_round_mean"] == pytest.approx(drawn)
    assert drawn > result.cells["core_packets_per_round_mean"][0]


def test_a_router_without_a_counter_has_no_load_and_neither_has_its_level(simulate):
    result = simulate("latency", protocols=["push"], nodes=8, repeats=2)
    tables = replace(result.tables, routers=result.tables.routers.query("router != 'r2'"))
    for by, has_load in ("router", [True, True, False]), ("level", [True, False]):
        records = read_records(result, by, loaded=[tables])
        assert [each["packets_per_round_mean"] >= 0 for each in records] == has_load
        (table,) = router_table.load(result.run_dir, by, loaded=[tables])
        assert "were not counted" in " ".join(router_table.tabulate(table).notes)
    drawn = plotted_values.read_table(replace(result, tables=tables).plot(x="router"))
    assert [*drawn.dropna(subset="mean")["router"]] == ["r0 (core)", "r1"]


def test_the_loads_are_called_means_if_the_main_table_has_percentiles(simulate, capsys):
    stream = {"kind": "stream", "metrics": ["p50"]}
    simulate("latency", protocols=["push"], nodes=8, repeats=2, **stream).show(by="level")
    assert "Means of 2 simulated runs" in capsys.readouterr().out


def test_void_runs_do_not_count(simulate):
    result = simulate("latency", protocols=["push"], nodes=8, repeats=3)
    tables = result.tables
    void = {
        name: getattr(tables, name).assign(voided=[True, False, False])
        for name in ("runs", "batches")
    }
    record = read_records(result, "router", loaded=[replace(tables, **void)])[1]
    valid = tables.routers.query("router == 'r1' and batch > 0")
    rates = valid["packets"] / valid["rounds"]
    assert record["packets_per_round_mean"] == pytest.approx(rates.mean())
    assert (record["runs"], record["void_runs"]) == (2, 1)


@pytest.mark.thorough
def test_a_sweep_has_a_table_for_each_set_of_routers(tmp_path):
    small = {"protocols": ["push"], "topology": "hierarchy", "nodes": 8, "repeats": 2}
    sweep = testbed.sweep(
        "latency", "depth=1,2", simulate=True, plots=False, results=tmp_path, **small
    )
    assert [len(table.groups) for table in router_table.load(sweep.run_dir, "router")] == [3, 7]


def test_the_screen_shows_the_busiest_of_many_routers(simulate, capsys):
    star = {"topology": "star", "subnets": 45, "nodes": 54, "weights": "s33=10"}
    result = simulate("core_load", protocols=["push"], rounds=4, repeats=2, **star)
    result.show(by="router")
    screen = capsys.readouterr().out
    assert "\nr33 " in screen and "Showing 6 of 46 routers" in screen
    result.show(by="router", details=True)
    assert capsys.readouterr().out.count("\nr") == 1 + 46  # with the heading


def test_each_router_has_its_own_share_of_a_programs_load(tmp_path):
    released.unpack("0.7.0", tmp_path)
    (folder,) = (path for path in released.find_results(tmp_path) if "program" in path.parts[-3:])
    records = read_records(testbed.load(folder), "router")
    of_program = [each for each in records if each["protocol"] == "udp_flood"]
    assert [each["packets_per_multicast_mean"] for each in of_program] == [8, 10, 10]


def test_a_network_without_a_core_has_routers_but_no_levels(simulate, tmp_path):
    file = tmp_path / "regions.csv"
    file.write_text("rtt_ms,a10,a9\na10,1,20\na9,20,1\n")
    result = simulate("latency", protocols=["push"], topology=str(file), nodes=4, repeats=2)
    places = [(each["router"], each["level"]) for each in read_records(result, "router")]
    assert places == [("a9", None), ("a10", None)]
    with pytest.raises(UsageError, match="no core from which to count levels"):
        result.show(by="level")


def test_impossible_tables_are_rejected_with_the_reason(simulate, tree):
    model = simulate("latency", protocols=["push"], nodes=8, engine="rounds", timing="sync")
    with pytest.raises(UsageError, match="no per-router counters"):
        model.show(by="router")
    with pytest.raises(UsageError, match='choose "router" or "level"'):
        tree.show(by="subnet")
    with pytest.raises(UsageError, match="applies only to load metrics"):
        tree.report("unused.csv", by="level", metrics="traffic")


def test_a_sentence_names_no_metric_that_the_user_did_not_choose(simulate, capsys):
    metrics = ["core_packets_per_multicast", "router_packets_per_round"]
    simulate("latency", protocols=["push"], nodes=8, repeats=2, metrics=metrics).show()
    screen = " ".join(capsys.readouterr().out.split())
    assert "added_core_packets" not in screen and "The mean load was" in screen
    assert "packets per round summed over all routers" in screen


@pytest.mark.parametrize("by", [[], ["--by", "level"]])
def test_a_terminal_without_utf_8_gets_substitutes(tmp_path, monkeypatch, by):
    folder = tmp_path / "größe"
    result = testbed.simulate("core_load", nodes=8, seed=1, plots=False, results=folder)
    with open(tmp_path / "screen", "w", encoding="ascii") as screen:
        monkeypatch.setattr("sys.stdout", screen)
        assert main(["show", str(result.run_dir), *by]) == 0
    text = (tmp_path / "screen").read_text()
    assert "+-" in text and (by or "gr??e" in text)
