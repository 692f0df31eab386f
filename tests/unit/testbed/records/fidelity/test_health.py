"""The fidelity gate on small made-up tables."""

from __future__ import annotations

import math
import re
from errno import EAGAIN

import pandas as pd
import pytest

from agents.wire import Reason
from testbed.emulator.hosts.hang_detector import STATES
from testbed.experiment.plan import void_reasons
from testbed.records.fidelity import health

ON_TIME = dict.fromkeys(health.LATENESS_CHECKS, 0.001)


def events(*rows: tuple[int, str, float], time_ns: int = 0) -> pd.DataFrame:
    frame = pd.DataFrame(rows, columns=["run", "event", "value"])
    return frame.assign(time_ns=time_ns, host=0, reason=0)


def runs(*numbers: int, round_s: float = 0.5) -> pd.DataFrame:
    cell = {"cell": 0, "protocol": "push", "nodes": 16, "loss_ratio": 0.0}
    return pd.DataFrame({"run": numbers, **cell, "round_s": round_s, "reasons": ""})


@pytest.mark.parametrize("kind", ["tick", "receive", "duplicate", "start"])
def test_a_run_is_voided_when_p99_reaches_a_tenth_of_the_round(kind: str) -> None:
    on_time = [(1, "tick", 1e6)] * 200
    late = [(1, kind, 0.0500e9)] * 10
    judged = health.void_runs(runs(1), events(*on_time, *late))
    assert judged["voided"].tolist() == [True]
    assert judged["reasons"][0].endswith("50 ms late at p99, limit 50 ms")


def test_the_docstring_of_void_runs_names_the_columns_that_it_adds() -> None:
    given = runs(1).drop(columns="reasons")
    added = {*health.void_runs(given, events((1, "tick", 1e6)))} - {*given}
    first_paragraph = str(health.void_runs.__doc__).split("\n\n")[0]
    assert {*re.findall(r"`(\w+)`", first_paragraph)} == added


def test_one_late_tick_in_two_hundred_voids_nothing() -> None:
    ticks = [(1, "tick", 1e6)] * 199 + [(1, "tick", 0.4e9)]
    assert not health.void_runs(runs(1), events(*ticks))["voided"].any()


def test_idle_receipts_before_a_stream_do_not_cover_for_late_ones_in_it() -> None:
    idle = events(*[(1, "receive", 0.0)] * 5000, time_ns=-1)
    late = events(*[(1, "receive", 0.1e9)] * 10)
    judged = health.void_runs(runs(1), pd.concat([idle, late]))
    assert judged["reasons"].tolist() == ["receipts 100 ms late at p99, limit 50 ms"]


def test_a_late_start_voids_whenever_it_is() -> None:
    start = events((1, "start", 0.1e9), time_ns=-1)
    judged = health.void_runs(runs(1), pd.concat([start, events((1, "tick", 0.0))]))
    assert judged["reasons"].tolist() == ["starts 100 ms late at p99, limit 50 ms"]


def test_lateness_of_one_run_does_not_void_another() -> None:
    judged = health.void_runs(runs(1, 2), events((1, "tick", 0.1e9), (2, "tick", 1e6)))
    assert judged["voided"].tolist() == [True, False]


def test_a_run_without_a_round_and_a_receipt_is_voided() -> None:
    judged = health.void_runs(runs(1, 2, 3), events((1, "tick", 1e6), (3, "receive", 1e6)))
    reasons = judged["reasons"].tolist()
    assert reasons == ["", "no round or received message was recorded", ""]


def test_a_failure_is_reason_enough_for_a_run_without_records() -> None:
    broken = runs(1).assign(reasons="program p: it ended", causes=void_reasons.FAILED)
    judged = health.void_runs(broken, events((2, "tick", 1e6)))
    assert judged["reasons"].tolist() == ["program p: it ended"] and judged["voided"].all()


def test_a_reason_given_before_voids_a_run_that_was_on_time() -> None:
    given = runs(1).assign(reasons="the agent of h3 died (SIGKILL)")
    judged = health.void_runs(given, events((1, "tick", 1e6)))
    assert judged["voided"].all()
    assert judged["reasons"][0] == "the agent of h3 died (SIGKILL)"


@pytest.mark.parametrize(("voided", "ok"), [(0, True), (1, True), (2, False)])
def test_a_cell_is_not_ok_above_five_percent_of_voided_runs(voided: int, ok: bool) -> None:
    table = runs(*range(20)).assign(**ON_TIME)
    table["voided"] = table["run"] < voided
    table["reasons"] = ["late" if each else "" for each in table["voided"]]
    summary = health.summarize(table, [], {})
    assert summary["ok"] is ok
    assert summary["voided"] == voided


def test_an_unexplained_datagram_makes_the_whole_not_ok() -> None:
    table = runs(1).assign(**ON_TIME, voided=False)
    summary = health.summarize(table, ["r1: 3 datagrams vanished"], {})
    assert summary["ok"] is False
    assert summary["reasons"] == ["r1: 3 datagrams vanished"]


def test_a_reason_that_voids_all_runs_of_a_network_is_listed_once() -> None:
    table = pd.concat([runs(1), runs(2).assign(cell=1)]).assign(**ON_TIME, voided=True)
    table["reasons"] = ["r1: 3 datagrams vanished", f"{LATE}; r1: 3 datagrams vanished"]
    summary = health.summarize(table, ["star of 16: r1: 3 datagrams vanished"], {})
    assert summary["reasons"] == ["star of 16: r1: 3 datagrams vanished"]
    assert summary["voided"] == 2


def test_pressure_is_a_difference_of_totals() -> None:
    delta = health.Pressure(5.0, 2.5).since(health.Pressure(4.0, 2.0))
    assert delta == {"cpu_waiting_s": 1.0, "cpu_steal_s": 0.5}


def test_pressure_of_this_machine_can_be_read() -> None:
    now = health.Pressure.now()
    assert now.steal_s >= 0
    assert math.isnan(now.waiting_s) or now.waiting_s >= 0


@pytest.mark.parametrize(
    ("cause", "remedy"),
    [
        (void_reasons.FAILED, "to fix the protocol"),
        (STATES["T"].cause, "to avoid stopping the agents"),
        (void_reasons.LATE, "a longer round"),
        (f"{void_reasons.FAILED} {void_reasons.LATE}", "to fix the protocol"),
    ],
)
def test_the_remedy_goes_by_the_cause_and_not_by_the_words(cause: str, remedy: str) -> None:
    why = "failed: whatever was stopped by it"
    table = runs(0).assign(**ON_TIME, voided=True, reasons=why, causes=cause)
    (reason,) = health.summarize(table, [], {})["reasons"]
    assert f"{why}; the remedy is {remedy}" in reason


@pytest.mark.parametrize(
    ("cause", "remedy"),
    [
        (void_reasons.FAILED, "to fix the program; its output is in the `logs` folder"),
        (void_reasons.LATE, "fewer nodes or an idle machine"),
    ],
)
def test_the_remedy_for_a_program_is_one_that_it_has(cause: str, remedy: str) -> None:
    """`testbed check` refuses programs, and nobody can change the length of their rounds."""
    table = runs(0).assign(**ON_TIME, voided=True, reasons="ended", causes=cause, timing=None)
    (reason,) = health.summarize(table, [], {})["reasons"]
    assert f"the remedy is {remedy}" in reason and "round_s" not in reason


def test_sends_that_the_sender_s_kernel_refused_void_their_run_alone() -> None:
    """An EAGAIN is a loss that no gate but this one sees: nothing was sent, so nothing vanished."""
    refused = events(*[(1, "drop", EAGAIN)] * 3, (2, "drop", 0.0), (0, "drop", EAGAIN))
    refused["reason"] = [Reason.send_error] * 3 + [Reason.corrupt, Reason.send_error]
    ticks = events((1, "tick", 1e6), (2, "tick", 1e6))
    judged = health.void_runs(runs(1, 2), pd.concat([ticks, refused.assign(host=5)]))
    refused, healthy = judged["reasons"]
    assert refused.startswith("3 sends failed, mostly at node 5 (EAGAIN), ") and not healthy
    assert "send less at once" in refused
    assert not health.void_only_for_lateness(health.summarize(judged, [], {}), judged), (
        "it is no lateness"
    )


def test_a_step_that_came_late_spoils_its_runs_as_all_lateness_does() -> None:
    reason = health.describe_if_late("step kill of fault 0", 0.2, 0.5, at="")
    assert reason and reason.text == "step kill of fault 0 200 ms late, limit 50 ms"
    assert health.describe_if_late("packets", 0.04999, 0.5) is None, "below a tenth of the round"
    given = runs(1).assign(**void_reasons.make_columns([reason]))
    judged = health.void_runs(given, events((1, "tick", 1e9)))
    assert health.void_only_for_lateness(health.summarize(judged, [], {}), judged)


LATE = "rounds 218 ms late at p99, limit 120 ms; receipts 265 ms late at p99, limit 120 ms"


@pytest.mark.parametrize(
    ("voided", "known", "unexplained", "spoilt"),
    [
        (2, void_reasons.LATE, [], True),
        (1, void_reasons.LATE, [], False),  # few enough: the cell is judged without it
        (2, void_reasons.OTHER, [], False),
        (2, f"{void_reasons.LATE} {void_reasons.OTHER}", [], False),
        (2, void_reasons.LATE, ["r1: 3 datagrams vanished"], False),
    ],
)
def test_void_only_for_lateness_is_false_if_there_is_another_cause(
    voided: int, known: str, unexplained: list[str], spoilt: bool
) -> None:
    table = runs(*range(20)).assign(**ON_TIME)
    table["voided"] = table["run"] < voided
    table["reasons"] = [LATE if each else "" for each in table["voided"]]
    table["causes"] = [known if each else "" for each in table["voided"]]
    assert health.void_only_for_lateness(health.summarize(table, unexplained, {}), table) is spoilt


@pytest.mark.parametrize(("kind", "again"), [("dissemination", False), ("saturated", True)])
def test_one_late_run_in_twenty_spoils_a_cell_that_is_counted_as_a_whole(
    kind: str, again: bool
) -> None:
    late = pd.Series([void_reasons.LATE, *[""] * 19])
    table = runs(*range(20)).assign(kind=kind, causes=late, voided=late != "")
    assert health.cell_void_for_lateness(table) is again


@pytest.mark.parametrize(("kind", "late"), [("dissemination", 0.002), ("saturated", 0.2)])
def test_the_lateness_of_a_cell_is_that_of_the_runs_that_may_not_be_void(
    kind: str, late: float
) -> None:
    table = runs(*range(41)).assign(**ON_TIME, kind=kind)
    table.loc[7, "receive_p99_s"] = 0.1
    assert health.compute_lateness_ratio(table) == pytest.approx(late)
    assert health.compute_lateness_ratio(table, ["tick_p99_s"]) == pytest.approx(0.002)


def test_late_rounds_and_receipts_are_lateness() -> None:
    judged = health.void_runs(runs(1), events((1, "tick", 1e9), (1, "receive", 1e9)))
    assert health.void_only_for_lateness(health.summarize(judged, [], {}), judged)


def test_runs_that_started_within_ten_rounds_before_a_late_timer_are_disturbed() -> None:
    """A timer is late 3.0 s after the first start: 10 rounds of 0.2 s look back to 1.0 s."""
    starts_s = {1: 0.0, 2: 0.9, 3: 1.1, 4: 2.9, 5: 3.1}
    frame = runs(*starts_s, round_s=0.2).assign(start_ns=[s * 1e9 for s in starts_s.values()])
    ticks = [events((run, "tick", 1e6)) for run in starts_s]
    late = events((2, "tick", 0.02e9), time_ns=int(2.1e9))
    assert health.find_disturbed_runs(frame, pd.concat([*ticks, late])) == {3, 4}
    assert health.find_disturbed_runs(frame, pd.concat(ticks)) == set()


def test_a_reason_names_its_cell_by_the_options_that_differ() -> None:
    cells = [runs(cell).assign(cell=cell, options=f'{{"p": {cell}, "k": 2}}') for cell in (1, 2)]
    table = pd.concat(cells).assign(**ON_TIME, voided=True, reasons="late")
    reasons = health.summarize(table, [], {})["reasons"]
    assert [reason.partition(", ")[0] for reason in reasons] == ["push (p = 1)", "push (p = 2)"]
