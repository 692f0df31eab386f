"""Evaluates the claims of a validation, decides which need more runs, and draws the plots.

A *family* is a group of claims that share one error rate. A *look* is an interim analysis of a
family, after which runs may be added. Families that declare several looks are evaluated as soon as
their runs are finished, and the others at the end. A `Finding` is the measurement for one part of a
claim, before it gets a verdict.
"""

from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path
from typing import Any

from testbed import claims as claim_registry
from testbed import machine
from testbed.analysis import metrics
from testbed.claims import registry
from testbed.claims.rules.model_samples import FACTOR, ModelSampler
from testbed.evaluation import growth_rates
from testbed.progress import Progress
from testbed.records import atomic_files
from testbed.records.tables import RunTables
from testbed.reports import plots
from testbed.runner.validation import clocks
from testbed.runner.validation.plans import Plan
from testbed.runner.workers import background
from testbed.runner.workers.work_queue import WorkQueue
from testbed.summary.verdicts import standing_lines
from testbed.verdicts import claim_standing
from testbed.verdicts.claim import Claim
from testbed.verdicts.verdict import ALPHA, INCONCLUSIVE, REFUTED, Finding, Verdict

ON_RUNS, PLOTS = "on runs", "plots"

Sampled = tuple[list[Finding], list[dict[str, Any]]]
"""The findings of a claim on samples of the engines, and the samples for the manifest."""

RESAMPLED = 4
"""A second sample of the engines has so many times the runs of the first, which it replaces. Each
further sample has twice the runs of the one before."""


@dataclass
class Family:
    """The verdicts on a family of claims, look by look."""

    name: str
    claims: Sequence[str]
    seed: int = 1
    looks: int = 0
    """The number of looks so far."""
    level: float = 0.0
    """The error rate of the last look."""
    rows: dict[str, Verdict] = field(default_factory=dict)
    """The verdict on each part under each set of conditions."""
    rerun: dict[str, float] = field(default_factory=dict)
    """The experiments whose further runs may decide an open part, each with the largest size that
    needs them."""
    samples: list[dict[str, Any]] = field(default_factory=list)
    """The samples of the engines behind the verdicts, for the manifest."""
    sampled: dict[str, Sampled] = field(default_factory=dict)
    """The results of `make_sampling_tasks` that are known, by claim."""
    resample: set[str] = field(default_factory=set)
    """The claims that a larger sample of the engines may decide."""

    @property
    def experiments(self) -> set[str]:
        return {
            name for claim in self.claims for name in claim_registry.load(claim).CLAIM.experiments
        }

    def look(self, tables: Sequence[RunTables], plan: Plan, level: float) -> list[str]:
        """Evaluates the claims on the runs so far, at the error rate `level`. Returns a sentence
        for each newly decided claim."""
        tasks = make_sampling_tasks(plan, self.seed, self.claims)
        larger = [name for name in tasks if claim_registry.load(name).CLAIM.id in self.resample]
        tasks |= make_sampling_tasks(plan, self.seed, larger, RESAMPLED * 2**self.looks // 2)
        left = [name for name in tasks if name in larger or name not in self.sampled]
        with background.in_background(lambda: {name: tasks[name]() for name in left}) as sampled:
            # In this process, because other claims and the plots need much of it again.
            findings = _evaluate_on_runs(self.claims, tables, plan)
            self.sampled |= sampled()
        return self.decide(findings, plan, level)

    def decide(self, of_runs: Sequence[Finding], plan: Plan, level: float) -> list[str]:
        """Updates the verdicts at the error rate `level`, from the findings on runs (`of_runs`) and
        on model samples. Returns a sentence for each newly decided claim."""
        all_findings, known_samples = [*of_runs], [*self.samples]
        for name in self.claims:
            findings, samples = self.sampled.get(name, ([], []))
            all_findings += findings
            self.samples += [row for row in samples if row not in known_samples]
        undecided = {finding.claim for finding in all_findings}
        if self.rows:
            undecided = self._find_undecided_claims()
        verdicts = claim_registry.decide_claims(all_findings, {self.name: level}, plan.families)
        latest = dict(zip(_make_row_keys(verdicts), verdicts, strict=True))
        self.level = level
        self.rows = latest | self._select_final_rows(latest)
        self.looks += 1
        self._plan_next_look(dict(zip(latest, all_findings, strict=True)), len(of_runs), plan)
        decided = undecided - self._find_undecided_claims()
        return [self.describe_claim(claim) for claim in sorted(decided)]

    def _plan_next_look(self, findings: Mapping[str, Finding], from_runs: int, plan: Plan) -> None:
        """Sets `rerun` and `resample`. `findings` has the finding behind each of the latest `rows`.
        The first `from_runs` of them come from runs, and the others from model samples."""
        self.rerun, self.resample = {}, set()
        standings = registry.standings([*self.rows.values()])
        deciding = {id(row) for standing in standings for row in standing.deciding_verdicts}
        blocked = {finding.claim for finding in findings.values() if finding.no_verdict_reasons}
        failed = _find_claims_with_failed_check(self.rows.values())
        for place, (key, finding) in enumerate(findings.items()):
            row = self.rows[key]
            hopeless = row.claim in failed or (row.check and row.claim in blocked)
            if row.verdict != INCONCLUSIVE or hopeless:
                continue
            # More runs cannot help if there are too few sizes, or if a growth rate is already
            # rejected.
            is_stuck = bool(finding.no_verdict_reasons or finding.remedy)
            # Later looks take long, so they serve only parts that keep a claim open because of
            # variance.
            if self.looks > 1 and not plan.divided and (is_stuck or id(row) not in deciding):
                continue
            if place < from_runs and (plan.divided or row.voided or not is_stuck):
                for name in claim_registry.load(row.claim).CLAIM.experiments_of(row.part):
                    self.rerun[name] = max(self.rerun.get(name, 0), finding.needed_nodes)
            elif place >= from_runs and not finding.no_verdict_reasons:
                self.resample.add(row.claim)

    def _select_final_rows(self, latest: Mapping[str, Verdict]) -> dict[str, Verdict]:
        """Returns the verdicts of earlier interim analyses that the `latest` ones do not replace.

        A decided verdict is final, unless a check of its claim fails now; a refutation stays even
        then. A claim whose check failed earlier keeps all its rows.
        """
        before, now = (
            _find_claims_with_failed_check(self.rows.values()),
            _find_claims_with_failed_check(latest.values()),
        )
        return {
            key: row
            for key, row in self.rows.items()
            if row.claim in before
            or row.verdict == REFUTED
            or (row.verdict != INCONCLUSIVE and row.claim not in now)
        }

    def _find_undecided_claims(self) -> set[str]:
        return {
            row.claim for row in self.rows.values() if row.verdict == INCONCLUSIVE and not row.check
        }

    def describe_claim(self, claim: str) -> str:
        rows = [row for row in self.rows.values() if row.claim == claim]
        text = "; ".join(map(standing_lines.describe_standing, registry.standings(rows)))
        if lost := [row.achieved_loss_ratio for row in rows if row.achieved_loss_ratio is not None]:
            text += f" (the kernel dropped {lost[-1]:.1%} of the packets)"
        return text


def describe_status(claim: str, verdicts: Iterable[Verdict]) -> str:
    """Returns a claim's overall result as a short text, such as "C1 holds"."""
    rows = [row for row in verdicts if row.claim == claim]
    return "; ".join(map(claim_standing.describe_standing, registry.standings(rows)))


def _make_row_keys(rows: Iterable[Verdict]) -> Iterator[str]:
    """Yields a key for each verdict, which is the same in every interim analysis."""
    alike: Counter[str] = Counter()  # rows may differ only in a topology's parameters
    for row in rows:
        # A later look may add a size whose first runs were void.
        conditions = {key: value for key, value in row.conditions.items() if key != "sizes"}
        name = f"{row.claim} {row.part} {row.evidence} {conditions}"
        alike[name] += 1
        yield f"{name} {alike[name]}"


def _find_claims_with_failed_check(rows: Iterable[Verdict]) -> set[str]:
    return {row.claim for row in rows if row.check and row.p_refute <= ALPHA}


def _evaluate_on_runs(
    claims: Sequence[str], tables: Sequence[RunTables], plan: Plan
) -> list[Finding]:
    findings = [
        finding
        for name in claims
        for finding in _report_unrun_claim(name, plan)
        or claim_registry.on_runs(
            name,
            clocks.select_judged(tables),
            plan.replacements,
            left_out=plan.left_out,
            checks=plan.checks,
        )
    ]
    return clocks.block_if_clocks_disagree(findings, tables)


def _report_unrun_claim(name: str, plan: Plan) -> list[Finding]:
    """Returns a "skipped" finding if all experiments of a claim were left out and one had an error;
    otherwise an empty list."""
    claim: Claim = claim_registry.load(name).CLAIM
    errors = [plan.errors[each] for each in claim.experiments if each in plan.errors]
    if errors and {*claim.experiments} <= {*plan.left_out}:
        return claim.skipped(because=errors[0])
    return []


def make_sampling_tasks(
    plan: Plan, seed: int, claims: Sequence[str], times: int = 1
) -> dict[str, Callable[[], Sampled]]:
    """Returns, for each claim that has a model, a function that samples the model with `times` the
    usual number of runs. The samples do not depend on which process draws them, or when."""

    def draw_samples(name: str) -> Sampled:
        if plan.unmodelled:
            because = f"its model does not support the setting {plan.unmodelled}"
            (skipped,) = claim_registry.load(name).CLAIM.skipped(because=because)
            return [replace(skipped, evidence="simulated")], []
        engines = ModelSampler(seed, times * FACTOR[plan.variant])
        return claim_registry.on_samples(name, engines, plan.replacements), engines.drawn

    return {
        name: partial(draw_samples, name)
        for name in claims
        if hasattr(claim_registry.load(name), "model")
    }


def estimate_sampling_s(plan: Plan) -> float:
    """Estimates how many seconds it takes to sample one claim's model."""
    return claim_registry.MODEL_S * FACTOR[plan.variant]


def conclude(
    plan: Plan,
    runs: Mapping[str, RunTables],
    families: Sequence[Family],
    tasks: Mapping[str, Callable[[], Sampled]],
    done: Mapping[str, Any],
    folder: Path,
    progress: Progress,
    look_again: Callable[[Family], Mapping[str, RunTables]],
    seed: int,
    queue: WorkQueue,
) -> tuple[list[Verdict], list[dict[str, Any]], dict[str, Path]]:
    """Evaluates the claims outside the already evaluated `families`, and draws the plots. Returns
    the verdicts on all claims in their order, the model samples behind them, and the plots' paths.

    `runs` has the tables of each step by its name. `tasks` sample the models, and `done` has their
    results so far; the others run in `queue`. `look_again` adds runs for a newly evaluated family
    if needed, and returns the tables of all steps.
    """
    names = claim_registry.files(plan.claims)
    looked = {name for family in families for name in claim_registry.files(family.claims)}
    rest = [name for name in names if name not in looked]
    planned = [runs[step.name] for step in plan.steps if step.name in runs]
    for each in runs.values():
        metrics.per_run(each)  # before the fork, because the summary also needs the metrics

    shown = dict(runs)
    # Legends need the verdicts on these claims, so the process that draws the plots tests them.
    plotted = [name for name in rest if claim_registry.load(name).CLAIM.id in growth_rates.CLAIMS]
    unplotted = [name for name in rest if name not in plotted]

    def draw_plots(verdicts: Sequence[Verdict]) -> dict[str, Path]:
        with atomic_files.catch_write_errors(folder), growth_rates.known_verdicts.set(verdicts):
            tables = [*shown.values()]
            return plots.draw(tables, folder, of=claim_registry.experiments(tables))

    def evaluate_and_draw() -> tuple[list[Finding], dict[str, Path]]:
        findings = _evaluate_on_runs(plotted, planned, plan)
        alphas = {name: plan.levels(name)[0] for name in claim_registry.families().values()}
        verdicts = claim_registry.decide_claims(findings, alphas, plan.families)
        return findings, draw_plots([*_list_verdicts(families), *verdicts])

    def run_task(task: Callable[[], Any], worker: Progress) -> Any:
        result = task()
        worker.advance(estimate_sampling_s(plan))
        return result

    left: dict[str, Callable[[], Any]] = {
        PLOTS: evaluate_and_draw,
        ON_RUNS: partial(_evaluate_on_runs, unplotted, planned, plan),
    }
    for name, task in reversed([*tasks.items()]):
        if name not in done and name not in queue:
            left[name] = task
    progress.expect(estimate_sampling_s(plan) * len(left))
    progress.note("evaluating claims and drawing plots")
    queue.begin(
        {name: partial(run_task, task) for name, task in left.items()}, machine.count_processors()
    )
    results = {**done, **queue.results([*left, *tasks])}
    on_runs, drawn = results[PLOTS]
    on_runs += results[ON_RUNS]
    families, family_of = [*families], claim_registry.families()
    for name in dict.fromkeys(claim_registry.load(claim).CLAIM.family for claim in rest):
        family = Family(name, plan.claims_of(name), seed)
        family.sampled = {claim: results[claim] for claim in family.claims if claim in tasks}
        findings = [each for each in on_runs if family_of[each.claim] == name]
        family.decide(findings, plan, plan.levels(name)[0])
        shown |= look_again(family)
        families.append(family)
    verdicts = _list_verdicts(families)
    if len(shown) > len(runs):
        drawn = draw_plots(verdicts)
    samples = {row["seed"]: row for family in families for row in family.samples}
    order = [claim_registry.load(name).CLAIM.id for name in names]
    verdicts.sort(key=lambda row: order.index(row.claim))
    return verdicts, list(samples.values()), drawn


def _list_verdicts(families: Iterable[Family]) -> list[Verdict]:
    return [row for family in families for row in family.rows.values()]
