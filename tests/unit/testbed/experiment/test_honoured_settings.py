"""An engine honours a changed setting of `[run]`, refuses it, or says that it is unused."""

from dataclasses import dataclass, replace
from itertools import count

import pytest

from agents.options import describe, option
from agents.runtime.protocol_run import RunSpec
from testbed import experiment
from testbed.analysis.queries.conditions import Conditions
from testbed.errors import Notice, UsageError
from testbed.experiment import engine_support
from testbed.experiment.plan.run_records import plan_runs
from testbed.experiment.settings import ENGINE_DESCRIPTIONS, RunSettings
from testbed.progress import Progress
from testbed.reports.plots.general import labels
from testbed.reports.plots.style import captions
from testbed.runner import emulation, simulation


def loaded(*settings, protocols=("push",)):
    return experiment.load("latency", protocols=protocols, settings=["nodes=4", *settings])


def with_new_setting(plan, *engines):
    @dataclass(frozen=True)
    class Extended(RunSettings):
        nap_ms: float = option(0.0, unit="ms", honoured_by=engines)

    cells = (replace(cell, run=Extended(nap_ms=5.0)) for cell in plan.cells)
    return replace(plan, cells=tuple(cells))


@pytest.mark.parametrize("info", describe(RunSettings), ids=lambda info: info.name)
def test_a_setting_names_its_engines(info):
    assert info.honoured_by and {*info.honoured_by} <= {*ENGINE_DESCRIPTIONS}


@pytest.mark.parametrize("engine", simulation.ENGINES)
def test_a_simulator_refuses_a_new_setting_of_hosts(engine, tmp_path):
    plan = with_new_setting(loaded("timing=sync"), "hosts")
    engine_support.check_engine(plan.cells, "hosts")
    with pytest.raises(
        UsageError, match=f"{engine}: nap_ms = 5 cannot .* emulated protocols; remove it"
    ):
        simulation.run(plan, folder=tmp_path, progress=Progress(), engine=engine)


def test_hosts_refuse_a_new_setting_of_the_simulator(tmp_path):
    plan = with_new_setting(loaded(), "event")
    with pytest.raises(UsageError, match="only by the event simulator"):
        emulation.emulate(plan, seed=1, folder=tmp_path, progress=Progress())


def test_a_driver_gets_a_new_setting_by_its_name():
    cell = with_new_setting(loaded(), "hosts", "event").cells[0]
    (record,) = plan_runs(1, count(1), 0, cell, 1, round_s=0.25)
    given = record.start_command._arguments([*RunSpec._fields, "nap_ms"])
    assert given["nap_ms"] == 5
    assert {*RunSpec._fields} - {*given} == {"at_ns", "restarts"}
    # The settings are "auto" and "one"; the order has what they mean in this run.
    assert given["round_s"] == 0.25
    assert given["sources"] in ([0], [1], [2], [3])


def test_the_length_of_a_round_counts_beside_a_new_wait():
    run = with_new_setting(loaded(), "event").cells[0].run
    assert Conditions(run=run) != Conditions(run=replace(run, round_s=2.0))
    run = replace(run, nap_ms=0.0)
    assert Conditions(run=run) == Conditions(run=replace(run, round_s=2.0))


@pytest.mark.parametrize(
    ("name", "setting", "needs"),
    [
        ("latency", "interval_s=2", ["kind=stream", "messages=2"]),
        ("latency", "warmup_rounds=3", ["kind=saturated", "sources=all"]),
        ("core_load", "linger_rounds=4", ["kind=dissemination", "sources=one"]),
    ],
)
def test_a_time_that_no_run_has_is_named(name, setting, needs, recwarn):
    experiment.load(name, settings=["nodes=4", setting, *needs])
    experiment.load(name, settings=["nodes=4", setting], network=False)  # its engine names it
    assert not recwarn
    with pytest.warns(Notice, match=f"{setting.partition('=')[0]} is ignored in {name}"):
        experiment.load(name, settings=["nodes=4", setting])


def test_a_program_refuses_a_setting_of_protocols_even_beside_one():
    with pytest.raises(UsageError, match="program serf: check_ms = 5 cannot take effect"):
        loaded("check_ms=5", protocols=("push", "serf"))


@pytest.mark.parametrize(
    ("engine", "setting"),
    [("event", "agents=process"), ("rounds", "payloads=a"), ("counts", "linger_rounds=3")],
)
def test_a_setting_of_another_engine_is_named_once(engine, setting):
    cells = loaded("loss_ratio=0,0.1", setting).cells
    with pytest.warns(Notice, match=f"{setting.replace('=', ' = ')} is ignored") as caught:
        engine_support.check_engine(cells, engine)
    assert len(caught) == 1


@pytest.mark.filterwarnings("error")
def test_protocols_and_programs_may_each_have_their_own_settings():
    cells = loaded("congestion_control=bbr", "agents=process", protocols=("push", "serf")).cells
    engine_support.check_engine(cells, "hosts")


def test_axis_and_footnote_have_the_words_of_the_setting():
    assert labels.describe_setting("check_ms") == ("time to check a message", "ms")
    slow = Conditions(run=RunSettings(check_ms=20.0))
    assert "time to check a message 20 ms" in captions.describe_conditions([slow])
    assert "check" not in captions.describe_conditions([slow, Conditions()])
