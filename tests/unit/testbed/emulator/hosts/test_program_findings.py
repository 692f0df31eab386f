"""Which reports of the diagnosis end a session, and which reach the stored results."""

from __future__ import annotations

from threading import Thread

import pytest

from testbed.emulator.hosts.program_findings import ProgramFindings
from testbed.errors import Notice
from testbed.reports.terminal import text_tables

STALLED = {"kind": "stalled", "text": "program p: why", "is_certain": True, "packets_arrive": True}


@pytest.mark.parametrize(
    ("is_impaired", "is_certain", "ends"),
    [(False, True, True), (False, False, False), (True, True, False)],
)
def test_a_stall_ends_the_session_if_nothing_else_explains_it(is_impaired, is_certain, ends):
    findings = ProgramFindings(is_impaired)
    assert (
        findings.record_report(STALLED | {"is_certain": is_certain})
        == findings.is_unmatched
        == ends
    )


def test_a_stall_is_stored_until_a_multicast_spreads():
    findings = ProgramFindings(is_impaired=True)
    findings.record_report(STALLED)
    assert findings.notes() == ["no multicast reached another host with program p: why"]
    findings.record_report({"kind": "spread", "text": ""})
    assert not findings.notes()


def test_a_report_has_each_warning_once_for_each_program():
    texts = ["program v1: h2 buffers", "program v1: h13 buffers", "program v2: h2 buffers"]
    lines = text_tables.list_health_remarks({"program_warnings": texts})
    assert lines == [f"warning: {text}" for text in texts[::2]]


@pytest.mark.parametrize("in_thread", [True, False])
def test_a_warning_points_at_the_code_of_the_user(in_thread):
    findings, report = ProgramFindings(), {"kind": "warning", "text": "program p: why"}
    with pytest.warns(Notice, match="program p: why") as caught:
        if in_thread:
            (thread := Thread(target=findings.record_report, args=[report])).start()
            thread.join()
        else:
            findings.record_report(report)
    assert caught[0].filename == __file__


def test_a_late_starter_whose_packets_arrive_is_no_error():
    findings = ProgramFindings()
    findings.record_report(STALLED | {"is_certain": False, "may_start_late": True})
    assert findings.error_at_end
    findings.record_report({"kind": "reachable", "text": ""})
    assert not findings.error_at_end and not findings.notes()
