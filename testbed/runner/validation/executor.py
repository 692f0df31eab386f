"""Runs the steps of a validation's plan, and evaluates each family of claims as its runs finish.

A *step* is one experiment, emulated or simulated. A *family* is a group of claims that share one
error rate. A *look* is an interim analysis of a family, after which runs may be added. The keys of
`plan.looks` are the families that declare several looks. A step's `look` is the index of the
analysis that needs it, from 0. Some claims also use *samples*, which are results of a round-based
model instead of runs.

The resume log records the finished steps, so that an interrupted validation can continue. A
real-time run is *late* if the machine was too busy to keep its schedule.
"""

import sys
from collections import deque
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from functools import cached_property, partial
from pathlib import Path
from typing import Any, NamedTuple

from agents.seeds import derive_seed
from testbed import claims as claim_registry
from testbed import machine
from testbed.analysis.queries.same_records import VIRTUAL_TIME_TWIN_EXPERIMENT
from testbed.evaluation.rows import cell_summary
from testbed.experiment.plan import virtual_time
from testbed.progress import Progress
from testbed.records import run_directory
from testbed.records.fidelity import health
from testbed.records.tables import RunTables
from testbed.runner import emulation, fast_imports, simulation
from testbed.runner.emulation.load_control import LoadController
from testbed.runner.remote.dask_cluster import Cluster, ClusterWorkers
from testbed.runner.remote.job import Job
from testbed.runner.validation import judging
from testbed.runner.validation.early_verdicts import EarlyVerdicts, draw_plot
from testbed.runner.validation.judging import Family, Sampled
from testbed.runner.validation.plans import Plan, Step
from testbed.runner.validation.resumption import ResumeLog
from testbed.runner.workers import work_queue
from testbed.runner.workers.process_pool import Workers
from testbed.runner.workers.work_queue import Task, WorkQueue

SMALL_EXPERIMENTS_PER_CORE = 2
"""The number of small real-time experiments that run at once per CPU core. With more, the core
would still be mostly idle, but their bursts of packets would coincide more often."""

_MAX_QUEUED_NODES = 256
"""The most hosts that a step in the work queue may have. Each worker reserves memory for them."""


class _FinishedStep(NamedTuple):
    """The result of a step that a worker has run."""

    run_dir: Path


@dataclass(frozen=True)
class PlanExecutor:
    """Runs the steps of a plan that are not finished yet."""

    plan: Plan
    resume_log: ResumeLog
    folder: Path
    progress: Progress
    cluster: ClusterWorkers | None = None
    load_controller: LoadController = field(default_factory=LoadController)
    """Estimates the sending rate and the round length that this machine can sustain."""
    _loaded_tables: dict[str, RunTables] = field(default_factory=dict)

    @cached_property
    def early_verdicts(self) -> EarlyVerdicts:
        """The verdicts that were printed before the end of the validation."""
        return EarlyVerdicts(self.plan.clock)

    @cached_property
    def _workers(self) -> int:
        """The number of worker processes. It is computed once, because the free memory changes."""
        return work_queue.count_affordable_workers()

    @cached_property
    def _queue(self) -> WorkQueue:
        return WorkQueue(self.progress)

    @contextmanager
    def open_queue(self) -> Iterator[WorkQueue]:
        """Yields the work queue, and shuts it down when the `with` block ends. All finished steps
        are added to the resume log, even after an error."""
        try:
            with self._queue:
                yield self._queue
        finally:
            for name, result in self._queue.finished().items():
                if isinstance(result, _FinishedStep):
                    self.resume_log.run_dirs[name] = result.run_dir

    def run_steps(self, steps: Sequence[Step]) -> None:
        """Runs the steps that are not finished, and waits for them."""
        tasks: dict[str, Task] = {}
        for step in self.select_unfinished(steps):
            if self.can_share_cpus(step) and step.name not in self._queue:
                tasks[step.name] = partial(self._run_step_in_worker, step)
        if tasks:
            self._queue.begin(tasks)
        self._collect_queued_steps(steps)
        self.simulate({}, steps)
        unfinished = self.select_unfinished(steps)
        if self.cluster is not None:
            self._run_on_cluster(unfinished, self.cluster)
            return
        if unfinished:
            self._queue.wait_until_idle()  # its work would make real-time runs late
        # A `light` step is a small experiment whose hosts are mostly idle.
        light = [step for step in unfinished if step.light]
        late = self._run_in_parallel(light) if light[1:] else {}
        for step in self.select_unfinished(unfinished):
            self._emulate_step(step, late.get(step.name))

    def can_share_cpus(self, step: Step) -> bool:
        """Returns whether a step may be emulated in parallel with other work. That needs small
        networks with `clock = "skip"`, whose results a busy processor cannot change."""
        return (
            self.cluster is None
            and self._workers > 1
            and not step.simulated
            and all(
                virtual_time.uses_skip_clock(cell) and cell.nodes <= _MAX_QUEUED_NODES
                for cell in step.experiment.cells
            )
        )

    def queue_all(self, samples: Mapping[str, Callable[[], Sampled]]) -> None:
        """Queues the steps of the first interim analysis and the tasks that sample models
        (`samples`), in the order in which verdicts need them."""
        plan = self.plan
        steps = self.select_unfinished([step for step in plan.steps if not step.look])
        tasks: dict[str, Task] = {
            step.name: partial(self._run_step_in_worker, step) for step in steps
        }
        tasks |= {name: partial(self._draw_samples, draw) for name, draw in samples.items()}
        order = []
        for claim in (claim for family in plan.looks for claim in plan.claims_of(family)):
            claim_steps = plan.steps_of(claim_registry.load(claim).CLAIM.experiments, 0)
            order += [*(step.name for step in claim_steps), claim]
        self.progress.expect(sum(step.expected_s for step in steps if step.simulated))
        self.progress.expect(judging.estimate_sampling_s(plan) * len(samples))
        self._queue.begin({name: tasks[name] for name in [*order, *tasks] if name in tasks})

    def _run_step_in_worker(self, step: Step, progress: Progress) -> _FinishedStep:
        """Runs a step and adds it to the resume log. The worker writes the entry, because the main
        process may be killed before it collects the result."""
        run_step = self._simulate_step if step.simulated else self._emulate_step_in_lab
        path = run_step(step, progress)
        self.resume_log.add(step.name, path)
        return _FinishedStep(path)

    def _draw_samples(self, draw: Callable[[], Sampled], progress: Progress) -> Sampled:
        progress.note("simulating the claim's model")
        sampled = draw()
        progress.advance(judging.estimate_sampling_s(self.plan))
        return sampled

    def _collect_queued_steps(self, steps: Sequence[Step]) -> None:
        """Waits for the steps that are in the queue."""
        for step in self.select_unfinished([step for step in steps if step.name in self._queue]):
            # Compute and cache the summaries while the workers are busy. Computing them at the end
            # would leave the other cores idle.
            for tables in self._loaded_tables.values():
                cell_summary.summarize_cells(tables)
            finished = self._queue.results([step.name])[step.name]
            self.resume_log.run_dirs[step.name] = finished.run_dir
            self.tables([step.name])

    def _emulate_step_in_lab(self, step: Step, progress: Progress) -> Path:
        return emulation.emulate_in_lab(
            step.experiment,
            seed=self._derive_seed(step),
            folder=self.folder,
            progress=progress,
            resume=self.resume_log.resumed,
        )

    def _run_in_parallel(self, steps: Sequence[Step]) -> dict[str, Path]:
        """Runs several steps at once, each in its own lab (a set of private namespaces). Returns
        the run directories whose runs were late, by step. These steps are not finished, and have to
        run alone."""
        named = {step.name: step for step in sorted(steps, key=lambda step: -step.expected_s)}
        late = {}
        max_workers = SMALL_EXPERIMENTS_PER_CORE * machine.count_processors()
        self.progress.note(f"{len(steps)} small experiments in parallel")
        with Workers[str](lambda name: self._emulate_step_in_lab(named[name], Progress())) as pool:
            for result in pool.run_tasks(deque(named), lambda: max_workers):
                if _was_late(result.value):
                    late[result.task] = result.value
                else:
                    self.resume_log.add(result.task, result.value)
                    self.progress.advance(named[result.task].expected_s)
        return late

    def _run_on_cluster(self, steps: Sequence[Step], cluster: ClusterWorkers) -> None:
        """Runs the steps on the workers of a cluster."""

        def make_job(step: Step) -> Job:
            return Job(step.experiment, self._derive_seed(step), tuple(sys.argv))

        with Cluster[Step](cluster, make_job, lambda _, path: path, self.folder) as pool:
            for result in pool.run_tasks(deque(steps), lambda: cluster.slots):
                self.resume_log.add(result.task.name, result.value)
                self.progress.advance(result.task.expected_s)

    def tables(self, names: Sequence[str]) -> dict[str, RunTables]:
        """Returns the tables of finished steps by their names. Each run directory is read only
        once."""
        for name in names:
            if name not in self._loaded_tables:
                self._loaded_tables[name] = run_directory.load(self.resume_log.run_dirs[name])
        return {name: self._loaded_tables[name] for name in names}

    def load_all_tables(self) -> dict[str, RunTables]:
        """Returns the tables of all finished steps, in an order that does not depend on which of
        them ended first."""
        planned = [step.name for step in self.plan.steps if step.name in self.resume_log.run_dirs]
        return self.tables([*planned, *sorted(self.resume_log.run_dirs.keys() - planned)])

    def select_unfinished(self, steps: Sequence[Step]) -> list[Step]:
        """Returns the steps that are not finished."""
        return [step for step in steps if step.name not in self.resume_log.run_dirs]

    def evaluate_first_claim_early(
        self, drawn: Callable[[], Mapping[str, Any]]
    ) -> dict[str, Sampled]:
        """Prints a provisional verdict and plot for the first claim as soon as its experiment is
        finished, if more emulated runs follow. `drawn` returns the model samples drawn so far.
        Returns this claim's samples."""
        plan = self.plan
        if not plan.looks:
            return {}
        name = next(iter(plan.looks))
        family = Family(name, plan.claims_of(name)[:1], self.resume_log.seed)
        steps = plan.steps_of(family.experiments, 0)
        others = [step for step in self.select_unfinished(plan.steps) if step not in steps]
        step_names = [step.name for step in steps if step.name in family.experiments]
        if len(step_names) != 1 or all(step.simulated for step in others):
            return {}
        if step_names[0] in self._queue:
            fast_imports.import_matplotlib()
        self.run_steps(steps)
        family.sampled = self._collect_samples(family, drawn)
        if self._evaluate_family(family, steps, plan.levels(name)[0]):
            run_dir = self.resume_log.run_dirs[step_names[0]]
            draw_plot(family, self._loaded_tables[step_names[0]], run_dir, self.progress)
        return family.sampled

    def _collect_samples(
        self, family: Family, drawn: Callable[[], Mapping[str, Any]]
    ) -> dict[str, Sampled]:
        known = {claim: each for claim, each in drawn().items() if claim in family.claims}
        return known | self._queue.results(family.claims)

    def run_family(self, name: str, drawn: Callable[[], Mapping[str, Any]] = dict) -> Family:
        """Runs the experiments of the family of claims `name`, and evaluates it, until it is
        decided or has no interim analysis left. `drawn` returns the model samples drawn so far, by
        claim."""
        family = Family(name, self.plan.claims_of(name), self.resume_log.seed)
        steps = self.plan.steps_of(family.experiments, 0)
        self.run_steps(steps)
        family.sampled = self._collect_samples(family, drawn)
        self._evaluate_family(family, steps, self.plan.levels(name)[0])
        self.add_runs_until_decided(family)
        return family

    def add_runs_until_decided(self, family: Family) -> None:
        """Adds runs and evaluates a family again, at each interim analysis after the first, while
        more runs or samples may decide a claim."""
        experiment_names = self.plan.with_baselines(family.experiments)
        steps = [
            step
            for step in self.plan.steps
            if step.experiment.name in experiment_names and not step.look
        ]
        for look, level in enumerate(self.plan.levels(family.name)[1:], 1):
            # `rerun` maps each experiment that needs more runs to the largest network size to run.
            # `resample` has the claims that need more samples of a model.
            if not (family.rerun or family.resample):
                return
            more = self.plan.steps_of(family.rerun, look, max_nodes=family.rerun)
            emulated = [step for step in self.select_unfinished(more) if not step.simulated]
            self.progress.expect(sum(step.expected_s for step in emulated))
            steps += more
            self.run_steps(steps)
            self._evaluate_family(family, steps, level)

    def _evaluate_family(self, family: Family, steps: Sequence[Step], level: float) -> bool:
        """Evaluates a family on the runs of these steps, at the significance `level` of this
        interim analysis, and prints early verdicts. Returns whether a claim was decided."""
        tables = self.tables([step.name for step in steps])
        self.progress.note("evaluating claims")
        decided = family.look([*tables.values()], self.plan, level)
        self.early_verdicts.update(family, decided, self.progress)
        return bool(decided)

    def make_simulation_tasks(
        self, steps: Sequence[Step] | None = None
    ) -> dict[str, Callable[[], Path]]:
        """Returns a task for each simulated step that is not finished; by default, of the whole
        plan."""
        steps = self.plan.steps if steps is None else steps
        unfinished = self.select_unfinished([step for step in steps if step.simulated])
        return {step.name: partial(self._simulate_step, step, Progress()) for step in unfinished}

    def simulate(self, done: Mapping[str, Path], steps: Sequence[Step] | None = None) -> None:
        """Runs the unfinished simulated steps on all processors. `done` has the run directories of
        steps that were simulated in advance. No real-time emulation may run meanwhile, because it
        would be late."""
        steps = self.plan.steps if steps is None else steps
        steps = [step for step in steps if step.simulated]
        self._collect_queued_steps(steps)
        for step in self.select_unfinished(steps):
            if step.name in done:
                self.resume_log.add(step.name, done[step.name])
        if unfinished := sorted(self.select_unfinished(steps), key=lambda step: -step.expected_s):
            self.progress.expect(sum(step.expected_s for step in unfinished))
            tasks = {step.name: partial(self._run_step_in_worker, step) for step in unfinished}
            self._queue.begin(tasks, machine.count_processors())
            self._collect_queued_steps(unfinished)

    def _simulate_step(self, step: Step, progress: Progress) -> Path:
        # The experiment `VIRTUAL_TIME_TWIN_EXPERIMENT` checks that emulation in virtual time and
        # simulation record the same events. Only it reuses the seeds of the emulated runs. It also
        # keeps its events, whereas a `thin` step stores only metrics.
        compares_records, seed = (
            step.experiment.name == VIRTUAL_TIME_TWIN_EXPERIMENT,
            self._derive_seed(step),
        )
        return simulation.simulate(
            step.experiment,
            seed=seed if compares_records else derive_seed(seed, "simulated"),
            folder=self.folder,
            progress=progress,
            thin=step.thin and not compares_records,
            resume=self.resume_log.resumed,
        )

    def _emulate_step(self, step: Step, late_run_dir: Path | None = None) -> None:
        """Emulates one step alone. `late_run_dir` has an earlier attempt whose runs were late."""
        path = emulation.emulate(
            step.experiment,
            seed=self._derive_seed(step),
            folder=self.folder,
            progress=self.progress,
            load_controller=self.load_controller,
            resume=self.resume_log.resumed,
            processes=self._workers,
        )
        self.resume_log.add(step.name, path, late_run_dir)

    def _derive_seed(self, step: Step) -> int:
        seed = self.resume_log.seed
        return derive_seed(seed, "look", step.look) if step.look else seed


def _was_late(run_dir: Path) -> bool:
    with run_directory.cache_loaded_tables():  # a separate cache, so that the tables are freed
        tables = run_directory.load(run_dir)
    return health.void_only_for_lateness(tables.health, tables.runs)
