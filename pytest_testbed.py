"""The pytest plugin of gossip-testbed: tests of your own programs on emulated, lossy networks.

A test that uses `start_network` or `testbed_lab` runs in a lab: a forked process with private
namespaces. pytest runs the whole test there, with the hooks of all plugins, so the outcome is
decided as it is outside. Only reports and warnings are passed back. Fixtures of a wider scope than
`function` stay outside, so tests still share them.

pytest loads this module for every test suite, so it is kept outside the package `testbed`, whose
import takes time and claims the module names `agents` and `topologies`. It must also load
under old versions of pytest and pluggy, which have no stash and no `wrapper=True`.
"""

from __future__ import annotations

import faulthandler
import pickle
import sys
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from functools import cache
from types import SimpleNamespace
from typing import TYPE_CHECKING, Any
from warnings import WarningMessage

import pytest
from _pytest.runner import call_and_report

if TYPE_CHECKING:
    from testbed import Network


@pytest.fixture
def testbed_lab(request: pytest.FixtureRequest) -> None:
    """Runs the test in private namespaces, where any user can start a `testbed.Network`."""
    if not isinstance(request.node.ihook, _Recorder):
        pytest.fail(
            "testbed_lab, start_network: the test is not in a lab; name the fixture as an argument "
            "of a test function or of its fixtures, not in getfixturevalue()",
            pytrace=False,
        )


@pytest.fixture
def start_network(testbed_lab: None) -> Iterator[Callable[..., Network]]:
    """A function that starts a network and returns it. It takes the arguments of `testbed.Network`:
    `start_network("two_subnets", nodes=4, loss_ratio=0.3)`."""
    import testbed

    with ExitStack() as networks:
        yield lambda *args, **kwargs: networks.enter_context(testbed.Network(*args, **kwargs))


@cache
def _find_emulation_obstacle() -> str | None:
    """Returns why this machine cannot emulate hosts, or None if it can."""
    if sys.platform != "linux":
        return f"they need Linux, not {sys.platform}"
    from testbed import Network  # noqa: F401 - once, and not in each lab
    from testbed.emulator import abilities

    return abilities.obstacle()


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_protocol(item: pytest.Item, nextitem: pytest.Item | None) -> bool | None:
    """Runs a test in a lab, between the setup and the teardown of its wider fixtures."""
    wanted = "testbed_lab" in getattr(item, "fixturenames", ())
    if not wanted or not isinstance(item, pytest.Function) or isinstance(item.ihook, _Recorder):
        return None
    if obstacle := _find_emulation_obstacle():
        item.add_marker(pytest.mark.skip(reason=f"no hosts can be emulated here: {obstacle}"))
        return None
    item.ihook.pytest_runtest_logstart(nodeid=item.nodeid, location=item.location)
    item._initrequest()
    with _override_methods(item, setup=lambda: _set_up_wider_fixtures(item), teardown=lambda: None):
        setup = call_and_report(item, "setup", log=False)
    reports = _run_test_in_lab(item, setup) if setup.passed else [setup]
    inner = reports.pop() if reports[-1].when == "teardown" else None
    for report in reports:
        item.ihook.pytest_runtest_logreport(report=report)
    if item.session.shouldfail or item.session.shouldstop:
        nextitem = None
    outer = call_and_report(item, "teardown", log=False, nextitem=nextitem)
    item.ihook.pytest_runtest_logreport(
        report=_merge_teardown_reports(inner, outer) if inner else outer
    )
    item.ihook.pytest_runtest_logfinish(nodeid=item.nodeid, location=item.location)
    item._initrequest()  # lets go of the fixtures' values
    return True


@contextmanager
def _override_methods(item: pytest.Item, **methods: Callable[[], None]) -> Iterator[None]:
    """Replaces methods of a test item while the body runs."""
    vars(item).update(methods)
    try:
        yield
    finally:
        for name in methods:
            delattr(item, name)


def _set_up_wider_fixtures(item: pytest.Function) -> None:
    definitions = item._fixtureinfo.name2fixturedefs
    for name in item.fixturenames:
        if name in definitions and definitions[name][-1].scope != "function":
            value = item._request.getfixturevalue(name)
            if name == "tmp_path_factory":
                value.getbasetemp()  # or each lab would clear the folder again


def _run_test_in_lab(item: pytest.Function, setup: pytest.TestReport) -> list[pytest.TestReport]:
    """Runs a test in a lab, passes its warnings on to pytest, and returns its reports."""
    from testbed.emulator import lab

    hook = item.config.hook
    # The lab sets its own timers. It would wait for ever for the thread of faulthandler's.
    faulthandler.cancel_dump_traceback_later()
    if hasattr(hook, "pytest_timeout_cancel_timer"):
        hook.pytest_timeout_cancel_timer(item=item)
    try:
        reports, warnings = lab.call(lambda: _run_and_record(item))
    except pytest.exit.Exception:
        raise
    except Exception as error:
        reason = f"{type(error).__name__}: {error}"
        with _override_methods(item, runtest=lambda: pytest.fail(reason, pytrace=False)):
            return [setup, call_and_report(item, "call", log=False)]
    for warning in warnings:
        item.ihook.pytest_warning_recorded.call_historic(kwargs=warning)
    item._report_sections.clear()  # the lab's reports have them
    return [hook.pytest_report_from_serializable(config=item.config, data=each) for each in reports]


def _merge_teardown_reports(
    inner: pytest.TestReport, outer: pytest.TestReport
) -> pytest.TestReport:
    """Returns one report for the teardown in the lab and that of the wider fixtures."""
    inner.sections += outer.sections
    inner.duration += outer.duration
    if outer.failed:
        both = f"{inner.longreprtext}\n\n{outer.longreprtext}"
        inner.longrepr, inner.outcome = both if inner.failed else outer.longrepr, "failed"
    return inner


def _run_and_record(item: pytest.Function) -> tuple[list[dict[str, Any]], list[dict[str, Any]]]:
    """Runs a test inside its lab. Returns its serialized reports and its warnings."""
    recorder = _Recorder(item)
    vars(item.session)["gethookproxy"] = lambda _: recorder
    # With the parent as the next item, pytest tears down nothing but the test itself.
    item.session._setupstate.teardown_exact(item.parent)  # type: ignore[arg-type]
    item._initrequest()
    # The lab tears down all that it sets up, also a wider fixture from getfixturevalue().
    for finalizers, _ in item.session._setupstate.stack.values():
        finalizers.clear()
    item.config.hook.pytest_runtest_protocol(item=item, nextitem=None)
    return recorder.reports, recorder.warnings


class _Recorder:
    """A stand-in for pytest's hooks in a lab. It keeps reports and warnings for the reporters,
    which are outside."""

    def __init__(self, item: pytest.Item) -> None:
        self._hooks, self._config = item.ihook, item.config
        self.reports: list[dict[str, Any]] = []
        self.warnings: list[dict[str, Any]] = []
        self.pytest_runtest_logstart = self.pytest_runtest_logfinish = lambda **_: None
        self.pytest_warning_recorded = SimpleNamespace(call_historic=self._keep_warning)

    def __getattr__(self, name: str) -> Any:
        return getattr(self._hooks, name)

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        arguments = {"config": self._config, "report": report}
        self._hooks.pytest_report_teststatus(**arguments)  # fails a test whose subtests failed
        report.user_properties = [
            (key, _make_picklable(value)) for key, value in report.user_properties
        ]
        fields = self._hooks.pytest_report_to_serializable(**arguments)
        self.reports.append({name: _make_picklable(value) for name, value in fields.items()})

    def _keep_warning(self, kwargs: dict[str, Any]) -> None:
        warning = kwargs["warning_message"]
        category = next(each for each in warning.category.__mro__ if _make_picklable(each) is each)
        copy = WarningMessage(str(warning.message), category, warning.filename, warning.lineno)
        self.warnings.append({**kwargs, "warning_message": copy})


def _make_picklable(value: Any) -> Any:
    """Returns the value itself if it can be pickled, and otherwise its text."""
    try:
        pickle.loads(pickle.dumps(value))
    except Exception:  # pickling an unusual object may fail in any way
        return str(value)
    return value
