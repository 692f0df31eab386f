"""Compares a row on hosts with the simulator, and the simulator with the values by hand."""

from __future__ import annotations

import json
import tempfile
from dataclasses import asdict, dataclass
from functools import cache
from math import sqrt
from pathlib import Path

import pandas as pd

from testbed.emulator.shaping.backend import ports
from testbed.emulator.shaping.backend_choice import BACKENDS, find_inexact_fields, unsupported_field
from testbed.experiment import Cell
from testbed.experiment.faults.weather import collect_port_states, key_by_router_port
from testbed.experiment.plan import void_reasons
from testbed.progress import Progress
from testbed.records import run_directory
from testbed.records.fidelity.health import MAX_LATE_SHARE
from testbed.records.tables import RunTables
from testbed.runner.simulation import simulate
from tests.agreement.figures import ROUND_S, Figure
from tests.agreement.hosts import SEED
from tests.agreement.rows import ROWS

ERRORS = 5.5
"""Two means differ if they are so many standard errors apart. The kernel draws without a seed. For
a normal mean, chance does that once in 26 million comparisons."""
LATE_MS = {"local": MAX_LATE_SHARE * ROUND_S * 1e3, "stock": 2.0}
"""How late hosts may be, by kernel. Here it is the lateness that voids a run. Nothing disturbs the
guest, which only needs time to work through a train."""
MOST_LATE = 0.25
"""A row with a larger share of late runs is repeated. Fewer runs get no wider tolerance."""
SIMULATED = 12
"""Simulated runs for each run on hosts. They also give the standard deviation."""


@dataclass(frozen=True)
class Outcome:
    """A row on one backend."""

    means: dict[Figure, float]
    problems: list[str]
    """Disagreements, and void runs that lateness does not explain."""
    late_runs: int
    kernel: str


@cache
def _cell(name: str) -> Cell:
    with tempfile.TemporaryDirectory() as folder:
        return ROWS[name].load(Path(folder)).cells[0]


@cache
def backends(name: str) -> list[str]:
    """The backends that claim to give a row's impairments exactly."""
    cell = _cell(name)
    later = collect_port_states(
        cell.graph(), [fault.profile for fault in cell.faults if fault.profile]
    )
    wanted = list(ports(cell.graph(), key_by_router_port(cell.graph(), later)))
    return [
        backend.name
        for backend in BACKENDS
        if not (unsupported_field(backend, wanted) or find_inexact_fields(backend, wanted))
    ]


@cache
def simulated(name: str) -> dict[Figure, pd.Series[float]]:
    row = ROWS[name]
    with tempfile.TemporaryDirectory() as temporary:
        folder = Path(temporary)
        loaded = row.load(folder, repeats=SIMULATED * row.settings["repeats"])
        path = simulate(loaded, seed=SEED, folder=folder, progress=Progress())
        return _values(name, run_directory.load(path))


def _values(name: str, tables: RunTables) -> dict[Figure, pd.Series[float]]:
    runs = tables.valid_runs()["run"]
    return {each: each.of_runs(tables).reindex(runs, fill_value=0) for each in ROWS[name].by_hand}


def tolerance(name: str, figure: Figure, runs: float) -> float:
    """By how much chance may part the simulator's mean from a mean of so many other runs."""
    values = simulated(name)[figure]
    return ERRORS * values.std() * sqrt(1 / runs + 1 / len(values)) + 1e-6


def against_hand(name: str) -> list[str]:
    """The figures in which the simulator differs from the value by hand."""
    return [
        f"{name}: {figure.name}: {values.mean():.4g} simulated, {expected:.4g} by hand"
        for figure, values in simulated(name).items()
        if (expected := ROWS[name].by_hand[figure]) is not None
        and not abs(values.mean() - expected) <= tolerance(name, figure, float("inf"))
    ]


def against_simulator(name: str, tables: RunTables, kernel: str) -> list[str]:
    """The figures in which runs on hosts differ from the simulator."""
    differences = []
    for figure, values in _values(name, tables).items():
        mean, expected = values.mean(skipna=False), simulated(name)[figure].mean()
        allowed = tolerance(name, figure, ROWS[name].settings["repeats"])
        late = figure.per_late_ms * LATE_MS[kernel]
        low, high = sorted((late, -late / 10))  # a late sender's datagram waits less for a pause
        if not low - allowed <= mean - expected <= high + allowed:
            differences.append(
                f"{figure.name}: {mean:.4g} on hosts, {expected:.4g} ± {allowed:.2g} simulated"
            )
    return differences


def latest(folder: Path) -> Path:
    return folder / "row" / "latest"


def is_done(folder: Path) -> bool:
    """Whether a folder has a result with the row's present settings, and enough runs on time."""
    if not latest(folder).exists():
        return False
    tables = run_directory.load(latest(folder).resolve())
    (stored,) = tables.manifest["experiment"]["cells"]
    wanted = json.loads(json.dumps(asdict(_cell(folder.name))))
    late = (tables.runs["causes"] == void_reasons.LATE).mean()
    return late <= MOST_LATE and _same_settings(
        stored | {"protocol_source": ""}, wanted | {"protocol_source": ""}
    )


def _same_settings(stored: object, wanted: object) -> bool:
    """Settings that only one version of the testbed has do not count."""
    if isinstance(stored, dict) and isinstance(wanted, dict):
        return all(_same_settings(stored[key], wanted[key]) for key in stored.keys() & wanted)
    if isinstance(stored, list) and isinstance(wanted, list):
        return len(stored) == len(wanted) and all(map(_same_settings, stored, wanted))
    return stored == wanted


def outcome(folder: Path) -> Outcome:
    """Judges the results that `tests.agreement.hosts` wrote into a folder KERNEL/BACKEND/ROW."""
    kernel, backend, name = folder.parts[-3:]
    if not latest(folder).exists():
        return Outcome({}, ["no result"], 0, "")
    tables = run_directory.load(latest(folder).resolve())
    void = tables.runs[tables.runs["voided"]]
    problems, means = [], {}
    problems += tables.health["unexplained"]
    problems += {*void.loc[void["causes"] != void_reasons.LATE, "reasons"]}
    if (used := tables.manifest["boots"][0]["backend"]) != backend:
        problems.append(f"ran on {used}")
    if len(void) > MOST_LATE * len(tables.runs):
        problems.append(f"{len(void)} runs are void: {void['reasons'].iloc[0]}")
    else:
        means = {figure: values.mean() for figure, values in _values(name, tables).items()}
        problems += against_simulator(name, tables, kernel)
    return Outcome(means, problems, len(void), tables.manifest["kernel"])
