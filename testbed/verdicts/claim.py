"""Defines a built-in claim: its statement, its parts, and the margins fixed before any run."""

import math
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from testbed.analysis.queries import host_clock
from testbed.analysis.queries.run_counts import count_runs
from testbed.analysis.stats.estimates import Estimate, Interval, Proportion, margin_p_values
from testbed.analysis.stats.growth_classes import SURE_ALPHA
from testbed.verdicts import load_samples, size_tests
from testbed.verdicts.assumptions import DATAGRAMS, LONG_HORIZON, Assumption
from testbed.verdicts.relation import Relation
from testbed.verdicts.rules import LEAST_SIZES, LEAST_SPAN, geometric_mean, pooled_ratio
from testbed.verdicts.selection import ComparableRuns
from testbed.verdicts.verdict import ALPHA, SUPPORTED, Curve, Finding

WHOLE_CLAIM = "all"
"""Stands for the name of a part in a finding on the whole claim."""

_SEVERAL_SIZES = Assumption(
    "there are enough sizes to measure growth",
    lambda _: False,
    lambda cell: f"only {cell.nodes:,} hosts",
)
"""It is tested only for an arm of one size, and fails there."""


@dataclass(frozen=True)
class Choice:
    """How a claim assumes that the nodes of a protocol choose whom they contact: independently of
    earlier choices and of other nodes."""

    law: str
    """The distribution of the targets: "uniform" over all other nodes, or "nested" as in
    `topology_aware`."""
    steady: bool = True
    """Whether a node that has begun makes as many contacts in each round as its fan-out. Otherwise
    it may stop by itself. In both cases it never makes more."""

    def __str__(self) -> str:
        whom = {
            "uniform": "chosen uniformly from all other nodes",
            "nested": (
                "chosen outside a group of g nodes with probability 1/g, and otherwise uniformly "
                "within it"
            ),
        }[self.law]
        return (
            f"{'' if self.steady else 'at most '}b contacts per node per round, {whom}, "
            "independent of earlier contacts and of other nodes"
        )


@dataclass(frozen=True)
class Part:
    """One line of the verdict table: the *form* (order of growth), a *constant*, or a *check*."""

    margin: Interval
    """The part holds if the measured value lies between these bounds."""
    reason: str
    """The measured value, optionally followed by ". Rationale: " and the reason for the margin.
    The reference omits the rationale."""
    plot: str = ""
    """The name of the plot that shows it, if there is one."""
    expected: str = SUPPORTED
    check: bool = False
    """Whether it only checks agents and network. If it fails, the claim cannot be supported, but it
    is not a claim itself."""
    source: str = ""
    """The source of the sentence that it judges, if that is not the source of the claim."""
    says: str = ""
    """A sentence for readers, with a place {} for the measured value or {note} for the first note.
    The first part that has one speaks for the claim."""
    choices: Mapping[str, Choice] = field(default_factory=dict)
    """For `target_check`: how the nodes of each protocol are assumed to choose."""
    summary: str = ""
    """The claim's line on the screen of a validation, if this part holds: at most 73 characters, or
    45 with `by_size`. It may use {value}, {predicted}, {note} and {loss} ("49.9% of" as achieved on
    hosts, otherwise "half"). Without one, the title stands."""
    by_size: str = ""
    """The quantity in the finding's `details`, if they have a mean for each size."""
    experiments: tuple[str, ...] = ()
    """The experiments whose runs judge it, if these are not all of the claim's. If the part is
    open, only they get more runs."""
    requires: tuple[Assumption, ...] = ()
    """What this part assumes besides `Claim.requires`."""
    needs_sizes: bool = False
    """Whether it is about growth with the size. Then runs of a single size do not judge it."""
    constant: bool = False
    """Whether it compares with a constant of the lecture's protocol. A user's protocol may have
    another constant, and still do what the claim says."""
    set_by_targets: bool = False
    """Whether that constant follows from the lecture's choice of targets. A user's protocol with
    another constant must choose otherwise, so the check of its targets casts no doubts."""
    any_targets: bool = False
    """Whether it judges a user's protocol however that chooses its targets."""


@dataclass(frozen=True)
class Claim:
    """A registered claim; `id` is its number in the list of claims, such as C1."""

    id: str
    title: str
    statement: str
    source: str
    assumptions: tuple[str, ...]
    parts: Mapping[str, Part]
    refuted_if: str
    evidence: tuple[str, ...]
    """The kinds of evidence: emulated (runs on hosts), simulated (runs of the event engine, or
    samples of `testbed.claims.rules.model_samples`), computed (exact from a model),
    arithmetic."""
    estimator: str
    """The measured value, and the method for its interval."""
    expect: tuple[str, ...]
    """The expectations of theory, which depend on the conditions."""
    family: str
    """The claims that share one error rate; see docs/internals/statistics.md."""
    experiments: tuple[str, ...] = ()
    """The shipped experiments whose runs judge it. Each names the variants that run it."""
    simulated: Mapping[str, int] = field(default_factory=dict)
    """The experiments among them that are also simulated, with the number of simulated runs for
    each run on hosts."""

    system: str = ""
    """The system whose gossip it judges, by the name that the lecture has for it."""

    looks: tuple[float, ...] = (1.0,)
    """The fractions of its runs after which a full validation tests the claim. Each such interim
    analysis is a *look*, and the runs stop when the claim's family is decided. All claims of a
    family have the same looks; see `testbed.analysis.stats.alpha_spending`."""
    protocols: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    """The protocols whose runs it needs, by experiment. Of an experiment that is not named here, it
    needs all."""
    shown_only: tuple[str, ...] = ()
    """Protocols that run only for comparison in its plots. No verdict depends on them."""
    about_programs: bool = False
    """Whether its nodes are programs, so that its own rules also judge another program."""
    requires: tuple[Assumption, ...] = ()
    """What all parts assume of the runs that judge them. Other runs get no verdict, but a finding
    that names the assumption. `assumptions` describes the setting for readers."""
    baseline: str = ""
    """An experiment that has the same undisturbed cells as the claim's own. A quick validation that
    runs it anyway takes these runs from there."""
    rests_on: tuple[str | tuple[str, ...], ...] = ()
    """The parts that must be judged, and hold, before the title is said to hold; by default, all.
    Of the parts in an inner tuple, the first one that has a finding counts."""
    needs_sizes: bool = False
    """Whether the title states a growth, although its parts are judged size by size."""
    subject: str = ""
    """Two or three words that identify the claim in a summary's list of untested claims."""
    relation: Relation | None = None
    """How the title relates to what the lecture says. Every numbered claim has one."""

    @property
    def tests(self) -> int:
        """The number of parts that are not checks. Each is one test in Holm's procedure."""
        return sum(not part.check for part in self.parts.values())

    def experiments_of(self, part: str) -> tuple[str, ...]:
        """Returns the experiments whose runs may decide a part: its own, or else the claim's."""
        return (part in self.parts and self.parts[part].experiments) or self.experiments

    def outside(
        self, part: str, *arms: ComparableRuns, also: Sequence[Assumption] = ()
    ) -> Finding | None:
        """Checks whether the arms are outside the assumptions of the claim, of the part, or in
        `also`. Returns a skipped finding that names the first unmet one; None if all hold.
        `DATAGRAMS` is always assumed. An assumption with `if_unfinished` counts only in cells with
        an unfinished run."""
        own = self.parts[part].requires if part in self.parts else ()
        for assumption in (DATAGRAMS, *self.requires, *also, *own):
            for arm in arms:
                cell = next((each for each in arm.cells if not assumption.holds(each)), None)
                if cell is not None and assumption.if_unfinished:
                    cells = arm.unfinished_cells
                    cell = next((each for each in cells if not assumption.holds(each)), None)
                if cell is not None:
                    details = assumption.describe_instead(cell)
                    if remedy := assumption.remedy(cell):
                        details += f"; {remedy}"
                    (finding,) = self.skipped(
                        *([part] if part in self.parts else []),
                        because=f"it assumes that {assumption.text}{details}",
                    )
                    stated: dict[str, Any] = _make_arm_fields(arm) | {"runs": 0, "voided": 0}
                    return replace(
                        finding, assumption=assumption.text, assumption_details=details, **stated
                    )
        return None

    def split(
        self,
        arms: Iterable[ComparableRuns],
        part: str = WHOLE_CLAIM,
        also: Sequence[Assumption] = (),
    ) -> tuple[list[ComparableRuns], list[Finding]]:
        """Returns the arms that meet the part's assumptions, and a skipped finding for each other
        arm."""
        checked = [(arm, self.outside(part, arm, also=also)) for arm in arms]
        return [arm for arm, why in checked if why is None], [why for _, why in checked if why]

    def each(
        self,
        arms: Iterable[ComparableRuns],
        assess: Callable[[ComparableRuns], Finding | Sequence[Finding]],
        part: str = WHOLE_CLAIM,
    ) -> list[Finding]:
        """Returns the findings of `assess` on each arm that meets the part's assumptions, followed
        by a skipped finding for each other arm."""
        fit, outside = self.split(arms, part)
        findings: list[Finding] = []
        for result in map(assess, fit):
            findings += [result] if isinstance(result, Finding) else result
        return findings + outside

    def finding(self, part: str, arm: ComparableRuns | None = None, **measured: Any) -> Finding:
        """Returns a finding on one part, with the conditions of the arm. The keywords are fields of
        `Finding`.

        The keyword `measured` is tested against the part's margin, unless `p_support` and
        `p_refute` are given. `each_size` may add an estimate for each size, see
        `size_tests.apply_size_tests`. If the arm does not meet the assumptions, the part is not
        judged.
        """
        if arm is not None and (outside := self.outside(part, arm)):
            return outside
        registered = self.parts[part]
        has_one_size = arm is not None and len(arm.sizes) == 1 and registered.needs_sizes
        if arm and has_one_size and (outside := self.outside(part, arm, also=[_SEVERAL_SIZES])):
            return outside
        frame: dict[str, Any] = {"margin": registered.margin, **measured}
        each_size = frame.pop("each_size", {})
        if "measured" in frame and "p_support" not in frame:
            frame["p_support"], frame["p_refute"] = margin_p_values(
                frame["measured"], frame["margin"]
            )
        frame = size_tests.apply_size_tests(frame, each_size)
        if arm is not None:
            frame = _make_arm_fields(arm) | frame
            if registered.needs_sizes and frame.get("no_verdict_reasons"):
                frame["remedy"] = _suggest_more_sizes(arm)
            if frame.get("p_refute", 1) <= ALPHA and {"cell", "seed"} <= {*arm.rows}:
                runs = arm.unfinished
                frame["unfinished_runs"] = frozenset(zip(runs["cell"], runs["seed"], strict=True))
            if not registered.check and (
                reasons := load_samples.list_no_support_reasons(arm.valid_runs)
            ):
                frame["no_support_reasons"] = (*frame.get("no_support_reasons", ()), *reasons)
            timed = LONG_HORIZON in (*self.requires, *registered.requires)
            if timed and "measured" in frame and (missed := len(arm.unfinished)):
                left_out = (
                    f"{missed} of {len(arm.valid_runs)} runs missed a node, so they have no "
                    "completion time"
                )
                frame["notes"] = (*frame.get("notes", ()), left_out)
            if "measured" in frame and "rounds" in frame["length"]:
                frame["notes"] = (*frame.get("notes", ()), _describe_measured_rounds(arm))
        return Finding(
            claim=self.id,
            part=part,
            statement=self.statement,
            source=registered.source or self.source,
            expected=registered.expected,
            check=registered.check,
            plot=registered.plot,
            **frame,
        )

    def compared(
        self,
        part: str,
        arms: Sequence[ComparableRuns],
        ratios: Mapping[str, Estimate],
        *,
        predicted: float = math.nan,
        unit: str,
        curves: tuple[Curve, ...] = (),
        expected: Mapping[str, float] | None = None,
    ) -> Finding:
        """Returns a finding on the geometric mean of `ratios`, whose keys label them in the notes.

        It states the conditions of the first arm, and is blocked if any arm must not be judged.
        Each ratio is also tested alone, unless theory's `expected` value for it is outside the
        margin, as in very small groups. The geometric mean of these values replaces `predicted`.
        An infinite time refutes the part, if the first arm surely misses hosts too often.
        """
        if outside := self.outside(part, *arms):
            return outside
        problems = [text for arm in arms for text in arm.list_problems()]
        if not problems and any(ratio.value == math.inf for ratio in ratios.values()):
            reach = size_tests.Reach.from_arm(arms[0])
            if reach.p_refute <= SURE_ALPHA:
                return self.finding(part, arms[0], refutation=reach.refutation, **reach.report())
        problems = problems or [
            f"{name}: no ratio, because a run ended before it reached all nodes"
            for name, ratio in ratios.items()
            if not math.isfinite(ratio.value)
        ]
        frame: dict[str, Any] = {
            "predicted": predicted if expected is None else geometric_mean([*expected.values()]),
            "unit": unit,
            "runs": sum(arm.runs for arm in arms),
            "voided": sum(arm.voided for arm in arms),
        }
        if problems or not ratios:
            why = tuple(dict.fromkeys(problems)) or ("no sizes in common",)
            return self.finding(part, arms[0], no_verdict_reasons=why, **frame)
        words = ", ".join(f"{name}: {ratio.value:.2f}" for name, ratio in ratios.items())
        measured = pooled_ratio(list(ratios.values()))
        low, high = self.parts[part].margin
        frame["each_size"] = {
            name: ratio
            for name, ratio in ratios.items()
            if expected is None or low < expected[name] < high
        }
        return self.finding(
            part, arms[0], measured=measured, notes=(words,), curves=curves, **frame
        )

    def modelled(
        self,
        part: str,
        conditions: Mapping[str, Any],
        measured: Estimate | Proportion,
        *,
        predicted: float | Interval,
        runs: int = 0,
        evidence: str = "simulated",
        **more: Any,
    ) -> Finding:
        """Returns a finding that tests `measured`, an estimate from a model's samples, against the
        part's margin."""
        return self.finding(
            part,
            conditions={**conditions, "evidence": evidence},
            measured=measured,
            predicted=predicted,
            runs=runs,
            evidence=evidence,
            **more,
        )

    def skipped(self, *parts: str, because: str) -> list[Finding]:
        """Returns a finding with this reason for each part that is not judged. Without parts,
        returns one finding for the whole claim."""
        findings = [self.finding(part, skipped=because) for part in parts or list(self.parts)[:1]]
        return findings if parts else [replace(findings[0], part=WHOLE_CLAIM, plot="", margin=None)]

    def not_run(self, *parts: str, because: str) -> list[Finding]:
        """Returns a blocked finding with this reason for each part that has no runs."""
        return [self.finding(part, no_verdict_reasons=(f"not run: {because}",)) for part in parts]


def describe_arm_conditions(arm: ComparableRuns) -> dict[str, Any]:
    """Returns the `conditions` of a finding on an arm."""
    return {
        "protocol": arm.protocol,
        **arm.conditions,
        "options": arm.options,
        **({"parameters": varied} if (varied := _label_varied_parameters(arm)) else {}),
        "sizes": arm.sizes,
    }


def _make_arm_fields(arm: ComparableRuns) -> dict[str, Any]:
    """Returns the fields of a finding that describe its runs."""
    return {
        "conditions": describe_arm_conditions(arm),
        "runs": arm.runs,
        "voided": arm.voided,
        "evidence": arm.conditions["evidence"],
        "from_model": any(cell.engine for cell in arm.cells),
        "length": _find_run_length_settings(arm),
        "clock": host_clock.name_cell_clocks(arm.cells),
    }


def _describe_measured_rounds(arm: ComparableRuns) -> str:
    rows = load_samples.select_measured(arm.valid_runs)
    return f"{(rows['rounds'] * rows['runs']).sum():,.0f} rounds were measured in total"


def _suggest_more_sizes(arm: ComparableRuns) -> str:
    """Returns the remedy for too few sizes if `hosts_per_subnet` sets them; otherwise "". The usual
    remedy, `nodes`, does not work then."""
    sizes = arm.sizes
    if not any(cell.parameters.get("hosts_per_subnet") for cell in arm.cells):
        return ""
    if len(sizes) >= LEAST_SIZES and max(sizes) >= LEAST_SPAN * min(sizes):
        return ""
    return "add sizes: give more values of subnets, or give nodes in place of hosts_per_subnet"


def _label_varied_parameters(arm: ComparableRuns) -> dict[str, Any]:
    """Returns the topology's parameters in which the arm differs from others. A text value includes
    its name: `core = r1`."""
    named = {}
    for name in arm.varied_parameters:
        if isinstance(value := arm.parameters[name], str) and not {"=", "#"} & {*value}:
            value = value.replace(" ", " = ", 1)
        if value is not None:  # otherwise it grows with the size
            named[name] = value
    return named


def _find_run_length_settings(arm: ComparableRuns) -> dict[str, int]:
    """Returns the settings that give an arm more data, `repeats` or `rounds`, each with its largest
    value at any size."""
    if not arm.cells or arm.rows.empty:
        return {}
    rows = arm.rows
    if arm.cells[0].run.kind == "saturated" and {"rounds", "runs"} <= {*rows}:
        watched = (rows["rounds"] * rows["runs"]).groupby(rows["nodes"]).sum()
        length = {"rounds": math.ceil(watched.max())}
        if any(rows.get("has_memory", ())):  # longer runs alone may not narrow the interval
            length["repeats"] = int(load_samples.count_runs(rows).max())
        return length
    return {"repeats": max(count_runs(of_size) for _, of_size in rows.groupby("nodes"))}
