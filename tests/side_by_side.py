"""What runs beside what in a tier of the tests.

Tests on networks wait most of the time. So `pytest -n auto` runs `NETWORKS` of them at once, and
all other tests beside them at a lower priority. `pytest -m quiet` then runs the tests that
measure times, one after the other.
"""

from __future__ import annotations

from collections.abc import Mapping
from itertools import chain
from typing import Any

from xdist.scheduler import LoadScopeScheduling
from xdist.workermanage import WorkerController

NETWORKS = 4
"""With more of them at once, two processors are too busy for their agents to be on time."""
MAX_OTHERS = 8
"""The most workers for other tests. Each collects all tests, and keeps them in its memory."""
FOLDER = "tests/network/"
LONG = ("tests/vm/test_stock_netem.py", "tests/unit/test_types.py")
"""Files with few and long tests. xdist would start them last, and the other workers would wait."""


def choose_niceness(tier: str | None) -> int:
    """The niceness of tests without a network. At 19, a process gets 1.5% of the CPU time of any
    other busy program, so `make test` would take hours on a busy machine. At 5, it gets a third."""
    return 5 if tier == "short" else 19


def for_networks(worker: str) -> bool:
    """Whether a worker (gw0, gw1, ...) begins with tests on networks."""
    return int(worker.removeprefix("gw")) < NETWORKS


def only_networks(given: Mapping[str, Any]) -> bool:
    """Whether the worker with this `workerinput` leaves other tests to further workers. Then it
    need not collect them. That spares seconds, and each of its labs is forked from less memory."""
    return for_networks(given["workerid"]) and given["workercount"] > NETWORKS


class SideBySide(LoadScopeScheduling):
    """The first `NETWORKS` workers take tests on networks, and the others take all other tests.
    If there are no others, the first workers take those tests last.

    Tests on networks are handed out one by one, all others by file, because they share fixtures.
    """

    def _split_scope(self, nodeid: str) -> str:
        return nodeid if nodeid.startswith(FOLDER) else nodeid.partition("::")[0]

    def _check_nodes_have_same_collection(self) -> bool:
        """As xdist's, among the workers that collected everything. They come first from here on,
        because xdist schedules the tests of the first worker, and ends the last ones if it has too
        many."""
        known = self.registered_collections
        whole = {node: known[node] for node in known if not only_networks(node.workerinput)}
        self.registered_collections = whole
        same = super()._check_nodes_have_same_collection()
        self.registered_collections = whole | known
        self.assigned_work = {node: self.assigned_work[node] for node in whole} | self.assigned_work
        return same

    def _next(self, node: WorkerController) -> str | None:
        """The key of the tests that a worker gets next; None if there are none for it."""
        networks = (scope for scope in self.workqueue if scope.startswith(FOLDER))
        others = chain(
            (scope for scope in LONG if scope in self.workqueue),
            (scope for scope in self.workqueue if not scope.startswith(FOLDER)),
        )
        if only_networks(node.workerinput):
            return next(networks, None)
        replaced = not any(for_networks(each.gateway.id) for each in self.nodes)
        if for_networks(node.gateway.id) or replaced:  # a worker that crashed gets a new number
            return next(chain(networks, others), None)
        return next(others, None)

    def _assign_work_unit(self, node: WorkerController) -> None:
        if scope := self._next(node):
            self.workqueue.move_to_end(scope, last=False)
            super()._assign_work_unit(node)

    def _reschedule(self, node: WorkerController) -> None:
        if self._next(node):
            super()._reschedule(node)
        elif not node.shutting_down:
            node.shutdown()
