"""Decides whether a protocol passes, for `testbed check`, `testbed grade` and the web page."""

from collections.abc import Callable
from pathlib import Path

from agents import registry
from agents.options import OptionError
from agents.runtime import error_location
from testbed.simulator.sandbox.watchdog import call_time_limit
from testbed.teaching.checker import diagnosis, promises, purity
from testbed.teaching.checker.findings import Finding
from testbed.teaching.checker.promises import Report
from testbed.teaching.checker.shared_variables import SharedVariables
from testbed.teaching.checker.task import Task

SCHEDULES, SEED = 20, 1
"""The number and the seed of the schedules in which a solution of an assignment must keep its
promises."""
PURITY_MESSAGE = (
    "a protocol must not use clocks, sockets, files or its own random number generator; use `now` "
    "for the time and `rng` for random numbers"
)


def make_crash_report(file: Path, error: BaseException) -> Report:
    crash = Finding("crash", error_location.describe_error_in(error, str(file)))
    return Report(file.stem, 0, [], None, [], [crash])


def judge(
    task: Task,
    schedules: int = SCHEDULES,
    seed: int = SEED,
    step: Callable[[], None] = lambda: None,
    *,
    draws: bool = False,
    may_extend: bool = False,
) -> Report:
    """Diagnoses a protocol, and tests its promises with `promises.examine_protocol`. That test is
    skipped if the protocol hangs, or if it has a model answer and any finding. Raises `Hung`.
    `may_extend` is explained in `purity.find_file_impurities`."""
    plugin = task.plugin
    is_shipped = plugin.path.parent == registry.FOLDER
    variables = None if is_shipped else SharedVariables(plugin)
    try:
        result = diagnosis.Diagnosis() if is_shipped else diagnosis.diagnose(task)
    except OptionError, MemoryError:  # callers have their own messages for these
        raise
    except (Exception, SystemExit) as error:  # from a constructor, or a call of exit()
        return make_crash_report(plugin.path, error)
    if any(task.question.model or each.kind == "hangs" for each in result.findings):
        impurities = purity.find_file_impurities(plugin.path, may_extend=may_extend)
        report = Report(plugin.name, 0, [], None, impurities)
    else:
        fuzz = not task.question.model  # no shipped assignment covers malformed datagrams
        with call_time_limit(purity.list_code_files(plugin.path)):
            report = promises.examine_protocol(
                plugin, schedules, seed, step, draws=draws, fuzz=fuzz, may_extend=may_extend
            )
    shared = variables.describe_changed() if variables else []
    if failure := report.failure:  # the likeliest cause comes first
        report = report._replace(failure=failure._replace(violations=shared + failure.violations))
    return report._replace(
        findings=result.findings, example=result.example, history=task.history, shared=shared
    )
