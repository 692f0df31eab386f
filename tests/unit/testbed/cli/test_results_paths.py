"""Results are written to, and read from, any folder that the file system accepts."""

import os
from pathlib import Path

import pytest

import testbed
from testbed import cli

SMALL = ["latency", "--protocol", "push", "--set", "nodes=8", "--repeats", "2"]


@pytest.mark.thorough
@pytest.mark.long
@pytest.mark.parametrize("name", ["run-15:30", "./~", os.fsdecode(b"k\xf6ln [%20]*")])
def test_a_folder_is_no_uri_and_needs_no_encoding(tmp_path, monkeypatch, name):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("HOME", str(tmp_path / "home"))
    monkeypatch.setattr("sys.argv", ["testbed", "--results", name])
    for words in (
        ["simulate", *SMALL, "--no-plots", "--name", "first"],
        ["simulate", "--extend", "first", "--repeats", "3", "--no-plots"],
        ["sweep", *SMALL, "--simulate", "--over", "fan_out=1,2"],
        ["report", "first"],
    ):
        assert cli.main([*words, "--results", name, "--json"]) == 0, words
    assert len(testbed.load("first", results=tmp_path / name).runs) == 3
    assert len(list(Path(name).glob("sweeps/*/trials.*"))) == 2
    assert os.listdir() == [Path(name).name]
