"""Extends `latency` by larger groups, which are simulated with the protocols' own code.

`testbed.verdicts.larger_sizes` has the other half: how claims use these runs.
"""

import math
import warnings
from collections import Counter
from collections.abc import Callable, Collection, Sequence
from dataclasses import replace

from testbed.errors import Notice, TestbedError, UsageError
from testbed.experiment import Cell, Experiment
from testbed.runner.added_sizes import check_no_flooding
from testbed.runner.simulation.costs import check_size
from testbed.spelling import join_words
from testbed.verdicts import larger_sizes
from testbed.verdicts.predicted_load import LAWS
from testbed.verdicts.rules import LEAST_SIZES, LEAST_SPAN
from testbed.verdicts.size_tests import RUNS_TO_SHOW_REACH

FACTOR, REPEATS = 4, 12
"""From one size to the next, and the fewest runs of each."""

QUICK_NODES = 1024
"""The smallest group that a quick validation adds. With 768 hosts and 20% loss, a term N/200 lifts
the time by only about the 15% that the fit of log N allows. Push takes 0.1 s a run with 1,024."""

MAX_NODES = 8192
"""No larger group is added."""


def sizes_to_add(sizes: Sequence[int], variant: str) -> list[int]:
    """Returns the larger group sizes to simulate after `sizes`, to tell log N from faster growth. A
    quick validation adds at most one. Empty if `sizes` are too few or too close together."""
    if len(sizes) < LEAST_SIZES or max(sizes) < LEAST_SPAN * min(sizes):
        return []
    if variant == "quick":
        doublings = math.ceil(math.log2(QUICK_NODES / max(sizes)))
        return [max(sizes) * 2**doublings] if doublings > 0 else []
    series = [max(sizes)]
    while series[-1] < larger_sizes.DECISIVE_SPAN * min(sizes):
        series.append(FACTOR * series[-1])
    return [nodes for nodes in series[1:] if nodes <= MAX_NODES]


def plan_larger_sizes(
    usual: Experiment,
    protocols: Collection[str],
    load: Callable[[Sequence[str]], Experiment],
    *,
    on_hosts: bool,
) -> Experiment | None:
    """Returns an experiment that continues `usual` with larger groups for these protocols, or None.
    If they cannot be run, a warning says why.

    `load` reloads `usual` with further settings. If it ran `on_hosts`, its own sizes are simulated
    too, because a fit never mixes emulated and simulated runs.
    """

    def select_protocols(loaded: Experiment) -> Experiment:
        return replace(loaded, cells=tuple(c for c in loaded.cells if c.protocol in protocols))

    usual = select_protocols(usual)
    sizes = sizes_to_add(sorted({cell.nodes for cell in usual.cells}), usual.variant)
    if not sizes or any(cell.run.kind != "dissemination" for cell in usual.cells):
        return None
    try:
        with warnings.catch_warnings(action="ignore"):  # those of `usual` were given already
            larger = select_protocols(load([f"grid.nodes={sizes}", f"run.repeats={REPEATS}"]))
            larger = replace(larger, cells=tuple(_scale_repeats(c, usual) for c in larger.cells))
            cells = [*(select_protocols(load([])).cells if on_hosts else ()), *larger.cells]
            _check_can_run(usual, larger, sizes)
    except TestbedError as error:
        remark = f"warning: no groups of {sizes[0]:,} hosts or more are simulated: {error}"
        warnings.warn(remark, Notice, stacklevel=2)
        return None
    return replace(
        larger,
        name=larger_sizes.EXPERIMENT,
        description="Latency in larger groups, to distinguish log N from other growth rates",
        claims=(),
        cells=tuple(replace(cell, index=index) for index, cell in enumerate(cells)),
    )


def describe_larger_sizes(usual: Experiment, larger: Experiment) -> str:
    """Returns a sentence that names the sizes which `larger` adds, and their numbers of runs."""
    runs: Counter[int] = Counter()
    for cell in larger.cells:
        if cell.nodes > max(map(_get_nodes, usual.cells)):
            runs[cell.nodes] += cell.run.repeats
    added = join_words([f"{runs[nodes]:,} runs with {nodes:,} hosts" for nodes in sorted(runs)])
    return f"To distinguish log N from faster growth rates, {added} are also simulated."


def _scale_repeats(cell: Cell, usual: Experiment) -> Cell:
    """Returns `cell` with enough repeats for as much work as the largest cell of `usual`, because
    the fit of log N depends most on the largest size. A protocol without a known growth rate also
    gets enough runs to show that it reaches every host."""
    largest = max((each for each in usual.cells if each.protocol == cell.protocol), key=_get_nodes)
    least = REPEATS if cell.protocol_source in LAWS else RUNS_TO_SHOW_REACH
    repeats = max(least, largest.run.repeats * largest.nodes // cell.nodes)
    return replace(cell, run=replace(cell.run, repeats=repeats))


def _check_can_run(usual: Experiment, larger: Experiment, sizes: Sequence[int]) -> None:
    """Raises `UsageError` if `larger` lacks the requested `sizes`, needs too much memory, or has a
    protocol that sends too many messages."""
    if sorted({cell.nodes for cell in larger.cells}) != sizes:
        raise UsageError("the network's own parameters set its size")
    check_size(larger.cells, thin=True)
    check_no_flooding(usual)


def _get_nodes(cell: Cell) -> int:
    return cell.nodes
