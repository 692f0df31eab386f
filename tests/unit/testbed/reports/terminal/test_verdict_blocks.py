"""The verdicts above the table have one layout, state their units, and print each command once."""

import re
import warnings

import numpy as np
import pytest

import testbed
from testbed import cli

pytestmark = pytest.mark.long


def test_a_mean_has_its_unit_and_a_shared_command_appears_once(tmp_path, monkeypatch, capfd):
    monkeypatch.chdir(tmp_path)
    command = "simulate latency --protocol centralized --protocol push --set nodes=8 --repeats 8"
    claims = ["most_sends < push", "core_packets_per_multicast < push", "mean seconds_to_all <= 30"]
    cli.main([*command.split(), "--seed=1", "--no-plots", *(f"--expect={c}" for c in claims)])
    output = capfd.readouterr().out
    assert output.count("--set protocol.push.retention=rounds") == 1, output
    means = output.partition("Mean seconds to all <= 30")[2].splitlines()[1:3]
    assert all(re.fullmatch(r"  \w+ +holds +[\d.±]+ s", line) for line in means), output
    assert len(means) == 2


@pytest.fixture(scope="module")
def result(tmp_path_factory):
    folder = tmp_path_factory.mktemp("thresholds")
    settings = {"nodes": 16, "loss_ratio": [0, 0.4], "repeats": 20, "seed": 1, "plots": False}
    return testbed.simulate("latency", results=folder, **settings)


def show_blocks(result, capsys, *claims, details=False):
    """Returns the lines of the first claim."""
    with warnings.catch_warnings(action="ignore"):
        result.expect([*claims]).show(details=details)
    return capsys.readouterr().out.partition("\n\n")[0].splitlines()


def test_a_threshold_has_a_line_for_each_configuration(result, capsys):
    met = (result.runs["rounds_to_all"] <= 5.5).groupby(result.runs["cell"]).sum()
    assert met[0] == 20 and met[1] < 17
    assert show_blocks(result, capsys, "rounds_to_all(push) <= 5.5")[:3] == [
        "Rounds to all <= 5.5, in 95% of the runs, for push",
        "  push  no loss   open     met by 20 of 20 runs, but 59 are needed",
        f"  push  40% loss  refuted  met by {met[1]} of 20 runs",
    ]


def test_a_mean_has_its_interval_and_the_title_has_what_all_lines_share(result, capsys):
    times = result.runs[result.runs["loss_ratio"] == 0.4].groupby("protocol")["rounds_to_all"]
    cells = result.cells[result.cells["loss_ratio"] == 0.4].set_index("protocol")
    margins = np.maximum(
        cells["rounds_to_all_high"] - times.mean(), times.mean() - cells["rounds_to_all_low"]
    )
    means = times.mean().map("{:.1f}".format) + margins.map("±{:.1f}".format)
    assert show_blocks(result, capsys, "mean rounds_to_all(loss_ratio=0.4) <= 20") == [
        "Mean rounds to all <= 20, at 40% loss",
        f"  push            holds    {means['push']}",
        f"  topology_aware  holds    {means['topology_aware']}",
    ]


@pytest.mark.thorough
def test_of_many_configurations_only_the_failures_are_listed(tmp_path, capsys):
    many = testbed.simulate(
        "latency", protocols="push", nodes=14, fan_out=[1, *range(4, 13)], repeats=8, seed=1,
        results=tmp_path, plots=False,
    )  # fmt: skip
    _, failure, others = show_blocks(many, capsys, "median rounds_to_all <= 2.5")
    assert failure.startswith("  push  fan_out = 1  refuted  ")
    assert re.fullmatch(r"  9 others +holds +met by [\d.% to]+ of the runs", others)
    assert len(show_blocks(many, capsys, "median rounds_to_all <= 2.5", details=True)) == 11


@pytest.mark.thorough
def test_each_trial_of_a_sweep_gets_its_own_reason(tmp_path, monkeypatch, capfd):
    monkeypatch.chdir(tmp_path)
    command = "sweep latency --simulate --protocol push --set nodes=16 --repeats 6 --no-plots"
    cli.main([*command.split(), "--over=horizon_rounds=1,30", "--expect=mean rounds_to_all <= 200"])
    text = " ".join(capfd.readouterr().out.split())
    assert re.search(r"horizon_rounds = 1 open 6 of 6 runs ended too early", text), text
    assert re.search(r"horizon_rounds = 30 holds [\d.]+±", text), text


def test_a_count_is_a_limit_if_some_runs_ended_too_early_to_tell(tmp_path, capsys):
    settings = {"nodes": 8, "fan_out": 1, "timing": "sync", "horizon_rounds": 6, "repeats": 40}
    cut = testbed.simulate(
        "latency", protocols="push", seed=1, results=tmp_path, plots=False, **settings
    )
    finished = (cut.runs["rounds_to_all"] <= 6).sum()
    assert 20 < finished < 40
    _, line = show_blocks(cut, capsys, "rounds_to_all <= 9 in 30% of the runs")
    assert line == f"  push  holds    met by at least {finished} of 40 runs"


@pytest.mark.thorough
def test_details_say_once_what_a_growth_rate_that_holds_has_excluded(tmp_path, capsys):
    settings = {"nodes": [8, 16, 32, 64, 128], "repeats": 10, "seed": 1, "plots": False}
    runs = testbed.simulate(
        "latency", protocols="centralized", order=["list", "random"], results=tmp_path, **settings
    )
    note = "The means at 8, 16, 64 and 128 hosts exclude growth as fast as N times N^0.0144."
    for claim, details, count in [("O(N)", True, 1), ("O(N)", False, 0), ("O(1)", True, 0)]:
        capsys.readouterr()
        runs.expect(f"most_sends = {claim}").show(details=details)
        assert " ".join(capsys.readouterr().out.split()).count(note) == count
