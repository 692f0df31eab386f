"""No effect, bound or claim rests on the wait for a polled program's answers."""

from __future__ import annotations

from dataclasses import asdict, replace
from pathlib import Path

import pandas as pd
import pytest

from testbed import claims
from testbed.analysis.queries import notes, polling
from testbed.evaluation.effects import differences
from testbed.evaluation.rows import cell_summary
from testbed.experiment.expect.bound import Bound
from testbed.records.tables import RunTables
from testbed.reports.export import table_csv
from testbed.summary.answer import assembly
from testbed.verdicts.bounds import thresholds
from tests import synthetic
from tests.unit.testbed.summary.answer.test_headline import row


def polled(tables: RunTables, ask_s: float, **manifest: object) -> RunTables:
    programs = {"mine": {"period_s": synthetic.ROUND_S, "ask": ["cat", "seen"], "ask_s": ask_s}}
    return replace(tables, manifest={**tables.manifest, "programs": programs, **manifest})


def test_a_run_has_its_longest_wait_and_one_without_notes_has_ask_s() -> None:
    noted = [
        {"event": "note", "run": run, "value": wait_s, **notes.encode_name("delivered_wait_s")}
        for run, wait_s in ((1, 0.0), (2, 0.0), (2, 0.6), (2, 0.4))
    ]
    tables = replace(polled(synthetic.program((8,), 3), 0.5), events=pd.DataFrame(noted))
    waits = polling.tabulate_waits(tables)
    assert waits["seconds_to_all"].tolist() == [0, 0.6, 0.5]
    assert waits["rounds_to_all"][2] == pytest.approx(0.6 / synthetic.ROUND_S)


@pytest.mark.parametrize(
    ("time", "wait", "change"),
    [(12, 0, "3 times"), (12, 1, "3 times"), (12, 2, ""), (4.3, 0, "1.1 times"), (4.3, 0.3, "")],
)
def test_a_factor_needs_a_wait_that_is_small_beside_time_and_gap(time, wait, change) -> None:
    late = {"late_by_polling": {"rounds_to_all": wait}, "ask_s": 0.5} if wait else {}
    rows = [row("push", 9, 0.05, rounds_to_all=4), row("mine", 9, 0.05, rounds_to_all=time) | late]
    answer = assembly.make_answer(rows)
    assert answer.effects[0]["text"].endswith(change or "not comparable")
    assert ("of mine are overestimated by up to ask_s = 0.5 s" in answer.headline) == bool(wait)
    assert differences._assess_comparability("rounds_to_all", rows)["comparable"] == bool(change)


def test_the_csv_file_keeps_the_warnings_on_its_figures(tmp_path: Path) -> None:
    doubts = {"late_by_polling": {"rounds_to_all": 2.5}, "interval_omits": ["links"]}
    rows = [row("push", 9, rounds_to_all=4), row("mine", 9, rounds_to_all=12) | doubts]
    table_csv.store(tmp_path, rows)
    push, mine = pd.read_csv(tmp_path / "table.csv").fillna("").itertuples()
    mismatch = "not comparable: the times include polling delay"
    assert mine.rounds_to_all_note == (
        f"overestimated by up to 2.5, because hosts are polled; {mismatch}"
    )
    assert mine.runs_note.endswith("so the intervals are too narrow")
    assert (push.rounds_to_all_note, push.runs_note) == (mismatch, "")


@pytest.mark.ci_cases(2)
@pytest.mark.long
@pytest.mark.parametrize(
    ("least", "most", "ask_s", "verdict"),
    [
        (None, 0.02, 0.001, "refuted"),
        (None, 0.02, 50, "inconclusive"),
        (None, 50, 50, "supported"),
        (0.02, None, 50, "inconclusive"),
        (0.01, 0.02, 50, "inconclusive"),
    ],
)
def test_a_bound_is_decided_only_if_the_wait_does_not_matter(least, most, ask_s, verdict) -> None:
    tables = synthetic.program((32,), 10)
    expect = [asdict(Bound("seconds_to_all", least=least, most=most, share=0.5))]
    experiment = {**tables.manifest.get("experiment", {}), "expect": expect}
    tables = polled(tables, ask_s, experiment=experiment)
    assert [each.verdict for each in thresholds.evaluate(tables)] == [verdict]
    assert cell_summary.summarize_cells(tables)[0]["late_by_polling"][
        "seconds_to_all"
    ] == pytest.approx(ask_s)


@pytest.mark.thorough
@pytest.mark.parametrize(("ask_s", "verdict"), [(1e-4, "supported"), (0.5, "inconclusive")])
def test_no_law_is_judged_by_times_that_are_mostly_a_wait(ask_s: float, verdict: str) -> None:
    tables = polled(synthetic.program(repeats=100), ask_s)
    found = {(v.claim, v.part): v for v in claims.decide_claims(claims.of_programs([tables]))}
    assert found["C1", "form"].verdict == verdict
    assert bool(found["C1", "form"].shown) == (verdict == "supported")
    assert found["C20", "whole"].verdict == "supported"


@pytest.mark.long
def test_the_wait_does_not_excuse_missed_hosts() -> None:
    tables = polled(synthetic.program(draw=synthetic.push_for_one_round), 0.5)
    found = {(v.claim, v.part): v for v in claims.decide_claims(claims.of_programs([tables]))}
    assert found["C1", "form"].verdict == "refuted"
