"""The command of the lecture's last chapter, on hosts, with the protocol that is written there."""

from __future__ import annotations

import re
import shlex
from pathlib import Path

import pytest

from testbed.cli import main

pytestmark = [pytest.mark.long, pytest.mark.network]

PAGE = (Path(__file__).parents[3] / "docs" / "teaching" / "lecture.md").read_text(encoding="utf-8")


def test_the_protocol_of_the_lecture_runs_on_hosts(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capfd: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.chdir(tmp_path)
    (code,) = re.findall(r"```python\n(.*?)```", PAGE, re.DOTALL)
    Path("whisper.py").write_text(code)
    (command,) = re.findall(r"^    testbed (run .*)$", PAGE, re.M)
    assert main(shlex.split(command)) == 0
    said = capfd.readouterr().out
    assert "Means of 5 runs on 16 emulated hosts" in said
    assert re.search(r"^whisper +[-\d]", said, re.M)
