"""The lecture as a tutorial: each of its commands works, and prints what the page says."""

from __future__ import annotations

import importlib
import re
import shlex
from collections.abc import Iterator
from pathlib import Path

import pytest

from testbed import claims
from testbed.cli import main
from testbed.reports import plots

pytestmark = pytest.mark.long

DOCS = Path(__file__).parents[2] / "docs"
PAGE = (DOCS / "teaching" / "lecture.md").read_text(encoding="utf-8")


def steps(page: str) -> Iterator[tuple[str, list[str]]]:
    """The commands of the page, each with the lines that it shows as printed."""
    command, printed = "", []
    for line in re.findall(r"^ {4,}(\S.*)$", re.sub(r"```.*?```", "", page, flags=re.DOTALL), re.M):
        if line.startswith(("testbed ", "make site")):
            if command:
                yield command, printed
            command, printed = line, []
        elif command:
            printed.append(line)
    yield command, printed


def alike(shown: str, printed: str) -> bool:
    """Whether two lines have the same words, and about the same numbers.

    Other random numbers are no error of the page: they may be a quarter apart.
    """
    own, words = (re.sub(r"±\S*", "", line).split() for line in (shown, printed))
    return len(own) == len(words) and all(
        one == other
        or (
            re.fullmatch(r"[\d.]+", one) is not None is not re.fullmatch(r"[\d.]+", other)
            and abs(float(one) - float(other)) <= max(0.3, 0.25 * float(other))
        )
        for one, other in zip(own, words, strict=True)
    )


@pytest.mark.thorough
@pytest.mark.timeout(3600)  # on a busy machine it waits until all tests on networks have ended
def test_the_lecture_can_be_followed_word_by_word(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capfd: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.chdir(tmp_path)
    importlib.import_module("scipy.stats")  # once, and not in the process of each command
    # The page shows neither verdicts nor plots, and they take most of the time.
    monkeypatch.setattr(claims, "judge", lambda *_: [])
    monkeypatch.setattr(plots, "sketches", lambda *_, **__: ())
    (code,) = re.findall(r"```python\n(.*?)```", PAGE, re.DOTALL)
    Path("whisper.py").write_text(code)
    followed = list(steps(PAGE))
    assert len(followed) > 12
    for command, lines in followed:
        if command.startswith("testbed run"):  # tests/network/manual/test_lecture.py
            continue
        if command == "make site":  # it needs Pyodide, see tests/unit/testbed/teaching/site
            continue
        assert main(shlex.split(command)[1:]) == 0, command
        printed = capfd.readouterr().out.splitlines()
        for line in lines:
            assert any(alike(line, each) for each in printed), (command, line, printed)
    pages = [path.read_text() for path in tmp_path.glob("results/latency/*/report.html")]
    assert any("whisper" in page and 'class="never"' in page for page in pages)
