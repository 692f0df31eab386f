"""Chooses real or virtual time for a validation's experiments, and checks that both agree."""

import math
from collections.abc import Iterable, Sequence
from dataclasses import asdict, replace
from itertools import count

from testbed import spelling
from testbed.analysis.queries import host_clock
from testbed.analysis.queries.cell_conditions import parse_conditions
from testbed.analysis.queries.same_records import is_twins_skip
from testbed.claims.limits import remedies
from testbed.claims.limits.cases import LIMITS
from testbed.claims.rules import real_time, three_levels
from testbed.experiment import Cell, Experiment
from testbed.experiment.plan import virtual_time
from testbed.experiment.probes.protocol_traits import runs_until_quiet
from testbed.records.fidelity import health
from testbed.records.tables import RunTables
from testbed.reports.terminal import clock_lines
from testbed.verdicts.verdict import INCONCLUSIVE, Finding, Verdict

NODES, RUNS, ROUNDS, DATAGRAMS_PER_S = 16, 40, 200, 6000
"""The size and pace of a cell in real time. It takes about a second, and half a processor."""

COUNTING = (
    *("atomicity", "infect_and_die", "early_death", "interior_node_dies"),
    *("core_load", "nested_subnets", *three_levels.EXPERIMENTS, "at_scale"),
    *("nak_implosion", "nak_provoked", "nak_unsuppressed", "nak_storm", "nak_backoff"),
    *("ack_implosion", "rmtp_status"),
)
"""The experiments whose claims count packets or hosts. These counts are the kernel's with either
clock, so a default validation lets them skip. So does the latency on three levels, which would
take minutes in real time; `latency` tests the same protocols in real time."""


def is_clock_setting(setting: str) -> bool:
    return setting.partition("=")[0].strip() in ("clock", "run.clock")


def may_skip(name: str, variant: str) -> bool:
    """Returns whether an experiment may use `clock = "skip"` by default in this variant of a
    validation."""
    return variant == "quick" or (variant == "default" and name in COUNTING)


def find_skipping_obstacle(experiments: Iterable[Experiment]) -> str:
    """Returns why these experiments must keep real time; "" if they can skip idle time. Claims
    compare cells with each other, so all of them get the same clock."""
    cells = (cell for each in experiments for cell in each.cells)
    checks = virtual_time.find_real_time_need, _describe_pace_dependence
    return next(filter(None, (check(cell) for cell in cells for check in checks)), "")


def _describe_pace_dependence(cell: Cell) -> str:
    """Names a result of the cell that would differ between real and skipped time, because it
    depends on how many runs overlap; "" if there is none."""
    run = cell.run
    single = replace(cell, run=replace(run, kind="dissemination"))
    if run.kind == "saturated" and runs_until_quiet(single):
        return f"the load of {cell.protocol}, which stops by itself,"
    return ""


def is_comparable(loaded: Experiment) -> bool:
    """Returns whether all cells use `clock = "skip"` and none needs real time, so that hosts and
    simulator must give identical records."""
    return all(
        virtual_time.uses_skip_clock(cell) and not virtual_time.find_real_time_need(cell)
        for cell in loaded.cells
    )


def with_skipping_clock(loaded: Experiment) -> Experiment:
    return replace(loaded, cells=tuple(virtual_time.replace_clock(c, "skip") for c in loaded.cells))


def make_real_time_check(experiments: Sequence[Experiment]) -> Experiment | None:
    """Returns a small real-time experiment that cross-checks the cells with `clock = "skip"`, or
    None if there is nothing to check. It copies one cell for each protocol and kind of run, except
    streams, which would take minutes."""
    cells = [
        cell for each in experiments for cell in each.cells if virtual_time.uses_skip_clock(cell)
    ]
    cells = [cell for cell in cells if cell.run.kind != "stream"]
    chosen: dict[tuple[str, str], Cell] = {}
    for cell in sorted(cells, key=_rank_for_real_time):
        chosen.setdefault((cell.protocol, cell.run.kind), cell)
    copies: dict[int, Cell] = {}
    for cell in chosen.values():
        index = next(each for each in count(cell.index) if each not in copies)
        has_seconds = parse_conditions(asdict(cell)).is_affected_by(
            "round_s"
        )  # then "auto" would change results
        run = replace(
            cell.run,
            clock="real",
            round_s=cell.run.planned_round_s if has_seconds else cell.run.round_s,
            concurrent=None,
            repeats=min(cell.run.repeats, RUNS),
            rounds=min(cell.run.rounds, ROUNDS),
            datagrams_per_s=min(cell.run.datagrams_per_s, DATAGRAMS_PER_S),
        )
        copies[index] = replace(cell, index=index, run=run)
    if not copies:
        return None
    description = "Small groups in real time, to cross-check the runs in virtual time"
    variant = experiments[0].variant
    return Experiment(real_time.EXPERIMENT, description, (), (), variant, (*copies.values(),))


def _rank_for_real_time(cell: Cell) -> tuple[bool, bool, float]:
    """Returns the sort key for choosing the cells to rerun in real time. It prefers cells that are
    not saturated, then cells without loss and faults, then cells nearest to 16 nodes."""
    disturbed = bool(cell.loss_ratio or cell.faults)
    return cell.run.kind == "saturated", disturbed, abs(math.log(cell.nodes / NODES))


def select_judged(tables: Iterable[RunTables]) -> list[RunTables]:
    """Returns all tables except the real-time cross-check's tables, which no claim judges."""
    return [each for each in tables if not real_time.is_real_time_copy(each)]


def counts_for_health(tables: RunTables) -> bool:
    """Returns whether these tables count for the validation's health. All do, except a real-time
    cross-check that is void only for lateness, and a remedy, which reports its own problems."""
    if _name_experiment(tables) in remedies.EXPERIMENTS:
        return False
    is_copy = real_time.is_real_time_copy(tables)
    return not (is_copy and health.void_only_for_lateness(tables.health, tables.runs))


def _name_experiment(tables: RunTables) -> str:
    return str(tables.manifest.get("experiment", {}).get("name"))


def block_if_clocks_disagree(
    findings: Iterable[Finding], tables: Sequence[RunTables]
) -> list[Finding]:
    """Returns the findings. If real time and `clock = "skip"` gave different results in `tables`,
    the findings from hosts are marked as undecidable."""
    why = _describe_disagreement(tables)
    return [
        replace(f, no_verdict_reasons=(why, *f.no_verdict_reasons))
        if why and _is_from_hosts(f)
        else f
        for f in findings
    ]


def reopen_if_clocks_disagree(
    verdicts: Iterable[Verdict], tables: Sequence[RunTables]
) -> list[Verdict]:
    """Returns the verdicts. If real time and `clock = "skip"` gave different results in `tables`,
    the verdicts from hosts become inconclusive."""
    why = _describe_disagreement(tables)
    return [
        replace(row, verdict=INCONCLUSIVE, reasons=(why,)) if why and _is_from_hosts(row) else row
        for row in verdicts
    ]


def _is_from_hosts(row: Finding | Verdict) -> bool:
    return row.evidence == "emulated" and row.runs > 0 and not row.assumption


def _describe_disagreement(tables: Sequence[RunTables]) -> str:
    for each in real_time.compare(tables):
        if each.disagrees:
            return (
                f"virtual time changes the result of {each.protocol}: {each}; use "
                f"{spelling.spell_setting('clock', 'real')}"
            )
    return ""


def _describe_unchecked_skipping(tables: Sequence[RunTables]) -> list[str]:
    """Returns a note if hosts used `clock = "skip"`, for a validation without a real-time
    cross-check; otherwise an empty list. The limits choose other clocks, and name them
    in their own summary."""
    of_limits = {name for limit in LIMITS for name in limit.experiments}
    of_limits.update(remedies.EXPERIMENTS)
    others = [each for each in tables if _name_experiment(each) not in of_limits]
    clock = host_clock.name_run_clocks(each for each in others if not is_twins_skip(each))
    if clock == "skip":
        return ["The hosts ran in virtual time (clock = skip)."]
    skipped, real = "Counts", "times"
    if three_levels.SCALING in map(_name_experiment, others):
        skipped, real = "Counts and the hierarchy's latency", "other times"
    line = f"{skipped} were measured in virtual time (clock = skip), and {real} in real time."
    return [line] if "skip" in clock else []


def list_clock_notes(tables: Sequence[RunTables], obstacle: str) -> list[str]:
    """Returns lines on whether hosts ran in real time, for the screen and the HTML page. `obstacle`
    names what needed real time, if anything."""
    left_out = clock_lines.describe_omitted_limits(each.health for each in tables)
    return [*_describe_clock(tables, obstacle), *left_out]


def summarize_clock(tables: Sequence[RunTables], obstacle: str) -> list[str]:
    """Returns the lines of `list_clock_notes` that the summary needs. It names the clocks itself,
    and the cross-check in real time takes one sentence."""
    left_out = clock_lines.describe_omitted_limits(each.health for each in tables)
    if not (comparisons := real_time.compare(tables)):
        return list_clock_notes(tables, obstacle) if obstacle else left_out
    if problem := _describe_check_problem(tables, comparisons):
        return [f"{problem}.", *left_out]
    sizes = " or ".join(f"{n:,}" for n in sorted({each.nodes for each in comparisons}))
    gaps = (abs(each.real / each.skipped - 1) for each in comparisons if each.skipped)
    percent = max(1, math.ceil(100 * max(gaps, default=0)))
    agreement = f"Real-time runs with {sizes} hosts agree with virtual time within {percent}%."
    return [agreement, *left_out]


def _describe_check_problem(
    tables: Sequence[RunTables], comparisons: Sequence[real_time.Comparison]
) -> str:
    """Returns why the cross-check does not confirm virtual time; "" if it does."""
    if any(each.disagrees for each in comparisons):
        return "Real time disagrees with virtual time"
    if not all(map(counts_for_health, filter(real_time.is_real_time_copy, tables))):
        return "The machine was too busy to complete the cross-check in real time"
    if any(math.isnan(each.real) for each in comparisons):
        return "The cross-check in real time lacks measurements"
    return ""


def _describe_clock(tables: Sequence[RunTables], obstacle: str) -> list[str]:
    if not (comparisons := real_time.compare(tables)):
        line = f"The hosts did not use virtual time, because {obstacle} needs real time."
        return [line] if obstacle else _describe_unchecked_skipping(tables)
    result = _describe_check_problem(tables, comparisons) or "Real time agrees"
    by_cell: dict[str, list[str]] = {}
    for each in comparisons:
        by_cell.setdefault(f"{each.protocol}, N = {each.nodes}", []).append(str(each))
    return [
        f"The hosts ran in virtual time (clock = skip). {result}:",
        *(f"  {name}: {', '.join(figures)}" for name, figures in by_cell.items()),
    ]
