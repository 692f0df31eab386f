"""The checker notices faults that are planted in the product.

Each fault is one edit of one function. Its experiment passes without the edit, so the finding is
the edit's.
"""

from __future__ import annotations

import importlib
import inspect
import re
import textwrap
import tomllib
from collections.abc import Callable
from dataclasses import dataclass
from functools import cache
from pathlib import Path

import pytest

from tests.generated import checker
from tests.generated.generator import Case

pytestmark = pytest.mark.long

PUSH = 'grid.nodes = 8\nprotocol.push.retention = "forever"\nrun.repeats = 3\n'
CUT = PUSH + 'faults = [{ kind = "partition", at_s = 0, sets = [0.5] }]'
SYNC = 'grid = { nodes = 16, timing = "sync" }\nprotocol.push.fan_out = 4\nrun.repeats = 8'
RIVALS = 'grid = { protocol = ["push", "pull", "push_pull"], nodes = 8 }\nrun.repeats = 3'
PAIRED = PUSH.replace("= 8", "= [4, 8]") + "run.check_ms = [0, 300]"
LINK_DOWN = """experiment.claims = ["C11"]
grid = { nodes = [8, 12, 16, 24, 32] }
protocol.push.retention = "forever"
faults = [{ kind = "link_down", link = "r0-r1", at_s = 0 }]
run = { kind = "saturated", sources = "all", rounds = 100 }
"""


@dataclass(frozen=True)
class Fault:
    experiment: str
    function: str
    """Its module below `testbed`, and its name."""
    right: str
    wrong: str
    finding: str


FAULTS = {
    "hosts that are cut off count as reached": Fault(
        CUT,
        "summary.answer.result_words.describe_achievement",
        "count == nodes",
        "is_complete",
        "headline: .*reached all 8 hosts",
    ),
    "a stopped run is called never": Fault(
        PUSH + "run.horizon_rounds = 1",
        "analysis.queries.outcomes._compute_outcomes",
        "_has_died_out(tables, rounds) & has_missed_hosts",
        "has_missed_hosts",
        "table: .*never.* go on",
    ),
    "the interval is too narrow": Fault(
        SYNC,
        "evaluation.rows.intervals.fit_interval",
        "max(low, floor),",
        "(low + mean) / 2,",
        "headline: .*the interval is .* not ",
    ),
    "a winner is named without an interval": Fault(
        RIVALS,
        "evaluation.rows.figures.Mean.is_below",
        "p_above(0) <= alpha",
        "p_above(0) <= 1",
        "headline: .*chance is told as an effect",
    ),
    "a clear difference is called chance": Fault(
        PUSH.replace("= 3", "= 8") + "grid.loss_ratio = [0, 0.7]",
        "evaluation.effects.compared_measures.compare_means",
        "low.is_below(high, alpha / 2)",
        "False",
        "headline: .*the difference is clear",
    ),
    "a fault after the last delivery is not named": Fault(
        PUSH + 'run.linger_rounds = 20\nfaults = [{ kind = "kill", nodes = 1, at_round = 15 }]',
        "analysis.queries.played_faults.find_late_faults",
        "min(times_s) > delivered_s + 1e-9",
        "False",
        "headline: .*lacks the remark _after_delivery",
    ),
    "chance is told as an effect": Fault(
        PUSH + "grid.loss_ratio = [0, 0.1]",
        "evaluation.effects.compared_measures.compare_means",
        "low.is_below(high, alpha / 2)",
        "low.value < high.value",
        "headline: .*chance is told as an effect",
    ),
    "a plain answer is withheld": Fault(
        PUSH,
        "evaluation.effects.row_results.has_figures",
        "figures.has_receiver(row)",
        "False",
        "headline: .*could give figures",
    ),
    "an option that two protocols set differently is hidden": Fault(
        RIVALS,
        "evaluation.rows.row_settings.format_fixed_settings",
        "if stated",
        "if False",
        "table: .*hides that it has",
    ),
    "the table hides a list that is varied together with the sizes": Fault(
        PAIRED,
        "reports.terminal.text_tables._make_paired_columns",
        "if not paired",
        "if True",
        "table: .*hides that it has check_ms",
    ),
    "the headline hides a list that is varied together with the sizes": Fault(
        PAIRED,
        "evaluation.effects.axes.Grid.describe",
        "[axis, *_list_differing_settings(cells, self.varied)]",
        "[axis]",
        "headline: .*(hides that it has|has another name)",
    ),
    "a measure is left out": Fault(
        PUSH.replace("= 3", "= 12").replace("= 8", "= [6, 24]"),
        "evaluation.effects.compared_measures._choose_load_measures",
        "load_metric.choose_loads(rows)",
        "()",
        "headline: it lacks the load",
    ),
    "a factor is upside down": Fault(
        RIVALS,
        "summary.answer.effect_words.format_factor",
        "last / first",
        "first / last",
        "answer_table: .*the factor is",
    ),
    "a factor that is not significant lacks its parentheses": Fault(
        RIVALS,
        "summary.answer.effect_words.format_factor",
        "(×{text})",
        "×{text}",
        "answer_table: .*(is not significant|is open)",
    ),
    "a host sends more than its link carries": Fault(
        PUSH + "run.payload_bytes = 30000\nrun.horizon_rounds = 4\n"
        'topology.default.access_up = "rate_mbit=0.1"',
        "analysis.queries.load.backlog.has_fixed_rates",
        "return rated",
        "return False",
        r"table: column 'kB sent per host\*'",
    ),
    "a time has the wrong unit": Fault(
        PUSH,
        "evaluation.rows.figures.Figure.say",
        "self.unit.format",
        "self.unit.replace('round{s}', 'ms').format",
        "headline: .* ms",
    ),
    "the wrong runs break a bound": Fault(
        PUSH.replace("= 3", "= 8") + "expect.rounds_to_all = { most = 2 }",
        "verdicts.bounds.run_limits.evaluate_runs",
        "met.trials - met.successes",
        "met.trials",
        "status: '8 of 8 runs broke it'",
    ),
    "a mean stands in the wrong row": Fault(
        RIVALS,
        "reports.terminal.effects_table._format_means",
        "column.cells, signs",
        "reversed(column.cells), signs",
        "answer_table: .*the mean is",
    ),
    "a sentence is new": Fault(
        PUSH,
        "summary.notes.make_sentences",
        "{capitalize(text)}.",
        "{capitalize(text)}, which is optimal.",
        "headline: the sentence is not understood",
    ),
    "a claim is judged outside its assumptions": Fault(
        LINK_DOWN,
        "analysis.queries.cell_conditions.parse_conditions",
        "stored_faults.read_cell_faults(cell)",
        "()",
        "claims: refuted with two seeds: C11",
    ),
    "a metric fails": Fault(
        PUSH,
        "analysis.queries.arrival_times.count_packets",
        "MAX_DATAGRAM",
        "MISSPELT",
        "warnings: PluginWarning",
    ),
}


def plant(fault: Fault, monkeypatch: pytest.MonkeyPatch) -> None:
    """Replaces the function's code, so that all modules that have imported it get the fault."""
    path = f"testbed.{fault.function}"
    module_name = re.sub(r"(\.[A-Z]\w*)?\.\w+$", "", path)
    function = module = importlib.import_module(module_name)
    for name in path.removeprefix(f"{module_name}.").split("."):
        function = getattr(function, name)
    source = textwrap.dedent(inspect.getsource(function))
    assert fault.right in source
    scope = dict(vars(module))
    exec(source.replace(fault.right, fault.wrong, 1), scope)
    monkeypatch.setattr(function, "__code__", scope[function.__name__].__code__)


def check(experiment: str, folder: Path) -> checker.Report:
    return checker.check(Case(1, tomllib.loads(experiment)), folder)


@pytest.fixture(scope="module")
def check_once(tmp_path_factory: pytest.TempPathFactory) -> Callable[[str], checker.Report]:
    """Faults with the same experiment share its report without a fault."""
    return cache(lambda experiment: check(experiment, tmp_path_factory.mktemp("right")))


@pytest.mark.thorough
@pytest.mark.parametrize("name", FAULTS)
def test_the_checker_notices_each_planted_fault(
    name: str,
    check_once: Callable[[str], checker.Report],
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    fault = FAULTS[name]
    assert check_once(fault.experiment).findings == []
    plant(fault, monkeypatch)
    report = check(fault.experiment, tmp_path / "wrong")
    assert any(re.match(fault.finding, each) for each in report.findings), report
