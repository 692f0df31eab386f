"""Runs a test again by itself if a busy machine made its runs on hosts late.

Late runs say nothing. So if lateness is the only reason against the runs of a test, the test is run
again with no other test beside it, whether it passed or failed: at the end of the session, or after
`pytest -n` in the next session of `pytest -m quiet`.

The second result counts. Only a check of time is excused, and only if a plain timer beside the test
was too late as well. A check of time raises `Late`, as `assert_in_time` and `assert_healthy` do.

A test that makes its runs late on purpose has the marker `late`.
"""

from __future__ import annotations

import json
from collections.abc import Generator
from math import inf, isfinite
from pathlib import Path
from typing import Any

import pandas as pd
import pytest

from testbed.records.fidelity import health
from testbed.records.tables import RunTables
from tests.plain_timer import PlainTimer

LATE = "late"
"""The category of tests that wait to be run again, in pytest's summary and in its cache."""


class Late(AssertionError):
    """A check of time failed. `limit_s` is the lateness that the check allows."""

    def __init__(self, text: str, limit_s: float = inf) -> None:
        super().__init__(text)
        self.limit_s = limit_s


def assert_in_time(measured_s: float, limit_s: float, planned_s: float = 0) -> None:
    """Asserts an upper bound on a real time. `planned_s` is the part of that time which an idle
    machine needs too, such as a link's delay."""
    assert isfinite(measured_s), "no time was measured"
    if measured_s >= limit_s:
        raise Late(f"{measured_s:.4g} s is not below {limit_s:.4g} s", limit_s - planned_s)


def assert_healthy(tables: RunTables) -> None:
    """Asserts that the runs may be judged."""
    errors = tables.health["reasons"]
    if health.void_only_for_lateness(tables.health, tables.runs):
        round_s = tables.runs.loc[tables.runs["voided"], "round_s"].min()
        raise Late("; ".join(errors), health.MAX_LATE_SHARE * round_s)
    assert tables.health["ok"] and not errors, errors


def reasons(folder: Path) -> str:
    """The reasons against the runs below a folder; empty if there are others than lateness.

    Also empty if the runs cannot be read, because tests damage run directories on purpose. The test
    then keeps its own result. An exception in a hook would end the whole suite.
    """
    said = []
    try:
        for file in folder.rglob("health.json"):
            state = json.loads(file.read_text())
            if not state["ok"]:
                if not _only_late(file.parent):
                    return ""
                said += state["reasons"]
        return "; ".join(dict.fromkeys(said))
    except Exception:
        return ""


def _only_late(run_dir: Path) -> bool:
    """Whether nothing but lateness is held against a run directory. A validation has no tables; its
    manifest names the directories that have them."""
    state = json.loads((run_dir / "health.json").read_text())
    if state["ok"]:
        return True
    if (table := run_dir / "runs.parquet").exists():
        return health.void_only_for_lateness(state, pd.read_parquet(table))
    parts = json.loads((run_dir / "manifest.json").read_text())["runs"]
    return bool(parts) and all(_only_late(Path(part)) for part in parts)


def _lateness(item: pytest.Function, call: pytest.CallInfo[None]) -> str:
    """How a test on a network was late; empty if it was on time, or late on purpose."""
    if not item.get_closest_marker("network") or item.get_closest_marker("late"):
        return ""
    if call.excinfo and call.excinfo.errisinstance(Late):
        return str(call.excinfo.value)
    folder = item.funcargs.get("tmp_path")
    return reasons(folder) if folder else ""


class Repeats:
    """The plugin. `late` has the node ids of the tests whose next run is by itself."""

    def __init__(self, config: pytest.Config) -> None:
        self.cache = getattr(config, "cache", None)  # None with -p no:cacheprovider
        self.beside = hasattr(config, "workerinput") or bool(config.getoption("tx", None))
        self.late: list[str] = []
        if self.cache and not self.beside:
            self.late = self.cache.get(LATE, [])

    def pytest_sessionstart(self, session: pytest.Session) -> None:
        self.session = session

    @pytest.hookimpl(tryfirst=True)
    def pytest_collection_modifyitems(self, items: list[pytest.Item]) -> None:
        for item in items:
            if item.nodeid in self.late:
                item.add_marker("quiet")

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_call(self, item: pytest.Item) -> Generator[None]:
        if item.nodeid not in self.late:
            return (yield)
        timer = PlainTimer()
        try:
            try:
                return (yield)
            finally:
                timer_late_s = timer.stop()
        except Late as failure:
            control = f"a plain timer was up to {timer_late_s * 1000:.1f} ms late"
            if timer_late_s >= failure.limit_s:
                pytest.skip(f"{item.name} was late even by itself, and {control}: {failure}")
            failure.add_note(f"The machine was on time: {control}.")
            raise

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_makereport(
        self, item: pytest.Function, call: pytest.CallInfo[None]
    ) -> Generator[None, Any, pytest.TestReport]:
        report: pytest.TestReport = yield
        if call.when == "call" and item.nodeid not in self.late and (said := _lateness(item, call)):
            report.outcome = "skipped"
            report.longrepr = (str(item.path), item.location[1] or 0, f"late: {said}")
            report.again = True
            if not self.beside:
                self.late.append(item.nodeid)
                item.session.items.append(item)
        return report

    def pytest_report_teststatus(self, report: pytest.TestReport) -> tuple[str, str, str] | None:
        return (LATE, "L", "LATE") if getattr(report, "again", False) else None

    def pytest_terminal_summary(self, terminalreporter: pytest.TerminalReporter) -> None:
        late = terminalreporter.stats.get(LATE, [])
        for report in late:
            terminalreporter.write_line(f"LATE, to be run again: {report.nodeid}")
        waiting = [report.nodeid for report in late] if self.beside else []
        if self.cache:
            self.cache.set(LATE, waiting)  # only warns if it cannot write
        stored = self.cache.get(LATE, []) if self.cache else []
        if {*waiting} - {*stored} and not hasattr(self.session.config, "workerinput"):
            terminalreporter.write_line(
                "FAILED: late tests cannot run again without a cache; make .pytest_cache writable."
            )
            self.session.exitstatus = self.session.exitstatus or pytest.ExitCode.TESTS_FAILED
