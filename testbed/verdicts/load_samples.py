"""Estimates a load for a claim, and gives the reasons against a verdict on a load.

Rounds are independent only if nothing has a memory: the load is known to be steady, the check of
targets confirms new draws in each round, and no link has bursts or a queue. Their counts then
scatter at most like Poisson counts. All other loads have the interval of the tables.

Claims and bounds share `list_omissions`, which has each reason with its remedy.
"""

import math
from collections.abc import Iterator
from typing import NamedTuple

import pandas as pd
from numpy.typing import ArrayLike

from testbed.analysis import metrics
from testbed.analysis.queries import cell_conditions, fault_draws
from testbed.analysis.queries.conditions import Conditions
from testbed.analysis.queries.load import independent_runs, load_trend
from testbed.analysis.stats import estimates
from testbed.analysis.stats.estimates import Estimate
from testbed.experiment.probes import recurring_timers
from testbed.experiment.probes.steady_state import DEFAULT_RUNS, LONG_RUN_ROUNDS
from testbed.records.tables import RunTables, cached_frame

COLUMNS = ["sample", "has_memory"]
"""The number of a row's independent run, and whether that run's rounds may depend on each other."""

SINGLE_RUN = "the confidence interval is based on a single run, and applies only to that run"


class Omission(NamedTuple):
    """Something that the measurement of a saturated load leaves out, and its remedy."""

    reason: str
    prevents_verdict: bool = False
    """Whether the load is biased in an unknown direction, and decides nothing. Otherwise it may
    refute, but not support."""
    settings: tuple[tuple[str, int], ...] = ()
    """The settings with which to measure it again."""
    needs_per_multicast_count: bool = False
    """Whether only a count of packets per multicast includes it; see `suggest_metric`."""


_WARM_UP = (("warmup_rounds", LONG_RUN_ROUNDS),)
_OF_SPREAD = "measure packets per multicast with the experiment latency"
_OMISSIONS = {
    "spreading": Omission(
        "some hosts had not received the multicast by the end of the warm-up; raise warmup_rounds",
        prevents_verdict=True,
        settings=_WARM_UP,
    ),
    "divided": Omission(
        "the runs were too short, and may have missed a timer or measured only the start; run the "
        "experiment again",
        prevents_verdict=True,
    ),
    "later_rounds": Omission(
        "the load changed during the runs; raise warmup_rounds or rounds",
        prevents_verdict=True,
        settings=_WARM_UP,
    ),
    "silent": Omission(
        f"all hosts stopped sending during the warm-up; {_OF_SPREAD}",
        prevents_verdict=True,
        needs_per_multicast_count=True,
    ),
    "first_copies": Omission(
        f"saturated runs miss the extra load from first copies or early rounds; {_OF_SPREAD}",
        needs_per_multicast_count=True,
    ),
    "no_packets": Omission(
        f"no packets crossed after all hosts had received the multicast; {_OF_SPREAD}",
        needs_per_multicast_count=True,
    ),
    "short": Omission(
        f"longer runs may have a different load; set rounds to {LONG_RUN_ROUNDS} or more",
        settings=(("rounds", LONG_RUN_ROUNDS),),
    ),
    "other_runs": Omission(
        "the load may vary between runs; raise repeats", settings=(("repeats", DEFAULT_RUNS),)
    ),
    "links": Omission(
        "concurrent runs shared the same loss bursts; set concurrent = 1",
        settings=(("concurrent", 1),),
    ),
}

REASONS = frozenset(omission.reason for omission in _OMISSIONS.values())


class _Load(NamedTuple):
    place: str
    """Its name in `Cell.early_loads`."""
    per_round: str
    per_multicast: str


_CORE = _Load("core", "core_packets_per_round", "added_core_packets")
_LOADS = {"core_": _CORE} | {
    name: _Load(place, f"{name}_packets_per_round", f"{name}_packets_per_multicast")
    for name, place in [
        ("between_groups", "link"),
        ("busiest_link", "link"),
        ("busiest_router", "router"),
    ]
}
"""The loads, by the start of their metrics' names."""


@cached_frame
def annotate_batches(tables: RunTables) -> pd.DataFrame:
    """Returns `metrics.per_batch` with added columns: `sample` numbers the independent runs, and
    `has_memory` marks rounds that may depend on each other. The others are for `list_omissions`.

    For a row's cell, `omissions` has keys of `_OMISSIONS`, and `load_omissions` the keys that apply
    only to the core's load. `timer` has the omission of a timer that biases the load.
    """
    rows = metrics.per_batch(tables)
    # Runs with the same seed repeat each other's rounds.
    with_memory = [*fault_draws.find_cells_with_repeated_seeds(tables)]
    omissions, of_load, timers = {}, {}, {}
    for index, cell in cell_conditions.read_conditions(tables).items():
        if cell.run.kind != "saturated":
            continue
        if not cell.is_steady or cell.has_bursts or cell.has_queues:
            with_memory.append(index)
        if len(valid := rows[(rows["cell"] == index) & ~rows["voided"].astype(bool)]):
            keys = independent_runs.list_interval_omissions(tables, index, valid)
            if independent_runs.has_outdated_short_runs(tables, index, valid):
                keys.append("divided")
            if timer := independent_runs.find_biasing_timer(tables, index, valid):
                reason = "; ".join(recurring_timers.describe_bias(timer))
                timers[index] = Omission(
                    reason, prevents_verdict=True, settings=(*timer["needs"].items(),)
                )
                keys.remove("slow_timers")
            # The user's own short runs have a true load, unless they saw no packet at all. A
            # script's cell does not record whether the user chose their length.
            if "slow_timers" in keys and ("script" in tables.manifest or _has_no_load(valid)):
                keys.append("short")
            omissions[index] = " ".join(keys)
            of_load[index] = " ".join(_find_missed_load(cell, valid, _CORE))
    return rows.assign(
        sample=independent_runs.number_samples(tables).to_numpy(),
        has_memory=rows["cell"].isin(with_memory),
        timer=pd.Series([timers.get(index) for index in rows["cell"]], rows.index, object),
        omissions=[omissions.get(index, "") for index in rows["cell"]],
        load_omissions=[of_load.get(index, "") for index in rows["cell"]],
    )


def _has_no_load(rows: pd.DataFrame) -> bool:
    loads = rows.filter(["core_packets_per_round", "between_groups_packets_per_round"])
    return bool(loads.astype(float).max().max() == 0)


def _find_missed_load(cell: Conditions, rows: pd.DataFrame, load: _Load) -> Iterator[str]:
    """Yields the keys of `_OMISSIONS` that say why a saturated cell may miss the load of the
    multicast's spread."""
    has_core = rows["core_packets"].notna().any()
    if cell.is_steady or load.per_round not in rows or (load is _CORE and not has_core):
        return
    highest = rows[load.per_round].astype(float).max()
    if load is _CORE and math.isnan(highest):
        yield "silent"
    elif load.place in cell.early_loads:
        yield "first_copies"
    elif highest == 0 and len(cell.graph.subnets) > 1:
        yield "no_packets"


def _find_load(metric: str) -> _Load | None:
    return next((load for start, load in _LOADS.items() if metric.startswith(start)), None)


def list_omissions(rows: pd.DataFrame) -> list[Omission]:
    """Returns the reasons why the load in some rows of `annotate_batches` may be biased or
    incomplete. Several directories together may have enough runs."""
    texts = {*rows.get("omissions", ()), *rows.get("load_omissions", ())}
    keys = {key for text in texts for key in text.split()} - {"other_runs"}
    if any(rows.get("has_memory", ())) and has_single_run(rows):
        keys.add("other_runs")
    found = [omission for key, omission in _OMISSIONS.items() if key in keys]
    timers = [each for each in dict.fromkeys(rows.get("timer", ())) if isinstance(each, Omission)]
    if timers:  # they may look like any of the other biases
        found = [*timers, *(each for each in found if not each.prevents_verdict)]
    if "first_copies" in keys and any(each.prevents_verdict for each in found):
        # It comes first, because no remedy of the others would let a claim hold.
        first = _OMISSIONS["first_copies"]
        return [first._replace(prevents_verdict=True), *(each for each in found if each != first)]
    return found


def list_no_verdict_reasons(rows: pd.DataFrame) -> tuple[str, ...]:
    """Returns the reasons against any verdict on the load in some rows of `annotate_batches`."""
    return tuple(each.reason for each in list_omissions(rows) if each.prevents_verdict)


def list_no_support_reasons(rows: pd.DataFrame) -> tuple[str, ...]:
    """Returns the reasons against supporting a claim on the load in these rows. They still allow a
    refutation."""
    return tuple(each.reason for each in list_omissions(rows) if not each.prevents_verdict)


def suggest_settings(tables: RunTables, cell: int, rows: pd.DataFrame) -> dict[str, int]:
    """Returns the settings with which to measure a cell's load again, for the omissions that a
    setting removes. `rows` are the cell's valid rows of `annotate_batches`."""
    longer = 4 * cell_conditions.read_conditions(tables)[cell].run.warmup_rounds
    return {
        name: max(value, longer) if omission.settings is _WARM_UP else value
        for omission in reversed(list_omissions(rows))
        for name, value in omission.settings
    }


def suggest_metric(rows: pd.DataFrame, metric: str) -> str:
    """Returns the metric of the experiment latency that includes what saturated runs miss of this
    load; "" if no omission has `needs_per_multicast_count`, or `metric` is not the load of a core,
    link or router. The rows come from `mark_metric_omissions`."""
    load = _find_load(metric)
    return load.per_multicast if load and misses_spread(rows) else ""


def misses_spread(rows: pd.DataFrame) -> bool:
    """Returns whether the load in these rows may lack packets of the multicast's spread."""
    return any(omission.needs_per_multicast_count for omission in list_omissions(rows))


def has_unreliable_load(tables: RunTables) -> bool:
    """Returns whether the measured load of some saturated cell may be biased or incomplete."""
    return any(list_omissions(rows) for _, rows in annotate_batches(tables).groupby("cell"))


def mark_metric_omissions(tables: RunTables, rows: pd.DataFrame, metric: str) -> pd.DataFrame:
    """Returns the rows of `annotate_batches`, with `load_omissions` recomputed for this metric
    instead of the core's packets. For example, bytes can rise during a run while packets do not."""
    keys: list[str] = []
    load = _find_load(metric)
    for index in rows["cell"].unique():
        cell, valid = cell_conditions.read_conditions(tables)[index], rows[rows["cell"] == index]
        if cell.run.kind != "saturated" or cell.is_steady:
            continue
        keys += _find_missed_load(cell, valid, load) if load else ()
        if load_trend.has_trend(tables, index, valid, valid["sample"], metric):
            keys.append("later_rounds")
    return rows.assign(load_omissions=" ".join(keys))


def mark_short_runs(rows: pd.DataFrame) -> pd.DataFrame:
    """Returns rows of `annotate_batches` in which runs that are too short for a slow timer count as
    an omission, even if the user chose their length. Growth laws need this: unlike a numeric bound,
    they are about the protocol and not only the measured rounds."""
    return rows.assign(omissions=rows["omissions"].str.replace("slow_timers", "short"))


def estimate_rate(rows: pd.DataFrame, counts: ArrayLike, exposures: ArrayLike) -> Estimate:
    """Returns the events per unit of exposure, from a count for each row of `annotate_batches`."""
    if any(rows.get("has_memory", ())) and (runs := _assign_run_numbers(rows)).nunique() > 1:
        return estimates.mean(independent_runs.compute_run_rates(counts, exposures, runs))
    return estimates.estimate_rate(counts, exposures)


def estimate_core_rate(rows: pd.DataFrame) -> Estimate:
    """Returns the packets through the core in a round of one multicast."""
    rows = select_measured(rows)
    return estimate_rate(rows, rows["core_packets"], rows["rounds"] * rows["runs"])


def select_measured(rows: pd.DataFrame) -> pd.DataFrame:
    """Returns the rows of `annotate_batches` that have a core load, which leaves out the rows after
    all hosts fell silent. If no row has a core load, returns all rows."""
    if _CORE.per_round in rows and (is_measured := rows[_CORE.per_round].notna()).any():
        return rows[is_measured]
    return rows


def has_single_run(rows: pd.DataFrame) -> bool:
    """Returns whether some size has only one independent run."""
    return bool((count_runs(rows) == 1).any())


def count_runs(rows: pd.DataFrame) -> pd.Series[int]:
    """Returns the number of independent runs of each size."""
    return _assign_run_numbers(rows).groupby(rows["nodes"].to_numpy()).nunique()


def _assign_run_numbers(rows: pd.DataFrame) -> pd.Series[int]:
    return rows.groupby([name for name in ("directory", "sample") if name in rows]).ngroup()
