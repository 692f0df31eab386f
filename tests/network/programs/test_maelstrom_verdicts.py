"""Right and wrong Maelstrom nodes get the verdicts, figures and messages that they deserve."""

from __future__ import annotations

from pathlib import Path

import pytest

from testbed import experiment
from testbed.emulator.hosts.agent_control import SessionError
from testbed.progress import Progress
from testbed.records import run_directory
from testbed.reports.terminal.outcome import Outcome
from testbed.runner import emulation
from testbed.summary.notes import list_texts
from tests.lateness import assert_in_time
from tests.network.programs.test_programs import short_idle_times  # noqa: F401

pytestmark = [pytest.mark.long, pytest.mark.network, pytest.mark.in_lab]

NODE = f"maelstrom:python3 -S {Path(__file__).parents[2]}/data/maelstrom_node.py"
SHORT = ("messages=2", "interval_s=0.2", "horizon_rounds=3", "linger_rounds=0")


def run(folder: Path, quirk: str, *settings: str, name: str = "glomers_3b") -> Outcome:
    short = SHORT if name == "glomers_3b" else ()
    given = [f"protocol={NODE} {quirk}", "nodes=3", *short, *settings]
    loaded = experiment.load(name, settings=given, repeats=1)
    return emulation.run(loaded, folder=folder, progress=Progress(), seed=1, plots=False)


def means(outcome: Outcome) -> dict[str, float]:
    (row,) = outcome.summary
    return {key: v["mean"] for key, v in row.items() if isinstance(v, dict) and "mean" in v}


def logs(folder: Path) -> str:
    return "".join(path.read_text() for path in folder.rglob("h*.log"))


@pytest.mark.thorough
def test_the_clock_starts_at_the_broadcast(tmp_path: Path) -> None:
    found = means(run(tmp_path, "late"))
    assert 0.9 < found["median_stable_latency"] < found["median_to_last"]
    assert found["median_to_last"] > 1
    assert means(run(tmp_path, "late", name="latency"))["seconds_to_half"] > 1


@pytest.mark.thorough
def test_a_figure_is_counted_or_missing(tmp_path: Path) -> None:
    outcome = run(tmp_path, "", "neighbours=total", "linger_rounds=1")
    found = means(outcome)
    remarks = [
        note
        for note in list_texts(outcome.notes)[1:]
        if not note.startswith(("Copied to", "Not copied"))
    ]
    assert (found["maelstrom_valid"], found["msgs_per_op"], remarks) == (1, 2, [])
    unknown = {"duplicates_per_message", "most_sends", "most_early_sends", "busiest_node"}
    assert not unknown & found.keys()
    events = run_directory.load(outcome.run_dir).events
    assert set(events[events["event"] == "multicast"]["origin"]) == {0, 1, 2}


@pytest.mark.thorough
def test_a_failed_read_is_named_and_costs_no_timeout(tmp_path: Path) -> None:
    outcome = run(tmp_path, "busy", name="latency")
    assert_in_time(means(outcome)["seconds_to_all"], 2)
    assert "unanswered reads: 3; reads that failed: 3" in outcome.notes[-1].text
    assert "the error 11: later" in logs(outcome.run_dir)


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize(
    ("quirk", "valid", "said"),
    [
        ("mute", 0, "received 6 broadcasts; broadcasts without broadcast_ok: 6"),
        ("refuses", 1, "broadcasts without broadcast_ok: 1"),
        ("forgets", 0, "values that a node listed and then forgot"),
    ],
)
def test_a_run_is_valid_as_in_maelstrom(tmp_path: Path, quirk: str, valid: int, said: str) -> None:
    outcome = run(tmp_path, quirk, *["sources=one", "interval_s=0.5"] * (quirk == "forgets"))
    found = means(outcome)
    assert (found["delivery_ratio"], found["maelstrom_valid"]) == (1, valid)
    assert said in outcome.notes[-1].text


@pytest.mark.thorough
@pytest.mark.parametrize(
    ("quirk", "said", "logged"),
    [("long", "a line longer than 8 MB", "xxx"), ("floods", "flooded its output", "noise")],
)
def test_a_node_that_is_ended_is_told_the_cause(tmp_path, quirk, said, logged) -> None:
    outcome = run(tmp_path, quirk, "sources=one", "horizon_rounds=20")
    assert said in outcome.health["reasons"][-1] and logged in logs(outcome.run_dir / "logs")


def test_a_node_that_does_not_start_leaves_all_that_it_printed(tmp_path: Path) -> None:
    with pytest.raises(SessionError, match="last words") as raised:
        run(tmp_path, "crashes")
    named = Path(raised.value.__notes__[0].removeprefix("its full output is in "))
    assert "first words\n" + "more\n" * 5000 + "last words" in logs(named)


def test_a_node_without_line_ends_is_told_so_at_its_start(tmp_path: Path) -> None:
    (node := tmp_path / "node.sh").write_text(f"{NODE.partition(':')[2]} | stdbuf -o0 tr -d '\\n'")
    with pytest.raises(SessionError, match="without a line break"):
        run(tmp_path, "", f"protocol=maelstrom:sh {node}")
