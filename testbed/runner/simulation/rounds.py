"""Runs the round-based simulators for `testbed simulate`.

`rounds` draws every node. `counts` draws only the number of infected nodes, so a run of 2^32 nodes
takes about a second.

They have no events and no network, only an experiment's protocol, options, sizes and loss. So the
run directory is thin: it has the metrics of each run, but no events. Settings that they do not
model are refused, because the result would belong to another experiment.
"""

import math
from collections.abc import Callable, Mapping
from itertools import count
from pathlib import Path
from typing import Any

import numpy as np
import pandas as pd

from agents.parts.retention import round_limit
from agents.seeds import derive_seed
from testbed.analysis import metrics
from testbed.analysis.queries import outcomes
from testbed.errors import UsageError
from testbed.experiment import Cell, Experiment, engine_support
from testbed.experiment.plan.run_records import make_cell_columns
from testbed.experiment.settings import MOST_PAYLOAD
from testbed.progress import Progress
from testbed.records.fidelity import health
from testbed.runner import added_runs, manifest_entries, saving
from testbed.runner.simulation.costs import check_length
from testbed.simulator.rounds import counts, nested, rumor, uniform
from testbed.simulator.rounds.curves import InfectionCurves
from testbed.simulator.rounds.nested import NestedParameters
from testbed.simulator.rounds.parameters import EpidemicParameters
from testbed.simulator.rounds.rumor import RumorParameters
from testbed.spelling import spell_option, spell_setting
from topologies import catalog

UNIFORM = ("push", "pull", "push_pull")
MODELLED = {"rounds": (*UNIFORM, "topology_aware", "rumor"), "counts": UNIFORM}
ENGINES = tuple(MODELLED)
TWO_SUBNETS = "two_subnets"
PLACING = ("subnets", "hosts_per_subnet", "lan")
"""Parameters of topologies that decide only where a host is. They do not matter if targets are
uniform."""

NODE_ROUND_S = 2e-8
"""The time of one node in one round, for the progress bar."""

Measured = dict[str, Any]


def simulate(
    experiment: Experiment,
    engine: str,
    *,
    seed: int,
    folder: Path,
    progress: Progress,
    resume: bool = False,
) -> Path:
    """Simulates every cell with a round-based engine. Returns the run directory, which has metrics
    but no events. With `resume`, finished cells are skipped. Raises `UsageError` for a cell that
    the engine does not model."""
    for cell in experiment.cells:
        _check_model(cell, engine)
    engine_support.check_engine(experiment.cells, engine)
    check_length(experiment.cells, thin=True)
    plan = manifest_entries.plan_manifest(experiment, seed, "simulated", engine)
    with saving.begin_run(experiment, plan, folder, resume=resume) as parts:

        def run_cells(part: Experiment) -> None:
            finished, numbers = parts.list_finished_cells(), count(parts.last("run", 0) + 1)
            for cell in part.cells:
                progress.note(f"{cell.protocol}, {cell.nodes} nodes, loss {cell.loss_ratio}")
                if cell.index not in finished:
                    cell_seed = derive_seed(seed, "run", cell.index)
                    if cell.first_repeat:
                        cell_seed = derive_seed(cell_seed, "repeat", cell.first_repeat)
                    runs = _simulate_runs(cell, engine, cell_seed, numbers)
                    parts.add({"runs": runs}, run=int(runs["run"].iloc[-1]), cells=[cell.index])
                progress.advance(expected_s(cell))

        sampler = added_runs.Engine(run_cells, expected_s)
        added_runs.run_until_decided(experiment, sampler, parts, progress)
        return saving.write_run_directory(parts, folder, experiment)


def expected_s(cell: Cell) -> float:
    """Estimates how many seconds a cell takes to simulate, for the progress bar."""
    return cell.run.repeats * cell.nodes * math.log(cell.nodes) * NODE_ROUND_S


def _check_model(cell: Cell, engine: str) -> None:
    """Raises `UsageError` for a protocol, network or fault that the engine does not model."""
    known = MODELLED[engine]
    source, retention = cell.protocol_source, cell.options.get("retention", "forever")
    silent = ("rounds", "infect_and_die") if cell.protocol == "push" else ()
    own = cell.protocol == "topology_aware"
    defaults = cell.parameters if cell.network else catalog.fill(cell.topology, {}, only_used=True)
    shaped = [
        f"{name}={value}"
        for name, value in cell.parameters.items()
        if value != defaults.get(name) and (own or name not in PLACING)
    ]
    exchange, ends = (cell.options.get(name) for name in ("exchange", "termination"))
    wrong = (
        (source not in known, f"protocol {source}", f"choose {', '.join(known)}"),
        (cell.timing != "sync", f"timing = {cell.timing}", _suggest_setting("timing", "sync")),
        (cell.run.payload_bytes > MOST_PAYLOAD, "large messages", "remove payload_bytes"),
        (bool(cell.faults), "faults", "remove them"),
        (
            bool(cell.network),
            f"the network of the file {cell.topology}",
            "choose a built-in topology",
        ),
        (
            retention not in ("forever", *silent),
            f"retention {retention} of {cell.protocol}",
            _suggest_setting("retention", "forever"),
        ),
        (exchange == "three_way", "exchange three_way", _suggest_setting("exchange", "two_way")),
        (
            ends == "median_counter",
            "termination median_counter",
            _suggest_setting("termination", "none"),
        ),
        (
            own and cell.topology != TWO_SUBNETS,
            f"topology {cell.topology}",
            f"choose {TWO_SUBNETS}",
        ),
        (bool(shaped), f"{' '.join(shaped)} of {cell.topology}", "leave it at its default"),
        (
            own and not cell.options["replacement"],
            "topology_aware without replacement",
            _suggest_setting("replacement", True),
        ),
    )
    for is_wrong, what, remedy in wrong:
        if is_wrong:
            other = f"or choose {spell_option('engine', 'event')}"
            raise UsageError(
                f"{spell_option('engine', engine)}: does not model {what}; {remedy}, {other}"
            )


def _suggest_setting(key: str, value: str | bool) -> str:
    return f"write {spell_setting(key, value)}"


def _simulate_runs(cell: Cell, engine: str, seed: int, numbers: count[int]) -> pd.DataFrame:
    """Simulates a cell, and returns its table of runs with their metrics. Metrics that the engine
    does not measure are missing."""
    draw: Callable[[Cell, int], Measured] = (
        _simulate_uniform if cell.protocol in UNIFORM else _simulate_nested
    )
    if engine == "counts":
        draw = _simulate_counts
    elif cell.protocol == "rumor":
        draw = _simulate_rumor
    repeats = cell.run.repeats
    frame = pd.DataFrame(
        {
            "run": [next(numbers) for _ in range(repeats)],
            "cell": cell.index,
            **make_cell_columns(cell, subnets=2 if cell.topology == TWO_SUBNETS else 1),
            "round_s": cell.run.planned_round_s,
            "seed": seed,
            "boot": 0,
            "start_ns": 0,
            "stop_ns": 0,
            "survivors": cell.nodes,
            "faulty": [[] for _ in range(repeats)],
            "voided": False,
            "reasons": "",
            **dict.fromkeys(health.LATENESS_CHECKS, 0.0),
        }
    )
    measured = draw(cell, seed)
    measured["reach"] = 1.0 - measured["residue"]  # no node fails
    missing = [n for n in metrics.names() if metrics.load(n).OF == "run" and n not in measured]
    # The outcome follows from these columns when the tables are read.
    missing = [name for name in missing if name not in outcomes.METRICS.values()]
    return frame.assign(**measured, **dict.fromkeys(missing, np.nan))


def _make_epidemic_parameters(cell: Cell) -> EpidemicParameters:
    options: Mapping[str, Any] = cell.options
    kept = {"forever": None, "infect_and_die": 1}
    retention = options.get("retention", "forever")
    if retention == "rounds":
        kept["rounds"] = round_limit(float(options["c"]), cell.nodes)
    return EpidemicParameters(
        nodes=cell.nodes,
        protocol=cell.protocol,
        fan_out=int(options["fan_out"]),
        replacement=bool(options["replacement"]),
        loss_ratio=cell.loss_ratio,
        own_rounds=kept[retention],
        max_rounds=cell.run.longest_rounds,
    )


def _simulate_uniform(cell: Cell, seed: int) -> Measured:
    return _measure_curves(
        cell, uniform.spread(_make_epidemic_parameters(cell), cell.run.repeats, seed)
    )


def _simulate_counts(cell: Cell, seed: int) -> Measured:
    return _measure_curves(
        cell, counts.spread(_make_epidemic_parameters(cell), cell.run.repeats, seed)
    )


def _simulate_nested(cell: Cell, seed: int) -> Measured:
    setting = NestedParameters(
        levels=nested.two_subnets(cell.nodes),
        fan_out=int(cell.options["fan_out"]),
        loss_ratio=cell.loss_ratio,
        max_rounds=cell.run.longest_rounds,
    )
    return _measure_curves(cell, nested.spread(setting, cell.run.repeats, seed)[0])


def _measure_curves(cell: Cell, outcome: InfectionCurves) -> Measured:
    sends_at_horizon = np.diff(outcome.sends)[:, cell.run.longest_rounds - 1 :].any(axis=1)
    return {
        "pending": np.where(sends_at_horizon, "events", "nothing"),
        "rounds_to_half": outcome.rounds_to_half,
        "rounds_to_all": outcome.rounds_to_all,
        "residue": outcome.residue,
    }


def _simulate_rumor(cell: Cell, seed: int) -> Measured:
    options = cell.options
    outcome = rumor.spread(
        RumorParameters(
            nodes=cell.nodes,
            protocol=str(options["direction"]),
            k=int(options["k_counter"]),
            feedback=bool(options["feedback"]),
            coin=options["interest"] == "coin",
            limit=int(options["connection_limit"]) or None,
            hunts=int(options["hunt_limit"]),
            minimization=bool(options["minimization"]),
            loss_ratio=cell.loss_ratio,
        ),
        cell.run.repeats,
        seed,
    )
    return {"residue": outcome.residue, "updates": outcome.traffic, "t_last": outcome.t_last}
