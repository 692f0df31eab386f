"""Prints the verdicts on a user's claims above the table.

Core packets per round = O(1), measured while all hosts gossip, over 16 to 256 hosts
  gateway  holds    2.0 to 2.0
  leaky    refuted  3.2 to 51; O(N) holds

Mean rounds to all <= 12, at 40% loss
  push            holds    5.1±0.6
  topology_aware  holds    5.6±0.7
"""

import shlex
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

from testbed.errors import UsageError
from testbed.evaluation.effects.axes import group_by
from testbed.records import run_directory
from testbed.reports.terminal import threshold_lines
from testbed.reports.terminal.console import Terminal
from testbed.reports.terminal.threshold_lines import VerdictLine
from testbed.spelling import capitalize
from testbed.summary.answer.answer import Answer
from testbed.summary.notes import make_sentences
from testbed.summary.verdicts import wording
from testbed.summary.verdicts.claim_text import describe_claim, describe_growth_test
from testbed.verdicts.advice import remedy_commands
from testbed.verdicts.verdict import REFUTED, Verdict

_STYLES = {"refuted": "red", "open": "yellow", "holds": "green"}
_MIN_TEXT_WIDTH = 32
"""If fewer characters fit after a verdict, its text continues at the left margin."""


class Block(NamedTuple):
    """The verdicts on one claim."""

    title: str
    lines: list[VerdictLine]
    remedies: list[str]
    notes: Sequence[str] = ()
    """Remarks that apply to all lines."""


def make_blocks(
    answer: Answer, max_lines: int | None = None, *, details: bool = False
) -> list[Block]:
    """Returns a block of verdicts for each of the user's claims: first the growth laws and
    comparisons, then the numeric bounds, which are shortened if they exceed `max_lines`.
    `details` adds what the test of a growth law has excluded."""
    of_means = [
        Block(
            capitalize(describe_claim(alike[0])),
            [*map(_make_line, alike)],
            [*dict.fromkeys(each.remedy for each in alike if each.remedy)],
            make_sentences(sorted({*map(describe_growth_test, alike)} - {""})) if details else (),
        )
        for alike in group_by(answer.series_verdicts, describe_claim)
    ]
    of_numbers = [
        Block(
            capitalize(summary.title),
            threshold_lines.make_lines(summary, max_lines),
            [*summary.remedies],
            make_sentences(threshold_lines.list_shared_notes(summary)),
        )
        for summary in answer.bounds
    ]
    blocks = [*of_means, *of_numbers]
    # A command that serves several claims is printed once, after the last of them.
    last = {remedy: block for block in blocks for remedy in block.remedies}
    return [
        block._replace(remedies=[each for each in block.remedies if last[each] is block])
        for block in blocks
    ]


def _make_line(verdict: Verdict) -> VerdictLine:
    text = "; ".join(filter(None, [verdict.shown, *verdict.reasons, *verdict.notes]))
    return VerdictLine(verdict.details[0]["series"], wording.word(verdict), text)


def show(
    console: Terminal,
    answer: Answer,
    run_dir: Path | None = None,
    *,
    details: bool = False,
) -> None:
    """Prints a block for each claim. A command stays in one line, so that it can be copied.
    `details` lists every configuration."""
    for block in make_blocks(
        answer, None if details else threshold_lines.MAX_LINES, details=details
    ):
        console.say(block.title, style="bold", indent=4)
        labels = _align_labels(block.lines)
        for label, line in zip(labels, block.lines, strict=True):
            start = f"  {label}  {line.word:<{len(REFUTED)}}  "
            indent = len(start) if len(start) + _MIN_TEXT_WIDTH <= console.width else 4
            console.say(start + line.text, style=_STYLES.get(line.word, ""), indent=indent)
        for note in block.notes:
            console.say(note, indent=4)
        for remedy in block.remedies:
            if ": testbed" in remedy:
                console.unbroken(_abbreviate_run_path(remedy, run_dir) if run_dir else remedy)
            else:
                console.say(remedy, indent=4)
        console.line()


def _align_labels(lines: Sequence[VerdictLine]) -> list[str]:
    """Returns the name and the conditions of each line, padded to form two columns."""
    name_width = max((len(line.name) for line in lines if line.conditions), default=0)
    labels = [f"{line.name:<{name_width}}  {line.conditions}".rstrip() for line in lines]
    return [label.ljust(max(map(len, labels))) for label in labels]


def _abbreviate_run_path(remedy: str, run_dir: Path) -> str:
    """Replaces the run's path in a remedy by `latest`, if it is the latest run. A stored remedy
    must keep the path."""
    with suppress(UsageError):
        if run_directory.find(run_directory.LATEST, run_dir.parent.parent) == run_dir.resolve():
            path = shlex.quote(remedy_commands.shorten_path(run_dir))
            return remedy.replace(f"--extend {path}", "--extend latest")
    return remedy
