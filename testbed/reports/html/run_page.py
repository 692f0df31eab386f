"""Writes the page of a run, or of a comparison of two.

Each function imports its modules when it is called, because `testbed.teaching.site` uses this
package without pandas.
"""

from __future__ import annotations

import re
import tempfile
import warnings
from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING

from testbed import spelling
from testbed.errors import Notice, UsageError

if TYPE_CHECKING:
    from testbed.records.tables import RunTables
    from testbed.summary.answer.group_comparison import Comparison

NAME = "report.html"
_OTHER_FORMAT = re.compile(
    r"\.(csv|docx?|eps|gif|gz|ipynb|jpe?g|json|md|mp4|od[pst]|parquet|pdf|png|pptx?|ps|rst|rtf|svg"
    r"|tex|toml|tsv|txt|webp|xlsx?|xml|ya?ml|zip)"
)
"""A page gets none of these suffixes. Any other name is allowed, such as `lab` or `lab.v2`."""


def write(
    run_dir: Path,
    file: Path | None = None,
    metrics: Sequence[str] = (),
    *,
    runs: bool = False,
    by: str = "",
    loaded: Sequence[RunTables] = (),
) -> Path:
    """Writes the report of a run directory to a file, by default into that directory. Returns its
    path. A file that ends in .gif gets the first epidemics as a moving picture, and one that ends
    in .csv, .md, .tex or .txt the table. `metrics` replace the stored choice of columns. With
    `runs`, the file gets a row of CSV for each run. With `by`, the table has the load of each
    "router" or "level". `loaded` are the result's tables with claims that were stated after the
    runs. A validation that has lost the runs of an experiment keeps its stored page.

    Raises `UsageError` for another format or an unknown metric, `RunError` for a run that cannot be
    read, and `ResultsError` if the disk is full.
    """
    from testbed.evaluation.stored.result_tables import list_missing_directories
    from testbed.experiment.expect import metric_names

    file, metrics = file or run_dir / NAME, metric_names.parse_names(metrics)
    if by and file.suffix.lower() in (".csv", ".md", ".tex", ".txt"):
        from testbed.reports.export import router_table

        tables = router_table.load(run_dir, by, metrics, loaded)
        return _write_file(file, router_table.format_file(tables, file.suffix.lower()))
    if runs:
        from testbed.reports.export import runs_csv

        if file.suffix.lower() != ".csv":
            raise UsageError("--runs writes a CSV file; name it with --output FILE.csv")
        return _write_file(file, runs_csv.format_stored_csv(run_dir, metrics))
    if file.suffix.lower() == ".csv":
        from testbed.reports.export import table_csv

        return _write_file(file, table_csv.format_stored_csv(run_dir, metrics, loaded))
    if file.suffix.lower() in (".md", ".tex", ".txt"):
        from testbed.reports.export import table_files

        return _write_file(
            file, table_files.format_stored(run_dir, file.suffix.lower(), metrics, loaded)
        )
    if file.suffix.lower() == ".gif":
        from testbed.reports.html import gif, run_content

        if metrics or by:
            raise UsageError(f"{file}: an animation cannot show metrics or a table; omit them")
        return _write_file(file, gif.render_gif(run_content.load_content(run_dir)[0]))
    _refuse_other_format(
        file, ".html for the page, .gif for an animation, or .csv, .md, .tex or .txt for the table"
    )
    is_stored = file.is_file() and file.resolve() == (run_dir / NAME).resolve()
    if is_stored and (missing := list_missing_directories(run_dir)):
        message = f"{file} was kept, because a new page would lack the runs in {missing[0]}"
        warnings.warn(message, Notice, stacklevel=2)
        return file
    return _write_file(file, text(run_dir, metrics, loaded=loaded, by=by))


def _refuse_other_format(file: Path, suffixes: str) -> None:
    if _OTHER_FORMAT.fullmatch(file.suffix.lower()):
        raise UsageError(f"{file}: cannot write {file.suffix} files; end the name with {suffixes}")


def text(
    run_dir: Path,
    metrics: Sequence[str] = (),
    loaded: Sequence[RunTables] = (),
    home: str = "",
    by: str = "",
    stored_report: str = "",
) -> str:
    """Returns the HTML page of a run directory or a sweep, with these `metrics` in place of the
    stored choice. `home` is the address of a list to link to, and `stored_report` that of a page
    that still has the runs which are now missing. `by` adds the load of each "router" or "level".
    Raises `RunError` for a result that cannot be read."""
    from testbed import claims
    from testbed.evaluation.stored import stored_claims
    from testbed.experiment.plugin_index import read_plot_title
    from testbed.records.result_names import read_name
    from testbed.records.schema_checks import RunError
    from testbed.reports import plots, redraw
    from testbed.reports.export import router_table
    from testbed.reports.html import (
        charts,
        claim_charts,
        network_layout,
        rendering,
        run_content,
    )
    from testbed.reports.terminal import effects_table
    from testbed.summary.conditions import network_line
    from testbed.summary.notes import list_texts
    from testbed.summary.verdicts import wording
    from testbed.verdicts import claim_standing

    load_tables = router_table.load(run_dir, by, metrics, loaded) if by else []
    page, tables = run_content.load_content(run_dir, () if by else metrics, loaded)
    if loaded:
        page.notes[:0] = stored_claims.describe_later_claims(loaded[0])
    with tempfile.TemporaryDirectory() as folder:
        drawn = {path.stem: path for path in sorted((run_dir / "plots").glob("*.png"))}
        view = plots.View(random=redraw.find_random_settings([run_dir]))
        if loaded or (tables and not drawn):  # stored plots show the stored claims
            several = page.validated and len(tables) > 1
            of = claims.experiments(tables) if several else None
            drawn = plots.draw(tables, Path(folder), of=of, view=view, formats=["png"])
        elif metrics and not by and "overview" in drawn:
            drawn |= plots.draw(tables, Path(folder), ["overview"], view=view, formats=["png"])
        own = [each.name for each in page.experiments]
        first = sorted(
            drawn,
            key=lambda name: (
                name != "overview",
                name != "choice",
                not name.startswith(tuple(own)),
            ),
        )
        pictures = {}
        for name in first:
            try:
                pictures[name] = rendering.embed_picture(drawn[name])
            except RunError as error:
                page.notes.append(f"A plot is not shown: {error}.")
    titles = {name: read_plot_title(name) for name in pictures if name in plots.names()}
    networks = network_line.describe_run_networks(tables) if len(page.experiments) == 1 else []
    return rendering.render(
        "report.html",
        run=page,
        name=read_name(run_dir),
        stored_report=stored_report,
        home=home,
        **effects_table.make_template_values(page._answer),
        networks=list_texts(networks),
        load_tables=[(each.title, router_table.tabulate(each)) for each in load_tables],
        pictures=pictures,
        titles=titles,
        number=wording.format_number,
        measured=wording.format_measurement,
        word=wording.word,
        rule=wording.describe_margin,
        standing_labels=claim_standing.LABELS,
        origin=claim_charts.describe_evidence,
        curve=charts.make_step_path,
        ticks=charts.choose_ticks,
        width=network_layout.WIDTH,
    )


def write_comparison(found: Comparison, file: Path) -> Path:
    """Writes the page of a comparison; returns its path. Raises `UsageError` for a file of another
    format, and `ResultsError`."""
    _refuse_other_format(file, ".html")
    return _write_file(file, comparison(found))


def comparison(found: Comparison, home: str = "") -> str:
    """Returns the HTML page of a comparison. `home` is the address of a list to link to."""
    from testbed.analysis.stats.estimates import Interval
    from testbed.evaluation.effects.comparability import EQUIVALENCE_MARGIN
    from testbed.reports.html import charts, rendering
    from testbed.reports.terminal import effects_table, text_tables, verdict_blocks
    from testbed.summary.answer.group_comparison import format_condition_value

    strips = [
        charts.make_strip(
            row.difference,
            Interval(row.low, row.high),
            Interval(-EQUIVALENCE_MARGIN * abs(row.first), EQUIVALENCE_MARGIN * abs(row.first)),
            Interval(0.0, 0.0),
        )
        for row in found.rows
    ]
    return rendering.render(
        "compare.html",
        found=found,
        home=home,
        **effects_table.make_template_values(found.answer),
        claims=verdict_blocks.make_blocks(found.thresholds),
        strips=strips,
        words=format_condition_value,
        texts=text_tables.format_difference,
        left_out=text_tables.list_comparison_notes(found),
    )


def _write_file(file: Path, page: str | bytes) -> Path:
    from testbed.records import atomic_files

    try:
        data = page if isinstance(page, bytes) else page.encode()
        with atomic_files.catch_write_errors(file):
            atomic_files.make_folder(file.parent)
        atomic_files.write_atomically_by(file, lambda partial: partial.write_bytes(data))
    except atomic_files.ResultsError as error:
        option = spelling.choose_spelling("--output FILE", "file=...")
        raise error.with_hint(f"choose another file with {option}") from error
    return file
