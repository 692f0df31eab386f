"""A result names the settings that the user changed, however it was made."""

import json
from pathlib import Path

import pytest

import testbed
from testbed.summary.conditions.changed_settings import describe_changed_settings

pytestmark = pytest.mark.long

OLD = Path(__file__).parents[4] / "data" / "format2"


def typed(*steps):
    return {"arguments": [{"settings": settings} for settings in steps]}


@pytest.mark.parametrize(
    ("manifest", "but", "expected"),
    [
        (typed([]), (), ""),
        (typed(["access.burst_packets=10", "c=3"]), (), "access.burst_packets = 10; c = 3"),
        (typed(["c=1", "c=3"]), (), "c = 3"),
        (typed(["c=1"], ["c=3"], ["c=1"]), (), "c = 1 or 3"),
        (typed(["run.check_ms=2", "grid.nodes=8"]), ["nodes"], "check_ms = 2"),
        (typed(["overlay={sources}/ring.txt"]), (), "overlay = ring.txt"),
        (typed(["fan_out=1,2", "topology.fan_out=3"]), ["fan_out"], "topology.fan_out = 3"),
        (
            typed(["access.delay_ms=1,2", "level1.delay_ms=5"]),
            ["access delay_ms"],
            "level1.delay_ms = 5",
        ),
        (typed(["access=delay_ms=5"]), ["access.delay_ms"], ""),
        (typed(["access=delay_ms=5,jitter_ms=1"]), ["access.delay_ms"], "access = jitter_ms=1"),
        ({"settings": ["protocol.push.c=3"]}, ["c"], ""),
        ({"settings": ["level1.loss_ratio=0.5"]}, ["loss_ratio"], "level1.loss_ratio = 0.5"),
        ({"command": "testbed sweep latency --set=c=3 --set 'a=b c'"}, (), "c = 3; a = b c"),
        ({"command": "python3 mine.py --set c=3", "script": {}}, (), ""),
    ],
)
def test_typed_settings_are_described(manifest, but, expected):
    assert describe_changed_settings([manifest], but) == expected


def test_an_old_validation_has_its_settings_in_its_command():
    [path] = OLD.glob("validation/2*/manifest.json")
    text = describe_changed_settings([json.loads(path.read_text())], but=["nodes", "protocol"])
    assert text == "repeats = 2; rounds = 2; round_s = 0.2"


@pytest.mark.parametrize(
    ("options", "expected"),
    [
        ({"retention": "forever", "fan_out": 1}, ""),  # two hosts lower the fan-out
        ({"retention": "rounds", "fan_out": 4}, "retention = rounds; fan_out = 4"),
    ],
)
def test_the_testbeds_own_choices_for_a_script_are_not_changes(options, expected):
    manifest = {
        "script": {},
        "evidence": "emulated",
        "option_defaults": {"push": {"retention": "rounds", "fan_out": 2}},
        "experiment": {"cells": [{"protocol": "push", "nodes": 2, "options": options}]},
    }
    assert describe_changed_settings([manifest]) == expected


def show(result, capsys, **options):
    result.show(**options)
    return " ".join(capsys.readouterr().out.split())


def test_the_screen_names_the_settings_that_the_table_does_not(tmp_path, capsys):
    result = testbed.simulate(
        "latency",
        protocols=["push"],
        nodes=8,
        repeats=2,
        seed=5,
        fan_out=[1, 2],
        retention="counter",
        k_counter=37,
        results=tmp_path,
    )
    assert "changed: retention = counter; k_counter = 37 network:" in show(result, capsys)
    details = show(testbed.load(result.run_dir), capsys, details=True)
    assert "changed: retention = counter; k_counter = 37 " in details
    assert "seed: 5 command: testbed simulate latency --protocol push " in details
    assert f"version: {testbed.__version__}" in details


@pytest.mark.thorough
def test_a_users_file_is_compared_with_the_defaults(tmp_path, capsys):
    file = tmp_path / "mine.toml"
    file.write_text(
        '[grid]\nprotocol = ["push"]\nnodes = [8]\ntiming = "sync"\n'
        "[protocol.push]\nfan_out = 2\nk_counter = 9\n"
        '[topology.two_subnets]\naccess = "delay_ms=3"\n'
        "[run]\nrepeats = 2\ncheck_ms = 1\n"
    )
    result = testbed.simulate(file, seed=1, results=tmp_path)
    expected = "changed: k_counter = 9; timing = sync; access = delay_ms=3; check_ms = 1 network:"
    assert expected in show(result, capsys)


@pytest.mark.thorough
def test_a_sweep_from_python_stores_its_settings(tmp_path):
    sweep = testbed.sweep(
        "latency", {"fan_out": [1, 2]}, simulate=True, nodes=4, repeats=2, c=3, results=tmp_path
    )
    assert "Changed: c = 3." in sweep.report().read_text()
