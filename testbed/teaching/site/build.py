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
    from testbed.records import atomic_files
    from testbed.reports.html import charts, network_layout, rendering
    from testbed.teaching.site import chapters, markup, pyodide_bundle, run_button, skeletons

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
        skeletons=skeletons.list_skeletons(),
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
