"""A program that is given as a protocol."""

from __future__ import annotations

from pathlib import Path

import pytest

from testbed.cli import main
from testbed.experiment.programs import description_reader, mistaken


def test_a_program_is_not_run_and_gets_a_valid_description(tmp_path: Path, capsys) -> None:
    (file := tmp_path / "node.py").write_text(f"import socket\nopen('{tmp_path}/ran', 'w')")
    assert main(["run", "latency", "--protocol", str(file)]) == 2
    (saved := tmp_path / "node.toml").write_text(capsys.readouterr().err.partition("\n")[2])
    assert description_reader.read(saved).start[:2] == ("python3", "{here}/node.py")
    assert not (tmp_path / "ran").exists()


@pytest.mark.parametrize(
    ("source", "is_program"),
    [
        ("import asyncio\nclass Node(asyncio.Protocol): ...", True),
        ("import socket\nfrom threading import Thread\nclass Node(Thread): ...", True),
        ("import socket\nfrom base import Push\nclass Push(Push): ...", False),
        ("import socket\nfrom agents.api import Protocol", False),
        ("import socket\ndef broken(", False),
    ],
)
def test_a_file_that_may_hold_a_protocol_is_no_program(tmp_path, source, is_program) -> None:
    (file := tmp_path / "mine.py").write_text(source)
    assert mistaken.is_program(str(file)) == is_program
