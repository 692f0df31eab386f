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
                "This protocol is shy: a host that hears the message tells three others, and then "
                "never again. Press Run. Does everybody hear of it?",
                "How many must a host tell, so that nobody is left out? Change the 3 in "
                "`others: int = 3`, and press Run again.",
                "Then choose an assignment under Begin with, and write the heart of a protocol "
                "yourself.",
            ),
        ),
        Skeleton(
            "push",
            push,
            ("This is the push of the chapters above, whole. Change what you like.",),
        ),
        *map(_make_assignment_skeleton, assignment.names()),
    ]


def _make_assignment_skeleton(name: str) -> Skeleton:
    task = assignment.load(name)
    # The text ends with commands to type, each after its introduction. Here is a button instead.
    paragraphs = task.text.strip().split("\n\n")
    first = next((n for n, each in enumerate(paragraphs) if each.startswith("    testbed ")), 0)
    text = [*paragraphs[: first - 1], "Press Run to look for mistakes."] if first else paragraphs
    return Skeleton(f"assignment: {task.title}", assignment.read_skeleton(task), text)
