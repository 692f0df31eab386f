"""Campaigns on a Dask cluster: three workers on loopback, one is killed; and workers by ssh."""

from __future__ import annotations

import asyncio
import json
import os
import re
import shlex
import subprocess
import sys
import textwrap
import threading
import time
from collections.abc import Callable
from contextlib import closing, suppress
from http.client import HTTPConnection, HTTPException
from pathlib import Path
from typing import Any

import pandas as pd
import pytest

from testbed import cli
from testbed.runner import sweep  # noqa: F401  (what a sweep without a cluster loads)
from testbed.runner.remote import job_archive
from tests.sshd import PORT, Machine

pytestmark = [pytest.mark.long, pytest.mark.network, pytest.mark.in_lab]

ROOT = Path(__file__).parents[3]
SCHEDULER = "tcp://127.0.0.1:8786"
SWEEP = ("sweep", "latency", "--protocol", "push", "--set", "nodes=8", "--seed", "1")
SIMULATED = (*SWEEP, "--over", "fan_out=1..6/6", "--repeats", "3", "--simulate")
SMALL = ("--set", "nodes=8", "--set", "repeats=2", "--set", "round_s=0.2")
VALIDATION = ("validate", "C3", "C6", *SMALL, "--seed", "1")

APART = """
from testbed.runner.remote import dask_worker
def apart(hosts, facts=dask_worker.facts):
    return {{**facts(hosts), "machine": {name!r}}}
dask_worker.facts = apart
"""
"""Lets a worker say that it is on a machine of its own."""

IDLE = {
    "DASK_DISTRIBUTED__WORKER__PROFILE__ENABLED": "False",
    "DASK_DISTRIBUTED__ADMIN__TICK__INTERVAL": "500ms",
}
"""Otherwise each process of Dask looks at itself 150 times a second, for its dashboard."""


def dask(kind: str, *options: str, **variables: str) -> subprocess.Popen[bytes]:
    command = [sys.executable, "-m", f"distributed.cli.dask_{kind}", *options, "--no-dashboard"]
    environment = {**os.environ, **IDLE, "PYTHONPATH": str(ROOT), **variables}
    return subprocess.Popen(command, env=environment, stderr=subprocess.DEVNULL)


def after_the_first_run(monkeypatch: pytest.MonkeyPatch, act: Callable[[], None]) -> None:
    """Acts when the first run directory has arrived, before a further trial is handed out."""
    receive = job_archive.receive

    def first(*arguments: Any) -> Path:
        monkeypatch.setattr(job_archive, "receive", receive)
        path = receive(*arguments)
        act()
        return path

    monkeypatch.setattr(job_archive, "receive", first)


def planned(results: Path) -> dict[str, pd.DataFrame]:
    """What a validation has made, without what was measured: its verdicts, and each experiment."""
    (said,) = results.glob("validation/2*/verdicts.json")
    verdicts = pd.DataFrame(json.loads(said.read_text())["verdicts"])
    tables = {"verdicts": verdicts[["claim", "part", "predicted", "conditions"]]}
    for runs in results.glob("*/2*/runs.parquet"):
        tables[runs.parts[-3]] = pd.read_parquet(runs)[["cell", "protocol", "nodes"]]
    return tables


def table(results: Path) -> pd.DataFrame:
    (path,) = results.glob("sweeps/*/trials.parquet")
    return pd.read_parquet(path).drop(columns="run_dir")


def test_a_cluster_that_loses_a_worker_gives_the_table_of_one_machine(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    assert "distributed" not in sys.modules
    import distributed

    monkeypatch.chdir(tmp_path)
    dask("scheduler", "--host", "127.0.0.1", "--port", "8786")
    options = ("--nthreads", "1", "--no-nanny")
    workers = [dask("worker", SCHEDULER, "--name", f"w{place}", *options) for place in range(3)]
    alone, shared = tmp_path / "alone", tmp_path / "shared"
    assert cli.main([*SIMULATED, "--results", str(alone)]) == 0

    with distributed.Client(SCHEDULER, timeout=60) as client:
        client.wait_for_workers(3, timeout=60)

    after_the_first_run(monkeypatch, workers[1].kill)
    assert cli.main([*SIMULATED, "--results", str(shared), "--cluster", SCHEDULER]) == 0
    assert workers[1].wait(1) == -9
    pd.testing.assert_frame_equal(table(alone), table(shared))

    hosts = (*SWEEP, "--over", "fan_out=2,3", "--repeats", "1", "--set", "round_s=0.2")
    assert cli.main([*hosts, "--results", str(tmp_path / "hosts"), "--cluster", SCHEDULER]) == 0
    assert table(tmp_path / "hosts")["fan_out"].tolist() == [2, 3]


@pytest.mark.daemons
def test_a_sweep_survives_the_death_and_return_of_every_worker(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    import distributed

    monkeypatch.chdir(tmp_path)
    dask("scheduler", "--host", "127.0.0.1", "--port", "8786")
    options = ("--nthreads", "1", "--no-nanny")
    workers = [dask("worker", SCHEDULER, "--name", f"w{place}", *options) for place in range(2)]
    with distributed.Client(SCHEDULER, timeout=60) as client:
        client.wait_for_workers(2, timeout=60)

    def replace_all() -> None:
        for place, worker in enumerate(workers):
            dask("worker", SCHEDULER, "--name", f"new{place}", *options)
            worker.kill()

    after_the_first_run(monkeypatch, replace_all)
    assert cli.main([*SIMULATED, "--results", str(tmp_path), "--cluster", SCHEDULER]) == 0
    assert [worker.wait(1) for worker in workers] == [-9, -9]
    assert len(table(tmp_path)) == 6


@pytest.mark.daemons
def test_a_validation_goes_on_without_a_worker_that_dies(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    import distributed

    monkeypatch.chdir(tmp_path)
    dask("scheduler", "--host", "127.0.0.1", "--port", "8786")
    workers = []
    for name in ("w0", "w1", "w2"):
        (tmp_path / name).mkdir()
        (tmp_path / f"{name}.py").write_text(APART.format(name=name))
        options = ("--name", name, "--preload", f"{name}.py", "--nthreads", "1", "--no-nanny")
        workers.append(dask("worker", SCHEDULER, *options, TMPDIR=str(tmp_path / name)))
    alone, shared = tmp_path / "alone", tmp_path / "shared"
    ended = cli.main([*VALIDATION, "--results", str(alone)])
    with distributed.Client(SCHEDULER, timeout=60) as client:
        client.wait_for_workers(3, timeout=60)

    def kill() -> None:
        while not list((tmp_path / "w1").glob("*/log")):  # of an experiment that it runs
            time.sleep(0.02)
        workers[1].kill()

    threading.Thread(target=kill, daemon=True).start()
    assert cli.main([*VALIDATION, "--results", str(shared), "--cluster", SCHEDULER]) == ended
    assert workers[1].wait(1) == -9
    one, three = planned(alone), planned(shared)
    assert len(one) == 5 and one.keys() == three.keys()
    for name in one:
        pd.testing.assert_frame_equal(one[name], three[name])


def ask_ports_without_a_key():
    """Returns, for each port in the lab but sshd's, whether it serves Dask's protocol or pages."""
    import distributed
    import psutil

    async def identify(port):
        async with distributed.rpc(f"tcp://127.0.0.1:{port}", timeout=1) as server:
            return await asyncio.wait_for(server.identity(), 2)

    def is_open(port):
        with suppress(OSError, HTTPException), closing(HTTPConnection("127.0.0.1", port, 2)) as web:
            web.request("GET", "/health")
            return web.getresponse().status == 200
        with suppress(OSError):
            return bool(asyncio.run(identify(port)))
        return False

    addresses = [each.laddr for each in psutil.net_connections() if each.status == "LISTEN"]
    return {address: is_open(address.port) for address in addresses if address.port != PORT}


@pytest.mark.daemons
def test_the_cluster_of_the_guide_serves_only_those_with_its_key(tmp_path, monkeypatch):
    import distributed

    guide = (ROOT / "docs/guides/machines.md").read_text().partition("## A cluster")[2]
    preparation, commands = map(textwrap.dedent, re.findall(r"(?m)(?:^    .*\n)+", guide)[:2])
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setenv("PYTHONPATH", str(ROOT))
    subprocess.run(["sh", "-ec", preparation], check=True)
    scheduler, worker, client = (
        shlex.split(line.replace("HOST", "127.0.0.1"), comments=True)
        for line in commands.splitlines()
    )
    for words in (scheduler, worker):
        subprocess.Popen([sys.executable, "-m", *words], env=os.environ | IDLE)
    wait = f"import distributed; distributed.Client({client[-1]!r}, timeout=60).wait_for_workers(1)"
    subprocess.run([sys.executable, "-c", wait], check=True, timeout=120)
    subprocess.run([sys.executable, "-m", "testbed", *SIMULATED, *client[-2:]], check=True)
    assert len(table(tmp_path / "results")) == 6
    assert not any(ask_ports_without_a_key().values())
    with pytest.raises(OSError):
        distributed.Client(client[-1], security=distributed.Security.temporary(), timeout=2)


@pytest.mark.daemons
def test_machines_that_ssh_reaches_are_a_private_cluster(sshd, tmp_path, monkeypatch):
    machine = Machine(sshd, tmp_path)
    machine.known()
    assert machine.remote("add", "lab1", f"there@127.0.0.1:{PORT}")[0] == 0
    machine.with_libraries()
    assert machine.remote("setup", "lab1")[0] == 0
    listening = {}
    after_the_first_run(monkeypatch, lambda: listening.update(ask_ports_without_a_key()))
    assert cli.main([*SIMULATED, "--results", str(tmp_path / "far"), "--remote", "lab1"]) == 0
    assert {host for host, _ in listening} == {"127.0.0.1"}
    assert len(listening) >= 4 and not any(listening.values())
    assert len(table(tmp_path / "far")) == 6
