"""A test whose runs on hosts were late is run again by itself, whatever it found."""

from __future__ import annotations

import json
import shutil
import signal
import time
from pathlib import Path

import pandas as pd
import pytest

from testbed.experiment.plan import void_reasons
from tests import lateness
from tests.plain_timer import PlainTimer

pytestmark = pytest.mark.long

pytest_plugins = "pytester"
ROOT = Path(lateness.__file__).parents[1]

CONFTEST = """
import json, shutil
import pytest
from tests.lateness import Repeats

def pytest_configure(config):
    config.addinivalue_line("markers", "late:")
    config.addinivalue_line("markers", "quiet:")
    config.addinivalue_line("markers", "network:")
    config.pluginmanager.register(Repeats(config))

@pytest.fixture
def emulate(tmp_path, pytestconfig):
    def emulate(*found):
        '''Run number n of a test is void for found[n].'''
        times = pytestconfig.rootpath / tmp_path.name.rstrip("0123456789")
        number = len(times.read_text()) if times.exists() else 0
        times.write_text("x" * (number + 1))
        cause = found[min(number, len(found) - 1)]
        state = {"ok": not cause, "unexplained": [], "reasons": [f"it was {cause}"]}
        (tmp_path / "health.json").write_text(json.dumps(state))
        shutil.copy(f"{TABLES}/{cause}.parquet", tmp_path / "runs.parquet")
        return not cause
    return emulate
"""
LATE, OTHER, BOTH = (
    void_reasons.LATE,
    void_reasons.OTHER,
    f"{void_reasons.LATE} {void_reasons.OTHER}",
)


@pytest.fixture(scope="module")
def tables(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A table of one run for each cause. Made outside of `pytester`, which forgets what is imported
    under it, although the library for tables cannot be loaded twice."""
    folder = tmp_path_factory.mktemp("tables")
    for cause in ("", LATE, OTHER, BOTH):
        runs = pd.DataFrame({"voided": [cause != ""], "causes": [cause]})
        runs.to_parquet(folder / f"{cause}.parquet")
    return folder


@pytest.fixture
def session(
    tables: Path, pytester: pytest.Pytester, monkeypatch: pytest.MonkeyPatch
) -> pytest.Pytester:
    monkeypatch.setenv("PYTHONPATH", str(ROOT))
    monkeypatch.setenv("PYTEST_ADDOPTS", "-p no:asyncio")
    # Our packages belong to a plugin, and this process has imported them already.
    pytester.makeini("[pytest]\nfilterwarnings = ignore::pytest.PytestAssertRewriteWarning")
    pytester.makeconftest(CONFTEST.replace("TABLES", repr(str(tables))))
    return pytester


def test_a_late_test_runs_again_at_the_end_and_that_result_counts(
    session: pytest.Pytester,
) -> None:
    session.makepyfile(f"""
        import pytest
        pytestmark = pytest.mark.network
        def test_a_failure_that_was_late_once(emulate): assert emulate("{LATE}", "")
        def test_a_success_that_was_late_once(emulate): assert emulate("{LATE}", "") in (0, 1)
        def test_wrong_on_time_after_it_was_late(emulate): assert emulate("{LATE}", "") is None
        def test_late_again(emulate): assert emulate("{LATE}")
        def test_void_for_another_reason(emulate): assert emulate("{OTHER}", "")
        def test_void_for_both(emulate): assert emulate("{BOTH}", "")
        def test_on_time(emulate): assert emulate("")
    """)
    done = session.runpytest_inprocess("-ra")
    counts = done.parseoutcomes()
    assert counts == {"passed": 3, "failed": 4, "late": 4}
    done.stdout.fnmatch_lines(["FAILED*test_wrong_on_time*", "FAILED*test_late_again*"])


def test_a_test_that_is_late_on_purpose_has_a_result(session: pytest.Pytester) -> None:
    session.makepyfile(f"""
        import pytest
        @pytest.mark.late
        @pytest.mark.network
        def test_late(emulate): assert not emulate("{LATE}")
        def test_without_a_network(emulate): assert not emulate("{LATE}")
    """)
    assert session.runpytest_inprocess().parseoutcomes() == {"passed": 2}


@pytest.mark.thorough
def test_late_tests_of_a_parallel_session_run_again_with_the_quiet_ones(
    session: pytest.Pytester,
) -> None:
    session.makepyfile(f"""
        import pytest
        pytestmark = pytest.mark.network
        @pytest.mark.quiet
        def test_quiet(): pass
        def test_late_once(emulate): assert emulate("{LATE}", "")
        def test_late_twice(emulate): assert emulate("{LATE}")
        def test_on_time(emulate): assert emulate("")
    """)
    beside = session.runpytest_subprocess("-n", "1", "-m", "not quiet")
    assert beside.ret == 0 and beside.parseoutcomes() == {"passed": 1, "late": 2}
    alone = session.runpytest_inprocess("-m", "quiet")
    assert alone.parseoutcomes() == {"passed": 2, "failed": 1, "deselected": 1}
    assert session.runpytest_inprocess("-m", "quiet").parseoutcomes()["deselected"] == 3


@pytest.mark.thorough
def test_a_session_fails_if_it_cannot_store_its_late_tests(session: pytest.Pytester) -> None:
    (session.path / ".pytest_cache").touch()  # even root cannot write below a file
    session.makepyfile(f"""
        import pytest
        @pytest.mark.network
        def test_late(emulate): assert emulate("{LATE}")
    """)
    beside = session.runpytest_subprocess("-n", "1")
    assert beside.ret == pytest.ExitCode.TESTS_FAILED
    beside.stdout.fnmatch_lines(["*make .pytest_cache writable*"])


@pytest.mark.parametrize(("cause", "expected"), [(LATE, "busy"), (OTHER, ""), (BOTH, "")])
def test_a_validation_is_late_if_its_runs_are(
    tables: Path, tmp_path: Path, cause: str, expected: str
) -> None:
    run, validation = tmp_path / "latency" / "1", tmp_path / "validation" / "1"
    for folder in (run, validation):
        folder.mkdir(parents=True)
        state = {"ok": False, "unexplained": [], "reasons": ["busy"]}
        (folder / "health.json").write_text(json.dumps(state))
    shutil.copy(tables / f"{cause}.parquet", run / "runs.parquet")
    (validation / "manifest.json").write_text(json.dumps({"runs": [str(run)]}))
    assert lateness.reasons(tmp_path) == lateness.reasons(validation) == expected


def test_runs_that_cannot_be_read_leave_a_test_its_result(session: pytest.Pytester) -> None:
    session.makepyfile("""
        import pytest
        pytestmark = pytest.mark.network
        @pytest.mark.parametrize("passes", [True, False])
        @pytest.mark.parametrize("text", ['{"ok": false, "reasons": ["late"]}', '{"ok', "[]"])
        def test_damaged(tmp_path, text, passes):
            (tmp_path / "health.json").write_text(text)
            assert passes
    """)
    assert session.runpytest_inprocess().parseoutcomes() == {"passed": 3, "failed": 3}


def test_a_late_timer_excuses_only_a_check_of_time_that_allows_less(
    session: pytest.Pytester, monkeypatch: pytest.MonkeyPatch
) -> None:
    stop = PlainTimer.stop
    monkeypatch.setattr(PlainTimer, "stop", lambda timer: 0 * stop(timer) + 0.05)
    session.makepyfile(f"""
        import pickle, pytest
        from tests.lateness import Late
        pytestmark = pytest.mark.network
        def test_excused(): raise pickle.loads(pickle.dumps(Late("slow", 0.04)))  # as from a lab
        def test_later_than_the_machine(): raise Late("slow", 0.06)
        def test_another_check(emulate): assert emulate("{LATE}")
    """)
    done = session.runpytest_inprocess("-ra")
    assert done.parseoutcomes() == {"skipped": 1, "failed": 2, "late": 3}
    done.stdout.fnmatch_lines(["*The machine was on time*", "SKIPPED*test_excused*50.0 ms late*"])


def test_the_plain_timer_notices_a_pause_of_one_processor() -> None:
    timer = PlainTimer()
    timer.processes[-1].send_signal(signal.SIGSTOP)
    time.sleep(0.3)
    timer.processes[-1].send_signal(signal.SIGCONT)
    assert timer.stop() > 0.25
