"""The remedy of an open claim decides it."""

import shlex
import shutil

import pytest

import testbed
from agents.protocols import topology_aware
from testbed import cli
from testbed.errors import Notice
from testbed.summary.verdicts.bound_claims import name_verdict

pytestmark = pytest.mark.long


def run(command: str, capfd) -> tuple[int, str]:
    try:
        status = cli.main(shlex.split(command)[1:])
    except SystemExit as stop:
        status = stop.code
    return status or 0, capfd.readouterr().out


def find_command(output: str, action: str) -> str:
    return output.partition(f"{action}: ")[2].splitlines()[0]


@pytest.mark.thorough
def test_a_load_at_its_limit_is_confirmed_for_single_runs(tmp_path, monkeypatch, capfd):
    monkeypatch.chdir(tmp_path)
    status, output = run(
        "testbed simulate latency --protocol centralized --set nodes=4 --repeats 5 --no-plots "
        "--expect 'core_packets_per_multicast <= N'",
        capfd,
    )
    assert status == 4 and "measured 4, limit 4;" in output
    status, output = run(find_command(output, "Limit single runs") + " --no-plots", capfd)
    assert status == 0 and "limit 4, met by 59 of 59 runs" in output


def test_a_limit_on_single_loads_counts_the_runs_that_meet_it(tmp_path):
    claims = ["median core_packets_per_multicast <= 14", "core_packets_per_multicast <= 14"]
    settings = {"protocol": "push", "nodes": 8, "repeats": 12, "seed": 1, "plots": False}
    result = testbed.simulate("latency", expect=claims, results=tmp_path, **settings)
    single, mean = result.summary[0]["bounds"]
    loads = result.runs["added_core_packets"]
    assert 0 < single["measured"] == (loads <= 14).mean() < 1
    assert mean["measured"] == pytest.approx(loads.mean())


def test_a_saturated_load_has_no_limit_on_single_runs(tmp_path):
    settings = {"protocol": "push", "nodes": 4, "rounds": 10, "plots": False, "results": tmp_path}
    with pytest.warns(Notice, match='will stay open: .* claim "core_packets_per_round <= 99"'):
        result = testbed.simulate(
            "core_load", expect="median core_packets_per_round <= 99", **settings
        )
    assert name_verdict(result.summary[0]["bounds"][0]) == "open"


def test_sizes_that_cannot_confirm_log_n_are_announced(tmp_path):
    settings = {"protocol": "push", "nodes": [2, 4, 8, 32], "repeats": 2, "plots": False}
    with pytest.warns(Notice, match=r"fewer than 1,024 hosts.*nodes=\[2, 4, 8, 32, .*1024\]"):
        testbed.simulate("latency", expect="rounds_to_all = O(log N)", results=tmp_path, **settings)


@pytest.mark.thorough
def test_an_open_built_in_claim_names_its_validation(tmp_path, monkeypatch, capfd):
    monkeypatch.chdir(tmp_path)
    shutil.copy(topology_aware.__file__, "mine.py")
    _, output = run(
        "testbed simulate core_load --protocol ./mine.py --set nodes=4,8,16,32,64 --set rounds=20 "
        "--seed 1 --no-plots",
        capfd,
    )
    assert find_command(output, "To decide C12") == (
        "testbed validate C12 --quick --replace topology_aware=./mine.py --simulate "
        "--set nodes=4,8,16,32,64"
    )
