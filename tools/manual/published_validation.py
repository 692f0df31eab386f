"""Publishes a validation in the repository: `results/published/`, and the pages that show it.

The directory has no manifest and no subdirectories, so no command mistakes it for a user's result.
"""

from __future__ import annotations

import json
import shutil
import tempfile
from collections.abc import Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import Any

from PIL import Image

from testbed import claims
from testbed.claims.limits import cases
from testbed.errors import UsageError
from testbed.evaluation.stored import result_tables
from testbed.experiment.files import spreadsheet
from testbed.records import atomic_files, run_directory
from testbed.records.tables import RunTables
from testbed.reports import plots
from testbed.reports.export import frames
from testbed.reports.plots.style import theme
from testbed.reports.terminal.main_results import NetworkTable
from testbed.reports.terminal.validation_summary import Summary, count_relations, make_summary
from testbed.verdicts.verdict import Verdict
from tools.manual import markdown, published_limits, verdicts_page
from tools.manual.mean_intervals import format_margin

FOLDER = Path("results", "published")
BEGIN = "<!-- `make docs RUN=...` writes the following results. -->"
END = "<!-- End of the generated results. -->"
PLOTS = {
    "dissemination_time": "Latency",
    "core_load": "Core load",
    "hierarchy_latency": "Latency on the lossy hierarchy",
    "hierarchy_core_load": "Core load on the lossy hierarchy",
    "half_the_packets_die": "Packet loss",
    "half_the_nodes_die": "Host failures",
}
"""The published plots, with their headings."""
_README_PLOTS = (("hierarchy_latency", "hierarchy_core_load"), ("dissemination_time", "core_load"))
"""The README shows the first of these pairs that the validation has."""
_IMAGES = Path("docs", "images")
_VERDICTS = Path("docs", "reference", "verdicts.md")
_PROVENANCE = ("command", "variant", "seed", "commit", "modified", "machine", "kernel", "python")


def publish(runs: Sequence[Path], root: Path) -> None:
    """Publishes validations in the repository at `root`. If several tested a claim, the last one
    counts. The published limits stay unless a validation tested them, and so do the other claims.
    No file changes until all are prepared. Raises `UsageError` or `RunError` if a directory is not
    a complete validation."""
    tested = {run.resolve(): verdicts_page.read_verdicts_by_claim([run]) for run in runs}
    of_claims = [run for run, by_claim in tested.items() if {*by_claim} != {cases.ID}]
    of_limits = [run for run, by_claim in tested.items() if cases.ID in by_claim]
    with tempfile.TemporaryDirectory() as name:
        staged = Path(name)
        for folder in (FOLDER, _IMAGES, _VERDICTS.parent):
            (staged / folder).mkdir(parents=True)
        if of_claims:
            _write_files(of_claims, root, staged)
        if of_limits:
            _, rows = tested[of_limits[-1]][cases.ID]
            _write_limits(of_limits[-1], [*map(Verdict.of_row, rows)], root, staged)
        for picture in [*staged.glob(f"{FOLDER}/*.png"), *staged.glob(f"{_IMAGES}/{cases.ID}_*")]:
            _reduce_to_palette(picture)
        for file in filter(Path.is_file, staged.rglob("*")):
            target = root / file.relative_to(staged)
            target.parent.mkdir(parents=True, exist_ok=True)
            atomic_files.write_atomically_by(target, partial(shutil.copyfile, file))
        for plot in PLOTS if of_claims else ():
            for path in (FOLDER / f"{plot}.png", FOLDER / f"{plot}.csv", _IMAGES / f"{plot}.png"):
                if not (staged / path).exists():  # it belongs to an earlier validation
                    (root / path).unlink(missing_ok=True)


def _reduce_to_palette(picture: Path) -> None:
    """Rewrites a plot with 256 colours, because every release adds these files to the history."""
    with Image.open(picture) as image:
        reduced = image.convert("RGB").quantize(method=Image.Quantize.FASTOCTREE)
    reduced.save(picture, optimize=True)


def _write_files(runs: Sequence[Path], root: Path, staged: Path) -> None:
    by_claim = verdicts_page.read_verdicts_by_claim(runs)
    by_claim.pop(cases.ID, None)
    verdicts = [Verdict.of_row(row) for _, rows in by_claim.values() for row in rows]
    manifests = [run_directory.read_manifest(run) for run in runs]
    captions = {name: text for run in runs for name, text in _draw_plots(run, staged).items()}
    spreadsheet.write(frames.make_verdicts_frame(verdicts), staged / FOLDER / "verdicts.csv")
    summary = make_summary(verdicts, manifests[-1])
    _, heading, limits = _read_page(root / _VERDICTS).partition(published_limits.HEADING)
    variants = dict.fromkeys(each.get("variant", "default") for each in manifests)
    options = ("" if variant == "default" else f" --{variant}" for variant in variants)
    commands = " and ".join(f"`testbed validate{option}`" for option in options)
    tables = [each for run in runs for each in result_tables.load_tables(run)]
    pairs = ([name for name in pair if name in captions] for pair in _README_PLOTS)
    readme = [
        f"**{summary.headline}**",
        _format_plots(next(filter(None, pairs), []), str(_IMAGES)),
        *(_format_overview(network, tables) for network in summary.table.networks),
        f"These figures come from a [published run](results/README.md) of {commands}, "
        "and ± gives 95% confidence intervals.",
    ]
    results = [
        *(f"It was run as {verdicts_page.describe_validation(run)}." for run in runs),
        *_format_table(summary),
        "\n".join(summary.notes),
        *(f"![{plots.load(name).TITLE}](published/{name}.png)" for name in captions),
    ]
    texts = {
        f"{FOLDER}/provenance.json": _format_provenance(manifests),
        "README.md": _replace_results(root / "README.md", readme),
        "results/README.md": _replace_results(root / "results/README.md", results),
        str(_VERDICTS): verdicts_page.make_verdicts_page(by_claim)
        + _format_scope(summary)
        + _format_plot_section(captions)
        + heading
        + limits,
    }
    for path, text in texts.items():
        (staged / path).write_text(text, encoding="utf-8")


def _write_limits(run: Path, verdicts: Sequence[Verdict], root: Path, staged: Path) -> None:
    """Stages the limits, on top of the pages that are already staged."""
    manifest = run_directory.read_manifest(run)
    section = published_limits.write_files(
        run, verdicts, manifest, staged / FOLDER, staged / _IMAGES
    )
    base = staged if (staged / _VERDICTS).exists() else root
    texts = {
        FOLDER / "limits_provenance.json": _format_provenance([manifest]),
        _VERDICTS: _read_page(base / _VERDICTS).partition(published_limits.HEADING)[0] + section,
    }
    for path, text in texts.items():
        (staged / path).write_text(text, encoding="utf-8")


def _read_page(page: Path) -> str:
    return page.read_text(encoding="utf-8") if page.exists() else ""


def _format_provenance(manifests: Sequence[Mapping[str, Any]]) -> str:
    validations = [{key: manifest.get(key) for key in _PROVENANCE} for manifest in manifests]
    return json.dumps({"validations": validations}, indent=2) + "\n"


def _draw_plots(run: Path, staged: Path) -> dict[str, str]:
    """Draws a validation's main plots at full size with their data, and at column width for the
    manual. Returns their captions by name."""
    if not (names := [name for name in PLOTS if (run / "plots" / f"{name}.png").exists()]):
        return {}
    tables = result_tables.load_tables(run)
    draw = partial(plots.draw, tables, chosen=names, of=claims.experiments(tables), formats=["png"])
    draw(staged / FOLDER)
    captions = {}
    with tempfile.TemporaryDirectory() as folder, theme.use_size("column"):
        for name, path in draw(Path(folder)).items():
            shutil.copyfile(path, staged / _IMAGES / f"{name}.png")
            captions[name] = path.with_suffix(".txt").read_text(encoding="utf-8").strip()
    return captions


def _format_table(summary: Summary) -> list[str]:
    """Returns the Markdown paragraphs with the headline and the main results."""
    table = summary.table
    paragraphs = ["\n".join([f"**{summary.headline}**", *table.method])]
    for network in table.networks:
        paragraphs.append(f"{network.heading}:" if network.heading else "")
        for section in network.sections:
            sizes = [f"N = {n:,}" for n in network.sizes]
            columns = sizes if section.topic.by_size else ["Measured"]
            rows = []
            for row in section.rows:
                label = f"{row.number}: {row.label}" if row.number else row.label
                rows.append((label, *row.figures, row.prediction, row.status))
            headings = (section.heading, *columns, "Claim", "Verdict")
            paragraphs.append(markdown.format_table(headings, rows))
    return paragraphs


def _format_overview(table: NetworkTable, tables: Sequence[RunTables]) -> str:
    """Returns a table for the README, with only the smallest and the largest size. `tables` has the
    runs behind the means."""
    rows = []
    for section in table.sections:
        heading = section.topic.heading
        for row in section.rows:
            mean = row.figures[0]
            margin = partial(format_margin, row.verdict, section.topic, tables)
            if section.topic.by_size:
                mean += f"{margin(table.sizes[0])} with {table.sizes[0]:,} hosts"
            if len(row.figures) > 1:
                mean += f", {row.figures[-1]}{margin(table.sizes[-1])} with {table.sizes[-1]:,}"
            rows.append((heading, row.label, mean, row.prediction, row.status))
            heading = ""
    text = markdown.format_table(("Measurement", "Protocol", "Mean", "Claim", "Verdict"), rows)
    return f"{table.heading}:\n\n{text}" if table.heading else text


def _format_scope(summary: Summary) -> str:
    """Returns the paragraph that counts the claims."""
    sentences = [*summary.scope]
    if counts := count_relations(summary):
        sentences.append(f"Relation to the lecture: {counts}.")
    return "\n".join(["", *sentences, ""])


def _format_plots(names: Sequence[str], folder: str, *captions: Sequence[str]) -> str:
    """Returns a Markdown table with the plots side by side, and a row for their captions."""
    images = [f"![{plots.load(name).TITLE}]({folder}/{name}.png)" for name in names]
    headings = [PLOTS[name] for name in names]
    return markdown.format_table(headings, [images, *captions]) if names else ""


def _format_plot_section(captions: Mapping[str, str]) -> str:
    pairs = ([*captions][first : first + 2] for first in range(0, len(captions), 2))
    tables = [_format_plots(pair, "../images", [captions[n] for n in pair]) for pair in pairs]
    return "\n".join(["\n## Plots\n", *tables]) if tables else ""


def _replace_results(page: Path, paragraphs: Sequence[str]) -> str:
    """Returns the text of a page with new paragraphs between its two markers."""
    before, _, rest = page.read_text(encoding="utf-8").partition(BEGIN)
    _, found, after = rest.partition(END)
    if not found:
        raise UsageError(f"{page}: no place for the results; add the lines {BEGIN} and {END}")
    return "\n\n".join([before + BEGIN, *filter(None, map(str.strip, paragraphs)), END + after])
