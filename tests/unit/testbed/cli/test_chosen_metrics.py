"""`--metric` chooses the columns of the table, the overview and the CSV file, and nothing else."""

from __future__ import annotations

import csv
import json
import shutil
from pathlib import Path

import pandas as pd
import pytest

import testbed
from testbed import experiment
from testbed.analysis import metrics
from testbed.cli import main
from testbed.errors import Notice, UsageError
from testbed.experiment import file_reader
from testbed.runner import saving

pytestmark = pytest.mark.long

RIVALS = "latency --protocol centralized --protocol push --set nodes=16,64 --repeats 4 --seed 1"
SMALL = {"protocols": "push", "nodes": [4, 8], "repeats": 3, "plots": False, "progress": False}


@pytest.fixture(autouse=True)
def in_empty_folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)


@pytest.fixture
def command(capfd: pytest.CaptureFixture[str]):
    def run(line: str, status: int = 0) -> str:
        assert main(line.split()) == status
        printed = capfd.readouterr()
        return " ".join((printed.out + printed.err).split())

    return run


def rows(file: str | Path) -> list[dict[str, str]]:
    return [*csv.DictReader(Path(file).read_text().splitlines())]


def columns(file: str | Path) -> list[str]:
    means = (head.removesuffix("_mean") for head in rows(file)[0] if head.endswith("_mean"))
    return [name for name in means if name != "coverage"]


def test_the_table_the_overview_and_the_file_have_the_chosen_metrics(command) -> None:
    screen = command(f"simulate {RIVALS} --metric rounds_to_all --metric most_sends,busiest_node")
    assert "rounds to all most sends (messages)" in screen and "core packets" not in screen
    assert "lack the metric busiest_node (measured only in streams: --set kind=stream)" in screen
    folder = Path("results/latency/latest")
    assert columns(folder / "table.csv") == ["rounds_to_all", "most_sends"]
    central, _, push, _ = table = rows(folder / "table.csv")
    assert [row["most_sends_mean"] for row in table[:2]] == ["15", "63"]
    mismatch = "some cells are not comparable: one cost is a total and the other is partial"
    assert central["most_sends_note"] == mismatch
    assert "until the last host" in push["most_sends_note"]
    drawn = (folder / "plots/overview.csv").read_text()
    assert "most_sends" in drawn and "core_packets" not in drawn

    compare = "compare centralized push --run latency --metric busiest_node"
    lack = "these runs lack the metric busiest_node (measured only in streams: --set kind=stream)"
    assert lack in command(compare, 2)
    assert lack in command(f"{compare} --metric traffic")

    command("report --metric last_hop --metric updates --output other.html")
    assert "updates (messages per host)" in Path("other.html").read_text()
    command("report --output same.csv")
    assert Path("same.csv").read_text() == (folder / "table.csv").read_text()


@pytest.mark.parametrize("verb", ["run", "simulate", "sweep --over fan_out=1,2"])
def test_an_unknown_metric_is_refused_before_anything_runs(verb: str, command) -> None:
    assert "did you mean most_sends" in command(f"{verb} latency --metric most_sneds", 2)
    Path("mine.toml").write_text('[experiment]\nmetrics = ["trafic"]\n')
    assert "metrics: unknown metric 'trafic'; did you mean traffic" in command(
        f"{verb} ./mine.toml", 2
    )
    assert not [*Path().glob("results/*/*")]


@pytest.mark.thorough
def test_the_choice_changes_no_run_and_takes_no_effect_away() -> None:
    usual = testbed.simulate("latency", seed=1, **SMALL)
    chosen = testbed.simulate("latency", seed=1, metrics="hosts_missed", **SMALL)
    pd.testing.assert_frame_equal(usual.deliveries, chosen.deliveries)
    assert usual.tables.manifest["experiment"] == chosen.tables.manifest["experiment"]
    added = chosen.effects.iloc[-1]
    assert added[["metric", "first", "second"]].tolist() == ["hosts_missed", 0, 0]
    pd.testing.assert_frame_equal(chosen.effects[:-1], usual.effects)
    assert testbed.load(chosen.run_dir).headline == chosen.headline != usual.headline
    assert "--metric hosts_missed" in chosen.tables.manifest["command"]


def test_a_single_cell_states_the_means_of_its_files_metrics() -> None:
    Path("mine.toml").write_text(
        '[experiment]\nmetrics = ["most_sends"]\n[grid]\nprotocol = "centralized"\nnodes = 8\n'
    )
    asked = {"repeats": 2, "plots": False, "progress": False}
    assert "most_sends was 7 messages" in testbed.simulate("./mine.toml", **asked).headline
    assert "most_sends" not in testbed.simulate("./mine.toml", metrics="t_ave", **asked).headline


@pytest.mark.thorough
def test_a_resumed_or_extended_run_may_have_other_metrics(monkeypatch) -> None:
    def interrupt(*_: object) -> None:
        raise KeyboardInterrupt

    with monkeypatch.context() as patch, pytest.raises(KeyboardInterrupt):
        patch.setattr(saving, "write_run_directory", interrupt)
        testbed.simulate("latency", metrics="t_ave", **SMALL)
    resumed = testbed.simulate("latency", metrics="updates", resume=True, **SMALL)
    assert columns(resumed.run_dir / "table.csv") == ["updates"]
    assert "--metric updates --" in resumed.tables.manifest["command"]
    longer = testbed.simulate("latency", extend=resumed, **SMALL | {"repeats": 4})
    assert columns(longer.run_dir / "table.csv") == ["updates"]
    other = testbed.simulate("latency", extend=longer, metrics="t_ave", **SMALL | {"repeats": 5})
    assert columns(other.run_dir / "table.csv") == ["t_ave"]


@pytest.mark.thorough
def test_a_sweep_shows_its_finished_trials_with_other_metrics(command) -> None:
    sweep = "sweep latency --protocol push --set nodes=4 --repeats 3 --over fan_out=1,2 --simulate"
    first = json.loads(command(f"{sweep} --no-plots --metric t_ave --json"))
    second = json.loads(command(f"{sweep} --no-plots --metric updates --json"))
    assert (second["sweep_dir"], second["resumed"]) == (first["sweep_dir"], 2)
    table, loaded = Path(first["sweep_dir"], "table.csv"), testbed.load(first["sweep_dir"])
    assert columns(table) == ["updates"] and [row["fan_out"] for row in rows(table)] == ["1", "2"]
    assert loaded.headline == second["headline"] and "updates" in loaded.headline
    assert loaded.report("again.csv").read_text() == table.read_text()


def test_the_file_has_each_cells_verdict_and_the_status_stays(command) -> None:
    Path("mine.toml").write_text(
        '[grid]\nprotocol = "centralized"\nnodes = [4, 16]\n[run]\nrepeats = 6\n'
        "[expect]\nmost_sends = { most = 5, share = 0.5 }\n"
    )
    command("simulate ./mine.toml --no-plots --metric t_ave", 3)
    table = rows("results/mine/latest/table.csv")
    found = [(row["most_sends_mean"], row["most_sends_verdict"]) for row in table]
    assert found == [("3", "kept"), ("15", "broken")]
    assert [row["most_sends_runs_in_bound"] for row in table] == ["1", "0"]


@pytest.mark.thorough
def test_costs_of_saturated_runs_are_compared_only_at_equal_lengths(command) -> None:
    """Each host sends two messages a round in both protocols."""
    simulate = "simulate core_load --set nodes=8 --seed 1 --no-plots --metric traffic --set"
    compare = "compare push topology_aware --run core_load --metric traffic"
    reason = "the costs come from saturated runs of different lengths"
    screen = command(f"{simulate} rounds={{push=5,default=900}}")
    assert f"no ratio where {reason}" in screen and "×" not in screen
    compared = command(compare)
    assert reason in compared and "higher" not in compared
    assert reason not in command(f"{simulate} rounds=5")
    assert testbed.load("core_load").effects.iloc[-1][["metric", "ratio"]].tolist() == [
        "traffic",
        1,
    ]


@pytest.mark.thorough
def test_results_of_an_earlier_release_get_their_table() -> None:
    shutil.copytree(Path(__file__).parents[3] / "data/format2", "results")
    result = testbed.load("latency")
    with pytest.warns(Notice, match="these runs lack the metric busiest_node"):
        table = pd.read_csv(result.report("lab.csv", metrics=["t_ave", "busiest_node"]))
    assert table["t_ave_high"].tolist() == pytest.approx(result.cells["t_ave_high"].tolist())
    assert rows(testbed.load(next(Path("results/sweeps").iterdir())).report("sweep.csv"))
    validation = testbed.load("validation")
    names = {row["experiment"] for row in rows(validation.report("all.csv"))}
    assert names == {"latency", "core_load"}
    with pytest.raises(UsageError, match="choose metrics for one of its experiments"):
        validation.report(metrics="t_ave")


def test_a_page_never_gets_the_suffix_of_another_format(command) -> None:
    shutil.copytree(Path(__file__).parents[3] / "data/format2/latency", "results/latency")
    refusal = command("report latency --output lab.PDF", 2)
    assert all(suffix in refusal for suffix in (".html", ".csv", ".gif"))
    assert "end the name with .html" in command("compare latency latency --output lab.csv", 2)
    assert not [*Path().glob("lab.*")]


def test_shipped_experiments_name_metrics_that_exist() -> None:
    named = {n for name in experiment.names() for n in file_reader.read(name, "default").metrics}
    assert {"busiest_node", "requests_per_loss"} <= named <= {*metrics.names()}


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize(
    ("name", "asked", "subject", "means"),
    [
        ("ack_implosion", {"protocols": "centralized"}, "source_heard_control_per_message", [3, 7]),
        # The source sends a copy to each other host, and hears its acknowledgement. The count ends
        # before some acknowledgements of the last of five multicasts, which are a tenth.
        ("at_scale", {"protocols": "centralized", "loss_ratio": 0}, "busiest_node", [6, 14]),
        ("nak_storm", {}, "requests_per_loss", [3, 7]),
    ],
)
def test_a_shipped_table_begins_with_its_subject(name, asked, subject, means) -> None:
    small = {"nodes": [4, 8], "repeats": 1, "concurrent": 1, "plots": False, "progress": False}
    file = testbed.simulate(name, seed=1, **small, **asked).run_dir / "table.csv"
    assert columns(file)[0] == subject
    assert pd.read_csv(file)[f"{subject}_mean"].tolist() == pytest.approx(
        means, rel=0.1 if name == "at_scale" else 1e-9
    )


@pytest.mark.thorough
def test_missed_hosts_leave_the_time_to_half(command) -> None:
    screen = command("simulate reliability --set nodes=32 --repeats 10 --seed 1 --no-plots")
    assert "stopped spreading early in" in screen and "died out" not in screen
    table = rows("results/reliability/latest/table.csv")
    assert all(row["rounds_to_half_mean"] for row in table)
    assert (table[-1]["rounds_to_all_mean"], table[-1]["rounds_to_all_note"]) == (
        "",
        "hosts missed",
    )
    complete = testbed.simulate("latency", seed=1, **SMALL)
    assert "rounds_to_half" not in columns(complete.run_dir / "table.csv")


@pytest.mark.thorough
def test_a_metric_that_is_computed_on_request_is_available_wherever_it_is_named(command) -> None:
    """A multicast takes 3 copies and 3 acknowledgements, and half of the operations are reads."""
    stream = SMALL | {"protocols": "centralized", "nodes": 4, "kind": "stream", "messages": 2}
    chosen = testbed.simulate("latency", metrics="msgs_per_op", **stream)
    assert chosen.summary[0]["msgs_per_op"]["mean"] == 3
    assert "msgs_per_op" not in testbed.simulate("latency", **stream).summary[0]
    assert "msgs per op 4 3" in command("compare latest latest --metric msgs_per_op")
    command("plot latest --y msgs_per_op")


def test_a_core_load_without_a_core_is_explained(command) -> None:
    Path("table.csv").write_text("rtt_ms,a,b,c\na,1,9,9\nb,9,1,9\nc,9,9,1\n")
    run = "latency --protocol push --set topology=./table.csv --set nodes=6 --repeats 2 --no-plots"
    screen = command(f"simulate {run} --metric core_packets_per_multicast")
    assert "(measured only in networks with a core)" in screen
