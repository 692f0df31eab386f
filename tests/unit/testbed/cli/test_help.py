"""`--help` of the command and of all subcommands."""

from __future__ import annotations

import re

import pytest

from testbed.cli import main
from testbed.cli.app import cli


def test_commands_are_grouped_and_described_in_full(capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["--help"]) == 0
    text = capsys.readouterr().out
    assert text.index("Start here:") < text.index("  validate ") < text.index("Experiments:")
    words = " ".join(text.split())
    for name, command in cli.commands.items():
        first = " ".join(command.help.partition("\n\n")[0].split())
        assert f"{name} {first}" in words
    assert [line.split()[0] for line in text.splitlines()[-5:]] == ["Examples:", *["testbed"] * 4]


@pytest.mark.long
@pytest.mark.parametrize("columns", range(60, 81, 4))
def test_no_line_ends_inside_a_word(columns: int, capsys, monkeypatch) -> None:
    monkeypatch.setenv("COLUMNS", str(columns))
    for name in cli.commands:
        assert main([name, "--help"]) == 0
        text = capsys.readouterr().out
        assert not re.findall(r".*\w-\n", text) and "\N{NON-BREAKING HYPHEN}" not in text
