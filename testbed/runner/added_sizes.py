"""Adds the group sizes that a user's claim of a growth rate needs, if the user has set none."""

import warnings
from collections.abc import Callable, Sequence
from dataclasses import replace
from pathlib import Path
from tempfile import TemporaryDirectory

from testbed.errors import Notice, TestbedError, UsageError
from testbed.experiment import Cell, Experiment
from testbed.experiment.expect import growth_laws
from testbed.experiment.expect.fitted_defaults import BUDGET_S
from testbed.experiment.programs import catalog as programs
from testbed.progress import Progress
from testbed.spelling import join_words
lazy from testbed.analysis import metrics
lazy from testbed.records import run_directory
lazy from testbed.runner import emulation, simulation
lazy from testbed.runner.simulation import rounds
lazy from testbed.verdicts.predicted_load import LAWS

FLOOD_MESSAGES, FLOOD_SHARE = 40, 1 / 8
"""A protocol floods if a host sends more than so many messages, and more than this share of N.
Gossip sends about ln N. A flood of 4,096 hosts would take several minutes a run."""


def load_with_needed_sizes(
    load: Callable[[Sequence[str]], Experiment], engine: str, trials: int = 1
) -> Experiment:
    """Loads an experiment, with further sizes if its claims need them and they fit the budget.

    `load` takes further settings. `engine` is that of a simulation, or "" for an emulation. The
    added sizes, the added runs and the `trials` of a sweep share one budget.
    """
    usual = load(())
    usual = replace(usual, budget_s=usual.budget_s / trials)
    given = sorted({cell.nodes for cell in usual.cells})
    has_programs = any(programs.find(cell.protocol_source) for cell in usual.cells)
    if has_programs or not usual.has_default_sizes:
        return usual
    sizes = _complete_sizes(usual, given)
    if sizes == given:
        return usual

    def load_sizes() -> Experiment:
        return load([f"grid.nodes={','.join(map(str, sizes))}"])

    def name_added() -> str:
        return join_words([f"{nodes:,}" for nodes in sizes if nodes not in given])

    try:
        with warnings.catch_warnings(action="ignore"):  # those of `usual` were given already
            try:
                larger = load_sizes()
            except UsageError:  # the subnets, the fan-out or a fault may need more hosts
                sizes = _complete_sizes(usual, given, least=given[0])
                larger = load_sizes()
            new_cells = [cell for cell in larger.cells if cell.nodes not in given]
            sizes_s = _estimate_s(new_cells, engine)
            if sizes_s > BUDGET_S / trials:
                raise UsageError("they would exceed the budget of about two minutes")
            check_no_flooding(usual)
    except TestbedError as error:
        notice = f"runs with {name_added()} hosts are not added: {error}"
        warnings.warn(notice, Notice, stacklevel=1)
        return usual
    notice = f"runs with {name_added()} hosts are added to test growth rates"
    warnings.warn(notice, Notice, stacklevel=1)
    return replace(larger, budget_s=max(0.0, usual.budget_s - sizes_s))


def _complete_sizes(experiment: Experiment, sizes: list[int], least: int = 0) -> list[int]:
    """Returns the sizes that all claimed growth rates need. None is added below `least`."""
    growth_rates = {bound.grows for bound in experiment.expect if bound.grows}
    # O(log N) comes first, because it needs the most hosts.
    for growth_rate in sorted(growth_rates, key=lambda rate: rate != growth_laws.LOG):
        sizes = growth_laws.complete_sizes(sizes, growth_rate, least)
    return sizes


def _estimate_s(cells: Sequence[Cell], engine: str) -> float:
    estimators = {"": emulation.expected_s, "event": simulation.expected_s}
    return sum(map(estimators.get(engine, rounds.expected_s), cells))


def check_no_flooding(experiment: Experiment) -> None:
    """Raises `UsageError` if a protocol sends too many messages for larger groups. They are counted
    in one simulated run of its largest cell."""
    by_size = sorted(experiment.cells, key=lambda cell: cell.nodes)
    for cell in {cell.protocol: cell for cell in by_size}.values():
        if cell.protocol_source in LAWS:
            continue
        once = replace(cell, index=0, run=replace(cell.run, repeats=1))
        trial = replace(experiment, claims=(), cells=(once,), budget_s=0.0)
        with TemporaryDirectory() as folder:
            path = simulation.simulate(
                trial, seed=1, folder=Path(folder), progress=Progress(), thin=True, is_estimate=True
            )
            messages = metrics.per_run(run_directory.load(path))["traffic"].max()
        if messages > max(FLOOD_MESSAGES, FLOOD_SHARE * cell.nodes):
            raise UsageError(f"{cell.protocol} sends too many messages for that")
