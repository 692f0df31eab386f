"""Writes the notes that are printed below the table and the verdicts of a result."""

import os
import shlex
from collections.abc import Collection, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

from testbed import claims
from testbed.analysis.queries import cell_conditions, networks, notes, program_runs
from testbed.analysis.queries.load import loads
from testbed.evaluation.rows import cell_row, cell_summary, figures, row_settings
from testbed.evaluation.rows.cell_row import Row
from testbed.experiment.programs import note_names
from testbed.records import run_directory
from testbed.records.merging import describe_looks
from testbed.records.tables import RunTables
from testbed.reports.terminal import clock_lines, text_tables
from testbed.runner.stored import repetition
from testbed.simulator.sandbox import captured_output
from testbed.spelling import MAX_NAMED
from testbed.summary.conditions import network_line
from testbed.summary.notes import Note, make_detail
from testbed.verdicts import user_protocols
from testbed.verdicts.advice.remedy_commands import shorten_path
from testbed.verdicts.selection import MIN_RUNS_PER_CELL


def list_notes(
    run_dir: Path, tables: RunTables, judged_claim_ids: Collection[str]
) -> tuple[Note, ...]:
    """Returns the notes in the order in which they are printed."""
    experiment = tables.manifest["experiment"]
    claim_ids = experiment.get("claims", [])
    claim_files = claims.files(claim_ids) if claim_ids else []
    too_few_runs_notes, script = [], tables.manifest.get("script", {})
    if claim_files and script.get("only_loads"):
        too_few_runs_notes = [
            f"only claims about load are tested; claims about latency need {MIN_RUNS_PER_CELL} "
            "multicasts at each size"
        ]
    asked_claim_files = [] if script and script.get("claims") is None else claim_files
    network_notes = describe_user_networks(experiment["cells"], asked_claim_files, judged_claim_ids)
    comparisons = user_protocols.describe_against_push(
        [tables], row_settings.name_arms, max_variants=MAX_NAMED
    )
    diagnostics = [
        *_describe_silent_protocols(tables),
        *_describe_printed_output(run_dir),
        *_describe_program_counts(tables),
        *_describe_program_events(tables),
        *_describe_busiest_host_links(tables),
        *_describe_unknown_hosts(tables),
        *_describe_failed_requests(tables),
        *tables.health.get("captures", ()),
        *_describe_stale_latest(run_dir.parent),
    ]
    return (
        *network_line.describe_run_networks([tables]),
        *map(Note, clock_lines.describe_runs([tables])),
        *map(Note, describe_looks(tables.manifest)),
        *map(make_detail, network_notes),
        *repetition.describe_copies(tables.manifest),
        *map(
            Note,
            (
                too_few_runs_notes
                if tables.runs["nodes"].nunique() > 1 or script.get("claims")
                else ()
            ),
        ),
        *map(
            Note, _describe_unjudged_claims(asked_claim_files if script else (), judged_claim_ids)
        ),
        *map(make_detail, comparisons),
        *map(Note, diagnostics),
    )


def _describe_silent_protocols(tables: RunTables) -> Iterator[str]:
    """Suggests `testbed check` for each user's protocol that never reached a second host."""
    conditions = cell_conditions.read_conditions(tables)
    rows_by_file: dict[str, list[Row]] = {}
    if any(each.protocol_source.endswith(".py") for each in conditions.values()):
        for row in cell_summary.summarize_cells(tables):
            rows_by_file.setdefault(conditions[row["cell"]].protocol_source, []).append(row)
    for file, rows in rows_by_file.items():
        if file.endswith(".py") and all(map(_reached_nobody, rows)):
            shown = os.path.join(".", shorten_path(Path(file)))
            yield (
                f"Run `testbed check {shlex.quote(shown)}` to find out why {rows[0]['protocol']} "
                "reached no host except the source."
            )


def _reached_nobody(row: Row) -> bool:
    if cell_row.is_program(row) or cell_row.is_detector(row) or not figures.has_receiver(row):
        return False
    if cell_row.is_stream(row):
        return cell_row.get_entry(row, "delivery_ratio").get("mean") == 0
    return cell_row.get_entry(row, "hosts_reached").get("mean") == 1


def _describe_unjudged_claims(
    claim_files: Sequence[str], judged_claim_ids: Collection[str]
) -> Iterator[str]:
    """Yields a note for each claim that a script has named, and that has got no verdict."""
    for claim in (claims.load(name).CLAIM for name in claim_files):
        if claim.id not in judged_claim_ids:
            experiments = " or ".join(claim.experiments)
            example = f", as in the experiment {experiments}" if experiments else ""
            yield (
                f'{claim.id} ("{claim.title}") was not tested: it needs other kinds of '
                f"runs{example}"
            )


def describe_user_networks(
    cells: Sequence[Mapping[str, Any]],
    claim_files: Sequence[str],
    judged_claim_ids: Collection[str],
) -> Iterator[str]:
    """Yields notes on the networks that come from a user's file; nothing if there are none.

    A user's network may not fit a claim, so each claim that got no verdict is listed with its
    assumptions. Claims about protocols that did not run are skipped, unless a user's protocol ran.
    Then a note for each network gives the sizes of its subnets.
    """
    graphs = (
        (cell["topology"], networks.rebuild_graph(cell)) for cell in cells if cell.get("network")
    )
    user_graphs = dict(graphs)
    protocols = {cell["protocol"] for cell in cells}
    # A protocol from a file may stand in for that of a claim.
    has_user_protocol = any(cell.get("protocol_source", "").endswith(".py") for cell in cells)
    for claim in (claims.load(name).CLAIM for name in claim_files if user_graphs):
        claim_protocols = {name for names in claim.protocols.values() for name in names}
        if claim.id not in judged_claim_ids and (
            has_user_protocol or not claim_protocols or claim_protocols & protocols
        ):
            assumptions = "".join(f"\n  - {assumption}" for assumption in claim.assumptions)
            yield f"{claim.id} was not tested here. It assumes:{assumptions}"
    for name, graph in user_graphs.items():
        host_counts = [len(graph.span(subnet.name)) for subnet in graph.subnets]
        if len(host_counts) > 8:
            size_range = sorted({min(host_counts), max(host_counts)})
            size_text = f"{len(host_counts)} subnets with {' to '.join(map(str, size_range))} hosts"
        else:
            router_titles = (graph.router(subnet.router).title for subnet in graph.subnets)
            subnet_sizes = (
                f"{count:,} at {title}"
                for count, title in zip(host_counts, router_titles, strict=True)
            )
            size_text = f"hosts: {', '.join(subnet_sizes)}"
        yield f"{name}: {size_text}"


def _describe_busiest_host_links(tables: RunTables) -> Iterator[str]:
    """Yields a note on the busiest host links, if the network is a single switch and so has no
    other links."""
    cells = tables.manifest["experiment"]["cells"]
    graphs = (networks.rebuild_graph(cell) if cell.get("network") else None for cell in cells)
    if not all(graph and not (graph.links or graph.cores) for graph in graphs):
        return
    links = loads.tabulate_access_links(tables).dropna(subset="packets_per_round")
    if not links.empty:
        packets_by_link = links.groupby(["cell", "protocol", "link"])["packets_per_round"].sum()
        cell, protocol, _ = packets_by_link.nlargest(1).index[0]
        busiest_links = packets_by_link.loc[cell, protocol].nlargest(8)
        link_list = ", ".join(f"{link} {packets:,.1f}" for link, packets in busiest_links.items())
        yield f"busiest links with {protocol}, in packets per round: {link_list}"


def _describe_printed_output(run_dir: Path) -> Iterator[str]:
    """Yields a note for each log file with text that protocols printed: its path and number of
    lines."""
    for path in sorted((run_dir / "logs").rglob(captured_output.NAME)):
        with path.open("rb") as file:
            line_count = sum(1 for _ in file)
        log_path = path.relative_to(run_dir)
        lines = f"{line_count:,} line{'s' if line_count != 1 else ''}"
        yield f"the protocols printed {lines}: see {log_path} in the results"


def _describe_program_counts(tables: RunTables) -> Iterator[str]:
    """Yields a note for each network with the totals that an external program counted itself."""
    for network in tables.manifest.get("boots", ()):
        if counts := network.get("counts"):
            totals = ", ".join(f"{count:,} {name}" for name, count in counts.items())
            if late_runs := network.get("discarded_runs"):
                plural = "s" if late_runs > 1 else ""
                totals += f"; this includes {late_runs} late run{plural} that had to be repeated"
            yield f"network {network['boot']}, {network['nodes']} nodes: {totals}"


def _describe_program_events(tables: RunTables) -> Iterator[str]:
    """Yields a note for each custom event of an external program: how often it occurred, and
    when."""
    events = program_runs.tabulate_program_events(tables)
    rows = cell_summary.summarize_cells(tables) if len(events) else []
    for cell_name, row in zip(cell_summary.make_row_labels(rows), rows, strict=True):
        for name, occurrences in events[events["cell"] == row["cell"]].groupby("name"):
            yield (
                f"{cell_name}, {row['nodes']} nodes, loss {text_tables.format_loss(row)}: {name} "
                f"{len(occurrences) / (row['runs'] - row['voided']):.3g} times per run, at "
                f"{occurrences['seconds'].min():.1f} to {occurrences['seconds'].max():.1f} s"
            )


def _describe_unknown_hosts(tables: RunTables) -> Iterator[str]:
    """Yields a note for each external program that reported failures of hosts which the testbed
    could not identify."""
    if not program_runs.get_programs(tables):
        return
    counts = notes.sum_notes(tables, note_names.UNKNOWN_HOST)
    for name, runs in tables.runs.groupby("protocol")["run"]:
        if count := counts[runs].sum():
            yield (
                f"{name}: {count:,.0f} failure reports were ignored because they contain no known "
                "host name or address; compare the pattern `failed` and `hostnames` with the logs"
            )


def _describe_failed_requests(tables: RunTables) -> Iterator[str]:
    """Yields a note for each program that answered requests wrongly or not at all. It concerns only
    programs written for Maelstrom, Jepsen's workbench for distributed systems."""
    runs = tables.runs[tables.runs["run"].isin(program_runs.list_maelstrom_runs(tables))]
    runs = runs[~runs["voided"].astype(bool)]
    if runs.empty:
        return
    broadcasts_per_run = notes.sum_notes(tables, note_names.BROADCASTS)
    counts_by_problem = {
        "broadcasts without broadcast_ok": broadcasts_per_run
        - notes.sum_notes(tables, note_names.ACKNOWLEDGED),
        "unanswered reads": notes.sum_notes(tables, note_names.UNANSWERED_READS),
        "reads that failed": notes.sum_notes(tables, note_names.FAILED_READS),
        "values that a node listed and then forgot": notes.sum_notes(tables, note_names.FORGOTTEN),
    }
    for name, run_numbers in runs.groupby("protocol")["run"]:
        totals = {
            problem: counts[run_numbers].sum() for problem, counts in counts_by_problem.items()
        }
        if failures := "; ".join(
            f"{problem}: {total:,.0f}" for problem, total in totals.items() if total > 0
        ):
            broadcasts = broadcasts_per_run[run_numbers].sum()
            yield (
                f"{name} received {broadcasts:,.0f} broadcasts; {failures}; see the folder `logs`"
            )


def _describe_stale_latest(folder: Path) -> Iterator[str]:
    """Yields a note if `latest` in an experiment's folder is a copied folder, and not a link to the
    newest run."""
    latest = folder / run_directory.LATEST
    if latest.is_dir() and not latest.is_symlink():
        yield f"{latest} is a copy of an older run, not a link to the newest; remove or rename it"
