"""What a reader can begin with in the editor: whisper, push, and the programming assignments."""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from agents import registry
from testbed.teaching.grading import assignment

WHISPER = Path(__file__).parent / "templates" / "whisper.txt"


@dataclass(frozen=True)
class Skeleton:
    """A file that the reader can begin with in the editor, and its instructions."""

    name: str
    code: str
    text: Sequence[str]
    """What to do, in paragraphs for `markup.render_markup`."""


def list_skeletons() -> list[Skeleton]:
    # A copy of push needs a number of its own for its messages, and gets one if it names none.
    push = re.sub(r"^ +TYPE = .*\n", "", registry.load("push").path.read_text("utf-8"), flags=re.M)
    return [
        Skeleton(
            "whisper",
            WHISPER.read_text("utf-8"),
            (
                "In this protocol, a host forwards each new message to three random hosts, and "
                "never sends it again. Press Run. Does the message reach every host?",
                "How many targets are needed to reach every host? Change the 3 in `others: int = "
                "3`, and press Run again.",
                "Then choose an assignment from the “Start from” menu, and write the core of a "
                "protocol yourself.",
            ),
        ),
        Skeleton(
            "push",
            push,
            (
                "This is the complete push protocol from the chapters above. Change anything you "
                "like.",
            ),
        ),
        *map(_make_assignment_skeleton, assignment.names()),
    ]


def _make_assignment_skeleton(name: str) -> Skeleton:
    task = assignment.load(name)
    # The text ends with commands to type, each after its introduction. Here is a button instead.
    paragraphs = task.text.strip().split("\n\n")
    first = next((n for n, each in enumerate(paragraphs) if each.startswith("    testbed ")), 0)
    text = [*paragraphs[: first - 1], "Press Run to check for mistakes."] if first else paragraphs
    return Skeleton(f"assignment: {task.title}", assignment.read_skeleton(task), text)
