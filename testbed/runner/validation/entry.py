"""Judges claims: runs the experiments that they need, applies their decision rules, and draws their
plots."""

import sys
from collections import deque
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field, replace
from functools import cached_property, partial
from pathlib import Path
from typing import Any, NamedTuple

from agents.seeds import derive_seed
from testbed import claims as claim_registry
from testbed import machine, spelling
from testbed.analysis.queries.same_records import TWINS_SKIP
from testbed.claims.limits import remedies
from testbed.claims.rules import three_levels
from testbed.errors import warn_plugin_failed
from testbed.evaluation.rows import cell_summary, row_settings
from testbed.experiment.plan import virtual_time
from testbed.progress import Progress
from testbed.records import analysis_cache, inner_runs, provenance, run_directory
from testbed.records.atomic_files import ResultsError
from testbed.records.fidelity import health
from testbed.records.tables import RunTables
from testbed.records.upgrade import FORMAT
from testbed.reports.terminal.outcome import Outcome
from testbed.runner import emulation, fast_imports, simulation
from testbed.runner.emulation.load_control import LoadController
from testbed.runner.preflight import preflight_check
from testbed.runner.remote.dask_cluster import Cluster, ClusterWorkers
from testbed.runner.remote.job import Job
from testbed.runner.seeded_loading import choose_seed, has_random_network
from testbed.runner.stored.repetition import describe_copies, store_sources_and_command
from testbed.runner.validation import clocks, early_verdicts, judging, plans, resumption
from testbed.runner.validation.early_verdicts import EarlyVerdicts
from testbed.runner.validation.idle_work import IdleWork
from testbed.runner.validation.judging import Family, Sampled
from testbed.runner.validation.plans import Plan, Step
from testbed.runner.validation.resumption import NAME, ResumeLog
from testbed.runner.workers import work_queue
from testbed.runner.workers.process_pool import Workers
from testbed.runner.workers.work_queue import Task, WorkQueue
from testbed.verdicts import user_protocols
from topologies.file_reader_hook import use_seed

LIGHT_PER_CORE = 2
"""Light experiments that run at once for each processor. More would leave it idle as well, but
their bursts of packets would meet more often."""

_SHARED_NODES = 256
"""The most hosts of a network in the work queue, which reckons with the memory of so many."""


def validate(
    claims: Sequence[str],
    *,
    folder: Path,
    progress: Progress,
    variant: str = "default",
    settings: Sequence[str] = (),
    stand_ins: Mapping[str, str] | None = None,
    seed: int | None = None,
    resume: bool = False,
    crew: ClusterWorkers | None = None,
    hosts: bool = True,
    named: bool = False,
) -> Outcome:
    """Runs the experiments that the claims need, and judges the claims.

    Each experiment gets its own run directory. The verdicts go into a directory `validation/...`,
    which names the runs that were judged. Claims also draw samples from the engines. That begins
    while hosts run, with the processor time that they leave, and ends on all processors.
    Experiments whose clock skips run side by side with each other and with that work.

    `stand_ins` maps the protocol of a claim to another one (a name or a file), which is judged
    instead. With `resume`, experiments that the same validation finished before an interruption are
    not run again. A `crew` runs the experiments on the hosts of other machines, several at a time.
    Without `hosts`, claims are judged by simulations, as far as these can judge them.
    Claims that the user has `named` are run even if the variant leaves out their experiments.
    All names and settings are checked before anything starts; raises `UsageError`. A
    `KeyboardInterrupt` names the experiments that were finished, so there is something to resume.
    """

    def make_plan(network_seed: int | None) -> Plan:
        with use_seed(network_seed):
            return plans.make(claims, variant, settings, stand_ins or {}, hosts, named)

    seed = choose_seed(seed, continues=resume)
    likely_seed = resumption.find_newest_seed(folder) if seed is None else seed
    plan = make_plan(likely_seed)
    preflight_check(cell for step in plan.steps for cell in step.experiment.cells)
    if crew is not None:
        crew = crew.apart()
        facts = {name: crew.facts()[name] for name in ("kernel", "python")}
        plan = replace(plan, request={**plan.request, **facts})
    with ExitStack() as stack:
        if resume or seed is None:
            ledger = resumption.resume(folder, plan.request, seed)
        else:
            ledger = resumption.begin(folder, plan.request, seed)
        stack.enter_context(ledger)
        stack.enter_context(inner_runs.mark_runs_as_inner())
        is_random = any(has_random_network(step.experiment) for step in plan.steps)
        if is_random and ledger.seed != likely_seed:
            plan = replace(make_plan(ledger.seed), request=plan.request)
        try:
            outcome = _execute_plan(plan, ledger, folder, progress, crew)
        except ResultsError as error:
            if not ledger.whole:
                raise
            option = spelling.spell_option("resume", True)
            raise error.keeping(f"finished experiments are kept: {option}") from error
        except KeyboardInterrupt as error:
            error.args = (*ledger.whole,)
            raise
        ledger.finish()
    return outcome


def _execute_plan(
    plan: Plan, ledger: ResumeLog, folder: Path, progress: Progress, cluster: ClusterWorkers | None
) -> Outcome:
    work = PlanExecutor(plan, ledger, folder, progress, cluster)
    # Whoever chose sizes or a protocol does not expect further sizes, which may take longest.
    if (plan.request.get("settings") or plan.stand_in) and (added := plan.describe_added_sizes()):
        progress.say(added)
    hosts = [step for step in plan.steps if not (step.look or step.simulated)]
    progress.expect(sum(step.expected_s for step in work.left(hosts)))
    early = [name for family in plan.looks for name in plan.claims_of(family)]
    first = judging.make_sampling_tasks(plan, ledger.seed, early)
    rest = judging.make_sampling_tasks(
        plan, ledger.seed, [name for name in plan.claims if name not in early]
    )
    with work._open_queue() as queue, IdleWork() as ahead:
        if plan.clock == "skip" and any(map(work._can_share_processors, hosts)):
            # Real time comes first, because it would have to wait for the end of the queue.
            ahead.begin({"caches on disk": fast_imports.import_matplotlib, **first})
            work.carry_out([step for step in hosts if not work._can_share_processors(step)])
            done = ahead.stop_and_collect()
            work._queue_all({name: t for name, t in (first | rest).items() if name not in done})
        elif hosts:
            # The larger sizes are simulated with their look, which needs them before the end.
            later = [step for step in plan.steps if not step.extends]
            ahead.begin({**first, **rest, **work.simulations(later)})
        if cluster is not None:  # one family alone would leave workers idle
            work.carry_out(hosts)
        known = work._judge_first_claim_early(ahead.finished)
        families = [work.look_at(name, lambda: ahead.finished() | known) for name in plan.looks]
        work.carry_out(hosts)
        done = ahead.stop_and_collect()
        work.simulate(done)
        return _conclude_validation(work, families, rest, done, queue)


def _conclude_validation(
    work: PlanExecutor,
    families: Sequence[Family],
    samples: Mapping[str, Callable[[], Sampled]],
    done: Mapping[str, Any],
    queue: WorkQueue,
) -> Outcome:
    """Judges the families of claims that are not in `families`, and writes the directory of the
    validation."""
    plan, ledger, folder, progress = work.plan, work.ledger, work.folder, work.progress
    alphas = {family.name: family.level for family in families}

    def look_again(family: Family) -> dict[str, RunTables]:
        work.look_again(family)
        alphas[family.name] = family.level
        return work._load_all_tables()

    runs = work._load_all_tables()
    with run_directory.new_run(folder, NAME, ledger.seed) as directory:
        plots = directory.partial / "plots"
        verdicts, drawn_samples, drawn = judging.conclude(
            plan, runs, families, samples, done, plots, progress, look_again, ledger.seed, queue
        )
        runs = work._load_all_tables()
        tables = [*runs.values()]
        verdicts = clocks.reopen_if_clocks_disagree(verdicts, tables)
        clock_notes = clocks.list_clock_notes(tables, plan.needs_real_time)
        state = health.merge_documents(
            [each.health for each in filter(clocks.counts_for_health, tables)]
        )
        experiments = (step.experiment for step in plan.steps)
        repetition = store_sources_and_command(
            "validate", experiments, ledger.seed, directory.partial
        )
        remarks = (
            *work._early.list_corrections(verdicts),
            *user_protocols.describe_against_push(
                clocks.select_judged(tables), row_settings.name_arms
            ),
        )
        copies = [*describe_copies(repetition)]
        notes = (*remarks, *clock_notes, *_list_notes(plan, ledger), *copies)
        measured_remedies = _measure_remedies(tables)
        directory.write_json(
            "manifest.json",
            {
                "format": FORMAT,
                "claims": list(plan.claims),
                "variant": plan.variant,
                "settings": plan.request.get("settings", []),
                "clock": plan.clock,
                "clock_notes": clock_notes,
                "named": plan.named,
                "notes": notes,
                "summary_notes": [
                    *remarks,
                    *clocks.summarize_clock(tables, plan.needs_real_time),
                    *_explain_missing_hierarchy(plan),
                    *copies,
                ],
                "left_out": list(plan.left_out),
                "left_out_because": dict(plan.errors),
                "seed": ledger.seed,
                "runs": [str(ledger.whole[name]) for name in runs],
                "spoilt": {name: str(path) for name, path in ledger.spoilt.items()},
                "alphas": alphas,
                "stand_in": plan.stand_in,
                "engines": drawn_samples,
                **({remedies.KEY: measured_remedies} if measured_remedies else {}),
                **provenance.describe_environment(),
                **repetition,
            },
        )
        rows = [each.row() for each in verdicts]
        directory.write_json("verdicts.json", {"format": FORMAT, "verdicts": rows})
        directory.write_json("health.json", state)
        final = directory.finish()
    outcome = Outcome(
        run_dir=final,
        experiment=NAME,
        seed=ledger.seed,
        health=state,
        summary=[
            row
            for each in clocks.select_judged(tables)
            for row in cell_summary.summarize_cells(each)
        ],
        verdicts=verdicts,
        brief=True,
        plots={name: final / "plots" / path.name for name, path in drawn.items()},
        tables=claim_registry.tables(verdicts),
        notes=notes,
    )
    run_directory.store_headline(final, outcome.headline)
    for name, each in runs.items():
        analysis_cache.save_cache(ledger.whole[name], each)
    return outcome


def _measure_remedies(tables: Sequence[RunTables]) -> dict[str, dict[str, Any]]:
    try:
        return remedies.measure_remedies(tables)
    except Exception as error:  # the verdicts must still be stored
        warn_plugin_failed("the remedies are", error, remedies.__file__)
        return {}


class _Finished(NamedTuple):
    """A step that a worker has carried out."""

    run_dir: Path


@dataclass(frozen=True)
class PlanExecutor:
    """Carries out the steps of a plan that are not finished yet."""

    plan: Plan
    ledger: ResumeLog
    folder: Path
    progress: Progress
    crew: ClusterWorkers | None = None
    load_controller: LoadController = field(default_factory=LoadController)
    _read: dict[str, RunTables] = field(default_factory=dict)

    @cached_property
    def _early(self) -> EarlyVerdicts:
        return EarlyVerdicts(self.plan.clock)

    @cached_property
    def _workers(self) -> int:
        """The number of worker processes. It is computed once, because the free memory changes."""
        return work_queue.count_affordable_workers()

    @cached_property
    def _queue(self) -> WorkQueue:
        return WorkQueue(self.progress)

    @contextmanager
    def _open_queue(self) -> Iterator[WorkQueue]:
        """Yields the work queue, and ends it after the body. Even after an error, the resume log
        gets all finished steps."""
        try:
            with self._queue:
                yield self._queue
        finally:
            for name, result in self._queue.finished().items():
                if isinstance(result, _Finished):
                    self.ledger.whole[name] = result.run_dir

    def carry_out(self, steps: Sequence[Step]) -> None:
        """Runs the steps that are not finished, and waits for them."""
        if new := [
            s
            for s in self.left(steps)
            if self._can_share_processors(s) and s.name not in self._queue
        ]:
            self._queue.begin({step.name: partial(self._run_step_in_worker, step) for step in new})
        self._collect_queued_steps(steps)
        self.simulate({}, steps)
        left = self.left(steps)
        if self.crew is not None:
            self._run_on_cluster(left, self.crew)
            return
        if left:
            self._queue.wait_until_idle()  # its work would make hosts late
        light = [step for step in left if step.light]
        late = self._run_side_by_side(light) if light[1:] else {}
        for step in self.left(left):
            self._emulate_step(step, late.get(step.name))

    def _can_share_processors(self, step: Step) -> bool:
        """Returns whether a step may run on hosts beside other work. That needs small networks with
        `clock = "skip"`, whose results a busy processor cannot change."""
        return (
            self.crew is None
            and self._workers > 1
            and not step.simulated
            and all(
                virtual_time.uses_skip_clock(cell) and cell.nodes <= _SHARED_NODES
                for cell in step.experiment.cells
            )
        )

    def _queue_all(self, samples: Mapping[str, Callable[[], Sampled]]) -> None:
        """Queues the steps of the first interim analysis and the tasks that sample models
        (`samples`), in the order in which verdicts need them."""
        plan = self.plan
        steps = self.left([step for step in plan.steps if not step.look])
        tasks: dict[str, Task] = {
            step.name: partial(self._run_step_in_worker, step) for step in steps
        }
        tasks |= {name: partial(self._draw_samples, draw) for name, draw in samples.items()}
        order = []
        for claim in (claim for family in plan.looks for claim in plan.claims_of(family)):
            own = plan.steps_of(claim_registry.load(claim).CLAIM.experiments, 0)
            order += [*(step.name for step in own), claim]
        self.progress.expect(sum(step.expected_s for step in steps if step.simulated))
        self.progress.expect(judging.estimate_sampling_s(plan) * len(samples))
        self._queue.begin({name: tasks[name] for name in [*order, *tasks] if name in tasks})

    def _run_step_in_worker(self, step: Step, progress: Progress) -> _Finished:
        """Runs a step and adds it to the resume log. The worker adds it itself, because the command
        may be killed before it asks for that step."""
        path = (self._simulate_step if step.simulated else self._emulate_step_in_lab)(
            step, progress
        )
        self.ledger.add(step.name, path)
        return _Finished(path)

    def _draw_samples(self, draw: Callable[[], Sampled], progress: Progress) -> Sampled:
        progress.note("simulating the claim's model")
        sampled = draw()
        progress.advance(judging.estimate_sampling_s(self.plan))
        return sampled

    def _collect_queued_steps(self, steps: Sequence[Step]) -> None:
        """Waits for the steps that are in the queue."""
        for step in self.left([step for step in steps if step.name in self._queue]):
            for tables in self._read.values():
                cell_summary.summarize_cells(
                    tables
                )  # for the end, when the other processors would be idle
            finished = self._queue.results([step.name])[step.name]
            self.ledger.whole[step.name] = finished.run_dir
            self.tables([step.name])

    def _emulate_step_in_lab(self, step: Step, progress: Progress) -> Path:
        return emulation.emulate_in_lab(
            step.experiment,
            seed=self._derive_seed(step),
            folder=self.folder,
            progress=progress,
            resume=self.ledger.resumed,
        )

    def _run_side_by_side(self, steps: Sequence[Step]) -> dict[str, Path]:
        """Runs several steps at once, each in its own lab. Returns the run directories that are
        void for lateness, by step. These steps are not finished, and have to run alone."""
        named = {step.name: step for step in sorted(steps, key=lambda step: -step.expected_s)}
        late = {}
        at_once = LIGHT_PER_CORE * machine.count_processors()
        self.progress.note(f"{len(steps)} small experiments in parallel")
        with Workers[str](lambda name: self._emulate_step_in_lab(named[name], Progress())) as pool:
            for answer in pool.work_off(deque(named), lambda: at_once):
                if _was_late(answer.value):
                    late[answer.task] = answer.value
                else:
                    self.ledger.add(answer.task, answer.value)
                    self.progress.advance(named[answer.task].expected_s)
        return late

    def _run_on_cluster(self, steps: Sequence[Step], cluster: ClusterWorkers) -> None:
        """Runs the steps on the workers of a cluster."""

        def make_job(step: Step) -> Job:
            return Job(step.experiment, self._derive_seed(step), tuple(sys.argv))

        with Cluster[Step](cluster, make_job, lambda _, path: path, self.folder) as pool:
            for answer in pool.work_off(deque(steps), lambda: cluster.slots):
                self.ledger.add(answer.task.name, answer.value)
                self.progress.advance(answer.task.expected_s)

    def tables(self, names: Sequence[str]) -> dict[str, RunTables]:
        """Returns the tables of finished steps by their names. Each run directory is read only
        once."""
        for name in names:
            if name not in self._read:
                self._read[name] = run_directory.load(self.ledger.whole[name])
        return {name: self._read[name] for name in names}

    def _load_all_tables(self) -> dict[str, RunTables]:
        """Returns the tables of all finished steps, in an order that does not depend on which of
        them ended first."""
        planned = [step.name for step in self.plan.steps if step.name in self.ledger.whole]
        return self.tables([*planned, *sorted(self.ledger.whole.keys() - planned)])

    def left(self, steps: Sequence[Step]) -> list[Step]:
        """Returns the steps that are not finished."""
        return [step for step in steps if step.name not in self.ledger.whole]

    def _judge_first_claim_early(
        self, drawn: Callable[[], Mapping[str, Any]]
    ) -> dict[str, Sampled]:
        """Prints a provisional verdict and plot for the first claim as soon as its experiment is
        finished, if more runs on hosts follow. `drawn` returns the model samples drawn so far.
        Returns this claim's samples."""
        plan = self.plan
        if not plan.looks:
            return {}
        name = next(iter(plan.looks))
        alone = Family(name, plan.claims_of(name)[:1], self.ledger.seed)
        steps = plan.steps_of(alone.experiments, 0)
        others = [step for step in self.left(plan.steps) if step not in steps]
        own = [step.name for step in steps if step.name in alone.experiments]
        if len(own) != 1 or all(step.simulated for step in others):
            return {}
        if own[0] in self._queue:
            fast_imports.import_matplotlib()
        self.carry_out(steps)
        alone.sampled = self._collect_samples(alone, drawn)
        if self._judge_family(alone, steps, plan.levels(name)[0]):
            run_dir = self.ledger.whole[own[0]]
            early_verdicts.draw_plot(alone, self._read[own[0]], run_dir, self.progress)
        return alone.sampled

    def _collect_samples(
        self, family: Family, drawn: Callable[[], Mapping[str, Any]]
    ) -> dict[str, Sampled]:
        known = {claim: each for claim, each in drawn().items() if claim in family.claims}
        return known | self._queue.results(family.claims)

    def look_at(self, name: str, drawn: Callable[[], Mapping[str, Any]] = dict) -> Family:
        """Runs and judges the experiments of the family of claims `name`, until it is decided or
        has no interim analysis left. `drawn` returns the model samples drawn so far, by claim."""
        family = Family(name, self.plan.claims_of(name), self.ledger.seed)
        steps = self.plan.steps_of(family.experiments, 0)
        self.carry_out(steps)
        family.sampled = self._collect_samples(family, drawn)
        self._judge_family(family, steps, self.plan.levels(name)[0])
        self.look_again(family)
        return family

    def look_again(self, family: Family) -> None:
        """Adds runs and judges a family again, at each interim analysis after the first, while more
        runs or samples may decide a claim."""
        own = self.plan.with_baselines(family.experiments)
        steps = [step for step in self.plan.steps if step.experiment.name in own and not step.look]
        for look, level in enumerate(self.plan.levels(family.name)[1:], 1):
            if not (family.rerun or family.resample):
                return
            more = self.plan.steps_of(family.rerun, look, max_nodes=family.rerun)
            hosts = [step for step in self.left(more) if not step.simulated]
            self.progress.expect(sum(step.expected_s for step in hosts))
            steps += more
            self.carry_out(steps)
            self._judge_family(family, steps, level)

    def _judge_family(self, family: Family, steps: Sequence[Step], level: float) -> bool:
        """Judges a family on the runs of these steps, and prints early verdicts. Returns whether a
        claim was decided."""
        tables = self.tables([step.name for step in steps])
        self.progress.note("evaluating claims")
        decided = family.look([*tables.values()], self.plan, level)
        self._early.update(family, decided, self.progress)
        return bool(decided)

    def simulations(self, steps: Sequence[Step] | None = None) -> dict[str, Callable[[], Path]]:
        """Returns a task for each simulated step that is not finished; by default, of the whole
        plan."""
        steps = self.plan.steps if steps is None else steps
        left = self.left([step for step in steps if step.simulated])
        return {step.name: partial(self._simulate_step, step, Progress()) for step in left}

    def simulate(self, done: Mapping[str, Path], steps: Sequence[Step] | None = None) -> None:
        """Runs the unfinished simulated steps on all processors. `done` has the run directories of
        steps that were simulated in advance. Hosts must not run meanwhile: they would be late."""
        steps = self.plan.steps if steps is None else steps
        steps = [step for step in steps if step.simulated]
        self._collect_queued_steps(steps)
        for step in self.left(steps):
            if step.name in done:
                self.ledger.add(step.name, done[step.name])
        if left := sorted(self.left(steps), key=lambda step: -step.expected_s):
            self.progress.expect(sum(step.expected_s for step in left))
            tasks = {step.name: partial(self._run_step_in_worker, step) for step in left}
            self._queue.begin(tasks, machine.count_processors())
            self._collect_queued_steps(left)

    def _simulate_step(self, step: Step, progress: Progress) -> Path:
        # Only a comparison of records gets the seeds of the runs on hosts, and needs the events.
        compares_records, seed = step.experiment.name == TWINS_SKIP, self._derive_seed(step)
        return simulation.simulate(
            step.experiment,
            seed=seed if compares_records else derive_seed(seed, "simulated"),
            folder=self.folder,
            progress=progress,
            thin=step.thin and not compares_records,
            resume=self.ledger.resumed,
        )

    def _emulate_step(self, step: Step, late: Path | None = None) -> None:
        path = emulation.emulate(
            step.experiment,
            seed=self._derive_seed(step),
            folder=self.folder,
            progress=self.progress,
            load_controller=self.load_controller,
            resume=self.ledger.resumed,
            processes=self._workers,
        )
        self.ledger.add(step.name, path, late)

    def _derive_seed(self, step: Step) -> int:
        seed = self.ledger.seed
        return derive_seed(seed, "look", step.look) if step.look else seed


def _was_late(run_dir: Path) -> bool:
    with run_directory.cache_loaded_tables():  # a context of its own, so that the tables are freed
        tables = run_directory.load(run_dir)
    return health.void_only_for_lateness(tables.health, tables.runs)


def _explain_missing_hierarchy(plan: Plan) -> list[str]:
    claims = {three_levels.LOAD: "C22", three_levels.SCALING: three_levels.CLAIM}
    # A claim that the user named already has a line with its reason.
    if three_levels.CLAIM in plan.claims:
        del claims[three_levels.SCALING]
    skipped = [name for name in claims if name in plan.errors]
    if not skipped:
        return []
    return [f"{' and '.join(claims[name] for name in skipped)}: {plan.errors[skipped[0]]}."]


def _list_notes(plan: Plan, ledger: ResumeLog) -> tuple[str, ...]:
    notes = [
        f"{name} was run twice, because the machine was too busy at first: {path} is ignored"
        for name, path in ledger.spoilt.items()
    ]
    if more := ledger.whole.keys() - {step.name for step in plan.steps}:
        again = ", ".join(sorted({name.partition(",")[0] for name in more}))
        notes.append(f"Some claims were inconclusive at first, so runs were added to: {again}")
    notes += _explain_missing_hierarchy(plan)
    if not (later := {*plan.left_out} - {*plan.errors}):
        return tuple(notes)
    judged = (claim_registry.load(name).CLAIM for name in plan.claims)
    longer = "Without --quick, more" if plan.variant == "quick" else "With --full, more"
    without = [claim.id for claim in judged if later & {*claim.experiments}]
    return (
        *notes,
        f"{longer} experiments test {', '.join(without)}.",
    )
