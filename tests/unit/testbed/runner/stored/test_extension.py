"""An extension adds values of settings and protocols to a stored result."""

import json
import subprocess
import sys
from itertools import product
from pathlib import Path

import pandas as pd
import pytest

import testbed
from testbed.errors import Notice, UsageError
from testbed.progress import Progress
from testbed.runner import tasks

pytestmark = pytest.mark.long

QUIET = {"plots": False, "progress": False}
PUSH = (Path(testbed.__file__).parents[1] / "agents/protocols/push.py").read_text()


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def simulate(**more):
    small = {"nodes": 8, "protocols": "push", "repeats": 2, "seed": 3}
    return testbed.simulate("latency", **small | more, **QUIET)


def extend(**more):
    return testbed.simulate("", extend="latest", **more, **QUIET)


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize(
    ("key", "old", "new"),
    [
        ("loss_ratio", 0.2, 0.1),
        ("fan_out", 2, 3),
        ("dead_ratio", 0, 0.25),
        ("level1.loss_ratio", 0.1, 0.2),
        ("topology", "star", "ring"),
    ],
)
def test_a_new_value_adds_a_cell_and_leaves_the_stored_runs(key, old, new):
    first = simulate(settings={key: old} if old else {})
    whole = extend(settings={key: [old, new]})
    assert [*whole.runs[key]] == [old, old, new, new] and whole.runs["seed"].is_unique
    assert [*whole.cells[key]] == [old, new]
    pd.testing.assert_frame_equal(whole.deliveries[: len(first.deliveries)], first.deliveries)


def test_the_error_for_a_field_of_one_link_names_the_setting_that_varies_it():
    with pytest.raises(UsageError, match="write links=") as caught:
        simulate(topology="star", settings={"links.r4.loss_ratio": [0, 0.4]})
    links = json.loads(str(caught.value).partition("write links=")[2])
    assert [*simulate(topology="star", links=links).runs["links.r4.loss_ratio"]] == [0, 0, 0.4, 0.4]


@pytest.mark.thorough
def test_each_addition_is_combined_with_all_earlier_values():
    simulate(nodes=4, settings={"protocol.push.fan_out": 3})
    extend(nodes=6)
    extend(protocols="pull")
    runs = extend(loss_ratio=0.1, repeats=3).runs
    counts = runs[["protocol", "nodes", "loss_ratio"]].value_counts()
    assert dict(counts) == dict.fromkeys(product(["push", "pull"], [4, 6], [0, 0.1]), 3)
    assert {*runs["fan_out"][runs["protocol"] == "push"]} == {3} and runs["seed"].is_unique
    with pytest.raises(UsageError, match="unknown key k_counters"):
        extend(settings={"k_counters": 3})


@pytest.mark.thorough
def test_a_new_protocol_does_not_take_the_message_numbers_of_a_stored_one():
    Path("mine.py").write_text(PUSH)
    simulate()
    extend(protocols="./mine.py")
    Path("mine.py").write_text("edited")
    with pytest.warns(Notice, match="mine.py has changed, so its stored copy is used"):
        whole = extend(repeats=3)
    sends = whole.events[whole.events["event"] == "send"].merge(whole.runs[["run", "protocol"]])
    [mine], [push] = sends.groupby("protocol")["type"].unique()
    assert mine != push and {*whole.tables.manifest["data_types"]} == {mine, push}
    assert (whole.run_dir / "sources/mine.py").exists()


@pytest.mark.thorough
def test_a_new_value_of_an_option_may_read_another_file():
    Path("mine.py").write_text(
        "from pathlib import Path\nfrom agents.protocols.push import Push\n"
        "class Mine(Push):\n    def draw(self):\n"
        "        Path(f'{self.options.fan_out}.txt').read_text()\n        return super().draw()\n"
    )
    for name in "23":
        Path(f"{name}.txt").write_text(name)
    simulate(protocols="./mine.py")
    assert [*extend(fan_out=3).tables.manifest["opened"]] == ["2.txt", "3.txt"]


def count_runs(result, *columns):
    assert result.runs["seed"].is_unique
    return dict(result.runs[[*columns]].value_counts())


@pytest.mark.thorough
def test_values_that_are_added_together_complete_the_table():
    Path("mine.py").write_text(PUSH)
    simulate(nodes=4, repeats=1, protocols="./mine.py")
    grid = {"protocol": ["mine", "pull"], "loss_ratio": [0, 0.2]}
    whole = extend(protocols="pull", loss_ratio=0.2, repeats=2)
    assert count_runs(whole, *grid) == dict.fromkeys(product(*grid.values()), 2)
    grid |= {"loss_ratio": [0, 0.2, 0.1], "nodes": [4, 6]}
    whole = extend(nodes=6, loss_ratio=0.1)
    assert count_runs(whole, *grid) == dict.fromkeys(product(*grid.values()), 2)


@pytest.mark.thorough
def test_a_stored_value_restricts_an_extension_and_a_new_protocol_keeps_its_option():
    simulate(nodes=[4, 6], repeats=1)
    whole = extend(protocols="pull", nodes=4, settings={"protocol.pull.fan_out": 3})
    cells = [("push", 4, 2), ("push", 6, 2), ("pull", 4, 3)]
    assert count_runs(whole, "protocol", "nodes", "fan_out") == dict.fromkeys(cells, 1)


def test_a_second_extension_waits_and_extends_the_result_of_the_first():
    simulate(name="base")
    command = [sys.executable, "-m", "testbed", "simulate", "--extend=base", "--no-plots"]
    typed = {"name": "", "settings": [], "protocols": [], "repeats": 4}
    options = {"seed": None, "resume": False, "engine": "event", "plots": False}
    with tasks.simulate(results=Path("results"), extend="base", **options, **typed) as first:
        second = subprocess.Popen([*command, "--protocol=pull"], stderr=subprocess.PIPE, text=True)
        said = second.stderr.readline()
        first.work(Progress())
    second.communicate()
    assert "waiting for another command that extends base" in said and second.returncode == 0
    cells = testbed.load("base").cells
    assert dict(zip(cells["protocol"], cells["runs"], strict=True)) == {"push": 4, "pull": 4}


def test_the_faults_of_added_runs_name_these_runs():
    simulate(dead_ratio=0.25)
    tables = extend(repeats=4).tables
    named = [run for timeline in tables.manifest["timelines"] for run in timeline["runs"]]
    assert sorted(named) == [*tables.runs["run"]]
