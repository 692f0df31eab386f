"""The verdicts on a user's laws of growth, which stand above the table.

Core packets a round = O(1), over 16 to 256 hosts
  gateway  holds    2.0 to 2.0
  leaky    refuted  3.2 to 51; O(N) holds
"""

from __future__ import annotations

import shlex
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

from testbed.analysis.summaries import _claimed_laws, wording
from testbed.analysis.summaries._axes import group
from testbed.analysis.summaries._settings import capitalize
from testbed.analysis.verdicts.verdict import INCONCLUSIVE, REFUTED, Verdict
from testbed.errors import UsageError
from testbed.records import run_directory
from testbed.reports import _law_commands
from testbed.reports.terminal import Terminal

_STYLES = {REFUTED: "red", INCONCLUSIVE: "yellow"}


class SeriesLine(NamedTuple):
    name: str
    word: str
    text: str
    style: str


class Block(NamedTuple):
    """The verdicts on one claim over one range of sizes."""

    title: str
    lines: list[SeriesLine]
    remedies: list[str]


def make_blocks(verdicts: Sequence[Verdict]) -> list[Block]:
    return [
        Block(
            capitalize(_claimed_laws.describe_claim(alike[0])),
            [*map(_make_line, alike)],
            [*dict.fromkeys(each.remedy for each in alike if each.remedy)],
        )
        for alike in group(verdicts, _claimed_laws.describe_claim)
    ]


def _make_line(verdict: Verdict) -> SeriesLine:
    text = "; ".join(filter(None, [verdict.shown, *verdict.reasons, *verdict.notes]))
    style = _STYLES.get(verdict.verdict, "green")
    return SeriesLine(verdict.details[0]["series"], wording.word(verdict), text, style)


def show(console: Terminal, verdicts: Sequence[Verdict], run_dir: Path | None = None) -> None:
    """Prints a block for each claim. A command stays in one line, so that it can be copied."""
    for block in make_blocks(verdicts):
        console.say(block.title, style="bold", indent=4)
        width = max(len(line.name) for line in block.lines)
        for line in block.lines:
            start = f"  {line.name:<{width}}  {line.word:<{len(REFUTED)}}  "
            indent = len(start) if 2 * len(start) < console.width else 4
            console.say(start + line.text, style=line.style, indent=indent)
        for remedy in block.remedies:
            console.unbroken(_abbreviate(remedy, run_dir) if run_dir else remedy)
        console.line()


def _abbreviate(remedy: str, run_dir: Path) -> str:
    """Calls the run `latest` while it is. A stored remedy must keep the path."""
    with suppress(UsageError):
        if run_directory.find(run_directory.LATEST, run_dir.parent.parent) == run_dir.resolve():
            path = shlex.quote(_law_commands.shorten(run_dir))
            return remedy.replace(f"--extend {path}", "--extend latest")
    return remedy
