"""Groups comparable runs from run directories, for claims and plots.

An *arm* is one protocol under one set of conditions, over all its sizes. Runs with the same
conditions are one arm, even if they are in several run directories. But emulated and simulated runs
are never in the same arm.
"""

import json
import math
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, fields, replace
from functools import wraps
from typing import Any
from weakref import WeakKeyDictionary

import numpy as np
import pandas as pd
from numpy.typing import NDArray

from testbed.analysis import metrics
from testbed.analysis.queries import cell_conditions, faults
from testbed.analysis.queries.conditions import (
    OBSERVATION_TIME_SETTINGS,
    Conditions,
    find_differences,
)
from testbed.analysis.queries.run_counts import count_runs
from testbed.analysis.queries.spread import compute_infection_curves
from testbed.analysis.stats import estimates
from testbed.experiment.faults import Fault
from testbed.experiment.settings import RunSettings
from testbed.records.fidelity.health import MAX_VOIDED_SHARE, shorten_reasons
from testbed.records.tables import RunTables, cached_frame
from testbed.verdicts import conditions, load_samples
from testbed.verdicts.assumptions import (
    INSTANT,
    Assumption,
    hold,
)

CONDITIONS = (
    "evidence",
    "topology",
    "subnets",
    "timing",
    "fan_out",
    "replacement",
    "retention",
    "loss_ratio",
    "faults",
)
"""The conditions on which a prediction depends, besides the size."""

MIN_RUNS_PER_CELL = 10
"""The fewest runs for a cell. With fewer, its standard deviation is too uncertain."""


@dataclass(frozen=True)
class ComparableRuns:
    """The runs of one protocol under one set of conditions, across all network sizes.

    The code calls these runs an *arm*, as in controlled trials, where an arm is the group that gets
    one treatment. For example, all runs of push with 10% loss on 16 to 256 hosts form one arm.
    """

    protocol: str
    conditions: dict[str, Any]
    """The settings that all its runs have in common, in the form that a verdict reports them."""
    rows: pd.DataFrame
    """The measurements, including those of void runs. An arm may combine several run directories,
    and the column `directory` has the index of each row's."""
    options: dict[str, Any] = field(default_factory=dict)
    """The protocol's options that have no column of their own, such as `k_counter` of rumor."""
    parameters: dict[str, Any] = field(default_factory=dict)
    """The topology's parameters."""
    faults: tuple[Fault, ...] = ()
    """The faults as data; `conditions` has them as text."""
    cells: tuple[Conditions, ...] = ()
    """The conditions of each size, from the smallest. `conditions` summarises them."""
    varied_parameters: tuple[str, ...] = ()
    """The `parameters` in which another arm of its protocol and topology differs."""

    @property
    def sizes(self) -> list[int]:
        return sorted(int(n) for n in self.rows["nodes"].unique())

    def cell(self, nodes: int) -> Conditions:
        """Returns the conditions of one size."""
        return next(cell for cell in self.cells if cell.nodes == nodes)

    def at_size(self, nodes: int) -> ComparableRuns:
        """Returns the arm with only the rows of one size."""
        cells = tuple(cell for cell in self.cells if cell.nodes == nodes)
        return replace(self, rows=self.rows[self.rows["nodes"] == nodes], cells=cells)

    def has_fault(self, kind: str) -> bool:
        return any(fault.kind == kind for fault in self.faults)

    def meets(self, *assumed: Assumption) -> bool:
        """Whether these assumptions hold at all sizes, and the arm does not run over TCP."""
        return hold(assumed, self.cells)

    @property
    def unfinished(self) -> pd.DataFrame:
        """The valid rows of runs that ended before every node had received every multicast."""
        rows = self.valid_runs
        missed = np.zeros(len(rows), bool)
        if "rounds_to_all" in rows:
            missed |= np.isinf(rows["rounds_to_all"].to_numpy(float))
        if "delivery_ratio" in rows:
            missed |= rows["delivery_ratio"].to_numpy(float) < 1
        return rows[missed]

    @property
    def unfinished_cells(self) -> list[Conditions]:
        """The cells of the runs that missed a delivery. If all such runs of a
        cell went on past its `horizon_rounds`, that is raised to the length of the shortest."""
        rows, cells = self.unfinished, []
        for cell in self.cells:
            if len(runs := rows[rows["nodes"] == cell.nodes]):
                horizon = cell.run.horizon_rounds
                if "run_rounds" in runs and cell.run.longest_rounds > horizon:
                    watched = (runs["run_rounds"] - cell.run.sending_s() / runs["round_s"]).min()
                    horizon = min(round(max(horizon, watched)), cell.run.longest_rounds)
                cells.append(replace(cell, run=replace(cell.run, horizon_rounds=horizon)))
        return cells

    @property
    def valid_runs(self) -> pd.DataFrame:
        """The valid rows, which are those of runs that are not void."""
        voided = self.rows["voided"].to_numpy(bool)
        return self.rows[~voided] if voided.any() else self.rows.copy(deep=False)

    @property
    def runs(self) -> int:
        """The number of runs, including void ones. A run may have several rows."""
        return count_runs(self.rows)

    @property
    def voided(self) -> int:
        """The number of void runs."""
        return count_runs(self.rows[self.rows["voided"].to_numpy(bool)])

    def values(self, column: str, nodes: int) -> NDArray[np.float64]:
        """Returns a column's values in the valid rows of one size."""
        return self._select_healthy_column(column, nodes).to_numpy(dtype=float)

    def label_draws(self, nodes: int) -> NDArray[Any]:
        """Returns a label for each of the `values` of one size. Rows with the same label shared a
        start of a program, and are one sample."""
        if "draw" in self.rows:
            return self._select_healthy_column("draw", nodes).to_numpy()
        return np.arange(len(self._select_healthy_column("nodes", nodes)))

    def _select_healthy_column(self, column: str, nodes: int) -> pd.Series[Any]:
        rows = self.rows
        wanted = (rows["nodes"].to_numpy() == nodes) & ~rows["voided"].to_numpy(bool)
        return rows[column].take(np.flatnonzero(wanted))

    def curves(self, nodes: int) -> NDArray[np.float64]:
        """Returns a row for each valid run of a size: the rounds after which 1, 2, ... correct
        nodes had the multicast. A time is infinite for a node that never had it."""
        of_size = self._select_healthy_column("infected_at", nodes)
        return np.array(of_size.dropna().tolist(), dtype=float)

    def core_load(self, nodes: int | None = None) -> estimates.Estimate:
        """Returns the packets through the core in a round of one multicast, at one size or over
        all."""
        rows = (
            self.valid_runs if nodes is None else self.valid_runs[self.valid_runs["nodes"] == nodes]
        )
        return load_samples.estimate_core_rate(rows)

    def matches(self, other: ComparableRuns, but: Collection[str] = ()) -> bool:
        """Whether the two arms differ only in the protocol, its own options, and the sizes. `but`
        names settings of `[run]`, or "network", that may also differ."""
        shared = self.options.keys() & other.options.keys()
        alike = all(self.options[name] == other.options[name] for name in shared)
        same = self.parameters == other.parameters and all(
            self.conditions[name] == other.conditions[name] for name in CONDITIONS
        )
        free = {*_list_free_settings(self, other), *but}
        return alike and same and _are_one_series(self.cells, other.cells, free)

    def list_problems(self, least: int = MIN_RUNS_PER_CELL) -> tuple[str, ...]:
        """Returns the reasons against any verdict on the arm, such as too many voided runs, or
        fewer than `least` healthy runs of a size."""
        reasons = list(dict.fromkeys(text for text in self.rows["unhealthy"] if text))
        for nodes, cell in self.rows.groupby("nodes"):
            share = cell["voided"].mean()
            name = f"{self.protocol} N={nodes}"
            if share > MAX_VOIDED_SHARE:
                why = _describe_void_reason(cell)
                reasons.append(f"{name}: {share:.0%} of {count_runs(cell)} voided{why}")
            elif (left := int((~cell["voided"].astype(bool)).sum())) < least:
                unit = "runs" if count_runs(cell) == len(cell) else "measurements"
                reasons.append(
                    f"{name}: {left} healthy {unit}, fewer than {least}; use more repeats"
                )
        return (*reasons, *load_samples.list_no_verdict_reasons(self.rows))


def _list_free_settings(*arms: ComparableRuns) -> set[str]:
    """Returns the names of the settings in which two arms may differ and still match in
    `ComparableRuns.matches`. These are all but `network`, a script's label, and the settings of
    `[run]` that change the course of a run."""
    cells = [cell for arm in arms for cell in arm.cells]
    run = {each.name for each in fields(RunSettings)} - {*OBSERVATION_TIME_SETTINGS}
    if hold(INSTANT, cells):  # times are compared in rounds
        run.remove("round_s")
    labels = {"label" for cell in cells if cell.label is not None}
    return {name for cell in cells for name in cell.settings} - {*run, *labels, "network"}


def group_comparable_arms(
    arms: Sequence[ComparableRuns], but: Collection[str]
) -> list[list[ComparableRuns]]:
    """Groups the arms that differ only in the settings `but`, in their sizes, and in how long their
    runs were observed."""
    free = (*but, *OBSERVATION_TIME_SETTINGS)
    groups: list[list[ComparableRuns]] = []
    for arm in arms:
        for group in groups:
            first = group[0]
            same = first.conditions.get("evidence") == arm.conditions.get("evidence")
            if same and _are_one_series(first.cells, arm.cells, free):
                group.append(arm)
                break
        else:
            groups.append([arm])
    return groups


def _describe_void_reason(cell: pd.DataFrame) -> str:
    """Returns the end of a sentence on voided runs, with the first recorded reason if there is
    one."""
    reasons = [text for text in cell.get("reasons", ()) if text]
    return (
        f", e.g. {shorten_reasons(reasons[0])}" if reasons else ", but a verdict allows at most 5%"
    )


Select = Callable[[Sequence[RunTables], str], list[ComparableRuns]]


def cached_arms(select: Select) -> Select:
    """Caches the arms of a protocol in a single run directory, because a dozen claims and plots ask
    for them. Each caller gets rows to which it may add columns."""
    by_tables: WeakKeyDictionary[RunTables, dict[str, list[ComparableRuns]]] = WeakKeyDictionary()

    @wraps(select)
    def select_cached(tables: Sequence[RunTables], protocol: str) -> list[ComparableRuns]:
        cache = by_tables.setdefault(tables[0], {}) if len(tables) == 1 else {}
        if protocol not in cache:
            cache[protocol] = select(tables, protocol)
        return [
            replace(arm, conditions={**arm.conditions}, rows=arm.rows.copy(deep=False))
            for arm in cache[protocol]
        ]

    return select_cached


@cached_arms
def select_dissemination_arms(tables: Sequence[RunTables], protocol: str) -> list[ComparableRuns]:
    """Returns a protocol's arms that are not streams, and whose `sources` is not "all". There is a
    row for each run, with its metrics and its infection curve."""
    frames = [
        _tabulate_runs(t).assign(directory=i) for i, t in tables_with_protocol(tables, protocol)
    ]
    return group_into_arms(
        [f[(f["sources"] != "all") & (f["kind"] != "stream")] for f in frames], protocol
    )


@cached_frame
def _tabulate_runs(tables: RunTables) -> pd.DataFrame:
    """Returns a row for each run of a directory, with its metrics, its infection curve and the
    columns of `arm_rows`."""
    rows = metrics.per_run(tables).merge(compute_infection_curves(tables), how="left", on="run")
    if "script" in tables.manifest:  # an experiment draws its sources
        rows["chosen_source"] = rows["run"].map(tables.deliveries.groupby("run")["origin"].first())
    return arm_rows(rows, tables, 0)


def select_saturated_arms(tables: Sequence[RunTables], protocol: str) -> list[ComparableRuns]:
    """Returns a protocol's arms in which every node spreads the multicast. There is a row for each
    part of a batch, with the metrics of batches."""
    return group_into_arms(
        [f[f["sources"] == "all"] for f in _iterate_batch_rows(tables, protocol)], protocol
    )


def select_spreading_arms(tables: Sequence[RunTables], protocol: str) -> list[ComparableRuns]:
    """Returns a protocol's arms that are not streams, and whose `sources` is not "all". There is a
    row for each part of a batch, with the packets that the core forwarded."""
    return group_into_arms(
        [f[f["sources"] != "all"] for f in _iterate_batch_rows(tables, protocol)], protocol
    )


def _iterate_batch_rows(tables: Sequence[RunTables], protocol: str) -> Iterator[pd.DataFrame]:
    for place, one in tables_with_protocol(tables, protocol):
        if len(one.batches):
            rows = arm_rows(load_samples.annotate_batches(one), one, place)
            yield rows[rows["kind"] != "stream"]


def tables_with_protocol(tables: Sequence[RunTables], protocol: str) -> list[tuple[int, RunTables]]:
    """The run directories that have runs of a protocol, each with its index. Most claims and plots
    look for protocols that a run does not have."""
    return [(i, t) for i, t in enumerate(tables) if (t.runs["protocol"] == protocol).any()]


def arm_rows(frame: pd.DataFrame, tables: RunTables, place: int) -> pd.DataFrame:
    """Returns `frame` with the columns that `group_into_arms` needs: each row's conditions,
    topology parameters and faults, and the directory's evidence and health. `place`, the index of
    `tables` among the run directories, becomes the column `directory`."""
    # Unexplained datagrams concern all runs, but a script knows and voids those that lost them.
    # Voided runs are counted for each cell.
    unexplained = () if "script" in tables.manifest else tables.health.get("unexplained", ())
    unhealthy = "; ".join(unexplained)
    parameters, happened = (
        conditions.format_parameters_by_cell(tables),
        faults.read_faults_by_cell(tables),
    )
    cells = cell_conditions.read_conditions(tables)
    return frame.assign(
        evidence=tables.evidence,
        unhealthy=unhealthy,
        directory=place,
        parameters=[json.dumps(parameters.get(cell, {}), sort_keys=True) for cell in frame["cell"]],
        happened=frame["cell"].map(lambda cell: happened.get(cell, ())).astype(object),
        conditions=pd.Series([cells[cell] for cell in frame["cell"]], frame.index, object),
    )


def group_into_arms(frames: Sequence[pd.DataFrame], protocol: str) -> list[ComparableRuns]:
    """Groups a protocol's rows by their conditions into arms. The frames come from `arm_rows`."""
    chosen = [f[f["protocol"] == protocol] for f in frames]
    chosen = [f for f in chosen if len(f)]
    if not chosen:
        return []
    rows = pd.concat(chosen, ignore_index=True)
    keys = [*CONDITIONS, "options", "parameters"]
    selected = [
        ComparableRuns(
            protocol,
            _name_conditions(key),
            series,
            options=json.loads(str(key[-2])),
            parameters=json.loads(str(key[-1])),
            faults=series["happened"].iloc[0],
            cells=cells,
        )
        for key, group in rows.groupby(keys, dropna=False, sort=True)
        for _, labelled in group.groupby(group["conditions"].map(_get_label), sort=False)
        for series, cells in _split_into_series(labelled)
    ]
    return _add_distinguishing_settings(selected)


def _get_label(cell: Conditions) -> str:
    return "" if cell.label is None else str(cell.label)


def _split_into_series(rows: pd.DataFrame) -> list[tuple[pd.DataFrame, tuple[Conditions, ...]]]:
    """Splits rows by the conditions that have no column, such as `check_ms`. Returns the rows and
    the cells of each series of sizes.

    In one directory, such rows are one series over the sizes: a setting of `[run]` may change with
    the size, but not otherwise.
    """
    series: list[tuple[list[int], list[Conditions]]] = []
    for directory, firsts in rows.drop_duplicates(["directory", "cell"]).groupby("directory"):
        cells = list(firsts["conditions"])
        place = next((each for each in series if _are_one_series(each[1], cells)), None)
        if place is None:
            series.append(place := ([], []))
        place[0].append(int(str(directory)))
        place[1].extend(cells)
    return [
        (
            rows if len(series) == 1 else rows[rows["directory"].isin(directories)],
            tuple(sorted({cell.nodes: cell for cell in cells}.values(), key=lambda c: c.nodes)),
        )
        for directories, cells in series
    ]


def _are_one_series(
    some: Sequence[Conditions], others: Sequence[Conditions], but: Collection[str] = ()
) -> bool:
    """Whether two series over sizes have the same conditions. They agree at the sizes that both
    have, and share a value of each setting that changes with the size."""
    if not (some and others):
        return True
    along_size = ("nodes", "network", "overlay", *but)
    for values in find_differences([*some, *others], along_size).values():
        if {*values[: len(some)]}.isdisjoint(values[len(some) :]):
            return False
    return not any(
        find_differences([a, b], but) for a in some for b in others if a.nodes == b.nodes
    )


def _add_distinguishing_settings(arms: list[ComparableRuns]) -> list[ComparableRuns]:
    """Returns the arms with `varied_parameters` filled in. If two arms would look equal, the
    settings in which they differ are added to the `conditions` of all arms."""
    firsts = [arm.cells[0] for arm in arms]
    names = {
        name
        for place, one in enumerate(arms)
        for other in arms[:place]
        if (one.conditions, one.options, one.parameters)
        == (other.conditions, other.options, other.parameters)
        for name in find_differences([*one.cells, *other.cells], ("nodes",))
        if _summarize_setting(one, name) != _summarize_setting(other, name)
    }
    order = [name for cell in firsts for name in cell.settings if name in names]
    return [
        replace(
            arm,
            conditions=arm.conditions | {name: _summarize_setting(arm, name) for name in order},
            varied_parameters=_find_varied_parameters(arm, arms),
        )
        for arm in arms
    ]


def _find_varied_parameters(arm: ComparableRuns, arms: Sequence[ComparableRuns]) -> tuple[str, ...]:
    topology = arm.conditions["topology"]
    others = [each.parameters for each in arms if each.conditions["topology"] == topology]
    own = arm.parameters.items()
    return tuple(name for name, value in own if any(o.get(name) != value for o in others))


def _summarize_setting(arm: ComparableRuns, name: str) -> Any:
    """Returns a setting's value for the name of an arm. If it is a text or changes with the size,
    the result is a text with the setting's name and all its values."""
    values = list(dict.fromkeys(cell.settings.get(name) for cell in arm.cells))
    if len(values) == 1 and not (isinstance(values[0], str) and values[0]):
        return values[0]
    return f"{name} {','.join(map(str, values))}"


def _name_conditions(key: Sequence[Any]) -> dict[str, Any]:
    """Returns a group's key as conditions by name. A condition that the protocol lacks is None,
    because None equals itself and NaN does not."""
    named = zip(CONDITIONS, key, strict=False)
    return {name: None if _is_missing(value) else value for name, value in named}


def distinguishing_conditions(
    mine: Mapping[str, Any], all_of_them: Sequence[Mapping[str, Any]]
) -> str:
    """Describes the conditions and options in which `mine` differs from any of `all_of_them`.

    A parameter that another topology does not have is left out, because the topologies' names
    already differ.
    """
    # `subnets` is both a condition and a parameter, with one meaning.
    taken = {"fan_out", *SHORT, *mine, *(mine.get("options") or ())} - {"subnets"}
    own, parameters = (
        _flatten_conditions(mine, taken),
        _flatten_conditions({"parameters": mine.get("parameters")}, taken),
    )
    others = [{**parameters, **_flatten_conditions(each, taken)} for each in all_of_them]
    return ", ".join(
        value if isinstance(value, str) and value[0] != "[" else f"{SHORT.get(key, key)} = {value}"
        for key, value in own.items()
        if value != "" and any(other.get(key) != value for other in others)
    )


NESTED = ("options", "parameters")
SHORT = {"loss_ratio": "loss"}
"""The settings that tables head with a shorter name."""


def _flatten_conditions(nested: Mapping[str, Any], taken: Collection[str]) -> dict[str, Any]:
    stated = {key: value for key, value in nested.items() if key not in NESTED}
    stated |= nested.get("options") or {}
    stated |= conditions.qualify_parameters(nested.get("parameters") or {}, taken)
    return {key: value for key, value in stated.items() if not _is_missing(value)}


def _is_missing(value: Any) -> bool:
    return value is None or (isinstance(value, float) and math.isnan(value))
