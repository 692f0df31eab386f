"""Writes the runs of live gossip as an ordinary run directory, and merges later saves into it.

The directory itself is the only state, so the saves may come from several processes. A *gossip* is
the result of one call of `start_gossip`. If a run has continued since it was saved, its rows are
replaced. In virtual time, a run with the seed, cell and history of another gossip's run is a
duplicate (a *copy*). Rounds that both have measured are stored only once.

A "dissemination" run is the spread of one rumor, and a "saturated" run measures the load while all
hosts gossip. In the stored data, a "boot" is one network, and "recording" is the routers' load over
a whole gossip.
"""

import os
import re
import shlex
import shutil
import sys
import warnings
from collections import Counter, defaultdict
from collections.abc import Iterable, Mapping, Sequence
from contextlib import ExitStack, closing, suppress
from dataclasses import replace
from functools import cache
from pathlib import Path
from typing import Any

import numpy as np
import pandas as pd

from testbed import claims as known_claims
from testbed.api import Result, call_arguments, class_source
from testbed.collector.rows import renumber_places, tabulate_periods
from testbed.emulator.shaping.measured_loss import sum_counts
from testbed.errors import Notice, UsageError
from testbed.experiment import Cell, Experiment
from testbed.experiment.expect import claim_parser
from testbed.experiment.expect.bound import read_bounds
from testbed.experiment.expect.fitted_defaults import fit_metrics
from testbed.experiment.files.private_files import hide_passwords
from testbed.experiment.plan import void_reasons
from testbed.experiment.plan.batches import Batch
from testbed.experiment.plan.run_records import RunRecord, make_cell_columns
from testbed.experiment.probes import protocol_traits
from testbed.experiment.programs import catalog as programs
from testbed.experiment.sources import Sources
from testbed.live.saving import copies, pending_result, recording_table, saved_cells
from testbed.live.saving.loss_periods import LossPeriod
from testbed.live.saving.measurement import Measurement, RunKey
from testbed.live.saving.script_id import SCRIPT_ID
from testbed.records import (
    atomic_files,
    loads,
    run_directory,
    schema_checks,
    unfinished,
)
from testbed.records.checkpoints import Checkpoints
from testbed.records.events import Piece, join_trace_chunks, make_events, select_deliveries
from testbed.records.fidelity import health
from testbed.records.fidelity.balance import NOT_CHECKED
from testbed.records.fidelity.expected_lateness import Window
from testbed.records.run_directory import MANIFEST, RunDirectory
from testbed.records.tables import COLUMNS, RunTables, select_runs
from testbed.reports.export import table_csv
from testbed.runner import manifest_entries, message_types, void_checks
from testbed.runner.run_tables import RunTableBuffer
from testbed.runner.stored.repetition import write_copies
from testbed.verdicts.selection import MIN_RUNS_PER_CELL
from topologies.graph import Graph
lazy from testbed.runner.emulation import ignored_limits

_DERIVED_FILES = ("plots", "report.html", "verdicts.json", table_csv.FILE, run_directory.HEADLINE)
"""The files of a run directory that become outdated when runs are added."""

_RESERVED_NAMES = (run_directory.LATEST, "validation", "sweeps", "logs", class_source.FOLDER)


def save(
    name: Any,
    measurements: Sequence[Measurement],
    *,
    claims: Any = None,
    expect: Any = (),
    results: Any = "results",
    plots: Any = True,
    error: UsageError | None = None,
) -> Result:
    """Checks the arguments of `Gossip.save`, stores the measurements, and returns the `Result`.

    An invalid claim, or the caller's `error`, is raised only after the runs are stored, because it
    usually ends the script.
    """
    with call_arguments.reword_errors():
        if not isinstance(name, str) or not re.fullmatch(r"\w[\w .,=+-]{0,59}", name):
            remedy = "the name is used for a results folder; use up to 60 letters, digits, _ and -"
            raise call_arguments.make_argument_error("name", name, remedy)
        if name in _RESERVED_NAMES:
            raise call_arguments.make_argument_error(
                "name", name, "this name is reserved; choose another"
            )
        folder, draw_plots = (
            call_arguments.check_path("results", results),
            call_arguments.check_flag("plots", plots),
        )
        run_directory.check_writable(folder)

        @cache
        def store_protocol(source: str, code: bytes, modules_hash: str) -> str:
            """Copies a user's protocol into the results, and returns its path or built-in name. The
            user's file may change, and the file of a class is deleted when its gossip stops."""
            if modules_hash:
                return class_source.link_file(Path(source), modules_hash, folder)
            return class_source.store_file(Path(source).name, code, folder) if code else source

        def relocate(each: Measurement) -> Measurement:
            stored = store_protocol(each.start_command.protocol, each.code, each.modules_hash)
            return replace(each, start_command=replace(each.start_command, protocol=stored))

        measurements = [*map(relocate, measurements)]
        try:
            if error:
                raise error
            chosen = (
                None if claims is None else tuple(call_arguments.check_strings("claims", claims))
            )
            if chosen:
                known_claims.files(chosen)
            expected = call_arguments.check_strings("expect", expect)
            return _save_runs(name, measurements, folder, chosen, expected, draw_plots=draw_plots)
        except UsageError as invalid:
            stored = _save_runs(name, measurements, folder, None, draw_plots=False).run_dir
            raise UsageError(f"{invalid}. The runs are saved in {stored}") from invalid


def _save_runs(
    name: str,
    measurements: Sequence[Measurement],
    folder: Path,
    claims: tuple[str, ...] | None,
    expect: Sequence[str] = (),
    *,
    draw_plots: bool,
) -> Result:
    """Adds the measurements to this script's run directory, and evaluates `claims`. If that is
    None, it evaluates the claims of the last save, or else the default claims. In a loop of saves,
    `pending_result` may defer the evaluation."""
    with ExitStack() as stack:
        with atomic_files.catch_write_errors(folder / name):
            stack.callback(os.close, atomic_files.make_locked_folder(folder / name))
        earlier = _find_earlier_save(folder / name)
        sources = _collect_sources(measurements)
        merged = _MergedRuns(run_directory.load(earlier) if earlier else None, measurements)
        with closing(merged.make_checkpoints(name, claims, expect)) as checkpoints:
            same_seeds = _describe_repeated_seeds(checkpoints.table("runs"))
            final, tables = _write_run_directory(
                checkpoints, merged.recording, folder, earlier, sources
            )
        result = pending_result.conclude_save(final, tables, draw_plots=draw_plots)
    if merged.copies:
        same_seeds.append(
            f"{merged.copies} of the runs had the same seed and conditions as another run, so the "
            "rounds that they share count only once; for more runs, pass a different seed to each "
            "start_gossip"
        )
    for line in (*merged.void_warnings, *merged.comparison_warnings, *same_seeds):
        warnings.warn(line, Notice, stacklevel=1)
    return result


def _collect_sources(measurements: Sequence[Measurement]) -> Sources:
    """Returns the user's protocols as they ran, with the files that they have opened."""
    sources = Sources()
    for path, code in {
        Path(m.start_command.protocol): m.code for m in measurements if m.code
    }.items():
        if path.is_file():
            sources.add_opened_in_runs(path.resolve())
        name = sources.names.get(path.resolve(), path.name)
        sources.contents[name] = code
        sources.modes.setdefault(name, 0o600)  # its file is gone, and may have been private
    return sources


def _find_earlier_save(folder: Path) -> Path | None:
    """Returns the run directory that this script has saved in a folder, or None."""
    for manifest in sorted(folder.glob(f"[0-9]*/{MANIFEST}"), reverse=True):
        with suppress(schema_checks.RunError):
            if schema_checks.read_document(manifest).get("script", {}).get("id") == SCRIPT_ID:
                return manifest.parent
    return None


class _MergedRuns:
    """The stored runs and the new ones, with a common numbering of their cells."""

    def __init__(self, stored: RunTables | None, measurements: Sequence[Measurement]) -> None:
        self._stored = stored
        self._script: Mapping[str, Any] = stored.manifest["script"] if stored else {}
        rows = stored.runs.to_dict("records") if stored else []
        origins = {each["run"]: each for each in self._script.get("origins", ())}
        rows = [row | origins[row["run"]] for row in rows]
        kept = {(row["gossip"], row["seed"], row["kind"], row["start_ns"]): row for row in rows}
        stored_cells = stored.manifest["experiment"]["cells"] if stored else ()
        labels = {cell["index"]: cell.get("label") for cell in stored_cells}
        self._new = [
            each for each in measurements if not _is_stored(each, kept.get(each.key), labels)
        ]
        self._not_checked = [
            f"{NOT_CHECKED}: lost packets of {programs.load(source).name}, because {why}"
            for source, why in dict.fromkeys(
                (m.start_command.protocol, m.not_checked) for m in measurements
            )
            if why
        ]
        for each in self._new:
            kept.pop(each.key, None)
        self._cells: dict[str, Cell] = {}
        used = {row["cell"] for row in kept.values()}
        self._new_cell_indices = {
            cell["index"]: self._register_cell(
                saved_cells.read_stored_cell(cell, self._script["settings"][cell["index"]])
            )
            for cell in stored_cells
            if cell["index"] in used
        }
        """The new index of each stored cell, by its old index."""
        kept_cells = len(self._cells)
        self._cells_of_new_runs = [
            self._register_cell(saved_cells.make_measured_cell(each)) for each in self._new
        ]
        self._gossips, self.recording = recording_table.merge_recordings(stored, measurements)
        self._assign_cells_to_gossips(kept, {each.gossip_id for each in measurements})
        self.copies = self._remove_copies(kept)
        """The number of new runs that repeat all or part of a stored run."""
        self._kept_runs = {row["run"] for row in kept.values()}
        self._origins = [origins[run] for run in sorted(self._kept_runs)]
        """The gossip, the source node, the measured time span and the history of each run."""
        for run, each in enumerate(self._new, int(max(self._kept_runs, default=0)) + 1):
            origin = {"gossip": each.gossip_id, "source": int(each.start_command.sources[0])}
            origin |= {"span_ns": [*each.span_ns], "history": each.history}
            self._origins.append({"run": run, **origin})
        # Record the protocol's periodic timers in each new cell. A dry run finds them.
        for identity, cell in [*self._cells.items()][kept_cells:]:
            self._cells[identity] = protocol_traits.attach_timers(cell)
        self._repeats = Counter(
            [*(self._new_cell_indices[r["cell"]] for r in kept.values()), *self._cells_of_new_runs]
        )
        self.void_warnings: list[str] = []
        """Warnings about the new runs that are void (invalid). `make_checkpoints` sets them."""
        self.comparison_warnings = saved_cells.describe_unequal_conditions([*self._cells.values()])

    def _assign_cells_to_gossips(
        self, kept: Mapping[RunKey, Mapping[Any, Any]], saved_ids: set[str]
    ) -> None:
        """Notes the cells of each gossip's runs, including its copies, because they describe its
        recording. `saved_ids` are the gossips of this save."""
        for entry in self._gossips:
            if entry["id"] in saved_ids:
                stored = {row["cell"] for row in kept.values() if row["gossip"] == entry["id"]}
            else:
                stored = self._new_cell_indices.keys() & entry["cell_indices"]
            cells = {self._new_cell_indices[index] for index in stored}
            for each, cell in zip(self._new, self._cells_of_new_runs, strict=True):
                if each.gossip_id == entry["id"]:
                    cells.add(cell)
            entry["cell_indices"] = sorted(cells)

    def _remove_copies(self, kept: dict[RunKey, dict[Any, Any]]) -> int:
        """Removes the rounds of new runs in virtual time that another gossip has stored, and
        returns the number of such runs. `kept` has the stored runs' rows, with their origins."""
        stored: defaultdict[tuple[int, int, str], list[RunKey]] = defaultdict(list)
        for key, row in kept.items():
            if not row["voided"]:  # otherwise a copy may take its place in the analysis
                stored[self._new_cell_indices[row["cell"]], row["seed"], row["history"]].append(key)
        candidates = [*zip(self._new, self._cells_of_new_runs, strict=True)]
        self._new, self._cells_of_new_runs, count = [], [], 0
        for each, cell in candidates:
            spans = {}
            if each.settings.clock == "skip":
                for key in stored[cell, each.start_command.seed, each.history]:
                    if key in kept and key[0] != each.gossip_id:
                        spans[key] = kept[key]["span_ns"]
            count += copies.has_overlap(each, spans.values())
            for part in copies.select_new_parts(each, spans.values()):
                self._new.append(part)
                self._cells_of_new_runs.append(cell)
                _remove_replaced_runs(kept, part, spans)  # before the next run is compared
        return count

    def _register_cell(self, cell: Cell) -> int:
        """Adds a cell unless an identical one is known, and returns its index."""
        for other in self._cells.values():
            if other.protocol == cell.protocol and other.protocol_source != cell.protocol_source:
                remedy = "rename one, or save under another name"
                raise UsageError(f"two different protocols are called {cell.protocol}; {remedy}")
        numbered = replace(cell, index=len(self._cells))
        return self._cells.setdefault(saved_cells.make_identity_key(cell), numbered).index

    def make_checkpoints(
        self, name: str, claims: tuple[str, ...] | None, expect: Sequence[str]
    ) -> Checkpoints:
        """Returns the manifest and tables of all runs, in the form in which the runner holds an
        experiment's results before it writes them."""
        # Cells whose networks differ get parameters that describe the differences. `derived` has
        # the names of these parameters.
        cells, derived = saved_cells.distinguish_cells([*self._cells.values()])
        cells = saved_cells.complete_labels(cells)
        cells = [replace(c, run=replace(c.run, repeats=self._repeats[c.index])) for c in cells]
        named_claims = self._script.get("claims") if claims is None else claims
        evaluated_claims = (
            _choose_default_claims(cells) if named_claims is None else tuple(named_claims)
        )
        about = "Runs of live gossip, from a script or the prompt"
        earlier = read_bounds(self._stored.manifest) if self._stored else ()
        bounds = fit_metrics(claim_parser.add_typed_bounds(earlier, expect), cells)
        experiment = Experiment(name, about, evaluated_claims, (), "default", tuple(cells), bounds)
        seed = self._stored.manifest["seed"] if self._stored else self._new[0].gossip_seed
        last_run = max(self._kept_runs, default=0)  # new runs get the next numbers
        runs_before = [min(run, last_run) for run in self._script.get("runs_before", ())]
        plan = manifest_entries.plan_manifest(experiment, seed, "emulated") | {
            "command": hide_passwords(shlex.join(sys.orig_argv)),
            "script": {
                "id": SCRIPT_ID,
                "saves": self._script.get("saves", 0) + 1,
                # For each save, the number of the last run that was stored before it.
                "runs_before": [*runs_before, last_run],
                "origins": self._origins,
                "gossips": self._gossips,
                "parameters": derived,
                # The topology's parameters of each cell, before it was compared with the others.
                "settings": [cell.parameters for cell in self._cells.values()],
                # Numbers that tell apart different networks with equal settings.
                "variants": saved_cells.number_variants(cells, derived),
                "claims": named_claims,
                # Whether the summary also lists open (inconclusive) claims.
                "shows_open": bool(named_claims) or _varies_conditions(cells),
                "only_loads": _has_only_loads(cells),
            },
        }
        checkpoints = Checkpoints(None, plan)
        if self._stored and self._kept_runs:
            self._copy_stored_runs(self._stored, experiment, checkpoints)
        stored_health = self._stored.health if self._stored else {}
        repeated = stored_health.get("repeated_runs", 0) + sum(each.discarded for each in self._new)
        if repeated:
            checkpoints.add({}, notes=[{"repeated_runs": repeated}])
        # These are the links' rate and queue limits that virtual time has ignored.
        if limits := stored_health.get("limits_left_out"):
            checkpoints.add({}, notes=[{"limits_left_out": limits}])
        program_warnings = [*stored_health.get("program_warnings", ())]
        for each in self._new:
            program_warnings += each.program_warnings
        if program_warnings:
            checkpoints.add({}, notes=[{"program_warnings": [*dict.fromkeys(program_warnings)]}])
        self._add_balance(stored_health.get("unexplained", ()), checkpoints)
        if self._new:
            tables = _NewRuns(checkpoints)
            for each, index in zip(self._new, self._cells_of_new_runs, strict=True):
                tables.add(each, cells[index])
            self.void_warnings = _describe_void_runs(self._new, tables.write(experiment))
        return checkpoints

    def _add_balance(self, stored: Sequence[str], checkpoints: Checkpoints) -> None:
        """Adds the results of the *packet balance*, which compares sent, received and dropped
        packets, to `health.json`: the first unexplained packet loss of each cell, and why some
        losses could not be checked. `stored` has these messages from earlier saves."""
        first: dict[int, str] = {}
        for each, index in zip(self._new, self._cells_of_new_runs, strict=True):
            name = f"{each.network.topology} of {each.network.graph.nodes}"
            if each.unexplained:
                first.setdefault(index, f"{name}: {each.unexplained}")
        checkpoints.add(
            {}, complaints=[*dict.fromkeys([*stored, *first.values(), *self._not_checked])]
        )

    def _copy_stored_runs(
        self, stored: RunTables, experiment: Experiment, checkpoints: Checkpoints
    ) -> None:
        stored, tables = select_runs(stored, self._kept_runs), {}
        batches, networks = stored.batches["batch"], {*stored.runs["boot"]}
        for name in COLUMNS:
            table: pd.DataFrame = getattr(stored, name)
            if "cell" in table:
                table = table.assign(cell=table["cell"].map(self._new_cell_indices))
            # Stored message types are offset by a multiple of `PROTOCOL_STRIDE` per protocol.
            # Remove that.
            if (
                "type" in table
                and len(table)
                and table["type"].max() >= message_types.PROTOCOL_STRIDE
            ):
                table = table.assign(type=np.fmod(table["type"], message_types.PROTOCOL_STRIDE))
            tables[name] = table
        parameters = {
            cell.index: make_cell_columns(cell)["parameters"] for cell in experiment.cells
        }
        tables["runs"] = tables["runs"].assign(parameters=tables["runs"]["cell"].map(parameters))
        checkpoints.add(
            message_types.renumber_types(experiment, tables),
            run=max(self._kept_runs),
            batch=int(max(batches, default=-1)),
            boots=[each for each in stored.manifest["boots"] if each["boot"] in networks],
            timelines=[
                {**each, "cell": self._new_cell_indices[each["cell"]]}
                for each in stored.manifest["timelines"]
                if self._kept_runs.issuperset(each["runs"])
            ],
        )


class _NewRuns(RunTableBuffer):
    """Converts new measurements into table rows. Each distinct network gets a number, which the
    tables store under the key `boot`."""

    def __init__(self, checkpoints: Checkpoints) -> None:
        super().__init__(checkpoints)
        self._run = checkpoints.last("run", 0)
        self._network_numbers: dict[Graph, int] = {}
        self._loss_periods: dict[int, list[LossPeriod]] = {}
        """The packets that lossy links were offered and dropped in each time interval, by network
        number. An interval may overlap several runs, but is stored only once."""
        stored = checkpoints.joined("boots")
        self._used_periods = {
            at_ns for network in stored for at_ns in network.get("loss_periods_ns", ())
        }
        self._records: list[Piece] = []
        self._restarts: dict[int, Sequence[Window]] = {}
        self._disconnected: dict[int, frozenset[int]] = {}
        """The hosts whose link went down, by run number."""

    def add(self, measured: Measurement, cell: Cell) -> None:
        self._run = run = self._run + 1
        if (graph := cell.graph()) not in self._network_numbers:
            self._network_numbers[graph] = (
                max(self._checkpointed_networks, default=-1) + 1 + len(self._network_numbers)
            )
            self.add_network(self._network_numbers[graph], graph)
        for period in measured.loss_periods:
            periods = self._loss_periods.setdefault(self._network_numbers[graph], [])
            if period.ended_ns not in self._used_periods:
                self._used_periods.add(period.ended_ns)
                periods.append(period)
        _, timeline, state, _ = measured.faults
        faulty = state.failed
        if cell.run.kind == "dissemination":
            # The "correct" nodes are those that are up and that the source can reach.
            faulty = {*range(cell.nodes)} - state.correct(int(measured.start_command.sources[0]))
        record = RunRecord(
            replace(measured.start_command, run=run),
            cell,
            self._network_numbers[graph],
            measured.start_ns,
            measured.stop_ns,
            faulty=frozenset(faulty),
            void_reasons=[*measured.void_reasons],
        )
        self.run_records.append(record)
        if cell.faults:
            # `facts` returns the faults as an entry for the manifest.
            self.timelines.append(Batch(timeline, [record]).facts())
        link_failures = (step for step in timeline.steps if step.do == "down")
        self._disconnected[run] = frozenset(node for step in link_failures for node in step.nodes)
        self._restarts[run] = measured.restarts
        records, hosts, _ = join_trace_chunks(measured.records)
        records["run"] = run
        self._records.append((records, hosts, 0))
        if measured.loads:
            self._add_loads(measured, record)

    def _add_loads(self, measured: Measurement, run: RunRecord) -> None:
        readings = [(time_ns - run.start_ns, load) for time_ns, load in measured.loads]
        traffic = tabulate_periods(readings, loads.choose_reading_periods(len(readings) - 1))
        # Routers and links without counters get -1, and `write` omits them.
        graph = run.cell.graph()
        self.add_traffic(
            [run], renumber_places(traffic, graph, measured.counter_rows, measured.bridges)
        )
        self.add_series(run, measured.series)

    def _check_ignored_limits(self, events: pd.DataFrame) -> None:
        """Voids the runs in virtual time that came near a link's rate or queue limit, because
        virtual time ignores those limits."""
        by_cell: dict[int, list[RunRecord]] = {}
        for each in self.run_records:
            if each.cell.run.clock == "skip":
                by_cell.setdefault(each.cell.index, []).append(each)
        for run_records in by_cell.values():
            cell_events = events[
                events["run"].isin([each.start_command.run for each in run_records])
            ]
            if limits := ignored_limits.check_spare_capacity(
                run_records[0].cell, run_records, cell_events
            ):
                self.checkpoints.add({}, notes=[{"limits_left_out": limits}])

    def write(self, experiment: Experiment) -> pd.DataFrame:
        """Adds the new runs to the checkpoints, and returns their table."""
        for network_id, periods in self._loss_periods.items():
            entry = {
                "boot": network_id,
                "backend": periods[-1].backend if periods else "none",
                "link_loss": sum_counts(link for each in periods for link in each.links),
                "loss_periods_ns": [each.ended_ns for each in periods],
            }
            self.network_entries.append(entry)
        records, hosts, _ = join_trace_chunks(self._records)
        starts_ns = pd.Series({each.start_command.run: each.start_ns for each in self.run_records})
        events = make_events(records, hosts, starts_ns)
        self._check_ignored_limits(events)
        runs = void_checks.make_run_table(
            self.run_records,
            events,
            fault_windows=self._restarts,
            unplugged_nodes=self._disconnected,
        )
        tables = self.shared_tables(runs)
        for name in tables.keys() & {"routers", "links"}:
            counted = tables[name][tables[name]["packets"] >= 0]
            tables[name] = counted.sort_values("batch", kind="stable")  # restore time order
        tables |= {
            "runs": runs,
            "events": events,
            "deliveries": select_deliveries(events),
        }
        self._write_checkpoint(message_types.renumber_types(experiment, tables), self._run, ())
        return runs


def _remove_replaced_runs(
    kept: dict[RunKey, dict[Any, Any]], new: Measurement, copy_keys: Iterable[RunKey]
) -> None:
    """Removes a new run's earlier save from `kept`. A valid multicast also replaces its stored
    copies, which are only its beginning."""
    kept.pop(new.key, None)
    if new.settings.kind != "saturated" and not new.void_reasons:
        for key in copy_keys:
            del kept[key]


def _is_stored(
    measured: Measurement, row: Mapping[Any, Any] | None, labels: Mapping[int, Any]
) -> bool:
    """Returns whether the stored row of a run is up to date. A later packet balance may have voided
    the run, and a rejected save may have given it another label. `labels` has each cell's label."""
    if row is None or row["stop_ns"] != measured.stop_ns:
        return False
    both = {labels[row["cell"]], measured.label}
    has_same_label = len(both) == 1 or both == {None, saved_cells.UNLABELLED}
    return has_same_label and measured.unexplained in row["reasons"]


def _varies_conditions(cells: Sequence[Cell]) -> bool:
    """Returns whether the script has measured several networks, sizes or loss ratios. Its summary
    then also lists the open (inconclusive) claims, with what would decide them."""
    saturated = {cell.graph() for cell in cells if cell.run.kind == "saturated"}
    return len(saturated) > 1 or len({(cell.nodes, cell.loss_ratio) for cell in cells}) > 2


def _has_only_loads(cells: Sequence[Cell]) -> bool:
    """Returns whether the cells measure loads, and have too few multicasts for any verdict on the
    spread."""
    repeats = (cell.run.repeats for cell in cells if cell.run.kind == "dissemination")
    saturated = any(cell.run.kind == "saturated" for cell in cells)
    return saturated and max(repeats, default=0) < MIN_RUNS_PER_CELL


def _choose_default_claims(cells: Sequence[Cell]) -> tuple[str, ...]:
    spreading = [cell for cell in cells if cell.run.kind == "dissemination"]
    if _has_only_loads(cells):
        spreading = []
    sizes = len({cell.nodes for cell in spreading}) > 1
    losses = len({cell.loss_ratio for cell in spreading}) > 1
    saturated = any(cell.run.kind == "saturated" for cell in cells)
    # C1 and C5 are about push's latency as the size and the loss grow, C11 is about its core load,
    # and C12 is about both the load and the latency of topology-aware gossip.
    applies = {"C1": sizes, "C5": losses, "C11": saturated, "C12": saturated or sizes}
    return tuple(claim for claim in applies if applies[claim])


def _describe_void_runs(measurements: Sequence[Measurement], runs: pd.DataFrame) -> list[str]:
    """Returns a warning for each cause for which new runs are void."""
    titled = runs.assign(title=[each.title for each in measurements])
    lines = []
    for _, void in titled[titled["voided"]].groupby("causes"):
        first, more = void.iloc[0], f" and {len(void) - 1} more" if len(void) > 1 else ""
        which = f"run {first['run']} ({first['protocol']}, {first['title']}){more}"
        lines.append(
            f"{which}: saved, but excluded from the analysis: "
            f"{health.shorten_reasons(first['reasons'])}"
        )
        if (first["causes"], first["kind"]) == (void_reasons.LATE, "dissemination"):
            lines[-1] += "; increase round_s, or let gossip.measure_spread() repeat late rumors"
    return lines


def _describe_repeated_seeds(runs: pd.DataFrame) -> list[str]:
    """Returns a warning if multicasts of one cell share a seed, because they then add no
    sample."""
    multicasts = runs[(runs["kind"] == "dissemination") & ~runs["voided"].astype(bool)]
    copies = multicasts.duplicated(["cell", "seed"]).sum()
    if not copies:
        return []
    return [
        f"{copies} of {len(runs)} runs had the same seed as another run of their row, so they "
        "count as one sample with it; pass a different seed to each start_gossip, or omit the seed"
    ]


@run_directory.expect_verdicts()
def _write_run_directory(
    checkpoints: Checkpoints,
    recording: pd.DataFrame | None,
    folder: Path,
    earlier: Path | None,
    sources: Sources,
) -> tuple[Path, RunTables]:
    """Writes the run directory in place of the `earlier` one, and returns its path and tables.
    The earlier one is first renamed, so that a crash leaves at least one of them intact."""
    written: list[RunTables] = []
    manifest = unfinished.build_manifest(checkpoints)
    health_report = unfinished.summarize_health(checkpoints, checkpoints.table("runs"))
    stored = schema_checks.read_document(earlier / MANIFEST) if earlier else {}
    described = sources.describe()
    manifest |= {k: stored.get(k, {}) | described[k] for k in ("sources", "opened", "not_copied")}
    backup = earlier and earlier.with_name(earlier.name.replace("Z-", "-before-", 1))

    def write_files(directory: RunDirectory) -> None:
        with atomic_files.catch_write_errors(directory.partial):
            if earlier and earlier.exists():  # keep its sources and the user's own files
                outdated = shutil.ignore_patterns(
                    *_DERIVED_FILES, *(f"{n}.parquet" for n in COLUMNS)
                )
                shutil.copytree(earlier, directory.partial, True, outdated, dirs_exist_ok=True)
            write_copies(sources, directory.partial)
            checkpoints.save(directory.partial)
            if recording is not None:
                directory.write_table("recording", recording)
            directory.write_json("health.json", health_report)
            directory.write_json(MANIFEST, manifest)
            written.append(run_directory.load_finished(directory.partial))  # fails if unreadable
            if backup and directory.final == earlier:
                earlier.rename(backup)

    name, seed = manifest["experiment"]["name"], manifest["seed"]
    try:
        with run_directory.new_run(folder, name, seed, earlier.name if earlier else None) as run:
            final = run_directory.write_run(run, write_files)
    except BaseException:
        if earlier and backup and backup.exists() and not earlier.exists():
            backup.rename(earlier)
        raise
    for old in {earlier, backup} - {final}:
        if old and old.exists():
            run_directory.discard(old)
    return final, written[-1]
