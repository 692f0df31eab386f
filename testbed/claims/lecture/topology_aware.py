"""C12: topology-aware choice loads the core router O(1) per round, and still takes O(log N) time.

Load: its growth comes first, and is judged for any protocol, whatever its constant. A slope that is
not significant would be no evidence for O(1). So the exponent must be surely below half of that of
log N, and the load must not rise among the larger sizes.

The constant is a second statement. When every node of two subnets spreads the multicast, 2b
datagrams cross the core in a round, at any size. The rate must lie within 5% of 2b over all sizes
together, and within 20% at *every* size. One packet at the core takes N/2 datagrams, so a narrower
margin for large sizes would take most of the time.

While the multicast spreads, only infected nodes send it, so fewer datagrams cross. The saturated
load is a bound for these rounds. They are judged apart, because saturated rounds have no first
copies, and miss whatever a node sends in answer to one. A load above that bound is still O(1) if it
does not grow.

Time: the multicast spreads through one subnet, waits until a datagram crosses the core, and then
spreads through the other subnet. So the time T grows like log N, but with a larger factor than with
uniform choice. The ratio of the two factors tends to 1.5 in `free` timing (3/b against 2/b per ln
N) and to 1.6 in synchronous rounds, but slowly: at 8..256 nodes it is 1.1..1.3. So the measured
ratio is compared with the reference at the same sizes, not with the limit.

On any other network, the load that `theory.network_load` predicts takes the place of 2b, and the
reference is drawn on that network. Each branch of the core adds b packets a round, so the load is
O(1) only for a fixed number of branches.
"""

import math
from collections.abc import Mapping, Sequence
from dataclasses import replace

from testbed.analysis.stats import estimates
from testbed.analysis.stats.estimates import Estimate, Interval
from testbed.analysis.stats.growth_classes import CONSTANT, SURE_ALPHA, Growth
from testbed.analysis.theory import target_laws
from testbed.analysis.theory.topology_aware_crossings import topology_aware_crossings
from testbed.claims.rules import constant_load, one_size, predicted_time, target_check
from testbed.experiment.expect import growth_laws
from testbed.records.tables import RunTables
from testbed.verdicts import assumptions as assume
from testbed.verdicts import (
    cut_short,
    larger_sizes,
    load_samples,
    predicted_load,
    rules,
    size_series,
    user_protocols,
)
from testbed.verdicts.claim import Claim, Part
from testbed.verdicts.relation import ADDED_ASSUMPTION, Relation
from testbed.verdicts.selection import (
    ComparableRuns,
    select_dissemination_arms,
    select_saturated_arms,
    select_spreading_arms,
)
from testbed.verdicts.verdict import ALPHA, Finding

PROTOCOL, UNIFORM = "topology_aware", "push"
LOAD, TIME, SLOWDOWN = "load: constant", "time: form", "time: constant"
SPREADING = "load: while spreading"

EACH_SIZE = Interval(0.8, 1.2)
"""The load of every single size, over 2b."""

SLOWDOWN_FROM = 16
"""The smallest size for the slowdown. In two subnets of four nodes, the two phases cannot be
distinguished."""

_GROWTH = "load: form"

_SUBNETS = assume.Assumption(
    "there are at least two subnets", lambda cell: len(cell.subnet_sizes) > 1, lambda cell: "one"
)
_AT_CORE = (predicted_load.USED_CORE, predicted_load.INDEPENDENT_TARGETS)
_BOUNDED_BY_SATURATION = (
    assume.setting("timing", "free", "sync", "restart", "poisson"),
    predicted_load.INDEPENDENT_TARGETS,
)
"""Otherwise the lecture's own protocol may exceed the bound while the multicast spreads."""

CLAIM = Claim(
    id="C12",
    title="topology-aware choice: core load O(1) per round, time O(log N)",
    # Older versions judged the growth by the constant, and had no part on the spreading.
    rests_on=((_GROWTH, LOAD), (SPREADING, TIME), TIME),
    statement=(
        "If a node in a subnet of n_i members chooses each target inside the subnet with "
        "probability 1 - 1/n_i, the number of packets per round through the core router does not "
        "depend on N. The number of rounds needed to reach all nodes still grows like log N."
    ),
    source='lecture, "Topology-Aware Gossip": router load = O(1), dissemination time = O(log(N))',
    relation=Relation(
        ADDED_ASSUMPTION, "the number of subnets is fixed, and all of them grow with N"
    ),
    assumptions=(
        "the network has at least two subnets, and the load is measured at a core of one or more "
        "routers",
        "the number of subnets, or of branches below the core, stays fixed as N grows",
        "the load is measured per round, not per multicast",
        "every node spreads the multicast while the constant load is measured (saturated rounds)",
        "each message is one packet, and the prediction accounts for loss before the core",
        "nodes gossip forever while latency is measured",
    ),
    requires=(_SUBNETS,),
    parts={
        _GROWTH: Part(
            needs_sizes=True,
            any_targets=True,
            requires=(*assume.SATURATED, predicted_load.USED_CORE),
            by_size=rules.CORE_BY_SIZE,
            says="the load on the core router grew like N^{:.2f}",
            margin=Interval(-math.inf, 0.125),
            reason="growth exponent of core packets per round. The limit is half the exponent of "
            "log N over the tested sizes, and is shown for 16 to 256 nodes. The part stays open if "
            "the load rises significantly, and by more than 6%, among the larger sizes. A "
            "replacement must also pass the test of a claimed O(1)",
            plot="core_load",
            experiments=("core_load",),
        ),
        LOAD: Part(
            constant=True,
            set_by_targets=True,
            requires=(*predicted_load.KNOWN_LOAD, predicted_load.HAS_FAN_OUT, *_AT_CORE),
            summary="topology-aware choice: O(1), predicted {predicted:.3g}",
            by_size=rules.CORE_BY_SIZE,
            says="the core router carried {} packets per round, regardless of the group size",
            margin=Interval(0.95, 1.05),
            reason="core packets per round over all sizes, divided by the prediction, which is 2b "
            "for two subnets. Each size must also be within 20% of the prediction. Rationale: on "
            "other networks, the prediction follows from the routes and losses. Verdicts report "
            "the packets, not the ratio",
            plot="core_load",
            experiments=("core_load",),
        ),
        SPREADING: Part(
            any_targets=True,
            requires=(
                assume.ONE_PACKET,
                predicted_load.USED_CORE,
                assume.NO_DUPLICATES,
                *assume.SPREADS_TO_ALL,
            ),
            margin=Interval(-math.inf, EACH_SIZE.high),
            reason="packets per round between subnets until the last node is reached, divided by "
            "the same prediction, at every size. A user's protocol is compared with its own "
            "saturated load, if that is constant. A higher load passes only if it meets the rule "
            "of `load: form`. Rationale: saturated rounds give the upper bound. Unless there are "
            "two subnets and no loss before the core, the core's own counter is used. Verdicts "
            "report the packets at the size with the highest load",
            experiments=("latency",),
        ),
        TIME: Part(
            needs_sizes=True,
            requires=assume.SPREADS_TO_ALL,
            summary="topology-aware gossip needs O(log N)",
            by_size=rules.ROUNDS_BY_SIZE,
            says=rules.SAYS_LOG_GROWTH,
            margin=Interval(-math.inf, rules.EXPONENT_SUPPORTS),
            reason="growth exponent of the time to reach all nodes, by the O(log N) rule. "
            "Rationale: the reference gives 0.34 over 8..256 nodes",
            plot="dissemination_time",
            experiments=("latency",),
        ),
        SLOWDOWN: Part(
            constant=True,
            requires=(*assume.SPREADS_TO_ALL, *predicted_time.MODELLED),
            margin=Interval(0.9, 1.1),
            reason="slowdown relative to uniform push, divided by the reference model's slowdown "
            "(1.2 for 16 to 256 nodes). Verdicts report the slowdown itself. Rationale: uniform "
            "choice itself (1.0) would lie outside",
            plot="dissemination_time",
            experiments=("latency",),
        ),
        target_check.CHECK: target_check.make_check_part(topology_aware=target_check.NESTED),
    },
    refuted_if="load, form: the interval of the exponent lies above its bound; "
    "load, constant: the interval of packets a round lies outside 5% of 2b for all sizes "
    "together, or outside 20% at some size; load, while spreading: it lies over 1.2 times 2b at "
    "some size, and grows if there are three sizes; time, form: as for C1; time, constant: "
    "the interval of the slowdown lies outside 10% of the reference's value",
    evidence=("emulated", "simulated"),
    estimator="load: as for C11, for all sizes together; while spreading: mean over the runs of a "
    "size, from the senders' traces; time: as for C1; slowdown: mean time "
    "over that of uniform choice, geometric mean over the sizes",
    expect=(
        "load: 2b packets a round for two subnets and m b for m subnets, at any size and timing",
        "time for each unit of ln N, with a fixed number of subnets: 2/ln(1+b) + 1/b in "
        "synchronous rounds, 3/b in free timing",
        "slowdown in free timing with b = 2: 1.08 at 8 nodes and 1.27 at 256; the limit is 1.5",
    ),
    family="scaling",
    experiments=("core_load", "latency"),
    protocols={"core_load": (PROTOCOL,)},
    looks=(0.3, 0.6, 1.0),
)


def core_packets(fan_out: int) -> float:
    """Returns the packets a round through the core of two saturated subnets: 2b, at any size."""
    return topology_aware_crossings((1, 1), fan_out)


def judge(tables: Sequence[RunTables], replacements: Mapping[str, str]) -> list[Finding]:
    aware, uniform = (replacements.get(name, name) for name in (PROTOCOL, UNIFORM))
    usual = larger_sizes.drop_larger_sizes(tables)
    spread, baselines = (
        size_series.join_size_series(select_dissemination_arms(usual, p)) for p in (aware, uniform)
    )
    full = size_series.join_size_series(select_saturated_arms(usual, aware))
    own_load = (
        constant_load.find_highest_constant_load(full)
        if aware in user_protocols.list_user_protocols(usual)
        else 0.0
    )

    def compare_with_baseline(arm: ComparableRuns) -> Finding:
        stated = user_protocols.fill_push_defaults(arm)
        return assess_slowdown(arm, next((b for b in baselines if b.matches(stated)), None))

    def assess_load_while_spreading(arm: ComparableRuns) -> Finding:
        # The traces give no rate for a run that did not finish, but the core's counters do.
        lacks_rates = _list_sizes_without_rate(arm) or cut_short.count_by_size(arm)
        if arm.meets(assume.TWO_SUBNETS, assume.LOSS_AFTER_CORE) and not lacks_rates:
            return assess_spreading(arm, own_load)
        counted = (
            c
            for t in (usual, tables)
            for c in size_series.join_size_series(select_spreading_arms(t, aware))
        )
        same = next((c for c in counted if c.cells == arm.cells), None)
        return _assess_spreading_from_counters(arm, same, own_load)

    def load_growth(arm: ComparableRuns) -> Finding:
        finding = constant_load.assess_constant_load(CLAIM, _GROWTH, arm)
        if PROTOCOL not in replacements:
            return finding
        return constant_load.add_growth_test(finding, arm, growth_laws.CONSTANT)

    loads = [*CLAIM.each(full, load_growth, _GROWTH), *CLAIM.each(full, assess_load, LOAD)]
    times = [
        *CLAIM.each(
            larger_sizes.select_series(CLAIM, SPREADING, tables, aware),
            assess_load_while_spreading,
            SPREADING,
        ),
        *CLAIM.each(larger_sizes.select_series(CLAIM, TIME, tables, aware), assess_time, TIME),
        *one_size.judge_reach(CLAIM, TIME, spread),
        *CLAIM.each(spread, compare_with_baseline, SLOWDOWN),
    ]
    because = "no run of topology_aware that spreads from one source"
    return [
        *(loads or CLAIM.not_run(_GROWTH, LOAD, because="no saturated run of topology_aware")),
        *(times or CLAIM.not_run(SPREADING, TIME, SLOWDOWN, because=because)),
    ]


def _scale_margin(margin: Interval, predicted: float) -> Interval:
    """Converts a margin for the ratio to a prediction into the prediction's unit."""
    return Interval(margin.low * predicted, margin.high * predicted)


def assess_load(arm: ComparableRuns) -> Finding:
    """Returns the finding on whether the core's packets a round are near their prediction, pooled
    and at every size (intersection-union)."""
    expected = predicted_load.predict_core_load_by_size(arm, target_laws.NESTED)
    problems = predicted_load.list_problems(arm, expected)
    if size_series.is_registered_series(arm):
        problems += size_series.list_size_problems(arm, rules.LEAST_SPAN)
    if problems:
        return CLAIM.finding(LOAD, arm, no_verdict_reasons=problems)
    rows = load_samples.select_measured(arm.valid_runs)
    watched = rows["rounds"] * rows["runs"]
    predicted = float((watched * rows["nodes"].map(expected)).sum() / watched.sum())
    predicted = round(predicted, 9)
    margin = _scale_margin(CLAIM.parts[LOAD].margin, predicted)
    pooled = predicted_load.estimate_ratio_to_prediction(arm, expected).scaled(predicted)
    loads = {n: arm.core_load(n) for n in arm.sizes}
    tests = [(pooled, margin)]
    tests += [(load, _scale_margin(EACH_SIZE, expected[n])) for n, load in loads.items()]
    notes = [", ".join(f"N={n}: {load.value:.2f}" for n, load in loads.items())]
    if not arm.meets(assume.TWO_SUBNETS):
        notes.append(f"predicted: {', '.join(f'{load:.2f}' for load in expected.values())}")
        notes.append("the load is O(1) only for a fixed number of subnets, or of core branches")
    is_flat = len(loads) >= rules.LEAST_SIZES and Growth(loads).law == CONSTANT
    place, figure, margin = _find_deciding_load(tests, arm.sizes)
    predicted = round((margin.low + margin.high) / 2, 9)
    return CLAIM.finding(
        LOAD,
        arm,
        summary="" if is_flat else "the load is as predicted",
        refutation=f"{place}, the load is {figure.value:.3g} packets per round, but the "
        f"lecture's protocol should give {predicted:.3g} (allowed: {margin.low:.3g} to "
        f"{margin.high:.3g})",
        predicted=predicted,
        measured=figure,
        unit=f"core packets per round, {'all sizes together' if figure is pooled else place}",
        margin=margin,
        p_support=max(load.p_within(*within) for load, within in tests),
        p_refute=min(1.0, len(tests) * min(load.p_outside(*within) for load, within in tests)),
        further_test="within 20% of the prediction at every size",
        notes=tuple(notes),
        details=rules.tabulate_by_size(loads),
    )


def _find_deciding_load(
    tests: Sequence[tuple[Estimate, Interval]], sizes: Sequence[int]
) -> tuple[str, Estimate, Interval]:
    """Returns the label, load and margin to report. `tests` has the load and margin of all sizes
    pooled, then of each size. The pooled test is chosen unless a single size is more surely outside
    its margin; of several sure ones, the farthest is chosen."""
    places = ["over all sizes", *(f"with {n:,} hosts" for n in sizes)]
    ranks = [
        (max(load.p_outside(*margin), SURE_ALPHA), -abs(2 * load.value / sum(margin) - 1))
        for load, margin in tests
    ]
    worst = ranks.index(min(ranks)) if min(ranks)[0] < ALPHA else 0
    return places[worst], *tests[worst]


def assess_spreading(arm: ComparableRuns, own_load: float = 0.0) -> Finding:
    """Returns the finding on whether the core's load while a multicast spreads stays within the
    saturated load, from the senders' traces. `own_load` is the saturated load of a user's protocol,
    which may have a higher constant."""
    column = "core_crossings_per_round"
    rates = {
        n: _list_finite_values(arm, n, column) if column in arm.rows else [] for n in arm.sizes
    }
    problems = arm.list_problems()
    if any(len(each) < 2 for each in rates.values()):
        problems = problems or ("too few runs with traces reached every node",)
    if problems:
        return CLAIM.finding(SPREADING, arm, no_verdict_reasons=problems)
    sent = dict.fromkeys(rates, own_load or core_packets(int(arm.conditions["fan_out"] or 0)))
    return _compare_with_saturation(
        arm, {n: estimates.mean(each) for n, each in rates.items()}, sent
    )


def _assess_spreading_from_counters(
    arm: ComparableRuns, counted: ComparableRuns | None, own_load: float
) -> Finding:
    """Returns the finding on the core's load while a multicast spreads, from the core's own counts
    in `counted`. `own_load` is the saturated load of a user's protocol, or 0. The senders' traces
    do not tell which datagrams get to the core of another network, or past a loss before the core.
    A shorter run counts as one round."""
    if any(cell.run.kind == "saturated" for cell in arm.cells):
        because = 'saturated runs count packets only after the warm-up; set kind = "dissemination"'
        return CLAIM.finding(SPREADING, arm, skipped=because)
    if problems := arm.list_problems():
        return CLAIM.finding(SPREADING, arm, no_verdict_reasons=problems)
    if counted is not None:
        rows = counted.valid_runs
        is_short = rows["nodes"].isin(_list_sizes_without_rate(arm)) & (rows["runs"] > 0)
        rows = rows.assign(rounds=rows["rounds"].mask(is_short & (rows["rounds"] < 1), 1.0))
        counted = replace(counted, rows=rows[is_short | rows["core_packets_per_round"].notna()])
    if counted is None or counted.sizes != arm.sizes:
        return CLAIM.finding(SPREADING, arm, skipped="the core load was not measured at every size")
    loads = {n: counted.core_load(n) for n in arm.sizes}
    predicted = predicted_load.predict_core_load_by_size(arm, target_laws.NESTED)
    has_fan_out = arm.meets(predicted_load.HAS_FAN_OUT)
    return _compare_with_saturation(
        arm, loads, {n: own_load or predicted[n] * has_fan_out for n in loads}
    )


def _list_sizes_without_rate(arm: ComparableRuns) -> list[int]:
    """Returns the sizes at which `window_rounds` is 0, because runs last less than a round on
    average."""
    return [n for n in arm.sizes if 0 in arm.values("window_rounds", n)]


def _compare_with_saturation(
    arm: ComparableRuns, loads: Mapping[int, Estimate], saturation: Mapping[int, float]
) -> Finding:
    """Returns the finding on whether the loads stay within the saturated load, or else do not grow.
    `saturation` has that load by size, or 0 if it is unknown."""
    margins = {n: _scale_margin(CLAIM.parts[SPREADING].margin, saturation[n]) for n in loads}
    if any(loads[n].value >= margins[n].high for n in loads):
        growth = Growth(loads)
        if growth.has_enough_sizes:
            finding = constant_load.assess_exponent(CLAIM, SPREADING, arm, growth, predicted=0.0)
            shown = (
                f"while the multicast spreads, the core carries {loads[min(loads)].value:.3g} to "
                f"{loads[max(loads)].value:.3g} packets per round over {growth.size_range}"
            )
            return replace(finding, unit=f"{finding.unit}, until all are infected", shown=shown)
        if not all(saturation.values()):
            return CLAIM.finding(
                SPREADING, arm, skipped="it needs a protocol with a fan_out, or three group sizes"
            )
        if outside := CLAIM.outside(SPREADING, arm, also=_BOUNDED_BY_SATURATION):
            return outside
    most = max(loads, key=lambda n: loads[n].value / saturation[n])
    return CLAIM.finding(
        SPREADING,
        arm,
        measured=loads[most],
        unit=f"core packets per round until all are infected, N={most}",
        margin=margins[most],
        p_support=max(loads[n].p_within(*margins[n]) for n in loads),
        p_refute=min(1.0, len(loads) * min(loads[n].p_outside(*margins[n]) for n in loads)),
        notes=(", ".join(f"N={n}: {load.value:.2f}" for n, load in loads.items()),),
    )


def assess_time(arm: ComparableRuns) -> Finding:
    """Returns the finding on whether the dissemination time grows like log N, by the rule of C1."""
    return CLAIM.finding(TIME, arm, **predicted_time.report_time_growth(arm, target_laws.NESTED))


def assess_slowdown(arm: ComparableRuns, baseline: ComparableRuns | None) -> Finding:
    """Returns the finding on the time divided by that of uniform choice. The ratio is pooled over
    the sizes, and compared with the reference's."""
    if baseline is None:
        return CLAIM.finding(
            SLOWDOWN,
            arm,
            no_verdict_reasons=("not run: no runs of push under the same conditions",),
        )
    if outside := CLAIM.outside(SLOWDOWN, arm, baseline):
        return outside
    if max(arm.sizes) < SLOWDOWN_FROM:
        assumed = f"there are at least {SLOWDOWN_FROM} hosts, so that the slowdown is measurable"
        return size_series.report_unmet_assumption(
            CLAIM, SLOWDOWN, arm, assumed, f"{max(arm.sizes)} hosts"
        )
    sizes = [n for n in arm.sizes if n >= SLOWDOWN_FROM and n in baseline.sizes]
    problems = (*arm.list_problems(), *baseline.list_problems())
    pairs = {n: (_list_finite_values(arm, n), _list_finite_values(baseline, n)) for n in sizes}
    if not pairs or any(len(x) < 2 for pair in pairs.values() for x in pair):
        problems = problems or ("too few runs reached every node",)
    if not problems and (cut := cut_short.list_reasons(arm) or cut_short.list_reasons(baseline)):
        assumed = assume.LONG_HORIZON.text
        finding = size_series.report_unmet_assumption(CLAIM, SLOWDOWN, arm, assumed, cut[0])
        return replace(finding, remedy=cut_short.REMEDY)
    if problems:
        return CLAIM.finding(SLOWDOWN, arm, no_verdict_reasons=problems)
    ratios = {n: estimates.ratio(*map(estimates.mean, pair)) for n, pair in pairs.items()}
    pooled = rules.pooled_ratio(list(ratios.values()))
    predicted = rules.geometric_mean(
        [
            predicted_time.reference_time(arm, n, target_laws.NESTED).value
            / predicted_time.reference_time(baseline, n, target_laws.UNIFORM).value
            for n in sizes
        ]
    )
    if math.isnan(predicted):
        return CLAIM.finding(
            SLOWDOWN, arm, no_verdict_reasons=("the reference model does not reach every node",)
        )
    return CLAIM.finding(
        SLOWDOWN,
        arm,
        predicted=predicted,
        measured=pooled,
        unit=f"time, divided by that of {baseline.protocol}, N={sizes[0]}..{sizes[-1]}",
        margin=_scale_margin(CLAIM.parts[SLOWDOWN].margin, predicted),
        notes=(", ".join(f"N={n}: {r.value:.2f}" for n, r in ratios.items()),),
    )


def _list_finite_values(
    arm: ComparableRuns, nodes: int, column: str = "rounds_to_all"
) -> list[float]:
    return [value for value in arm.values(column, nodes) if math.isfinite(value)]
