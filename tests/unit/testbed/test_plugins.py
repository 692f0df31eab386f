"""Walks the plug-in folders, so that a new file is tested on the day it appears."""

from __future__ import annotations

import importlib
import inspect
import pkgutil
import re
from collections.abc import Iterator
from dataclasses import replace
from types import ModuleType
from typing import Any

import numpy as np
import pandas as pd
import pytest

from agents.parts.buffer import AGE_AT_LOSS, INVERSIONS
from agents.parts.membership_notes import FAILED, JOINED, LEFT
from agents.parts.sessions import LOG
from agents.parts.write_log import TENTATIVES
from agents.protocols.pbbf import AWAKE
from testbed import claims, experiment
from testbed.analysis import metrics, theory
from testbed.analysis.queries import notes
from testbed.analysis.theory import chain
from testbed.claims.rules import target_check
from testbed.errors import PluginWarning
from testbed.evaluation.rows import cell_summary
from testbed.experiment.plugin_index import read_plot_title
from testbed.experiment.programs.note_names import MEMORY, PROCESSOR, TRANSIT
from testbed.records.tables import RunTables
from testbed.reports import plots
from testbed.reports.terminal import effects_table
from testbed.summary.answer import assembly
from testbed.verdicts.claim import Claim
from testbed.verdicts.selection import CONDITIONS
from testbed.verdicts.verdict import INCONCLUSIVE, NOT_RUN, REFUTED, SUPPORTED
from tests import synthetic
from tests.unit.testbed.reports.plots.small_runs import Runs

SAID = {"kill": ((3.0, FAILED), (9.0, JOINED)), "leave": ((3.0, LEFT), (9.0, JOINED))}
"""What nodes say of one that dies, or leaves, and comes back."""
THEORY = [m.name for m in pkgutil.iter_modules(theory.__path__, f"{theory.__name__}.")]
THEORY.append("tests.formulas")
EVIDENCE = {"emulated", "simulated", "computed", "arithmetic"}
CITATION = re.compile(r"\b(19|20)\d\d\b|lecture")


def only(tables: RunTables, *, idle: bool) -> RunTables:
    """The same without the batches in which a program is not idle, or without the others."""
    return replace(tables, batches=tables.batches[tables.batches["idle"] == idle])


def with_loads(tables: RunTables) -> RunTables:
    """The same with two routers, and two directions of a link, that carry what the core does."""
    rows = tables.batches.assign(part=tables.batches.groupby("batch").cumcount())
    rows = rows.assign(packets=rows["core_packets"], router="r", link="l", label="")
    rows["bytes"] = rows["packets"] * synthetic.DATAGRAM_BYTES
    rows = rows.loc[rows.index.repeat(2)]
    return replace(tables, routers=rows, links=rows)


def public_functions(module: ModuleType) -> Iterator[tuple[str, Any]]:
    for name, function in inspect.getmembers(module, inspect.isfunction):
        if function.__module__ == module.__name__ and not name.startswith("_"):
            yield name, function


def worked_numbers(text: str, names: set[str]) -> list[tuple[str, str]]:
    """(expression, printed value) of each `name(...) = value` in a docstring.

    The value is a number, or a list or tuple of numbers and fractions.
    """
    text = re.sub(r"\s+", " ", text)
    found = []
    for start in re.finditer(r"(?<![\w.])([a-z_]\w*)\(", text):
        if start[1] not in names:
            continue
        end = closing(text, start.end() - 1)
        number = r"\[[^]]*\]|\([^)]*\)|-?\d[\d.]*(?:e-?\d+)?"
        value = re.match(rf"((?:\[\d+\]|\.\w+)*) = ({number})", text[end:])
        if value:
            found.append((text[start.start() : end] + value[1], value[2].rstrip(".")))
    return found


def closing(text: str, at: int) -> int:
    """The end of the parentheses that open at `at`."""
    depth = 0
    for place in range(at, len(text)):
        depth += (text[place] == "(") - (text[place] == ")")
        if depth == 0:
            return place + 1
    return len(text)


def tolerance(printed: str) -> float:
    """Half a unit of the last digit printed, and a little for rounding at the half."""
    mantissa, _, power = printed.partition("e")
    decimals = len(mantissa.partition(".")[2])
    return 0.51 * 10.0 ** (int(power or 0) - decimals)


@pytest.mark.parametrize("folder", [claims, metrics, plots])
def test_a_file_with_a_leading_underscore_is_not_a_plug_in(folder, tmp_path, monkeypatch):
    (tmp_path / "_shared.py").touch()
    monkeypatch.setattr(folder, "__path__", [*folder.__path__, str(tmp_path)])
    assert "_shared" not in folder.names()


def test_worked_numbers_are_found_in_running_text() -> None:
    text = "Half at f(256, g(8)) = 5.52, and h(1) = [0, 2/3]: so\n    f()[0].x = -1. Not k(2) = 7."
    assert worked_numbers(text, {"f", "g", "h"}) == [
        ("f(256, g(8))", "5.52"),
        ("h(1)", "[0, 2/3]"),
        ("f()[0].x", "-1"),
    ]


@pytest.mark.long
@pytest.mark.parametrize("name", THEORY)
def test_worked_numbers_of_a_theory_file_hold(name: str) -> None:
    module = importlib.import_module(name)
    names = {**vars(chain), **vars(module)}
    callables = {n for n, value in names.items() if callable(value)}
    texts = [inspect.getdoc(module) or "", *(f.__doc__ or "" for _, f in public_functions(module))]
    found = [pair for text in texts for pair in worked_numbers(text, callables)]
    computes = any(public_functions(module))  # a file of published numbers does not
    assert found or not computes, f"{name}.py shows no worked number"
    for expression, printed in found:
        value = eval(expression, names)
        if printed[0] in "[(":
            parts = printed.strip("[]()").split(",")
            np.testing.assert_allclose(
                np.ravel(value), [float(eval(part)) for part in parts], atol=0.006
            )
        else:
            near = pytest.approx(float(printed), abs=tolerance(printed))
            assert np.asarray(value, dtype=float).item() == near, expression


@pytest.mark.parametrize("name", THEORY)
def test_a_theory_file_cites_its_source(name: str) -> None:
    module = importlib.import_module(name)
    texts = [module.__doc__ or "", *(f.__doc__ or "" for _, f in public_functions(module))]
    assert any(CITATION.search(text) for text in texts)


@pytest.mark.parametrize("name", claims.names())
def test_a_claim_file_registers_everything_beforehand(name: str) -> None:
    module = claims.load(name)
    claim: Claim = module.CLAIM
    assert isinstance(claim, Claim)
    assert (module.__doc__ or "").startswith(f"{claim.id}: ")
    for text in (claim.title, claim.statement, claim.refuted_if, *claim.assumptions):
        assert text and not text.endswith(" ")
    assert CITATION.search(claim.source)
    assert claim.tests > 0 or all(part.check for part in claim.parts.values())
    assert set(claim.simulated) <= set(claim.experiments)
    assert claim.estimator and claim.expect and claim.family
    for part in claim.parts.values():
        assert part.margin.low < part.margin.high
        assert len(part.reason) > 20, "a margin without a reason"
        assert part.expected in (SUPPORTED, REFUTED, INCONCLUSIVE)
        assert part.plot in ("", *plots.names())
    assert set(claim.experiments) <= set(experiment.names())
    assert claim.evidence and set(claim.evidence) <= EVIDENCE
    assert hasattr(module, "judge") or hasattr(module, "model")
    assert hasattr(module, "judge") == bool(claim.experiments)


@pytest.mark.long
@pytest.mark.parametrize("name", [n for n in claims.names() if hasattr(claims.load(n), "predict")])
def test_a_claim_predicts_each_of_its_parts(name: str) -> None:
    module = claims.load(name)
    values = ("emulated", "two_subnets", 2, "free", 2, True, "forever", 0.0, "")
    conditions = dict(zip(CONDITIONS, values, strict=True)) | {"sizes": [8, 16, 32]}
    takes_conditions = inspect.signature(module.predict).parameters
    predicted = module.predict(conditions) if takes_conditions else module.predict()
    assert set(predicted) == set(module.CLAIM.parts) - {target_check.CHECK}  # a law, whatever runs
    assert all(np.isfinite(list(predicted.values())))


@pytest.mark.parametrize("name", claims.names())
def test_a_claim_without_runs_or_engines_has_no_verdict_and_says_why(name: str) -> None:
    verdicts = claims.judge([name], [])
    wanted = {INCONCLUSIVE} if claims.load(name).CLAIM.experiments else set()
    if hasattr(claims.load(name), "model"):
        wanted.add(NOT_RUN)
    assert {v.verdict for v in verdicts} == wanted
    assert all(v.reasons and v.reasons[0].startswith("not run: ") for v in verdicts)


def for_maelstrom(tables: RunTables) -> RunTables:
    """The tables with a bound on one of Maelstrom's figures, an event for each delivery, and a
    timed message."""
    timed = tables.events[:1].assign(event="note", **notes.encode_name(TRANSIT))
    events = pd.concat(
        [tables.events, tables.deliveries.assign(event="deliver"), timed], ignore_index=True
    )
    manifest = {**tables.manifest, "experiment": {"expect": [{"metric": "maelstrom_valid"}]}}
    return replace(tables, manifest=manifest, events=events.assign(value=0.0))


@pytest.fixture(scope="module")
def made(tmp_path_factory) -> dict[str, list[RunTables]]:
    """Tables of all kinds, for the metrics of runs and of batches."""
    members = synthetic.members([(3.0, 0, "failed", 3)])
    sites = tmp_path_factory.mktemp("sites") / "sites.csv"
    sites.write_text("rtt_ms,eu,us,ap\neu,1,20,50\nus,20,1,40\nap,50,40,1\n")
    without_core = f"topology={sites}", "nodes=6", "protocol=push", "repeats=1", "round_s=0.2"
    return {
        "run": [
            *(synthetic.latency((8,), 3), synthetic.recovery(), synthetic.reporting()),
            *(synthetic.stream(), synthetic.repaired((5, 4))),
            synthetic.noted((AGE_AT_LOSS, 4.0), (INVERSIONS, 1.0), (LOG, 3.0), (TENTATIVES, 2.0)),
            synthetic.flipped((100, 0, 7.0), (200, 0, 8.0), do="join"),
            synthetic.replicated((100, 0, 7.0)),
            for_maelstrom(synthetic.stream()),
            replace(members, runs=members.runs.assign(start_ns=0, stop_ns=9 * 10**9)),
            synthetic.flipped((100, 0, 7.0), (200, 0, 8.0)),
            synthetic.flipped((100, 0, 7.0), (300, 0, 8.0), at_ns=250),
            synthetic.members([(3.0, host, "failed", 3) for host in range(3)], how=("pause",)),
            synthetic.noted((MEMORY, 6.5), (PROCESSOR, 0.1), (AWAKE, 0.5)),
            *(
                synthetic.members(
                    [(when, host, name, 3) for when, name in said for host in range(3)],
                    back_s=8.0,
                    how=(how,),
                )
                for how, said in SAID.items()
            ),
        ],
        "batch": [
            with_loads(synthetic.core_load((16,), 100)),
            with_loads(synthetic.stream()),
            *(Runs(sites.parent)(name, *without_core) for name in ("latency", "several_at_once")),
            only(synthetic.program((8,), 2), idle=True),
            only(synthetic.program((8,), 2), idle=False),
            replace(synthetic.latency((8,), 2), batches=synthetic.program((8,), 2).batches[1:]),
        ],
    }


OF_RUNS_OR_BATCHES = [name for name in metrics.names() if metrics.load(name).OF != "cell"]


@pytest.mark.long
@pytest.mark.parametrize("name", OF_RUNS_OR_BATCHES)
def test_a_metric_has_a_unit_and_one_number_for_each_run_or_batch(name: str, made) -> None:
    metric = metrics.load(name)
    assert metric.compute.__doc__ and metric.UNIT
    assert metric.OF in ("run", "batch")
    whole = []
    for tables in made[metric.OF]:
        values = metric.compute(tables)
        assert isinstance(values, pd.Series)
        assert len(values) == len(tables.runs if metric.OF == "run" else tables.batches)
        whole.append(values.notna().all())
    assert any(whole), "there are runs to which it applies"


@pytest.mark.thorough
def test_each_metric_can_be_a_column_of_the_table(made) -> None:
    """It has the mean of the summary, below a head that has its unit."""
    (row,) = cell_summary.summarize_cells(made["batch"][2])
    for name in OF_RUNS_OR_BATCHES:
        metric = metrics.load(name)
        computed = (metric.compute(each).astype(float) for each in made[metric.OF])
        values = next(own for own in computed if len(own) and own.abs().lt(float("inf")).all())
        first = row | {name: cell_summary.summarize_values(values), "chosen_metrics": [name]}
        answer = assembly.make_answer([first, first | {"protocol": "rival"}])
        # The hosts that were reached come first, if the metric says that some were missed.
        heading = effects_table.tabulate(answer.tables[0]).headings[-1]
        measure, text = answer.tables[0].measures[0], heading.columns[0].cells[0]
        assert measure.figure.metric == name and answer.headline
        unit = metric.UNIT.replace("period", "round").replace("node", "host")
        noun = unit.partition(" per ")[0].split()[-1]
        assert re.search(rf"{noun}|\(0\.\.1\)|\bms\b|kB|/s|false per", measure.head), name
        shown = re.match(r">?([\d.]+)", text)[1]
        rounding = 0.5 * 10 ** -len(shown.partition(".")[2])
        mean = measure.figure.factor * first[name]["mean"]
        assert float(shown) == pytest.approx(mean, rel=0.05, abs=rounding), name


@pytest.mark.long
@pytest.mark.parametrize("name", plots.names())
def test_a_plot_names_its_claims_and_draws_nothing_without_runs(name: str) -> None:
    plot = plots.load(name)
    assert plot.__doc__ and plot.TITLE and plot.NEEDS
    assert read_plot_title(name) == plot.TITLE
    assert set(plot.CLAIMS) <= set(claims.registered())
    empty = synthetic.latency((8,), 1, sources="all", retention="forever")
    assert plot.draw([] if name == "box" else [empty]) is None  # any run has a box


@pytest.mark.long
def test_a_claim_or_a_plot_that_fails_spoils_only_itself(tmp_path, monkeypatch):
    def judge(*_):
        return 1 / 0

    monkeypatch.setattr(claims.load("C18"), "judge", judge)
    monkeypatch.setattr(plots.load("dissemination_time"), "draw", judge)
    tables = [synthetic.latency((8, 16), 3)]
    with pytest.warns(PluginWarning, match="claim C18 is skipped: ZeroDivisionError"):
        verdicts = claims.judge(["C18", "C12"], tables)
    failed, *others = ({v.reasons for v in verdicts if v.claim == id} for id in ("C18", "C12"))
    assert failed == {("its claim file raised an error: ZeroDivisionError: division by zero",)}
    assert failed.isdisjoint(*others)
    with pytest.warns(PluginWarning, match="plot dissemination_time is skipped"):
        assert "infection_curve" in plots.draw(tables, tmp_path)
    with pytest.raises(ZeroDivisionError):
        plots.draw(tables, tmp_path, ["dissemination_time"])
