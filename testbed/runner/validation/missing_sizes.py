"""Ensures that a validation plans enough group sizes to test growth rates, or enough runs of a
single size to test the other claims."""

import warnings
from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import suppress
from copy import deepcopy
from dataclasses import replace
from typing import Any

from testbed.errors import Notice, UsageError
from testbed.experiment import Cell, Experiment, defaults, experiment_file
from testbed.experiment.experiment_file import BySize, Document
from testbed.experiment.programs import catalog as programs
from testbed.summary.verdicts.standing_lines import format_sizes_setting
from testbed.verdicts.claim import Claim
from testbed.verdicts.rules import LEAST_SIZES, LEAST_SPAN
from testbed.verdicts.size_series import extend_sizes

MAX_GROWTH = 4
"""Sizes are added up to so many times the largest shipped one. Larger networks take so much longer
that the user should ask for them."""


def load_with_enough_sizes(
    load: Callable[[Sequence[str]], Experiment],
    shipped: Sequence[int],
    claims: Sequence[Claim],
    chosen: Collection[str],
) -> Experiment:
    """Loads an experiment with enough group sizes to judge a growth law, if possible. `load` takes
    further settings, and `chosen` are the keys of the user's settings.

    If the network rules out some of the default sizes (`shipped`), larger ones are added. If the
    user chose too few, a notice says which sizes would do.
    """
    loaded = load(())
    sizes = sorted({cell.nodes for cell in loaded.cells})
    names = ", ".join(claim.id for claim in claims if _judges_growth(claim, loaded.name))
    enough = extend_sizes(sizes)
    if not names or enough == sizes or extend_sizes(shipped) != sorted(shipped):
        return loaded
    needs = f"{LEAST_SIZES} sizes, the largest {LEAST_SPAN} times the smallest"
    if "nodes" not in chosen and enough[-1] <= MAX_GROWTH * max(shipped):
        with suppress(UsageError):  # the network has sizes of its own
            with warnings.catch_warnings(action="ignore"):  # the first load has given them
                larger = load([f"grid.nodes={','.join(map(str, enough))}"])
            added = _format_sizes([size for size in enough if size not in sizes])
            _warn(
                f"{loaded.name} also runs with {added} hosts, because testing a growth rate needs "
                f"{needs}"
            )
            return larger
    remedy = f"; give {format_sizes_setting(enough)}" if "nodes" in chosen else ""
    _warn(
        f"{loaded.name} has only {_format_sizes(sizes)} hosts, so it cannot test the growth rate "
        f"in {names}: that needs {needs}{remedy}"
    )
    return loaded


def pool_runs(
    loaded: Experiment,
    shipped: Document,
    claims: Sequence[Claim],
    chosen: Collection[str],
    replacements: Mapping[str, str],
) -> Experiment:
    """Returns the experiment with more runs if the user chose a single group size: it gets up to as
    many hosts times runs as all sizes of the `shipped` file together. Only experiments that judge
    growth change. `chosen` are the keys of the user's settings."""
    is_single = "nodes" in chosen and len({cell.nodes for cell in loaded.cells}) == 1
    if not (is_single and any(_judges_growth(claim, loaded.name) for claim in claims)):
        return loaded
    pooled = deepcopy(shipped)
    pooled.map_lists_to_sizes()
    defaults.pool_rounds(pooled)
    _pool_repeats(pooled)
    replaced = {programs.load(new).name: old for old, new in replacements.items()}

    def with_more_runs(cell: Cell) -> Cell:
        key = "rounds" if cell.run.kind == "saturated" else "repeats"
        if key in chosen or key not in pooled.run or programs.find(cell.protocol_source):
            return cell
        protocol = replaced.get(cell.protocol, cell.protocol)
        number = experiment_file.resolve_run_setting(
            pooled, key, protocol, cell.nodes, program=False
        )
        more: dict[str, Any] = {key: max(number, getattr(cell.run, key))}
        return replace(cell, run=replace(cell.run, **more))

    return replace(loaded, cells=tuple(map(with_more_runs, loaded.cells)))


def _pool_repeats(tables: Document) -> None:
    """Changes the repeats of each group size so that it alone has as many hosts times runs as all
    sizes together, but no more repeats than the largest number listed."""
    repeats = tables.run.get("repeats")
    for series in repeats.values() if isinstance(repeats, dict) else ():
        if isinstance(series, BySize):
            host_runs = sum(nodes * number for nodes, number in series.items())
            most = max(series.values())
            series.update({nodes: min(most, host_runs // nodes) for nodes in series})


def _judges_growth(claim: Claim, experiment: str) -> bool:
    parts = (name for name, part in claim.parts.items() if part.needs_sizes)
    return any(experiment in claim.experiments_of(name) for name in parts)


def _format_sizes(sizes: Sequence[int]) -> str:
    return ", ".join(map(str, sizes))


def _warn(message: str) -> None:
    warnings.warn(message, Notice, stacklevel=3)
