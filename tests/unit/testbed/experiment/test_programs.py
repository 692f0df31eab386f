"""Programs in place of protocols: whom they run beside, and what cannot be asked of them."""

from __future__ import annotations

import pytest

from testbed import experiment
from testbed.errors import PluginWarning, UsageError
from testbed.experiment.plan import run_records
from testbed.runner import simulation
from testbed.runner.validation import plans

pytestmark = pytest.mark.long


def protocols(*asked: str) -> list[str]:
    loaded = experiment.load("latency", protocols=asked, settings=["nodes=8"])
    return [cell.protocol for cell in loaded.cells]


def test_a_program_runs_beside_the_first_protocol_of_the_experiment() -> None:
    assert protocols("serf") == ["push", "serf"]
    assert protocols("pull", "serf") == ["pull", "serf"]


def test_a_program_with_the_name_of_a_protocol_is_refused(tmp_path) -> None:
    file = tmp_path / "push.toml"
    file.write_text('start = ["true"]')
    with pytest.raises(UsageError, match="are both called push; rename a file"):
        protocols("push", str(file))


def test_a_program_keeps_its_own_period() -> None:
    loaded = experiment.load("latency", protocols=["serf", "inn"], settings=["nodes=8"])
    assert [cell.run.round_s for cell in loaded.cells][1:] == [0.2, 1.0]


def test_a_table_of_run_may_have_a_value_for_all_programs() -> None:
    loaded = experiment.load("latency", protocols=["serf", "inn"], settings=["nodes=8"])
    push, serf, inn = (cell.run.repeats for cell in loaded.cells)
    assert push < serf == inn
    own = ["nodes=8", "repeats={serf=3, program=2, default=1}"]
    loaded = experiment.load("latency", protocols=["push", "serf", "inn"], settings=own)
    assert [cell.run.repeats for cell in loaded.cells] == [1, 3, 2]


def test_multicasts_of_a_program_follow_each_other_unless_it_says_how_far_apart() -> None:
    loaded = experiment.load("latency", protocols=["serf", "inn"], settings=["nodes=8"])
    _, serf, inn = loaded.cells
    assert (serf.run.concurrent, run_records.compute_spacing_s(serf)) == (None, 0.2)
    assert inn.run.concurrent == 1
    stream = experiment.load("membership", settings=["protocol=serf", "nodes=16"])
    assert stream.cells[0].run.concurrent == 1
    one = experiment.load("latency", protocols=["serf"], settings=["nodes=8", "concurrent=1"])
    assert one.cells[-1].run.concurrent == 1


@pytest.mark.parametrize(
    ("name", "said"),
    [
        ("nested_subnets", "program serf: kind = "),
        ("flipped_bit", "program serf: remove the flip fault"),
    ],
)
def test_an_experiment_that_needs_a_protocol_is_refused_for_a_program(name: str, said: str) -> None:
    with pytest.raises(UsageError, match=said):
        experiment.load(name, protocols=["serf"], settings=["nodes=8"])


def test_virtual_time_has_no_programs() -> None:
    with pytest.raises(UsageError, match="program inn: it uses the real clock"):
        simulation.without_programs(experiment.load("news"))


def test_a_program_that_is_missing_is_left_out_of_a_shipped_experiment(monkeypatch) -> None:
    monkeypatch.setenv("PATH", "")
    with pytest.warns(PluginWarning, match="command serf not found; install .*; it is skipped"):
        left = experiment.installed(experiment.load("membership"))
    assert {cell.protocol for cell in left.cells} == {"swim", "cassandra"}
    with pytest.raises(UsageError, match=r"program inn: command .* not found"):
        experiment.installed(experiment.load("news"))
    with pytest.warns(PluginWarning, match="install .*; news is skipped"):
        plan = plans.make(["membership", "usenet"], "full", (), {})
    assert {step.experiment.name for step in plan.steps} == {"membership"}
    assert {"news", "news_check"} <= {*plan.left_out}


def test_a_claim_that_only_simulations_judge_cannot_judge_a_program() -> None:
    with pytest.raises(UsageError, match="C9: tested only in simulation"):
        plans.make(["C9"], "quick", (), {"push": "serf"})


@pytest.mark.parametrize(
    ("line", "setting", "warning"),
    [
        ("", "payload_bytes=131072", "payload_bytes = 131072 is ignored"),
        ('speaks = "maelstrom"', "payload_bytes=8", "Maelstrom broadcasts numbers"),
        ('tell = "{id} {payload}"', "payload_bytes=131072", ""),
        ('join = ["{payload_file}"]', "payload_bytes=131072", ""),
        ("options = { pace = 1 }", "pace=2,3", "has no {pace}"),
        ("options = { mood = 1 }", "mood=2", ""),
        ('speaks = "maelstrom"', "neighbours=line", ""),
        ("", "payloads=put a=1", "payloads = put a=1 is ignored"),
        ("", "round_s=2", "round_s = 2 is ignored"),
        ("period_s = 2", "round_s=2", ""),
        ("", "timing=free", "timing is ignored"),
    ],
)
def test_a_setting_that_misses_a_program_is_named(
    tmp_path, recwarn, line, setting, warning
) -> None:
    (tmp_path / "node.sh").write_text("echo $TESTBED_MOOD")
    (file := tmp_path / "mine.toml").write_text(f'start = ["sh", "{{here}}/node.sh"]\n{line}')
    experiment.load("latency", settings=[f"protocol={file}", "nodes=4", "loss_ratio=0.1", setting])
    assert [warning in str(each.message) for each in recwarn] == [True] * bool(warning)


def test_a_payload_that_no_command_holds_is_refused() -> None:
    with pytest.raises(UsageError, match=r"limited to 130000 bytes; .* \{payload_file\}"):
        experiment.load("latency", protocols=["serf"], settings=["payload_bytes=131072"])


@pytest.mark.parametrize("names", ['"vm"', '"h{0..}"', '["a", "A"]', '["a b"]', '["10.0.0.9"]'])
def test_host_names_that_cannot_work_are_refused(tmp_path, names: str) -> None:
    (file := tmp_path / "mine.toml").write_text(f'start = ["true"]\nhostnames = {names}')
    with pytest.raises(UsageError, match=r"mine\.toml: hostnames"):
        protocols(str(file))
