"""What runs beside what in `make test`.

Tests on networks wait most of the time. So `pytest -n auto` runs `NETWORKS` of them at once, and
all other tests beside them at the lowest priority. `pytest -m quiet` then runs the tests that
measure times, one after the other.
"""

from __future__ import annotations

from xdist.scheduler import LoadScopeScheduling
from xdist.workermanage import WorkerController

NETWORKS = 3
"""With more of them at once, two processors are too busy for their agents to be on time."""
FOLDER = "tests/network/"
LONG = ("tests/unit/test_types.py", "tests/unit/test_lecture.py", "tests/unit/test_waiting.py")
"""Files with few and long tests. xdist would start them last, and the other workers would wait."""


def for_networks(worker: str) -> bool:
    """Whether a worker (gw0, gw1, ...) begins with tests on networks."""
    return int(worker.removeprefix("gw")) < NETWORKS


class SideBySide(LoadScopeScheduling):
    """The first `NETWORKS` workers take tests on networks, and the others take all other tests.
    When no test on a network is left, the first workers help the others.

    Tests on networks are handed out one by one, all others by file, because they share fixtures.
    """

    def _split_scope(self, nodeid: str) -> str:
        return nodeid if nodeid.startswith(FOLDER) else nodeid.partition("::")[0]

    def _next(self, node: WorkerController) -> str | None:
        """The key of the tests that a worker gets next; None if there are none for it."""
        waiting = sorted(
            self.workqueue, key=lambda scope: (not scope.startswith(FOLDER), scope not in LONG)
        )
        replaced = not any(for_networks(each.gateway.id) for each in self.nodes)
        if for_networks(node.gateway.id) or replaced:  # a worker that crashed gets a new number
            return waiting[0] if waiting else None
        return next((scope for scope in waiting if not scope.startswith(FOLDER)), None)

    def _assign_work_unit(self, node: WorkerController) -> None:
        if scope := self._next(node):
            self.workqueue.move_to_end(scope, last=False)
            super()._assign_work_unit(node)

    def _reschedule(self, node: WorkerController) -> None:
        if self._next(node):
            super()._reschedule(node)
        elif not node.shutting_down:
            node.shutdown()
