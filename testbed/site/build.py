"""Writes the files of the lecture's page."""

from __future__ import annotations

from functools import partial
from pathlib import Path


def write(folder: Path, pyodide: Path, *, one_file: bool = False) -> Path:
    """Writes the page into a folder; returns its path.

    The files of Python are beside the page, or inside it with `one_file`. `pyodide` is the folder
    of the npm package. Raises `UsageError` if it is not there, and `ResultsError` if the disk is
    full.
    """
    # Imported here, because the browser, which also loads this file, has no locks for files.
    from testbed.records import disk
    from testbed.report import charts, layout, page
    from testbed.site import answers, bundle, chapters, markup, skeletons

    bundle.check(pyodide)
    files = bundle.files(pyodide)
    text = page.render(
        "site.html",
        answers.TEMPLATES,
        first=answers.typical(answers.runs(chapters.FIRST, {"nodes": 128})).epidemic,
        chapters=chapters.CHAPTERS,
        own=chapters.OWN,
        answers={
            chapter.name: answers.show(chapter, chapter.defaults)["html"]
            for chapter in chapters.CHAPTERS
        },
        skeletons=skeletons.every(),
        marked=markup.marked,
        curve=charts.curve,
        ticks=charts.ticks,
        width=layout.WIDTH,
        worker=(answers.TEMPLATES / "worker.js").read_text("utf-8"),
        files=list(files),
        carried=bundle.carried(files) if one_file else {},
    )
    with disk.writing(folder):
        disk.make(folder)
    for name, data in files.items() if not one_file else ():
        disk.write_by(folder / name, partial(Path.write_bytes, data=data))
    disk.write_whole(folder / "index.html", text)
    return folder / "index.html"
