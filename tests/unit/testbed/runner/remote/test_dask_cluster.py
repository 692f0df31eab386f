"""How a cluster's scheduler is addressed, and how its workers may come and go."""

from __future__ import annotations

from pathlib import Path
from types import SimpleNamespace

import pytest

from testbed.runner.remote import dask_cluster


def test_a_slash_after_the_address_of_the_scheduler_does_not_matter(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    asked = []

    def client(address: str, **_: object) -> None:
        asked.append(address)
        raise OSError

    monkeypatch.setattr(dask_cluster, "_import_dask", lambda _: SimpleNamespace(Client=client))
    with (
        pytest.raises(dask_cluster.ClusterError, match="the scheduler is not responding"),
        dask_cluster.connect_workers("tcp://127.0.0.1:8786/", None, simulated=True),
    ):
        pass
    assert asked == ["tcp://127.0.0.1:8786"]


class Lost:
    """A job that has ended, but whose result went with its worker."""

    status = "finished"
    cancelled = False

    def result(self, timeout: float) -> None:
        raise TimeoutError

    def cancel(self, force: bool) -> None:
        self.cancelled = True


def test_a_result_that_went_with_its_worker_is_not_waited_for(tmp_path: Path) -> None:
    left = iter([{"old": {}, "new": {}}, {"new": {}}])
    crew = SimpleNamespace(client=SimpleNamespace(status="running"), workers={})
    crew.renew = lambda: setattr(crew, "workers", next(left))
    pool = dask_cluster.Cluster(crew, lambda task: None, lambda task, path: path, tmp_path)
    job = Lost()
    assert pool._receive_run("a task", job, {"old"}) is None and job.cancelled
    assert next(left, None) is None  # it waited as long as the worker was there
