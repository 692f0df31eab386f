"""Plans the experiments of a validation and their numbers of runs, before anything starts.

A family of claims may declare several *looks*: interim analyses, after which runs may be added. A
full validation then splits the runs of its experiments into as many steps, and stops as soon as
every claim of the family has a verdict. The shorter validations look at every family after all runs
of its experiments. While a part is still open, they double the runs of that part's experiments and
look again: up to three times, or once if the user chose the number of runs.
"""

import math
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Any

from testbed import claims as claim_registry
from testbed import spelling
from testbed.analysis.queries.same_records import VIRTUAL_TIME_TWIN_EXPERIMENT
from testbed.analysis.stats.alpha_spending import (
    DOUBLING,
    DOUBLING_ONCE,
    allocate_error_rate,
    count_new_runs,
)
from testbed.claims.limits import remedies
from testbed.claims.rules import real_time, target_check, three_levels
from testbed.errors import UsageError
from testbed.experiment import Experiment
from testbed.experiment.loader import forget_files
from testbed.experiment.plan import saturation, virtual_time
from testbed.experiment.plan.run_records import compute_concurrency
from testbed.experiment.programs import catalog as programs
from testbed.runner import emulation, simulation
from testbed.runner.validation import clocks, extension, resumption
from testbed.runner.validation.loading import ExperimentLoader
from testbed.verdicts import larger_sizes
from testbed.verdicts.claim import Claim
from testbed.verdicts.selection import MIN_RUNS_PER_CELL
from testbed.verdicts.verdict import ALPHA

ONCE = (1.0,)
DIVIDED = "full"
"""The only variant that divides the runs of an experiment among looks. In the others, a part of the
runs would be too few to decide anything."""

USERS_LOAD_COPIES = (1, 3, 4, 8)
"""The multiples of the planned runs that each look adds to the load of a user's protocol. Its
growth has a stricter test, which twice the planned runs seldom decide."""

LIGHT_NODES, LIGHT_SHARE = 64, 0.05
"""The most hosts of a light experiment, and the time of its simulation over its time on hosts. The
start of a larger network would make other experiments late."""


@dataclass(frozen=True)
class Step:
    """One run directory that a validation makes."""

    experiment: Experiment
    look: int = 0
    simulated: bool = False
    thin: bool = False
    """Whether to keep only the metrics of simulated runs."""
    baseline: str = ""
    """The experiment that supplies the undisturbed runs, if this step leaves them out."""

    @property
    def name(self) -> str:
        look = f", look {self.look + 1}" if self.look else ""
        return f"{self.experiment.name}{look}{', simulated' if self.simulated else ''}"

    @property
    def expected_s(self) -> float:
        expected_s = simulation.expected_s if self.simulated else emulation.expected_s
        return sum(expected_s(cell) for cell in self.experiment.cells)

    @property
    def extends(self) -> bool:
        """Whether this step adds larger group sizes to the experiment `latency`."""
        return self.experiment.name == larger_sizes.EXPERIMENT

    @property
    def skips(self) -> bool:
        """Whether hosts skip their idle time in some cell of this step."""
        return not self.simulated and any(map(virtual_time.uses_skip_clock, self.experiment.cells))

    @property
    def light(self) -> bool:
        """Whether this step has only small streams, whose hosts mostly wait, so that it can run
        beside other such steps."""
        cells = self.experiment.cells
        return (
            all(
                cell.run.kind == "stream"
                and cell.nodes <= LIGHT_NODES
                and not programs.find(cell.protocol_source)
                for cell in cells
            )
            and sum(map(simulation.expected_s, cells)) <= LIGHT_SHARE * self.expected_s
        )


@dataclass(frozen=True)
class Plan:
    """The claims that a validation judges, and its steps in order."""

    claims: tuple[str, ...]
    variant: str
    steps: tuple[Step, ...]
    """The steps that are planned. `steps_of` may add further runs of an experiment."""
    looks: Mapping[str, tuple[float, ...]]
    """The looks of each family that registers several. These families are tested first. Only a
    `divided` plan splits its runs by these shares."""
    left_out: tuple[str, ...]
    """Experiments that only other variants run or simulate."""
    replacements: Mapping[str, str]
    request: Mapping[str, Any] = field(default_factory=dict)
    needs_real_time: str = ""
    """What keeps a validation from skipping idle time."""
    unmodelled: str = ""
    """A setting of the user that changes the conditions. The claims' models have fixed conditions,
    so no samples are drawn then."""
    errors: Mapping[str, str] = field(default_factory=dict)
    """Why some experiments of `left_out` cannot run here, or with the user's settings."""
    named: bool = False
    """Whether the user chose the claims."""
    has_chosen_runs: bool = False
    """Whether the user set `repeats` or `rounds`."""

    @property
    def clock(self) -> str:
        """The clock of the runs on hosts: "real", "skip" or "real and skip". Experiments that only
        cross-check the clocks or the simulator do not count."""
        checks = real_time.EXPERIMENT, VIRTUAL_TIME_TWIN_EXPERIMENT
        hosts = (s for s in self.steps if not s.simulated and s.experiment.name not in checks)
        return " and ".join(sorted({"skip" if s.skips else "real" for s in hosts})) or "real"

    @property
    def divided(self) -> bool:
        """Whether the planned runs are split among the interim analyses. Otherwise each further
        analysis runs experiments again."""
        return self.variant == DIVIDED

    def levels(self, family: str) -> list[float]:
        """Returns the error rate of each interim analysis of a family of claims."""
        if self.divided:
            return allocate_error_rate(self.looks.get(family, ONCE), ALPHA)
        return [share * ALPHA for share in (DOUBLING_ONCE if self.has_chosen_runs else DOUBLING)]

    @property
    def families(self) -> int:
        """The number of families that are judged."""
        return len({claim_registry.load(name).CLAIM.family for name in self.claims})

    @property
    def checks(self) -> int:
        """The number of times that a claim tests how its protocol draws gossip targets, over all
        claims and interim analyses; at least 1."""
        checked = [claim_registry.load(name).CLAIM for name in self.claims]
        checked = [claim for claim in checked if target_check.CHECK in claim.parts]
        return sum(len(self.levels(claim.family)) for claim in checked) or 1

    def describe_added_sizes(self) -> str:
        """Returns a sentence on the larger groups that continue `latency`; "" if there are none."""
        usual = [s.experiment for s in self.steps if s.experiment.name == larger_sizes.CONTINUES]
        larger = next((step.experiment for step in self.steps if step.extends), None)
        return extension.describe_larger_sizes(usual[0], larger) if larger else ""

    def claims_of(self, family: str) -> list[str]:
        return [name for name in self.claims if claim_registry.load(name).CLAIM.family == family]

    def with_baselines(self, experiments: Collection[str]) -> set[str]:
        """Returns these experiments and the experiments that they need: their baselines, the check
        in real time if one of them skips idle time, and the larger sizes of `latency`."""
        steps = [step for step in self.steps if step.experiment.name in experiments]
        checks = {real_time.EXPERIMENT for step in steps if step.skips}
        if larger_sizes.CONTINUES in experiments:
            checks |= {step.experiment.name for step in self.steps if step.extends}
        return {*experiments, *checks, *(step.baseline for step in steps if step.baseline)}

    def steps_of(
        self, experiments: Collection[str], look: int, max_nodes: Mapping[str, float] = frozendict()
    ) -> list[Step]:
        """Returns the steps that the interim analysis number `look` adds to these experiments and
        to their baselines. `max_nodes` has the largest size that gets runs beyond the plan, by
        experiment."""
        experiments = self.with_baselines(experiments)
        if look:
            experiments -= {real_time.EXPERIMENT}
        steps = [s for s in self.steps if s.experiment.name in experiments]
        steps = [step for step in steps if step.extends or not step.thin]
        if self.divided:
            return [step for step in steps if step.look == look]
        more = []
        for step in steps:
            repeated = _repeat_step(step, self._count_copies(step, look))
            largest = max_nodes.get(repeated.name, math.inf)
            cells = tuple(cell for cell in repeated.cells if cell.nodes <= largest)
            more.append(replace(step, experiment=replace(repeated, cells=cells), look=look))
        return more

    def _count_copies(self, step: Step, look: int) -> int:
        """Returns how many times its planned runs a look adds to a step."""
        has_users_load = any(
            cell.run.kind == "saturated" and cell.protocol in self.replacements.values()
            for cell in step.experiment.cells
        )
        if has_users_load and not self.has_chosen_runs:
            return USERS_LOAD_COPIES[look]
        return 1 << max(0, look - 1)  # as many runs as all earlier looks together


def make(
    claims: Sequence[str],
    variant: str,
    settings: Sequence[str],
    replacements: Mapping[str, str],
    hosts: bool = True,
    named: bool = False,
) -> Plan:
    """Returns the plan of a validation, with the experiments of these claims loaded. Raises
    `UsageError`.

    Without `hosts`, experiments are simulated, or else left out. If the user has `named` the
    claims, a claim without experiments in this variant takes the experiments of a longer variant.
    """
    wanted: list[Claim] = [claim_registry.load(name).CLAIM for name in claims]
    loader = ExperimentLoader(wanted, variant, settings, replacements, hosts=hosts, named=named)
    if loader.has_program and not loader.on_hosts:
        raise UsageError(
            f"{', '.join(claims)}: tested only in simulation, which cannot run a program; choose "
            "a longer validation or another claim"
        )
    loader.check_replaced_protocols()
    request = resumption.request_of(claims, variant, settings, replacements)
    if three_levels.SCALING in loader.errors and not named:
        # A claim without runs would only take a part of the other families' error rate.
        claims = [name for name in claims if name != three_levels.CLAIM]
    forget_files()  # once for all experiments
    looks = _choose_looks(wanted, variant)
    steps, obstacle = _choose_clocks(loader, _plan_on_hosts(loader, looks))
    steps += _plan_simulated_twins(loader, steps)
    steps += [Step(loaded, simulated=True) for loaded in loader.load_simulated()]
    _check_replacements_are_used(replacements, steps, wanted)
    steps += _plan_larger_sizes(loader, steps, on_hosts=hosts)
    return Plan(
        claims=tuple(claims),
        variant=variant,
        steps=tuple(steps),
        looks=looks if hosts or variant != DIVIDED else {},  # simulated runs are not divided
        left_out=loader.left_out,
        replacements={old: programs.load(new).name for old, new in replacements.items()},
        request=request | ({} if hosts else {"simulated": True}),
        needs_real_time=obstacle,
        unmodelled=loader.unmodelled,
        errors=loader.errors,
        named=named,
        has_chosen_runs=loader.has_chosen_runs,
    )


def _plan_on_hosts(loader: ExperimentLoader, looks: Mapping[str, Sequence[float]]) -> list[Step]:
    """Returns a step for each experiment on hosts. A full validation has one for each interim
    analysis; `looks` has their cumulative shares of the runs, by family of claims."""
    steps: list[Step] = []
    for name, loaded in loader.load_for_hosts():
        family = next(claim.family for claim in loader.claims if name in claim.experiments)
        shares = looks.get(family, ONCE) if loader.variant == DIVIDED else ONCE
        parts = [
            Step(_select_runs_of_look(loaded, shares, look), look) for look in range(len(shares))
        ]
        steps += [step for step in parts if step.experiment.cells]
    as_shipped = all(map(clocks.is_clock_setting, loader.settings)) and not loader.has_program
    if loader.variant == "quick" and as_shipped:  # others differ in fan-outs and rounds
        steps = [_drop_baseline_cells(step, loader.claims, loader.on_hosts) for step in steps]
    virtual_time.check_cells(cell for step in steps for cell in step.experiment.cells)
    return steps


def _choose_clocks(loader: ExperimentLoader, steps: list[Step]) -> tuple[list[Step], str]:
    """Switches steps to `clock = "skip"` where allowed, and adds a real-time cross-check if needed.
    Returns the steps, and what prevents skipping ("" if nothing does)."""
    obstacle = ""
    has_chosen = any(map(clocks.is_clock_setting, loader.settings))
    free = [
        name
        for name in loader.on_hosts
        if clocks.may_skip(name, loader.variant_of[name]) and name != VIRTUAL_TIME_TWIN_EXPERIMENT
    ]
    if not (any("clock" in loader.documents[name].run for name in free) or has_chosen):
        obstacle = clocks.find_skipping_obstacle(
            s.experiment for s in steps if s.experiment.name in free
        )
        steps = [
            replace(step, experiment=clocks.with_skipping_clock(step.experiment))
            if step.experiment.name in free and not obstacle
            else step
            for step in steps
        ]
    # A default validation that chooses its own clocks measures all times in real time anyway.
    if loader.variant == "quick" or has_chosen:
        # These must not reopen a verdict.
        unchecked = (VIRTUAL_TIME_TWIN_EXPERIMENT, *remedies.EXPERIMENTS)
        checked = [s.experiment for s in steps if not s.look and s.experiment.name not in unchecked]
        if copies := clocks.make_real_time_check(checked):
            steps = [*steps, Step(copies)]
    return steps, obstacle


def _plan_simulated_twins(loader: ExperimentLoader, steps: Sequence[Step]) -> list[Step]:
    """Returns the simulations that claims need beside these steps on hosts."""
    times = {name: k for claim in loader.claims for name, k in claim.simulated.items()}
    return [
        Step(
            _multiply_runs(step.experiment, times[step.experiment.name]), simulated=True, thin=True
        )
        for step in steps
        if step.experiment.name in times and not loader.has_program
    ]


def _plan_larger_sizes(
    loader: ExperimentLoader, steps: Sequence[Step], *, on_hosts: bool
) -> list[Step]:
    """Returns the step that continues `latency` with larger groups, if there is one. A quick
    validation takes the time for it only for a replaced protocol."""
    usual = next((s for s in steps if s.experiment.name == larger_sizes.CONTINUES), None)
    if usual is None or loader.has_program:
        return []
    protocols = {
        programs.load(loader.replacements.get(old, old)).name
        for claim in loader.claims
        if (old := larger_sizes.PROTOCOLS.get(claim.id))
        if old in loader.replacements or loader.variant != "quick"
    }
    load = partial(loader.load, larger_sizes.CONTINUES)
    larger = extension.plan_larger_sizes(usual.experiment, protocols, load, on_hosts=on_hosts)
    return [Step(larger, simulated=True, thin=True)] if larger else []


def _drop_baseline_cells(step: Step, wanted: Sequence[Claim], run: Collection[str]) -> Step:
    """Returns the step without its cells that have neither loss nor faults, if the baseline
    experiment of its claims is `run` anyway."""
    users = (claim for claim in wanted if step.experiment.name in claim.experiments)
    baseline = next((claim.baseline for claim in users if claim.baseline in run), "")
    if not baseline:
        return step
    cells = tuple(cell for cell in step.experiment.cells if cell.loss_ratio or cell.faults)
    return replace(step, experiment=replace(step.experiment, cells=cells), baseline=baseline)


def _check_replacements_are_used(
    replacements: Mapping[str, str], steps: Sequence[Step], wanted: Sequence[Claim]
) -> None:
    """Raises `UsageError` for a replacement that is in no run, or whose runs no claim judges."""
    running: dict[str, set[str]] = {}
    for step in steps:
        for cell in step.experiment.cells:
            running.setdefault(cell.protocol, set()).add(step.experiment.name)
    for old, new in replacements.items():
        experiments = running.get(programs.load(new).name)
        option = spelling.spell_entry("replace", old, new)
        if not experiments:
            raise UsageError(
                f"{option}: no run would use it, because this validation runs "
                f"{', '.join(sorted(running)) or 'nothing'}; choose a claim and settings with {old}"
            )
        users = [claim for claim in wanted if not experiments.isdisjoint(claim.experiments)]
        if all(old in claim.shown_only for claim in users):
            raise UsageError(
                f"{option}: no verdict would apply to it, because {old} runs only for comparison "
                f"in {', '.join(claim.id for claim in users)}; choose another claim"
            )


def _choose_looks(wanted: Sequence[Claim], variant: str) -> dict[str, tuple[float, ...]]:
    """Returns the cumulative share of the runs at each interim analysis, for each family of claims
    that registers several. A full validation omits families that share experiments."""
    by_family = {claim.family: claim.looks for claim in wanted if claim.looks != ONCE}
    if variant != DIVIDED:
        return by_family
    for claim in wanted:
        for other in wanted:
            if claim.family != other.family and {*claim.experiments} & {*other.experiments}:
                by_family.pop(claim.family, None)
    return by_family


def _select_runs_of_look(loaded: Experiment, looks: Sequence[float], place: int) -> Experiment:
    """Returns the experiment with only the runs that the interim analysis with the index `place`
    adds. `looks` has the cumulative share of the runs at each. Cells without new runs are
    dropped."""
    if len(looks) == 1:
        return loaded

    def count_runs_until(total: int, look: int) -> int:
        return max(round(total * looks[look]), min(total, MIN_RUNS_PER_CELL)) if look >= 0 else 0

    cells = []
    for cell in loaded.cells:
        run = cell.run
        if run.kind == "saturated":
            runs = run.repeats and max(1, count_new_runs(run.repeats, looks, place))
            rounds = max(
                count_new_runs(run.rounds, looks, place), saturation.compute_min_run_rounds(cell)
            )
            run = replace(run, repeats=runs, rounds=rounds)
        elif repeats := count_runs_until(run.repeats, place) - count_runs_until(
            run.repeats, place - 1
        ):
            run = replace(run, repeats=repeats)
        else:
            continue
        cells.append(replace(cell, run=run))
    return replace(loaded, cells=tuple(cells))


def _repeat_step(step: Step, times: int) -> Experiment:
    """Returns a step's experiment with `times` as many runs. A load that is not steady has more
    runs than its `rounds` need, so multiplying these would not add any."""
    cells = [*_multiply_runs(step.experiment, times).cells]
    for place, cell in enumerate(step.experiment.cells):
        if times > 1 and cell.run.kind == "saturated" and not saturation.is_steady(cell):
            is_real = not (step.simulated or virtual_time.uses_skip_clock(cell))
            concurrency = compute_concurrency(cell, cell.run.planned_round_s)
            runs, periods = saturation.plan_runs(cell, concurrency, in_real_time=is_real)
            cells[place] = saturation.set_run_plan(cell, times * runs, periods)
    return replace(step.experiment, cells=tuple(cells))


def _multiply_runs(loaded: Experiment, times: int) -> Experiment:
    """Returns the experiment with its repeats and rounds multiplied by `times`."""
    cells = [
        replace(
            cell,
            run=replace(cell.run, repeats=cell.run.repeats * times, rounds=cell.run.rounds * times),
        )
        for cell in loaded.cells
    ]
    return replace(loaded, cells=tuple(cells))
