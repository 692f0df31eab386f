"""A stored result of hosts grows by `extend`."""

from pathlib import Path

import pytest

import testbed
from testbed.records import run_directory
from testbed.runner.emulation import load_control

pytestmark = [pytest.mark.network, pytest.mark.long]


def test_an_extended_result_has_the_events_of_a_longer_experiment(tmp_path):
    """The drivers' own events have the run 0, and must not be added to a stored run."""
    quiet = {"results": tmp_path, "plots": False, "progress": False}
    small = {"protocols": "push", "nodes": 4, "clock": "skip", "seed": 1, **quiet}
    first = testbed.run("latency", repeats=2, **small)
    whole, longer = (
        run_directory.load(result.run_dir).events
        for result in (
            testbed.run("latency", repeats=3, extend=first, **quiet),
            testbed.run("latency", repeats=3, **small),
        )
    )
    assert (longer["run"] == 0).any()
    sizes = [events["run"].value_counts().drop(0).to_dict() for events in (whole, longer)]
    assert sizes[0] == sizes[1]


@pytest.mark.thorough
def test_a_new_protocol_and_a_new_loss_rate_complete_the_grid(tmp_path):
    quiet = {"results": tmp_path, "plots": False, "progress": False}
    push = Path(testbed.__file__).parents[1] / "agents/protocols/push.py"
    (mine := tmp_path / "mine.py").write_text(push.read_text())
    result = testbed.run("latency", protocols="push", nodes=4, clock="skip", repeats=2, **quiet)
    for more in {"protocols": str(mine)}, {"loss_ratio": [0.1, 0.2]}:
        result = testbed.run("latency", extend=result, **more, **quiet)
    assert [*result.runs.groupby(["protocol", "loss_ratio"]).size()] == [2] * 6
    assert result.runs["seed"].is_unique and result.tables.health["ok"]
    sends = result.events[result.events["event"] == "send"].merge(result.runs[["run", "protocol"]])
    [of_mine], [of_push] = sends.groupby("protocol")["type"].unique()
    assert of_mine != of_push


@pytest.mark.thorough
@pytest.mark.parametrize(("name", "length"), [("latency", "repeats"), ("core_load", "rounds")])
def test_new_runs_take_the_round_that_auto_chose_for_their_cell(
    name, length, tmp_path, monkeypatch
):
    quiet = {"results": tmp_path, "plots": False, "progress": False}
    small = {"protocols": "push", "nodes": 4, "clock": "real", "round_s": "auto", **quiet}
    monkeypatch.setattr(load_control, "MIN_ROUND_S", 0.45)  # as on a busy machine
    first = testbed.run(name, **{length: 2}, **small)
    monkeypatch.undo()
    whole = testbed.run(name, **{length: 6}, extend=first, **quiet).tables
    (round_s,) = {*whole.runs["round_s"]}
    assert round_s >= 0.45 and len(whole.runs) > len(first.runs)
    assert whole.manifest["experiment"]["cells"][0]["run"]["round_s"] is None
    if length == "rounds":
        assert {*whole.runs["start_ns"].value_counts()} == {2}


@pytest.mark.thorough
@pytest.mark.parametrize("settings", [{"clock": "skip"}, {"agents": "process", "round_s": 0.1}])
def test_a_file_that_only_the_agents_open_is_kept(settings, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("late.txt").write_text("read on hosts")
    Path("mine.py").write_text(
        "import sys\nfrom agents.protocols.push import Push\n"
        "class Mine(Push):\n    def draw(self):\n"
        "        if sys.flags.isolated:\n            open('late.txt').close()\n"
        "        return super().draw()\n"
    )
    small = {"nodes": [4, 6], "repeats": 1, "plots": False, "progress": False}
    result = testbed.run("latency", protocols="./mine.py", **small, **settings)
    assert (result.run_dir / "sources/late.txt").read_text() == "read on hosts"
