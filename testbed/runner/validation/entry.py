"""Runs `testbed validate`: plans the experiments that the built-in claims need, schedules them, and
stores the verdicts and plots.

A *family* is a group of claims that share one error rate. A *look* is an interim analysis of a
family, after which runs may be added.
"""

from collections.abc import Callable, Mapping, Sequence
from contextlib import ExitStack
from dataclasses import replace
from pathlib import Path
from typing import Any

from testbed import claims as claim_registry
from testbed import spelling
from testbed.claims.limits import remedies
from testbed.claims.rules import three_levels
from testbed.errors import warn_plugin_failed
from testbed.evaluation.rows import cell_summary, row_settings
from testbed.progress import Progress
from testbed.records import analysis_cache, inner_runs, provenance, run_directory
from testbed.records.atomic_files import ResultsError
from testbed.records.fidelity import health
from testbed.records.tables import RunTables
from testbed.records.upgrade import FORMAT
from testbed.reports.terminal.outcome import Outcome
from testbed.runner import fast_imports
from testbed.runner.preflight import preflight_check
from testbed.runner.remote.dask_cluster import ClusterWorkers
from testbed.runner.seeded_loading import choose_seed, has_random_network
from testbed.runner.stored.repetition import describe_copies, store_sources_and_command
from testbed.runner.validation import clocks, judging, plans, resumption
from testbed.runner.validation.executor import PlanExecutor
from testbed.runner.validation.idle_work import IdleWork
from testbed.runner.validation.judging import Family, Sampled
from testbed.runner.validation.plans import Plan
from testbed.runner.validation.resumption import NAME, ResumeLog
from testbed.runner.workers.work_queue import WorkQueue
from testbed.summary.notes import Note, list_texts
from testbed.verdicts import user_protocols
from topologies.file_reader_hook import use_seed


def validate(
    claims: Sequence[str],
    *,
    folder: Path,
    progress: Progress,
    variant: str = "default",
    settings: Sequence[str] = (),
    replacements: Mapping[str, str] | None = None,
    seed: int | None = None,
    resume: bool = False,
    cluster: ClusterWorkers | None = None,
    hosts: bool = True,
    named: bool = False,
) -> Outcome:
    """Runs the experiments that the claims need, and evaluates the claims.

    Each experiment gets its own run directory. The verdicts go into a directory `validation/...`,
    which names the runs that were evaluated. Some claims also sample their round-based models. That
    uses idle CPU time during real-time emulation, and all cores afterwards. Experiments in virtual
    time run in parallel with each other and with that work.

    `replacements` maps the protocol of a claim to another one (a name or a file), which is tested
    instead. With `resume`, experiments that the same validation finished before an interruption are
    not run again. A `cluster` emulates the experiments on other machines, several at a time.
    Without `hosts`, claims are tested only in simulation, as far as that is possible. Claims that
    the user has `named` are run even if the variant leaves out their experiments.

    All names and settings are checked before anything starts; raises `UsageError`. A
    `KeyboardInterrupt` names the experiments that were finished, so there is something to resume.
    """

    def make_plan(network_seed: int | None) -> Plan:
        with use_seed(network_seed):
            return plans.make(claims, variant, settings, replacements or {}, hosts, named)

    seed = choose_seed(seed, continues=resume)
    likely_seed = resumption.find_newest_seed(folder) if seed is None else seed
    plan = make_plan(likely_seed)
    preflight_check(cell for step in plan.steps for cell in step.experiment.cells)
    if cluster is not None:
        cluster = cluster.keep_one_per_machine()
        facts = {name: cluster.facts()[name] for name in ("kernel", "python")}
        plan = replace(plan, request={**plan.request, **facts})
    with ExitStack() as stack:
        if resume or seed is None:
            resume_log = resumption.resume(folder, plan.request, seed)
        else:
            resume_log = resumption.begin(folder, plan.request, seed)
        stack.enter_context(resume_log)
        stack.enter_context(inner_runs.mark_runs_as_inner())
        is_random = any(has_random_network(step.experiment) for step in plan.steps)
        if is_random and resume_log.seed != likely_seed:
            plan = replace(make_plan(resume_log.seed), request=plan.request)
        try:
            outcome = _execute_plan(plan, resume_log, folder, progress, cluster)
        except ResultsError as error:
            if not resume_log.run_dirs:
                raise
            option = spelling.spell_option("resume", True)
            raise error.with_hint(f"finished experiments are kept: {option}") from error
        except KeyboardInterrupt as error:
            error.args = (*resume_log.run_dirs,)
            raise
        resume_log.finish()
    return outcome


def _execute_plan(
    plan: Plan,
    resume_log: ResumeLog,
    folder: Path,
    progress: Progress,
    cluster: ClusterWorkers | None,
) -> Outcome:
    executor = PlanExecutor(plan, resume_log, folder, progress, cluster)
    # A user who chose sizes or a protocol does not expect further sizes, which may take longest.
    if (plan.request.get("settings") or plan.replacements) and (
        added := plan.describe_added_sizes()
    ):
        progress.say(added)
    emulated_steps = [step for step in plan.steps if not (step.look or step.simulated)]
    progress.expect(sum(step.expected_s for step in executor.select_unfinished(emulated_steps)))
    early_claims = [name for family in plan.looks for name in plan.claims_of(family)]
    early_sampling = judging.make_sampling_tasks(plan, resume_log.seed, early_claims)
    other_sampling = judging.make_sampling_tasks(
        plan, resume_log.seed, [name for name in plan.claims if name not in early_claims]
    )
    with executor.open_queue() as queue, IdleWork() as idle_work:
        if plan.clock == "skip" and any(map(executor.can_share_cpus, emulated_steps)):
            # Real time comes first, because it would have to wait for the end of the queue.
            idle_work.begin({"caches on disk": fast_imports.import_matplotlib, **early_sampling})
            executor.run_steps(
                [step for step in emulated_steps if not executor.can_share_cpus(step)]
            )
            done = idle_work.stop_and_collect()
            sampling = early_sampling | other_sampling
            executor.queue_all({name: task for name, task in sampling.items() if name not in done})
        elif emulated_steps:
            # The simulations of larger sizes run later, with the interim analysis that needs them.
            later = [step for step in plan.steps if not step.extends]
            idle_work.begin(
                {**early_sampling, **other_sampling, **executor.make_simulation_tasks(later)}
            )
        if cluster is not None:  # one family alone would leave workers idle
            executor.run_steps(emulated_steps)
        first_samples = executor.evaluate_first_claim_early(idle_work.finished)
        families = [
            executor.run_family(name, lambda: idle_work.finished() | first_samples)
            for name in plan.looks
        ]
        executor.run_steps(emulated_steps)
        done = idle_work.stop_and_collect()
        executor.simulate(done)
        return _conclude_validation(executor, families, other_sampling, done, queue)


def _conclude_validation(
    executor: PlanExecutor,
    families: Sequence[Family],
    samples: Mapping[str, Callable[[], Sampled]],
    done: Mapping[str, Any],
    queue: WorkQueue,
) -> Outcome:
    """Evaluates the families of claims that are not in `families`, and writes the directory of the
    validation."""
    plan, resume_log, folder, progress = (
        executor.plan,
        executor.resume_log,
        executor.folder,
        executor.progress,
    )
    alphas = {family.name: family.level for family in families}

    def look_again(family: Family) -> dict[str, RunTables]:
        executor.add_runs_until_decided(family)
        alphas[family.name] = family.level
        return executor.load_all_tables()

    runs = executor.load_all_tables()
    with run_directory.new_run(folder, NAME, resume_log.seed) as directory:
        plots = directory.partial / "plots"
        verdicts, drawn_samples, drawn = judging.conclude(
            plan, runs, families, samples, done, plots, progress, look_again, resume_log.seed, queue
        )
        runs = executor.load_all_tables()
        tables = [*runs.values()]
        verdicts = clocks.reopen_if_clocks_disagree(verdicts, tables)
        clock_notes = clocks.list_clock_notes(tables, plan.needs_real_time)
        state = health.merge_documents(
            [each.health for each in filter(clocks.counts_for_health, tables)]
        )
        experiments = (step.experiment for step in plan.steps)
        repetition = store_sources_and_command(
            "validate", experiments, resume_log.seed, directory.partial
        )
        remarks = (
            *executor.early_verdicts.list_corrections(verdicts),
            *user_protocols.describe_against_push(
                clocks.select_judged(tables), row_settings.name_arms
            ),
        )
        copies = list_texts(describe_copies(repetition))
        notes = (*remarks, *clock_notes, *_list_notes(plan, resume_log), *copies)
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
                "seed": resume_log.seed,
                "runs": [str(resume_log.run_dirs[name]) for name in runs],
                "spoilt": {name: str(path) for name, path in resume_log.late_run_dirs.items()},
                "alphas": alphas,
                "stand_in": plan.replacements,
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
        seed=resume_log.seed,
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
        notes=tuple(map(Note, notes)),
    )
    run_directory.store_headline(final, outcome.headline)
    for name, each in runs.items():
        analysis_cache.save_cache(resume_log.run_dirs[name], each)
    return outcome


def _measure_remedies(tables: Sequence[RunTables]) -> dict[str, dict[str, Any]]:
    try:
        return remedies.measure_remedies(tables)
    except Exception as error:  # the verdicts must still be stored
        warn_plugin_failed("the remedies are", error, remedies.__file__)
        return {}


def _explain_missing_hierarchy(plan: Plan) -> list[str]:
    claims = {three_levels.LOAD: "C22", three_levels.SCALING: three_levels.CLAIM}
    # A claim that the user named already has a line with its reason.
    if three_levels.CLAIM in plan.claims:
        del claims[three_levels.SCALING]
    skipped = [name for name in claims if name in plan.errors]
    if not skipped:
        return []
    return [f"{' and '.join(claims[name] for name in skipped)}: {plan.errors[skipped[0]]}."]


def _list_notes(plan: Plan, resume_log: ResumeLog) -> tuple[str, ...]:
    notes = [
        f"{name} was run twice, because the machine was too busy at first: {path} is ignored"
        for name, path in resume_log.late_run_dirs.items()
    ]
    if more := resume_log.run_dirs.keys() - {step.name for step in plan.steps}:
        again = ", ".join(sorted({name.partition(",")[0] for name in more}))
        notes.append(f"Some claims were inconclusive at first, so runs were added to: {again}")
    notes += _explain_missing_hierarchy(plan)
    if not (later := {*plan.left_out} - {*plan.errors}):
        return tuple(notes)
    claims = (claim_registry.load(name).CLAIM for name in plan.claims)
    longer = "Without --quick, more" if plan.variant == "quick" else "With --full, more"
    without = [claim.id for claim in claims if later & {*claim.experiments}]
    return (
        *notes,
        f"{longer} experiments test {', '.join(without)}.",
    )
