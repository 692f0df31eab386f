"""Runs the jobs of a sweep or a validation on the workers of a Dask cluster.

Dask decides which worker runs a job, and repeats a job if its worker dies. This module checks the
workers, hands out jobs, and writes each run directory as soon as it arrives. So no finished run is
lost if a worker or the scheduler is killed.

Dask is an optional dependency (the extra `cluster`). It is imported only when a cluster is
asked for.
"""

import json
import logging
import shlex
import sys
from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass, field, replace
from importlib import import_module
from pathlib import Path
from time import monotonic, sleep
from typing import Any

from testbed import spelling
from testbed.errors import TestbedError, UsageError
from testbed.records import provenance
from testbed.runner.remote import dask_worker, job_archive
from testbed.runner.remote.job import Job
from testbed.runner.workers.process_pool import Pool, TaskResult
lazy from testbed.runner.remote.connection import connect

CONNECT_S = 10
EXAMINE_S = 60
"""The time for the check of a worker. It first loads the testbed, which takes half a minute on a
busy machine."""

_POLL_S = 2.0

LOST_S = 20.0
"""A scheduler that does not answer for this long is taken for dead."""

_NO_PAGES: dict[str, list[str]] = {"distributed.scheduler.http.routes": []}
"""Dask always starts a web server, which has no authentication."""


class ClusterError(TestbedError):
    """The cluster cannot be reached, or cannot run a job."""


@dataclass(frozen=True)
class ClusterWorkers:
    """The workers that passed the check and may run jobs. They may come and go."""

    client: Any
    option: str
    """The option that named it."""
    workers: dict[str, dict[str, Any]]
    """The facts of each worker, by its address."""
    simulated: bool
    is_one_per_machine: bool = False
    """Whether a machine may have only one worker."""
    seen: set[str] = field(default_factory=set)
    """The addresses of all workers that were checked."""
    reference: dict[str, Any] = field(default_factory=dict)
    """The facts that runs on hosts depend on. They are the same for all workers."""

    @property
    def slots(self) -> int:
        """The number of jobs that can run at the same time."""
        if not self.simulated:
            return len(self.workers)
        known = self.client.scheduler_info(n_workers=-1)["workers"]
        return sum(known[each]["nthreads"] for each in self.workers if each in known) or 1

    @property
    def max_workers_per_machine(self) -> int:
        return max(Counter(each["machine"] for each in self.workers.values()).values(), default=1)

    def keep_one_per_machine(self) -> ClusterWorkers:
        """Returns a copy with only one worker on each machine, so that runs do not disturb each
        other."""
        one = {each["machine"]: address for address, each in self.workers.items()}
        workers = {address: self.workers[address] for address in one.values()}
        return replace(self, workers=workers, is_one_per_machine=True, seen={*self.seen})

    def facts(self) -> dict[str, Any]:
        """Returns the facts that all workers share, such as their kernel and Python version."""
        return {name: value for name, value in self.reference.items() if value is not None}

    def renew(self) -> None:
        """Forgets the workers that are gone, and checks those that are new."""
        known = self.client.scheduler_info(n_workers=-1)["workers"]
        for address in self.workers.keys() - known.keys():
            del self.workers[address]
        new = {address: known[address] for address in known.keys() - self.seen}
        self.seen.update(new)
        examined = _check_workers(self.client, new, self.simulated, self.reference)
        for address, facts in examined.items():
            machines = {each["machine"] for each in self.workers.values()}
            if not (self.is_one_per_machine and facts["machine"] in machines):
                self.workers[address] = facts
        if examined and not self.simulated:
            self.client.run(dask_worker.give_one_lab, workers=[*examined])


FACTS = ("kernel", "python", "backends")


@contextmanager
def connect_workers(
    cluster: str | None, remote: str | None, *, simulated: bool
) -> Iterator[ClusterWorkers | None]:
    """Yields the workers of a scheduler, or of machines that were added with `testbed remote add`.

    `cluster` and `remote` are the values of the options `--cluster` and `--remote`. Without either,
    it yields None.
    """
    if cluster and remote:
        both = spelling.choose_spelling("--cluster --remote", "cluster and remote")
        raise UsageError(f"{both}: use only one of them")
    if cluster:
        with _connect_to_scheduler(
            cluster, spelling.spell_option("cluster", cluster), simulated
        ) as workers:
            yield workers
    elif remote:
        with _start_workers(remote.split(","), simulated) as workers:
            yield workers
    else:
        yield None


@contextmanager
def _start_workers(names: Sequence[str], simulated: bool) -> Iterator[ClusterWorkers]:
    """Starts a scheduler on this machine, and a worker on each remote one. They end with the
    context. They listen only on loopback, and accept only connections with a temporary key, because
    other users of these machines could otherwise run code on them."""
    from testbed.runner.remote import machines, tunnel

    option = spelling.spell_option("remote", ",".join(names))
    dask = _import_dask(option)
    remotes = [machines.find(name) for name in names]
    security = dask.Security.temporary()
    with ExitStack() as stack:
        stack.enter_context(import_module("dask.config").set(_NO_PAGES))
        scheduler = dask.LocalCluster(
            n_workers=0,
            processes=False,
            protocol="tls",
            security=security,
            host=tunnel.HERE,
            dashboard_address=None,
        )
        stack.enter_context(scheduler)
        port = int(scheduler.scheduler_address.rpartition(":")[2])
        for machine in remotes:
            connection = stack.enter_context(connect(machine))
            place = connection.ask("worker_setup", provenance.code_hash())
            lead = f"tls://{tunnel.HERE}"
            options = {
                "listen-address": f"{lead}:{place['port']}",
                "contact-address": f"{lead}:{tunnel.forward_local(connection, place['port'])}",
                "dashboard-address": f"{tunnel.HERE}:0",
                "name": machine.name,
                "nthreads": "1",
                "death-timeout": "60",
            }
            command = [
                *(".venv/bin/python", "-m", "distributed.cli.dask_worker"),
                f"{lead}:{tunnel.forward_remote(connection, port)}",
                *(f"--{name}={value}" for name, value in options.items()),
                *("--no-nanny", "--no-dashboard"),
            ]
            # This keeps the key out of files and arguments. Without cat, stdin may be a socket.
            worker = f"cat | DASK_CONFIG=/dev/stdin {shlex.join(command)} 2>&1"
            script = f"cd {shlex.quote(place['folder'])} && {worker}"
            channel = connection.channel(shlex.join(["sh", "-c", script]))
            channel.sendall(_format_worker_config(security))
            channel.shutdown_write()
        with _connect_to_scheduler(
            scheduler.scheduler_address, option, simulated, len(remotes), security
        ) as workers:
            yield workers
            workers.client.retire_workers(close_workers=True)


def _format_worker_config(security: Any) -> bytes:
    """Returns a Dask configuration file with the certificate and key of `security`."""
    own = {"cert": security.tls_worker_cert, "key": security.tls_worker_key}
    comm = {"require-encryption": True, "tls": {"ca-file": security.tls_ca_file, "worker": own}}
    return json.dumps({"distributed": {"comm": comm, "worker": {"http": {"routes": []}}}}).encode()


@contextmanager
def _connect_to_scheduler(
    address: str, option: str, simulated: bool, starting: int = 0, security: Any = None
) -> Iterator[ClusterWorkers]:
    """Connects to a scheduler, and checks its workers. Raises `ClusterError`.

    `starting` is the number of workers to wait for. Without `security`, Dask's configuration
    files name the certificate and the key.
    """
    dask = _import_dask(option)
    try:
        client = dask.Client(
            address.rstrip("/"), timeout=CONNECT_S, set_as_default=False, security=security
        )
    except (OSError, ValueError, TypeError) as error:  # TypeError: tls:// without a certificate
        remedy = (
            "start one there (dask scheduler), or correct the address (tls://HOST:8786) or the "
            "certificate in ~/.config/dask"
        )
        raise ClusterError(f"{option}: the scheduler is not responding; {remedy}") from error
    try:
        if starting:
            with suppress(TimeoutError):
                client.wait_for_workers(starting, timeout=EXAMINE_S)
        workers = ClusterWorkers(client, option, {}, simulated)
        workers.renew()
        if not workers.seen:
            raise ClusterError(f"{option}: the scheduler has no workers; start some: dask worker")
        if not workers.workers:
            same = "install this version on a worker"
            raise ClusterError(f"{option}: none of its workers can be used; {same}")
        yield workers
    finally:
        client.close(timeout=2)


def _import_dask(option: str) -> Any:
    try:
        dask = import_module("distributed")
    except ImportError as error:
        install = "install it: pip install distributed, or in a clone: make setup-all"
        raise UsageError(f"{option}: Dask is missing ({error}); {install}") from error
    # Dask's messages would repeat our errors over many lines.
    logging.getLogger("distributed").setLevel(logging.CRITICAL)
    return dask


def _check_workers(
    client: Any, known: Mapping[str, Any], simulated: bool, reference: dict[str, Any]
) -> dict[str, dict[str, Any]]:
    """Checks that workers have this testbed's code and, unless `simulated`, equal kernels, Python
    versions and backends. Returns the accepted workers' details by address, and prints why others
    are left out. An empty `reference` is filled from the first accepted worker."""
    asked = {
        each: client.submit(dask_worker.facts, not simulated, workers=[each], pure=False)
        for each in known
    }
    code = provenance.code_hash()
    accepted: dict[str, dict[str, Any]] = {}
    deadline = monotonic() + EXAMINE_S
    for each, future in sorted(asked.items(), key=lambda pair: str(known[pair[0]]["name"])):
        try:
            answer = future.result(timeout=max(1.0, deadline - monotonic()))
        except Exception as error:  # a worker without this testbed may raise any error
            answer = {
                "problem": (f"cannot load this version of the testbed ({type(error).__name__})")
            }
        problem = answer.get("problem")
        if not problem and answer["code"] != code:
            problem = "has a different version of the testbed"
        facts = {name: answer.get(name) for name in FACTS}
        if not problem and not reference:
            reference.update(facts)
        if not problem and facts != reference:
            other = [name for name in FACTS if facts[name] != reference[name]]
            problem = f"has a different {', '.join(other)} from the previous workers"
        if problem:
            print(f"testbed: worker {known[each]['name']} is skipped: {problem}", file=sys.stderr)
        else:
            accepted[each] = answer
    return accepted


class Cluster[Task](Pool[Task]):
    """Runs tasks on the workers of a cluster."""

    def __init__(
        self,
        cluster: ClusterWorkers,
        job: Callable[[Task], Job],
        keep: Callable[[Task, Path], Any],
        to: Path,
    ) -> None:
        """`job` makes the job for a task. Run directories are written below the folder `to`, and
        `keep` computes a task's result from its run directory."""
        self._cluster = cluster
        self._job = job
        self._keep = keep
        self._to = to
        self._said: set[str] = set()
        self._busy: dict[Any, tuple[Task, float, set[str]]] = {}
        """The task of each job, its beginning, and the workers that may run it."""

    def __exit__(self, *_: object) -> None:
        self._cluster.client.cancel(list(self._busy), force=True)

    def __len__(self) -> int:
        return len(self._busy)

    def start(self, task: Task) -> None:
        self._submit_job(task, monotonic())

    def _submit_job(self, task: Task, began: float) -> None:
        future = self._cluster.client.submit(
            dask_worker.perform,
            job_archive.pack(self._job(task), self._said),
            workers=list(self._cluster.workers),
            resources={} if self._cluster.simulated else {dask_worker.LAB: 1},
            pure=False,
        )
        self._busy[future] = task, began, {*self._cluster.workers}

    def collect_results(self) -> Iterator[TaskResult[Task]]:
        """Waits until a job ends, and yields the results of all that have ended.

        Raises `ClusterError` if no scheduler or no worker is left.
        """
        seen = polled = monotonic()
        while not (ended := [future for future in self._busy if future.done()]):
            sleep(0.05)
            if monotonic() - polled > _POLL_S:
                polled = monotonic()
                if self._refresh_workers():
                    seen = polled
                    self._resubmit_orphaned_jobs()
                elif polled - seen > LOST_S:
                    raise self._make_lost_error()
        for future in ended:
            task, began, able = self._busy.pop(future)
            path = self._receive_run(task, future, able)
            if path is None:
                self._submit_job(task, began)
                continue
            yield TaskResult(
                task,
                self._keep(task, path),
                monotonic() - began,
                self._cluster.max_workers_per_machine,
            )

    def _fetch_result(self, future: Any, able: set[str]) -> Any:
        """Returns the result of a job that has ended. Returns None if all workers that may run the
        job (`able`) have gone, because Dask would wait for them."""
        seen = monotonic()
        while True:
            try:
                return future.result(timeout=_POLL_S)
            except TimeoutError:
                if self._refresh_workers():
                    seen = monotonic()
                    if not able & self._cluster.workers.keys():
                        future.cancel(force=True)
                        return None
                elif monotonic() - seen > LOST_S:
                    raise self._make_lost_error() from None

    def _receive_run(self, task: Task, future: Any, able: set[str]) -> Path | None:
        """Writes the run directory that a worker has sent, and returns its path. Returns None if
        the result was lost with its workers."""
        if future.status == "cancelled":  # the scheduler is gone
            raise self._make_lost_error()
        try:
            ended = self._fetch_result(future, able)
        except ClusterError:
            raise
        except Exception as error:  # Dask gives up a job after several workers have died
            reason = str(error).partition("\n")[0]
            raise ClusterError(
                f"{task}: {reason}; run the {spelling.command_or_call()} again"
            ) from error
        if ended is None:
            return None
        if "error" in ended:
            raise ClusterError(f"{task}: {ended['error']}")

        def write_files(partial: Path) -> None:
            for file, data in ended["files"].items():
                job_archive.safe_path(partial, file).write_bytes(data)

        return job_archive.receive(self._to, ended["about"], ended["run"], write_files)

    def _refresh_workers(self) -> bool:
        """Updates the list of workers. Returns whether the scheduler answers and a worker is
        left."""
        client = self._cluster.client
        if client.status != "running":
            return False
        try:
            self._cluster.renew()
        except OSError, TimeoutError:
            return False
        return bool(self._cluster.workers)

    def _resubmit_orphaned_jobs(self) -> None:
        """Gives the jobs whose workers have all gone to the present workers."""
        for future, (task, began, able) in list(self._busy.items()):
            if not (future.done() or able & self._cluster.workers.keys()):
                del self._busy[future]
                future.cancel(force=True)
                self._submit_job(task, began)

    def _make_lost_error(self) -> ClusterError:
        again = f"start them again, and repeat the {spelling.command_or_call()} to continue"
        return ClusterError(
            f"{self._cluster.option}: the scheduler or all its workers have stopped; {again}"
        )
