"""Chooses the seed before an experiment is loaded, because a topology file may draw from it."""

import secrets
from collections.abc import Callable, Iterator, Mapping
from contextlib import closing, suppress
from pathlib import Path
from typing import Any

from testbed.experiment import Experiment
from testbed.records import schema_checks, unfinished
from testbed.records.checkpoints import Checkpoints
from testbed.records.schema_checks import RunError
from testbed.runner.stored.repetition import without_metrics
from topologies.file_reader_hook import OTHER_DRAWS, use_seed


def choose_seed(seed: int | None, *, continues: bool) -> int | None:
    """Returns the given seed, or a new random one. Returns None if none is given and the command
    `continues` a stored run, whose seed then applies."""
    return secrets.randbits(32) if seed is None and not continues else seed


def has_random_network(experiment: Experiment) -> bool:
    return any(OTHER_DRAWS in cell.left_out for cell in experiment.cells)


def load_with_seed(
    load: Callable[[], Experiment], seed: int | None, results: Path, *, resume: bool
) -> tuple[Experiment, int | None]:
    """Loads an experiment whose topology may be random. Returns it with its seed, which is drawn if
    none is given. To `resume` without a seed, the returned seed is None, and the topology uses that
    of the newest unfinished run, preferably one with the same arguments."""
    seed = choose_seed(seed, continues=resume)
    plans = [*_list_unfinished_random_plans(results)] if seed is None else []
    with use_seed(plans[0]["seed"] if plans else seed):
        loaded = load()
    own = without_metrics(loaded.origin["arguments"]) if plans else []
    same = [plan for plan in plans if without_metrics(plan.get("arguments", ())) == own]
    if same and same[0] is not plans[0]:
        with use_seed(same[0]["seed"]):
            loaded = load()
    return loaded, seed


def _list_unfinished_random_plans(results: Path) -> Iterator[Mapping[str, Any]]:
    """Yields the plans of the unfinished runs on random networks, newest first."""
    paths = (path for place in results.glob("*/") for path in unfinished.list_newest_first(place))
    for path in sorted(paths, key=lambda path: path.name, reverse=True):
        # A damaged run of the user's experiment is reported when it is resumed.
        with suppress(OSError, RunError), closing(Checkpoints(path, reads=True)) as run:
            schema_checks.check_manifest(run.header, path)
            cells = run.header["experiment"]["cells"]
            if any(OTHER_DRAWS in cell.get("left_out", ()) for cell in cells):
                yield run.header
