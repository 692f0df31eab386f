"""Writes the files of the lecture's page, with the skeletons that its editor offers."""

import re
from collections.abc import Sequence
from dataclasses import dataclass
from functools import partial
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


def write(folder: Path, pyodide: Path, *, one_file: bool = False) -> Path:
    """Writes the page into a folder; returns its path.

    The files of Python are beside the page, or inside it with `one_file`. `pyodide` is the folder
    of the npm package. Raises `UsageError` if it is not there, and `ResultsError` if the disk is
    full.
    """
    # Imported here, because the browser, which also loads this file, has no locks for files.
    from testbed.records import atomic_files
    from testbed.reports.html import charts, network_layout, rendering
    from testbed.teaching.site import chapters, markup, pyodide_bundle, run_button

    pyodide_bundle.check(pyodide)
    files = pyodide_bundle.collect_files(pyodide)
    text = rendering.render(
        "site.html",
        run_button.TEMPLATES,
        first=run_button.choose_median_run(
            run_button.simulate_arm(chapters.FIRST, {"nodes": 128})
        ).epidemic,
        chapters=chapters.CHAPTERS,
        own=chapters.OWN,
        answers={
            chapter.name: run_button.show(chapter, chapter.defaults)["html"]
            for chapter in chapters.CHAPTERS
        },
        skeletons=list_skeletons(),
        marked=markup.render_markup,
        curve=charts.make_step_path,
        ticks=charts.choose_ticks,
        width=network_layout.WIDTH,
        worker=(run_button.TEMPLATES / "worker.js").read_text("utf-8"),
        files=list(files),
        carried=pyodide_bundle.encode_files(files) if one_file else {},
    )
    with atomic_files.catch_write_errors(folder):
        atomic_files.make_folder(folder)
    for name, data in files.items() if not one_file else ():
        atomic_files.write_atomically_by(folder / name, partial(Path.write_bytes, data=data))
    atomic_files.write_atomically(folder / "index.html", text)
    return folder / "index.html"
