"""Defines the results that the Python functions return, with their DataFrames, plots and reports.

Everything is read from the run directory, so a loaded result equals a fresh one. pandas and
matplotlib are loaded on first use.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager
from dataclasses import asdict, dataclass, field, replace
from functools import cached_property
from pathlib import Path
from typing import TYPE_CHECKING, Any, cast

from testbed import spelling
from testbed.evaluation.rows import cell_row
from testbed.evaluation.rows.cell_row import Row
from testbed.records.tables import RunTables

if TYPE_CHECKING:
    import pandas as pd
    from matplotlib.axes import Axes
    from matplotlib.figure import Figure

    from testbed.summary.answer import group_comparison
    from testbed.summary.answer.answer import Answer
    from testbed.summary.notes import Note
    from testbed.verdicts.verdict import Verdict

_OPTION_COLUMNS = ("fan_out", "replacement", "retention")
"""The options that the table of runs always has."""
_REPR_LENGTH = 160
"""The repr of a result cuts its headline at the first end of a sentence after this length."""


def _shorten_headline(headline: str) -> str:
    rest, cut, _ = headline[_REPR_LENGTH:].partition(". ")
    return headline[:_REPR_LENGTH] + rest + (". ..." if cut else "")


def _make_effects_frame(answer: Answer) -> pd.DataFrame:
    import pandas as pd

    from testbed.summary.answer.effect_words import FIELDS

    return pd.DataFrame(answer.effects, columns=[*FIELDS])


def _reword_errors() -> AbstractContextManager[None]:
    from testbed.api import call_arguments

    return call_arguments.reword_errors()


def _reword_for_python(lines: Iterable[str]) -> list[str]:
    from testbed.api import call_arguments

    return [*map(call_arguments.reword_for_python, lines)]


def _add_varied_settings(runs: pd.DataFrame, rows: Sequence[Row]) -> pd.DataFrame:
    """Returns the runs with a column for each setting that varies between the summary `rows`. An
    option or parameter gets a prefix if another column, such as a metric, has its name."""
    import pandas as pd

    from testbed.evaluation.rows import row_settings

    settings = row_settings.find_all_differences(rows)
    columns: dict[str, Any] = {}
    for owner, table in ("protocol", "options"), ("topology", "parameters"), ("", ""):
        values = [cell_row.get_field(row, table) for row in rows] if table else settings
        texts = [{name: repr(value) for name, value in fields.items()} for fields in values]
        for name in row_settings.list_differing(texts):
            by_cell = {
                row["cell"]: fields.get(name) for row, fields in zip(rows, values, strict=True)
            }
            column, key = runs["cell"].map(by_cell), name.replace(" ", ".")
            if key not in (*runs, *columns):
                columns[key] = column
            elif owner and not (owner == "protocol" and key in _OPTION_COLUMNS):
                columns[f"{owner}.{key}"] = column
    if not columns:
        return runs
    return pd.concat([runs, pd.DataFrame(columns, index=runs.index)], axis=1)


class _StoredResult:
    """The base class of results that have a folder: their report and plots."""

    run_dir: Path

    def report(
        self,
        file: str | Path | None = None,
        *,
        metrics: str | Iterable[str] = (),
        by: str | None = None,
    ) -> Path:
        """Writes one HTML page with verdicts, plots and animations, and returns its path.

        The default is `report.html` in `run_dir`. Use `NAME.gif` to export an animation instead,
        and `NAME.csv`, `.md`, `.tex` or `.txt` to export the table. `metrics` selects the table's
        columns. `by="router"` or `by="level"` tabulates the load of each router or level.
        """
        from testbed.api import call_arguments
        from testbed.reports import html

        with _reword_errors():
            loaded = self._tables() if isinstance(self, Result | Sweep) else []
            if loaded and "later_claims" not in loaded[0].manifest:
                loaded = []
            path = None if file is None else call_arguments.check_path("file", file)
            chosen = call_arguments.check_strings("metrics", metrics)
            return html.write(self.run_dir, path, chosen, by=by or "", loaded=loaded)

    def _tables(self) -> list[RunTables]:
        raise NotImplementedError

    def _verdicts(self) -> Sequence[Verdict]:
        return ()

    @cached_property
    def plots(self) -> list[str]:
        """The names of the plots that are available for these runs, starting with the main plot."""
        from testbed.reports.plots import figures

        with _reword_errors():
            return figures.list_figure_names(self._tables(), self._verdicts())

    def plot(
        self,
        name: str | Path | None = None,
        ax: Axes | Iterable[Axes] | None = None,
        *,
        beside: Result | Sweep | Iterable[Result | Sweep] = (),
        x: str | None = None,
        y: str | Iterable[str] | None = None,
        hue: str | None = None,
        col: str | None = None,
        size: str | None = None,
        labels: Mapping[Any, str] | None = None,
        where: Mapping[str, Any] | None = None,
        title: str | None = None,
        output: str | Path | None = None,
        xscale: str | None = None,
        yscale: str | None = None,
        xlabel: str | None = None,
        ylabel: str | None = None,
    ) -> Figure:
        """Draws a plot and returns the matplotlib figure. Pass a `name` from `plots`, or plot the
        metrics `y` against a setting or metric `x`. Without arguments, it draws the first of
        `plots`.

        The plot has one line per value of the setting `hue`, and one panel per value of `col`. If
        you omit any of `x`, `y`, `hue` and `col`, they are chosen automatically. `beside` adds the
        runs of other results. `size` is "column" or "page" for a paper. With `ax`, it draws into
        these axes in the caller's font sizes, without title and footnote; pass one `Axes` per
        panel. Matplotlib's backend and `rcParams` are not changed.

        `labels` renames protocols and values: `{"topology_aware": "Ours", "fan_out=2": "b = 2"}`.
        `where` selects runs: `{"protocol": "push", "nodes": [16, 64]}`. `title` replaces the title,
        and `xlabel` and `ylabel` the labels of the axes. `xscale` and `yscale` are "linear" or
        "log". To save the plot, give a path that ends in .png, .svg or .pdf as `output`, or in
        place of `name`. With `size`, the figure's attribute `caption` has the omitted footnote.
        """
        from testbed.api import call_arguments, plot_arguments
        from testbed.reports import single_plot

        with _reword_errors():
            others = call_arguments.to_list(beside)
            if not all(isinstance(each, Result | Sweep) for each in others):
                raise call_arguments.make_argument_error(
                    "beside", beside, "give a Result, or a list of them"
                )
            name, output = plot_arguments.split_name_and_output(name, output)
            plot_arguments.check_destination(ax, size, output)
            view = plot_arguments.make_view(
                x,
                y,
                hue,
                col,
                labels,
                where,
                title=title,
                xlabel=xlabel,
                ylabel=ylabel,
                xscale=xscale,
                yscale=yscale,
            )
            folders = [each.run_dir for each in (self, *others)]
            results = [each._tables() for each in (self, *others)]
            figure = single_plot.draw_plot(
                folders, results, self._verdicts(), [name] if name else [], view, size or "", ax
            )
            if output is not None:
                single_plot.save_plot(
                    figure, call_arguments.check_path("output", output), size or ""
                )
            return figure

    def _render_main_plot(self) -> bytes | None:
        """Returns the main plot as PNG, or None if there is no plot."""
        from testbed.reports.plots import figures

        drawn = {path.stem: path for path in (self.run_dir / "plots").glob("*.png")}
        if drawn:
            return drawn[
                figures.sort_plot_names(drawn, self._tables(), self._verdicts())[0]
            ].read_bytes()
        return figures.render_png(self.plot()) if self.plots else None


class _ResultWithVerdicts(_StoredResult):
    """The base class of results with verdicts: an experiment's result and a validation's."""

    verdicts: Sequence[Verdict]

    def _verdicts(self) -> Sequence[Verdict]:
        return self.verdicts

    @property
    def claims(self) -> dict[str, dict[str, Any]]:
        """The overall verdict on each claim, by its number: `claims["C1"]["holds"]`. The entries
        are those of `claims` in `--json`. A protocol of your own has the key "C1 mine"."""
        from testbed.claims import registry
        from testbed.summary.verdicts import standing_lines

        with spelling.in_python():
            return {
                f"{each.id} {each.own}".strip(): standing_lines.make_json_entry(each)
                for each in registry.standings(self.verdicts)
            }

    @property
    def verdict_table(self) -> pd.DataFrame:
        """`verdicts` as a table: a row for each part of a claim under one set of conditions."""
        from testbed.reports.export import frames

        table = frames.make_verdicts_frame(self.verdicts)
        return table.assign(reasons=_reword_for_python(table["reasons"]))


@dataclass(frozen=True, repr=False)
class Result(_ResultWithVerdicts):
    """The result of an experiment: its run directory, its tables and its verdicts.

    In a notebook, it is displayed as a summary, a table and the main plot. The manual's page on run
    directories describes the columns of the DataFrames.
    """

    run_dir: Path
    tables: RunTables
    verdicts: Sequence[Verdict]
    summary: list[dict[str, Any]]
    """A row for each cell, with mean, standard deviation and 95% interval of each metric."""
    notes: Sequence[str] = field(default=(), compare=False)
    """Notes from the call that produced this result, such as why a claim was not tested."""
    _placed_notes: Sequence[Note] = field(default=(), compare=False)
    """Those `notes` whose place on the screen is known. `show` may shorten or omit them."""

    def _tables(self) -> list[RunTables]:
        return [self.tables]

    @property
    def _answer(self) -> Answer:
        from testbed.summary.answer import assembly

        return assembly.make_answer(self._rows, self.verdicts)

    @property
    def _rows(self) -> list[Row]:
        """`summary`, typed as rows. Its own type is looser, so that users' programs may index a row
        by a metric."""
        return cast("list[Row]", self.summary)

    @property
    def headline(self) -> str:
        """A text summary: bounds, missed hosts, and a sentence for each comparison."""
        return self._answer.headline

    @property
    def effects(self) -> pd.DataFrame:
        """A row for each comparison and measure: both means, their ratio with its interval, and a
        verdict. The manual's page on JSON describes the columns."""
        return _make_effects_frame(self._answer)

    @property
    def remarks(self) -> list[str]:
        """Remarks about the runs, which the terminal prints below the table."""
        return [*self._answer.remarks]

    @property
    def cells(self) -> pd.DataFrame:
        """One row per cell (configuration), with its settings. Each metric has columns ending in
        `_mean`, `_sd`, `_low` and `_high` (the 95% confidence interval). A latency is NaN if any
        run failed to reach every host."""
        from testbed.reports.export import frames

        cells = frames.make_cells_frame(self.summary)
        variants = self.tables.manifest.get("script", {}).get("variants")
        if variants and "variant" not in cells:
            cells["variant"] = [variants[row["cell"]] for row in self.summary]
        return cells

    @property
    def runs(self) -> pd.DataFrame:
        """One row per run, including void (invalid) runs, which are marked `voided` and have no
        values. The columns are the varied settings, the metrics, `core_packets` and `core_bytes`.
        Per-run loads are not available for external programs."""
        from testbed.evaluation.rows import run_values

        runs = run_values.tabulate_runs_with_loads(self.tables)
        cells = self.tables.manifest.get("experiment", {}).get("cells", ())
        labels = {cell["index"]: cell["label"] for cell in cells if "label" in cell}
        runs = runs.assign(label=runs["cell"].map(labels)) if labels else runs
        return _add_varied_settings(runs, self._rows)

    @property
    def events(self) -> pd.DataFrame:
        """One row per event at a host, such as sending, receiving or delivering a message."""
        return self.tables.events

    @property
    def deliveries(self) -> pd.DataFrame:
        """A row for the first receipt of each multicast at each host. A missed host has no row,
        although percentiles such as `p99` count it."""
        return self.tables.deliveries

    @property
    def hosts(self) -> pd.DataFrame:
        """A row for each host, with its subnet and address."""
        return self.tables.hosts

    @property
    def counters(self) -> pd.DataFrame:
        """The readings of the core's packet counters."""
        return self.tables.counters

    @property
    def timeline(self) -> pd.DataFrame:
        """The core's load over time, with one row per run and interval: `core_packets` and
        `core_bytes` in the `duration_s` seconds from `time_s`, the start of round `round`. The
        other columns are `run`, `cell`, `voided` and the varied settings. Raises `UsageError` if no
        run has such a series."""
        from testbed.analysis.queries.load import over_time

        with _reword_errors():
            over_time.require_series([self.tables], "timeline")
        return _add_varied_settings(over_time.tabulate_intervals(self.tables), self._rows)

    @property
    def recording(self) -> pd.DataFrame:
        """The routers' load from `start_gossip` until the save, with one row per `gossip`, interval
        and `router`. The router forwarded `packets` and `bytes` in the `duration_s` seconds from
        `time_s`. The sums of `core_packets` and `core_bytes` over an interval's rows are the core's
        load, and those of `level_packets` and `level_bytes` over one `level` are that level's load.
        `changes` names the faults and link changes in the interval. The other columns are
        `protocol` and `round`. Raises `UsageError` unless the result is saved live gossip."""
        from testbed.analysis.queries.load import recording

        return recording.tabulate_recording(self.tables)

    @property
    def routers(self) -> pd.DataFrame:
        """A row for each cell and router: its packets and bytes, per round and in total. The other
        columns are the router's `level`, the `kind` of the runs, and the varied settings."""
        from testbed.analysis.queries.load import loads

        return self._describe_loads(loads.tabulate_routers(self.tables))

    @property
    def links(self) -> pd.DataFrame:
        """Packet and byte counts for the links between routers. There is one row per cell, link and
        direction (from `source` to `target`), with `level`, `kind` and settings as in `routers`."""
        from testbed.analysis.queries.load import loads

        return self._describe_loads(loads.tabulate_links(self.tables))

    @property
    def access_links(self) -> pd.DataFrame:
        """The traffic that each host sent and received, with one row per cell, host and
        direction."""
        from testbed.analysis.queries.load import loads

        return self._describe_loads(loads.tabulate_access_links(self.tables))

    def _describe_loads(self, loads: pd.DataFrame) -> pd.DataFrame:
        """Returns the loads of routers or links with columns that tell their cells apart."""
        from testbed.analysis.queries import cell_conditions
        from testbed.analysis.queries.load import router_groups

        cells = cell_conditions.read_conditions(self.tables)
        loads = loads.assign(
            level=router_groups.find_levels(self.tables, loads),
            kind=loads["cell"].map({index: cell.run.kind for index, cell in cells.items()}),
        )
        labels = {index: cell.label for index, cell in cells.items() if cell.label is not None}
        if labels:  # the column `label` names the router or link
            loads["save_label"] = loads["cell"].map(labels)
        return _add_varied_settings(loads, self._rows)

    def expect(self, claims: str | Iterable[str], *more: str) -> Result:
        """Tests new claims, such as `"rounds_to_all <= 1.2 * push"`, on these runs. Returns a
        result in which these claims replace your earlier ones. No files are modified."""
        with _reword_errors():
            return _test_later_claims(self.run_dir, [self], claims, more)[0]

    def show(self, *, details: bool = False, by: str | None = None) -> None:
        """Prints the summary, the table, the verdicts and the paths, as `testbed run` does.
        `details` adds the reason for each verdict, and details of the network. With `by="router"`
        or `by="level"`, it prints the load of each router or level instead."""
        from testbed.reports.export import router_table
        from testbed.reports.plots import figures
        from testbed.reports.terminal.console import Terminal
        from testbed.reports.terminal.outcome import Outcome
        from testbed.runner.stored.stored_outcome import adapt_to_script
        from testbed.summary.conditions.network_line import describe_run_networks
        from testbed.summary.notes import Note, list_screen_texts

        if by:
            with _reword_errors(), spelling.in_python():
                tables = router_table.load(self.run_dir, by, loaded=self._tables())
                return router_table.show(Terminal(), tables, details=details)
        manifest, health = self.tables.manifest, dict(self.tables.health)
        drawn = {path.stem: path for path in (self.run_dir / "plots").glob("*.png")}
        ranked = figures.sort_plot_names(drawn, self._tables(), self.verdicts) if drawn else []
        script = manifest.get("script")
        details = details or bool(script and script.get("claims"))  # the script asked for verdicts
        placed = {note.text: note for note in self._placed_notes}
        notes = self.notes
        if not placed:  # a loaded result, whose networks are rebuilt only when needed
            placed = {note.text: note for note in describe_run_networks([self.tables])}
            notes = [*placed, *(text for text in notes if text not in placed)]
        if not details:
            notes = list_screen_texts(placed.get(text, Note(text)) for text in notes)
        outcome = Outcome(
            run_dir=self.run_dir,
            experiment=manifest["experiment"]["name"],
            seed=manifest["seed"],
            health=health | {"reasons": _reword_for_python(health["reasons"])},
            summary=self._rows,
            verdicts=self.verdicts,
            plots={name: drawn[name] for name in ranked},
            notes=tuple(map(Note, _reword_for_python(notes))),
            details=details,
        )
        with spelling.in_python():
            adapt_to_script(outcome, script).show()

    def _collect_remarks(self) -> list[str]:
        from testbed.reports.terminal.text_tables import list_health_remarks

        reasons = (f"not healthy: {reason}" for reason in self.tables.health["reasons"])
        return _reword_for_python([*reasons, *list_health_remarks(self.tables.health), *self.notes])

    def __repr__(self) -> str:
        size = (
            f"{_format_count(len(self.summary), 'cell')}, "
            f"{_format_count(sum(row['runs'] for row in self.summary), 'run')}"
        )
        health = "" if self.tables.health["ok"] else ", not healthy"
        headline = _shorten_headline(self.headline)
        return f"<Result {self.run_dir}: {self.tables.evidence}, {size}{health}. {headline}>"

    def _repr_html_(self) -> str:
        from testbed.reports.html import notebook

        return notebook.render_experiment(
            self.headline,
            self._rows,
            self.verdicts,
            self._collect_remarks(),
            self._render_main_plot(),
        )


@dataclass(frozen=True, repr=False)
class Validation(_ResultWithVerdicts):
    """The verdicts on claims, and the experiments that they are based on."""

    run_dir: Path
    verdicts: Sequence[Verdict]
    notes: Sequence[str] = ()
    """Any failed health checks and skipped experiments."""

    @property
    def headline(self) -> str:
        """How many claims hold, are refuted, or stay open."""
        from testbed.summary.answer import headline

        return headline.make_headline([], self.verdicts)

    @cached_property
    def experiments(self) -> list[Result]:
        """The result of each experiment that was evaluated."""
        from testbed.evaluation.stored import result_tables

        with _reword_errors():
            return [*map(read_experiment, result_tables.list_run_directories(self.run_dir))]

    def _tables(self) -> list[RunTables]:
        return [each.tables for each in self.experiments]

    def __repr__(self) -> str:
        return f"<Validation {self.run_dir}: {self.headline}>"

    def _repr_html_(self) -> str:
        from testbed.reports.html import notebook

        remarks = _reword_for_python(self.notes)
        return notebook.render_validation(
            self.headline, self.verdicts, remarks, self._render_main_plot()
        )


@dataclass(frozen=True, repr=False)
class Sweep(_StoredResult):
    """The trials of a sweep: one experiment with many combinations of settings."""

    run_dir: Path
    points: list[dict[str, Any]]
    """The varied settings of each trial."""
    trials: list[Result]
    """The result of each trial, in the order of `points`."""
    notes: Sequence[str] = ()
    """Any failed health checks and missing trials."""

    def _tables(self) -> list[RunTables]:
        return [each.tables for each in self.trials]

    def _rows(self) -> Iterator[Row]:
        for trial, (point, result) in enumerate(zip(self.points, self.trials, strict=True)):
            yield from (cell_row.add_point({"trial": trial} | row, point) for row in result.summary)

    @property
    def _answer(self) -> Answer:
        from testbed.summary.answer import assembly

        return assembly.make_answer([*self._rows()], swept=[*self.points[0]])

    @property
    def headline(self) -> str:
        """A text summary: missed hosts, and a sentence for each comparison."""
        return self._answer.headline

    @property
    def effects(self) -> pd.DataFrame:
        """Like `Result.effects`, including comparisons across the varied settings."""
        return _make_effects_frame(self._answer)

    @property
    def verdicts(self) -> list[Verdict]:
        """The verdicts on growth rates and comparisons, and then on each bound in each cell."""
        from testbed.evaluation.entry import SweepTrial, evaluate

        with spelling.in_python():
            return [*evaluate(map(SweepTrial, self._tables(), self.points)).verdicts]

    @property
    def cells(self) -> pd.DataFrame:
        """`Result.cells` of all trials, with the number of the trial and the varied settings."""
        from testbed.reports.export import frames

        return frames.make_cells_frame([*self._rows()])

    def expect(self, claims: str | Iterable[str], *more: str) -> Sweep:
        """Tests new claims on all trials, like `Result.expect`."""
        with _reword_errors():
            trials = _test_later_claims(self.run_dir, self.trials, claims, more)
        return replace(self, trials=trials, notes=_add_later_note(self.notes, trials[0].tables))

    def __repr__(self) -> str:
        headline = _shorten_headline(self.headline)
        return f"<Sweep {self.run_dir}: {_format_count(len(self.trials), 'trial')}. {headline}>"

    def _repr_html_(self) -> str:
        from testbed.reports.html import notebook

        remarks = _reword_for_python(self.notes)
        return notebook.sweep(
            self.headline, [*self._rows()], [*self.points[0]], remarks, self._render_main_plot()
        )


@dataclass(frozen=True, repr=False)
class Comparison:
    """The differences between two runs, or between two protocols of a run."""

    _found: group_comparison.Comparison

    @property
    def headline(self) -> str:
        """A text summary of how the second differs from the first."""
        return self._found.headline

    @property
    def effects(self) -> pd.DataFrame:
        """Like `Result.effects`, comparing the second with the first."""
        return _make_effects_frame(self._found.answer)

    @property
    def differences(self) -> pd.DataFrame:
        """A row for each metric and pair of cells: both means, their difference and ratio,
        the intervals, and a verdict (`higher`, `lower`, `alike` or `open`)."""
        import pandas as pd

        return pd.DataFrame(map(asdict, self._found.rows))

    def report(self, file: str | Path) -> Path:
        """Writes the comparison as an HTML page, and returns its path."""
        from testbed.api import call_arguments
        from testbed.reports import html

        with _reword_errors():
            return html.write_comparison(self._found, call_arguments.check_path("file", file))

    def __repr__(self) -> str:
        return f"<Comparison: {_shorten_headline(self.headline)}>"

    def _repr_html_(self) -> str:
        from testbed.reports.html import notebook

        return notebook.comparison(self._found)


def _test_later_claims(
    folder: Path, results: Sequence[Result], claims: Any, more: Sequence[str]
) -> list[Result]:
    """Returns the results of the run or sweep in `folder`, with verdicts on new claims."""
    from testbed.api import call_arguments
    from testbed.runner import finish
    from testbed.runner.stored import later_claims
    from testbed.verdicts.verdict import BOUND

    if not (
        texts := call_arguments.check_strings("claims", [*call_arguments.to_list(claims), *more])
    ):
        raise call_arguments.make_argument_error("claims", claims, "give at least one claim")
    tested = []
    trials = later_claims.apply_claims(folder, [each.tables for each in results], texts)
    for old, tables in zip(results, trials, strict=True):
        outcome = finish.summarize_runs(old.run_dir, tables)
        verdicts = [*(each for each in old.verdicts if each.claim != BOUND), *outcome.verdicts]
        summary, notes = [*map(dict, outcome.summary)], _add_later_note(old.notes, tables)
        tested.append(Result(old.run_dir, tables, verdicts, summary, notes, old._placed_notes))
    return tested


def _add_later_note(notes: Sequence[str], tables: RunTables) -> tuple[str, ...]:
    from testbed.evaluation.stored.stored_claims import describe_later_claims

    return tuple(dict.fromkeys([*describe_later_claims(tables), *notes]))


def _format_count(number: int, noun: str) -> str:
    return f"{number:,} {noun}{'s' if number != 1 else ''}"


def read_experiment(
    folder: Path, notes: Sequence[str] = (), tables: RunTables | None = None
) -> Result:
    """Returns the result in a run directory. `tables` are its tables, if already loaded."""
    from testbed.evaluation.entry import evaluate
    from testbed.evaluation.stored import result_tables
    from testbed.reports.terminal import clock_lines
    from testbed.summary.conditions import congestion, fault_line, save_lines

    tables = tables or result_tables.load_tables(folder)[0]
    notes = notes or (
        *clock_lines.describe_runs([tables]),
        *save_lines.describe_saves(tables),
        *fault_line.describe_runs([tables]),
        *congestion.describe_runs([tables]),
    )
    evaluation = evaluate(tables, folder, is_stored=True)
    return Result(
        folder,
        tables,
        evaluation.verdicts,
        [*map(dict, evaluation.rows)],
        notes,
    )
