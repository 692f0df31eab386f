"""Runs the networks of an experiment with `clock = "skip"` at the same time, each in its own lab.

A *lab* is a set of private Linux namespaces. In virtual time, CPU contention cannot change the
result, and one network uses only one CPU core. Each network numbers its runs as if the earlier
networks had run before it, and checkpoints (the saved results of finished cells) are read in the
order of their runs. So the tables are the same as if the networks had run one after another.

Because run numbers are fixed in advance, a finished cell never waits in memory for an earlier
network. A retried cell gets run numbers above all planned ones.
"""

import importlib
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from operator import methodcaller
from typing import Any

from testbed.emulator import lab
from testbed.experiment import Cell
from testbed.experiment.plan import virtual_time
from testbed.progress import Progress
from testbed.records import atomic_files
from testbed.records.checkpoints import Checkpoints
from testbed.runner.simulation import costs
from testbed.runner.simulation.costs import EVENT_BYTES, expected_events
from testbed.runner.workers import work_queue
from testbed.runner.workers.process_pool import call_in_lab
from testbed.runner.workers.work_queue import WorkerProgress, WorkQueue

HOST_BYTES = 750_000
"""The memory that one host needs, mostly in the kernel. 8,192 hosts take about 6 GB."""


def is_live_display(progress: Progress) -> bool:
    """Returns whether the progress display follows single runs, as `--live` does. Such a display
    can show only one network."""
    # Such a display overrides the callbacks for a reached host, for finished runs, and for sampling
    # the core's load.
    hooks = "reached", "judged", "wants_core"
    return any(getattr(type(progress), name) is not getattr(Progress, name) for name in hooks)


def count_workers(cells: Sequence[Cell]) -> int:
    """Returns how many networks of these cells may run at once. It is 1 if any cell runs in real
    time, or if the machine does not allow nested labs."""
    if not all(map(virtual_time.uses_skip_clock, cells)) or lab.problem():
        return 1
    # The worker and the main process both hold a cell's events, hence the factor 2.
    sizes = (cell.nodes * HOST_BYTES + 2 * expected_events(cell) * EVENT_BYTES for cell in cells)
    return work_queue.count_affordable_workers(int(max(sizes, default=0)))


def count_runs(cells: Sequence[Cell]) -> int:
    """Returns the number of planned runs of these cells."""
    return sum(map(costs.count_runs, cells))


def run_networks(
    networks: Mapping[str, Callable[[Progress], None]],
    checkpoints: Checkpoints,
    progress: Progress,
    workers: int,
) -> None:
    """Runs each network's function in a worker process with its own lab, starting them in order.

    Workers pass their writes to `checkpoints` on to this process, because only it knows where the
    files end, and where they were moved if the disk was full.
    """

    def run_network(name: str, worker: WorkerProgress) -> None:
        def send(method: str, *arguments: Any, **keywords: Any) -> None:
            worker.send(methodcaller(method, *arguments, **keywords))

        for method in ("add", "replace", "add_file"):
            setattr(checkpoints, method, partial(send, method))
        # `catch_shortage` turns a lack of resources, such as a full disk, into a clear error.
        call_in_lab(name, atomic_files.catch_shortage(name)(partial(networks[name], worker)))

    importlib.import_module("scipy.special")  # saves each worker half a second of importing
    with WorkQueue(progress, receive=lambda write: write(checkpoints)) as queue:
        queue.begin({name: partial(run_network, name) for name in networks}, workers)
        queue.wait_until_idle()
