"""A verdict on a user's protocol speaks of that protocol, and leaves the lecture's claims alone."""

from __future__ import annotations

from pathlib import Path

import pytest

from testbed import claims, experiment
from testbed.evaluation.rows import row_settings
from testbed.progress import Progress
from testbed.records import run_directory
from testbed.records.tables import RunTables
from testbed.runner import simulation
from testbed.summary.verdicts import wording
from testbed.teaching.grading import assignment
from testbed.verdicts import user_protocols

pytestmark = pytest.mark.long

PUSH = assignment.make_model_answer(assignment.load("push"))
OWN_OPTIONS = PUSH.replace("    Options = RumourOptions", "    Options = Mine").replace(
    "class Push", "@dataclass(frozen=True)\nclass Mine:\n    pass\n\n\nclass Push"
)
DRAW = "for _ in range(2):\n                sends.append(Send(self.rng.choice(others), message))"


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize(
    ("name", "text", "said", "word"),
    [
        (
            "mine",
            f"from dataclasses import dataclass\n{OWN_OPTIONS}",
            "your protocol mine reaches every host, as fast as the lecture's push",
            "kept",
        ),
        (
            "twice",
            PUSH.replace(DRAW, "sends += [Send(self.rng.choice(others), message)] * 2"),
            "times slower than the lecture's push",
            "open",  # the claim assumes that each copy goes to a host of its own choice
        ),
        (
            "push",
            PUSH.replace("view.everyone", "view.everyone[1:]"),
            "misses",
            "broken",
        ),
    ],
)
def test_the_verdict_is_about_the_users_code(
    tmp_path: Path, name: str, text: str, said: str, word: str
) -> None:
    file = tmp_path / f"{name}.py"
    file.write_text(text)
    latency = experiment.load(
        "latency", protocols=(str(file),), settings=("nodes=8,16,32,64,128",), repeats=60
    )
    path = simulation.simulate(latency, seed=1, folder=tmp_path, progress=Progress())
    tables = run_directory.load(path)
    (sentence,) = user_protocols.describe_against_push([tables])
    assert said in sentence
    found = claims.decide_claims(claims.on_experiment("push_latency", tables))
    rows = [row for row in found if row.runs and not row.check]
    assert [(row.claim, row.own, wording.word(row)) for row in rows] == [("C1", name, word)]
    summary = wording.summarize_claims(rows)
    verb = "does not satisfy" if word == "broken" else "satisfies"
    assert f"your protocol {name} {verb} C1" in summary and "refuted" not in summary
    assert ("does not choose its targets as C1" in wording.summarize_claims(found)) == (
        name == "twice"
    )


def test_three_runs_do_not_call_a_right_protocol_slow(tmp_path: Path) -> None:
    file = tmp_path / "mine.py"
    file.write_text(PUSH)
    few = experiment.load("latency", protocols=(str(file),), settings=("nodes=8",), repeats=3)
    for seed in range(3):
        path = simulation.simulate(few, seed=seed, folder=tmp_path, progress=Progress())
        (sentence,) = user_protocols.describe_against_push([run_directory.load(path)])
        assert "slower" not in sentence and "faster" not in sentence


def test_a_protocol_whose_runs_all_failed_is_not_compared(tmp_path: Path) -> None:
    file = tmp_path / "mine.py"
    file.write_text(PUSH.replace("return sends", "return sent"))
    few = experiment.load("latency", protocols=(str(file),), settings=("nodes=8",), repeats=2)
    path = simulation.simulate(few, seed=1, folder=tmp_path, progress=Progress())
    assert [*user_protocols.describe_against_push([run_directory.load(path)])] == []


def test_each_line_names_its_cell_and_they_have_the_order_of_the_table(tmp_path: Path) -> None:
    file = tmp_path / "mine.py"
    file.write_text(PUSH)
    settings = ("nodes=8", "fan_out=3,1")
    two = experiment.load("latency", protocols=(str(file),), settings=settings, repeats=2)
    path = simulation.simulate(two, seed=1, folder=tmp_path, progress=Progress())
    tables = [run_directory.load(path)]
    lines = user_protocols.describe_against_push(tables, row_settings.name_arms)
    names = [line.partition(" reaches")[0] for line in lines]
    assert names == ["your protocol mine (fan_out = 3)", "your protocol mine (fan_out = 1)"]
    assert [*user_protocols.describe_against_push(tables, max_variants=1)] == []


@pytest.mark.thorough
def test_a_protocol_without_a_fan_out_crashes_no_claim(tmp_path: Path) -> None:
    file = tmp_path / "mine.py"
    file.write_text(f"from dataclasses import dataclass\n{OWN_OPTIONS}")

    def runs(name: str, *settings: str) -> RunTables:
        loaded = experiment.load(name, protocols=[str(file)], settings=settings, repeats=10)
        return run_directory.load(
            simulation.simulate(loaded, seed=1, folder=tmp_path, progress=Progress())
        )

    tables = [
        runs("latency", "nodes=64"),
        runs("in_step", "nodes=16"),
        runs("nested_subnets", "nodes=16", "rounds=10"),
        runs("half_the_packets_die", "nodes=16", "round_s=0.5"),
    ]
    replacements = dict.fromkeys(("push", "pull", "topology_aware"), "mine")
    for name in ("C2", "C3", "C9", "C18", "C21", "C22"):
        rows = claims.judge([name], tables, replacements)
        assert any("has a fan_out" in row.assumption for row in rows), name
    factors = {row.part: row.measured for row in claims.judge(["C5"], tables, replacements)}
    assert 1 < factors["same reliability"] < 4
