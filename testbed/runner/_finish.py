"""Writes the files of an experiment after its runs, judges its claims and draws its plots."""

from __future__ import annotations

import json
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from dataclasses import asdict, replace
from functools import partial
from pathlib import Path
from typing import Any

from testbed import _spelling
from testbed.analysis import claims
from testbed.analysis.queries import loads, networks, notes, program_runs
from testbed.analysis.summaries import cell_summary, network_line
from testbed.analysis.verdicts import bounds, user_protocols
from testbed.analysis.verdicts.selection import LEAST_RUNS
from testbed.experiment import Experiment, _protocol_traits, _sources
from testbed.experiment.programs import catalog, note_names
from testbed.records import _analysis_cache, atomic_files, provenance, run_directory, unfinished
from testbed.records._merging import describe_looks, merge_stored_run
from testbed.records._repeat_command import repeat_command
from testbed.records.atomic_files import ResultsError
from testbed.records.checkpoints import Checkpoints
from testbed.records.run_directory import KeptElsewhere, RunDirectory
from testbed.records.tables import RunTables
from testbed.reports import _clock_lines, plots
from testbed.reports._run_verdicts import judge_claims
from testbed.reports.outcome import Outcome
from testbed.runner import _message_types, _repetition, background, fast_imports
from testbed.simulator.sandbox import captured_output

Answer = Callable[[Outcome], None]
"""A callback that gets the summary and the verdicts on `[expect]` bounds, before claims are judged
and plots are drawn."""


def plan(
    experiment: Experiment, seed: int, evidence: str, engine: str = "", **asked: bool
) -> dict[str, Any]:
    """Returns the entries of the manifest that are known before the first run.

    `evidence` says whether the runs are emulated or simulated, and `engine` by which engine.
    `asked` are flags, such as `pcap`, that change the contents of the run directory.
    """
    catalog.forget_edited()  # the hash is that of the files, so the runs must use them as they are
    sources = {cell.protocol_source for cell in experiment.cells}
    planned = {
        "format": run_directory.FORMAT,
        "evidence": evidence,
        **({"engine": engine} if engine else {}),
        "experiment": experiment.manifest(),
        "seed": seed,
        **message_types(experiment),
        "programs": _describe_programs(experiment),
        "failure_detectors": _list_failure_detectors(experiment),
        "memory": _protocol_traits.describe_memory(experiment.cells),
        **provenance.describe(file for source in sources for file in catalog.files(source)),
        unfinished.ASKED: [name for name, value in asked.items() if value],
        "testbed_code": provenance.code_hash(),
        "sources": experiment.sources.digests(),
        **experiment.origin,
    }
    if "arguments" in planned:
        planned["repeat"] = _repetition.commands(planned, experiment.sources)
    return planned


def save_sources(checkpoints: Checkpoints, experiment: Experiment) -> None:
    """Writes the user's files into the folder `sources` of the run directory."""
    for name, content in experiment.sources.contents.items():
        checkpoints.add_file(f"{_sources.FOLDER}/{name}", content)
        if name in experiment.sources.executable:
            _repetition.make_executable(checkpoints.files / _sources.FOLDER / name)
    for source in {cell.protocol_source for cell in experiment.cells}:  # cells made in Python
        name = Path(source).name
        if source.endswith(".py") and not (
            name in experiment.sources.contents or catalog.find(source)
        ):
            checkpoints.add_file(f"{_sources.FOLDER}/{name}", Path(source).read_bytes())


def write(checkpoints: Checkpoints, folder: Path) -> Path:
    """Assembles the final run directory below `folder` from the checkpoints. Returns its path.

    Raises `KeptElsewhere` if the directory had to be written elsewhere, see `write_run`.
    """
    manifest = unfinished.manifest(checkpoints)
    health = unfinished.health(checkpoints, checkpoints.table("runs"))

    def fill(directory: RunDirectory) -> None:
        checkpoints.save(directory.partial)
        full_manifest, full_health = manifest, health
        if "extends" in manifest:
            full_manifest, full_health = merge_stored_run(directory, manifest, health)
        command = repeat_command(full_manifest, directory.final) or full_manifest["command"]
        directory.write_json("health.json", full_health)
        directory.write_json(run_directory.MANIFEST, {**full_manifest, "command": command})

    name = unfinished.final_name(checkpoints)
    with run_directory.new_run(
        folder, manifest["experiment"]["name"], manifest["seed"], name
    ) as run:
        try:
            run_dir = run_directory.write_run(run, fill)
        except KeptElsewhere:
            unfinished.remove(checkpoints)
            raise
    unfinished.remove(checkpoints)
    return run_dir


def _describe_programs(experiment: Experiment) -> dict[str, Any]:
    """Returns the description of each external program of the experiment, by name."""
    found = map(catalog.find, {cell.protocol_source for cell in experiment.cells})
    return {program.name: asdict(program) for program in found if program is not None}


def _list_failure_detectors(experiment: Experiment) -> list[str]:
    """Returns the names of the protocols that declare `REPORTS_FAILURES`."""
    sources = {cell.protocol: cell.protocol_source for cell in experiment.cells}
    return sorted(
        name for name, source in sources.items() if catalog.load(source).protocol.REPORTS_FAILURES
    )


def message_types(experiment: Experiment) -> dict[str, Any]:
    """Returns the manifest's entries on message types: the name of each type number, the types that
    carry payloads, and how the receivers of each type are chosen."""
    sources = sorted({cell.protocol_source for cell in experiment.cells})
    messages = _message_types.classes(experiment)
    program_types: dict[str, str] = {}
    if any(map(catalog.find, sources)):
        from testbed.emulator.counters import (
            program_ports,  # a simulation has no programs, and spares this import
        )

        program_types = program_ports.type_names()
    return {
        "message_types": {str(number): message.__name__ for number, message in messages}
        | program_types,
        "data_types": sorted(number for number, message in messages if message.DATA),
        "drawn_types": {
            str(number): message.DRAWN for number, message in messages if message.DRAWN
        },
    }


def conclude(
    run_dir: Path, engine: str = "", *, draws: bool = True, answer: Answer | None = None
) -> Outcome:
    """Judges the claims of a complete run directory, and draws its plots if `draws` is true.

    A claim that also needs runs of other experiments gets no verdict here. If this is interrupted,
    or lacks memory or room on the disk, the error says that the run itself is complete.
    """
    open_command = _spelling.either(f"testbed plot {run_dir}", f'testbed.load("{run_dir}")')
    hint = f"the run itself is complete: {open_command}"
    try:
        return _judge_and_draw(run_dir, engine, draws, answer)
    except ResultsError as error:
        raise error.keeping(hint) from error
    except (KeyboardInterrupt, MemoryError) as error:
        error.add_note(hint)
        raise


def _judge_and_draw(run_dir: Path, engine: str, draws: bool, on_answer: Answer | None) -> Outcome:
    """Summarizes the runs, judges the claims, and draws every plot of `testbed.reports.plots` that
    has data, the overview first."""
    tables = run_directory.load(run_dir)
    summary = _summarize_runs(run_dir, tables, engine)
    if summary.bounds:  # a user who has the answer may press Ctrl-C
        _write_verdicts(summary)
    if on_answer:
        on_answer(summary)
    pending_plots: list[plots.PendingPlot] = []
    with background.in_background(
        partial(_add_claim_verdicts, summary, tables)
    ) as wait_for_verdicts:
        if draws:
            fast_imports.import_matplotlib()
            pending_plots += plots.sketches([tables])
        outcome = wait_for_verdicts()
    _write_verdicts(outcome)
    if draws:  # after the verdicts, because plots might take the last room on the disk
        with atomic_files.plots_lock(run_dir / "plots"):
            drawn = plots.write(pending_plots, run_dir / "plots", background.in_background)
        outcome = replace(outcome, plots=drawn)
    run_directory.keep_headline(run_dir, outcome.headline)
    _analysis_cache.save(run_dir, tables)
    return outcome


def judge_tables(run_dir: Path, tables: RunTables) -> Outcome:
    """Returns the summary and the verdicts of some tables, without drawing or writing anything."""
    return _add_claim_verdicts(_summarize_runs(run_dir, tables), tables)


def store_answer(outcome: Outcome) -> None:
    """Writes the verdicts and the headline into the run directory."""
    _write_verdicts(outcome)
    run_directory.keep_headline(outcome.run_dir, outcome.headline)


def _summarize_runs(run_dir: Path, tables: RunTables, engine: str = "") -> Outcome:
    """Returns an outcome with the summary of each cell, and the verdicts on the bounds in
    `[expect]`."""
    return Outcome(
        run_dir=run_dir,
        experiment=tables.manifest["experiment"]["name"],
        seed=tables.manifest["seed"],
        health=dict(tables.health),
        summary=cell_summary.rows(tables),
        verdicts=[row for row in bounds.judge(tables) if row.runs or row.assumption],
        engine=engine,
    )


def _write_verdicts(outcome: Outcome) -> None:
    text = json.dumps({"verdicts": [row.row() for row in outcome.verdicts]}, indent=2)
    atomic_files.write_atomically(outcome.run_dir / "verdicts.json", f"{text}\n")


def _add_claim_verdicts(outcome: Outcome, tables: RunTables) -> Outcome:
    """Returns the outcome with the verdicts on its claims, and the notes that are printed below
    them."""
    run_dir, experiment = outcome.run_dir, tables.manifest["experiment"]
    claim_ids = experiment.get("claims", [])
    claim_files = claims.files(claim_ids) if claim_ids else []
    too_few_runs, script = [], tables.manifest.get("script", {})
    if claim_files and script.get("only_loads"):
        too_few_runs = [f"only loads are judged; times need {LEAST_RUNS} multicasts at each size"]
    verdicts = [*judge_claims(tables), *outcome.bounds]
    unjudged_notes = unjudged(experiment["cells"], claim_files, {row.claim for row in verdicts})
    return replace(
        outcome,
        verdicts=verdicts,
        tables=claims.tables(verdicts),
        notes=(
            *network_line.of_runs([tables]),
            *_clock_lines.of_runs([tables]),
            *describe_looks(tables.manifest),
            *unjudged_notes,
            *(too_few_runs if tables.runs["nodes"].nunique() > 1 or script.get("claims") else ()),
            *user_protocols.compared([tables]),
            *_describe_printed_output(run_dir),
            *_describe_program_counts(tables),
            *_describe_program_events(tables),
            *_describe_access_loads(tables),
            *_describe_unknown_hosts(tables),
            *_describe_failed_requests(tables),
            *tables.health.get("captures", ()),
            *_describe_stale_latest(run_dir.parent),
        ),
    )


def unjudged(
    cells: Sequence[Mapping[str, Any]], chosen: Sequence[str], judged: Collection[str]
) -> Iterator[str]:
    """Yields notes for a network from a user's file: the assumptions of each claim that got no
    verdict, and the sizes of the subnets.

    Shipped experiments have networks that fit their claims. A claim about protocols that did not
    run is not named.
    """
    graphs = ((cell["topology"], networks.graph(cell)) for cell in cells if cell.get("network"))
    user_graphs = dict(graphs)
    protocols = {cell["protocol"] for cell in cells}
    # A protocol from a file may stand in for that of a claim.
    has_user_protocol = any(cell.get("protocol_source", "").endswith(".py") for cell in cells)
    for claim in (claims.load(name).CLAIM for name in chosen if user_graphs):
        claim_protocols = {name for names in claim.protocols.values() for name in names}
        if claim.id not in judged and (
            has_user_protocol or not claim_protocols or claim_protocols & protocols
        ):
            assumed = "".join(f"\n  - {each}" for each in claim.assumptions)
            yield f"{claim.id} is not judged here. It assumes:{assumed}"
    for name, graph in user_graphs.items():
        counts = [len(graph.span(subnet.name)) for subnet in graph.subnets]
        if len(counts) > 8:
            size_range = sorted({min(counts), max(counts)})
            sizes = f"{len(counts)} subnets with {' to '.join(map(str, size_range))} hosts"
        else:
            titles = (graph.router(subnet.router).title for subnet in graph.subnets)
            subnet_sizes = (
                f"{count:,} at {title}" for count, title in zip(counts, titles, strict=True)
            )
            sizes = f"hosts: {', '.join(subnet_sizes)}"
        yield f"{name}: {sizes}"


def _describe_access_loads(tables: RunTables) -> Iterator[str]:
    """Yields a note on the busiest host links, if the network is a single switch and so has no
    other links."""
    cells = tables.manifest["experiment"]["cells"]
    graphs = (networks.graph(cell) if cell.get("network") else None for cell in cells)
    if not all(graph and not (graph.links or graph.cores) for graph in graphs):
        return
    links = loads.access_links(tables).dropna(subset="packets_per_round")
    if not links.empty:
        both_directions = links.groupby(["cell", "protocol", "link"])["packets_per_round"].sum()
        cell, protocol, _ = both_directions.nlargest(1).index[0]
        busiest = both_directions.loc[cell, protocol].nlargest(8)
        shown = ", ".join(f"{link} {packets:,.1f}" for link, packets in busiest.items())
        yield f"busiest links with {protocol}, in packets a round: {shown}"


def _describe_printed_output(run_dir: Path) -> Iterator[str]:
    """Names the files with the protocols' printed output."""
    for path in sorted((run_dir / "logs").rglob(captured_output.NAME)):
        with path.open("rb") as file:
            lines = sum(1 for _ in file)
        yield f"the protocols printed {lines:,} lines: {path.relative_to(run_dir)} in the results"


def _describe_program_counts(tables: RunTables) -> Iterator[str]:
    """Lists the totals that programs counted themselves, in a line for each network."""
    for boot in tables.manifest.get("boots", ()):
        if counts := boot.get("counts"):
            totals = ", ".join(f"{count:,} {name}" for name, count in counts.items())
            if late_runs := boot.get("discarded_runs"):
                plural = "s" * (late_runs > 1)
                totals += f"; this includes {late_runs} late run{plural} that had to be repeated"
            yield f"network {boot['boot']}, {boot['nodes']} nodes: {totals}"


def _describe_program_events(tables: RunTables) -> Iterator[str]:
    """Yields a note for each custom event of an external program: how often it occurred, and
    when."""
    events = program_runs.own_events(tables)
    rows = cell_summary.rows(tables) if len(events) else []
    for cell_name, row in zip(cell_summary.names(rows), rows, strict=True):
        for name, occurrences in events[events["cell"] == row["cell"]].groupby("name"):
            yield (
                f"{cell_name}, {row['nodes']} nodes, loss {row['loss_ratio']:g}: {name} "
                f"{len(occurrences) / (row['runs'] - row['voided']):.3g} times in a run, at "
                f"{occurrences['seconds'].min():.1f} to {occurrences['seconds'].max():.1f} s"
            )


def _describe_unknown_hosts(tables: RunTables) -> Iterator[str]:
    """Yields a note for each external program whose failure reports name no known host."""
    if not program_runs.programs(tables):
        return
    counts = notes.total(tables, note_names.UNKNOWN_HOST)
    for name, runs in tables.runs.groupby("protocol")["run"]:
        if count := counts[runs].sum():
            yield (
                f"{name}: {count:,.0f} failure reports are left out, because they have no host's "
                "name or address; compare the pattern `failed` and `hostnames` with the logs"
            )


def _describe_failed_requests(tables: RunTables) -> Iterator[str]:
    """Counts the requests that Maelstrom nodes did not answer correctly, for each program."""
    runs = tables.runs[tables.runs["run"].isin(program_runs.of_maelstrom(tables))]
    runs = runs[~runs["voided"].astype(bool)]
    if runs.empty:
        return
    sent = notes.total(tables, note_names.BROADCASTS)
    counts = {
        "broadcasts without broadcast_ok": sent - notes.total(tables, note_names.ACKNOWLEDGED),
        "unanswered reads": notes.total(tables, note_names.UNANSWERED_READS),
        "reads that failed": notes.total(tables, note_names.FAILED_READS),
        "values that a node listed and then forgot": notes.total(tables, note_names.FORGOTTEN),
    }
    for name, numbers in runs.groupby("protocol")["run"]:
        totals = {problem: each[numbers].sum() for problem, each in counts.items()}
        if failures := "; ".join(f"{problem}: {n:,.0f}" for problem, n in totals.items() if n > 0):
            total = sent[numbers].sum()
            yield f"{name} got {total:,.0f} broadcasts; {failures}; see the folder `logs`"


def _describe_stale_latest(folder: Path) -> Iterator[str]:
    latest = folder / run_directory.LATEST
    if latest.is_dir() and not latest.is_symlink():
        yield f"{latest} is a copy of an older run, not a link to the newest; remove or rename it"
