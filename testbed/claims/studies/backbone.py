"""backbone: on a network with cycles, the routes predict the load of every link.

With uniform choice, a host sends b / (N - 1) packets a round to each other host. With
topology-aware choice, the g hosts of a router together send b packets a round to the N - g others.
On a ring of six equal subnets such a packet crosses 1.8 links on average. So each link carries
b N^2 / (4 (N - 1)) packets a round with uniform choice, and 1.8 b with topology-aware choice.
"""

from collections.abc import Mapping, Sequence
from dataclasses import replace

import numpy as np
import pandas as pd

from testbed.analysis.queries import cell_conditions
from testbed.analysis.queries.load import loads
from testbed.analysis.stats import estimates
from testbed.analysis.stats.estimates import Estimate, Interval
from testbed.analysis.theory.network_load import network_load
from testbed.claims.rules import target_check
from testbed.records.tables import RunTables
from testbed.verdicts import assumptions as assume
from testbed.verdicts import load_samples, predicted_load, rules
from testbed.verdicts.claim import Claim, Part
from testbed.verdicts.selection import ComparableRuns, select_saturated_arms
from testbed.verdicts.size_series import list_size_problems
from testbed.verdicts.verdict import Finding
from topologies.graph import Graph

LINKS, UNIFORM, AWARE = "every link", "uniform", "topology-aware"
PROTOCOLS = {UNIFORM: "push", AWARE: "topology_aware"}
BY_SIZE = "packets per round on the busiest link"

_CYCLES = assume.Assumption(
    "the network has cycles, and hosts at several routers",
    lambda cell: cell.graph.has_cycles and len({each.router for each in cell.graph.subnets}) > 1,
    lambda cell: cell.topology,
)

CLAIM = Claim(
    id="backbone",
    title="the routes predict the load of every link",
    rests_on=(LINKS,),
    statement=(
        "In a network with cycles, the routes predict the load on every link. The load on the "
        "busiest link grows like N with uniform gossip, and stays constant with topology-aware "
        "gossip."
    ),
    source='lecture, "Topology-Aware Gossip", applied to links instead of one core router',
    assumptions=(
        "the network has cycles, and hosts attach to the same routers at every size",
        "every node spreads the multicast (saturated rounds)",
        "there are no faults, and the prediction accounts for loss before a link",
    ),
    requires=(_CYCLES, *predicted_load.KNOWN_LOAD, assume.CONNECTED),
    parts={
        LINKS: Part(
            says="the link with the largest deviation carried {} times its predicted load",
            margin=Interval(0.9, 1.1),
            reason="packets in each direction of each link, divided by the prediction. A link that "
            "is on no route must carry no packets. Rationale: on a ring of six, equal paths that "
            "all went clockwise would change it by a third",
        ),
        UNIFORM: Part(
            needs_sizes=True,
            summary="uniform choice: O(N)",
            by_size=BY_SIZE,
            margin=Interval(0.9, 1.1),
            reason="growth exponent of the busiest link's load with uniform gossip. Rationale: N / "
            "log N has 0.73 over 12..192 nodes",
        ),
        AWARE: Part(
            needs_sizes=True,
            summary="topology-aware choice: O(1)",
            by_size=BY_SIZE,
            margin=Interval(-0.1, 0.1),
            reason="the same exponent with topology-aware gossip. Rationale: log N has 0.27 over "
            "12..192 nodes",
        ),
        target_check.CHECK: target_check.make_check_part(
            push=target_check.UNIFORM, topology_aware=target_check.NESTED
        ),
    },
    refuted_if="the interval of some link lies outside 10% of its prediction, a link without a "
    "route carries packets, or the interval of an exponent lies outside its margin",
    evidence=("emulated", "simulated"),
    estimator="the routers' counts, with errors as for C11. The busiest link is the one that the "
    "routes predict, because the highest of several equal counts is too high",
    expect=(
        "on a ring of six subnets with b = 2: 96.5 packets a round on each link with uniform "
        "choice among 192 nodes, and 3.6 with topology-aware choice at every size",
    ),
    family="backbones",
    experiments=("backbone",),
)


def expected_load(graph: Graph, choice: str, fan_out: int) -> dict[tuple[str, str], float]:
    """Returns the predicted packets a round on each link, by direction (from, to). Directions
    without packets are left out."""
    links = network_load(graph, predicted_load.LAWS[PROTOCOLS[choice]], fan_out).links
    return {ends: packets for ends, packets in links.items() if packets}


def judge(tables: Sequence[RunTables], replacements: Mapping[str, str]) -> list[Finding]:
    findings = []
    for choice, protocol in PROTOCOLS.items():
        arms = select_saturated_arms(tables, replacements.get(protocol, protocol))
        counted = [arm for arm in arms if not tables[arm.rows["directory"].iloc[0]].links.empty]
        also = [predicted_load.INDEPENDENT_TARGETS] if choice == AWARE else []
        arms, outside = CLAIM.split(counted, also=also)
        findings += outside
        for arm in arms:
            findings += assess(arm, choice, _collect_link_counts(arm, choice, tables))
        if not arms:
            because = f"no saturated run of {protocol} with per-link counters"
            findings += CLAIM.not_run(LINKS, choice, because=because)
    return findings


def _collect_link_counts(
    arm: ComparableRuns, choice: str, tables: Sequence[RunTables]
) -> pd.DataFrame:
    """Returns an arm's healthy rows of the table `links`, with the added columns `directory`,
    `nodes` and the predicted `rate`."""
    frames = []
    for directory in arm.rows["directory"].unique():
        cells = set(arm.rows.loc[arm.rows["directory"] == directory, "cell"])
        for load in loads.read_cell_loads(tables[directory], "link"):
            if load.cell in cells:
                graph = cell_conditions.read_conditions(tables[directory])[load.cell].graph
                known = expected_load(graph, choice, int(arm.conditions["fan_out"] or 1))
                rows = load.table.iloc[load.rows.ravel()]
                samples = load_samples.annotate_batches(tables[directory])[load_samples.COLUMNS]
                samples = samples.iloc[load.batches.repeat(load.rows.shape[1])]
                rows = rows.join(samples.set_axis(rows.index))
                ends = zip(rows["source"], rows["target"], strict=True)
                rates = np.array([known.get(each, 0.0) for each in ends])
                frames.append(rows.assign(directory=directory, nodes=graph.nodes, rate=rates))
    return pd.concat(frames) if frames else pd.DataFrame()


def assess(arm: ComparableRuns, choice: str, counts: pd.DataFrame) -> list[Finding]:
    """Returns the findings on the load of every link, and on the growth of the busiest link's load.
    `choice` is "uniform" or "topology-aware"; `counts` is from `_collect_link_counts`."""
    if problems := arm.list_problems(least=1):
        return [CLAIM.finding(part, arm, no_verdict_reasons=problems) for part in (LINKS, choice)]
    return [_assess_every_link(arm, counts), _assess_busiest_link_growth(arm, choice, counts)]


def _assess_every_link(arm: ComparableRuns, counts: pd.DataFrame) -> Finding:
    """Returns the finding on whether each link carries its predicted load. Support needs all
    directions within the margin (intersection-union), and refutation one outside (Bonferroni)."""
    ratios = {
        f"{source} to {target}": _estimate_ratio_to_prediction(rows)
        for (source, target), rows in counts[counts["rate"] > 0].groupby(["source", "target"])
    }
    margin = CLAIM.parts[LINKS].margin
    worst = max(ratios, key=lambda name: abs(ratios[name].value - 1))
    finding = CLAIM.finding(
        LINKS,
        arm,
        predicted=1.0,
        measured=ratios[worst],
        unit=f"packets, divided by their prediction ({worst}, the worst of {len(ratios)})",
        p_support=max(each.p_within(*margin) for each in ratios.values()),
        p_refute=min(1.0, len(ratios) * min(each.p_outside(*margin) for each in ratios.values())),
    )
    stray = counts[(counts["rate"] == 0) & (counts["packets"] > 0)]
    if stray.empty:
        return finding
    why = f"{stray['link'].iloc[0]} carried packets in a direction that no route takes"
    return replace(finding, p_support=1.0, p_refute=0.0, refutation=why)


def _estimate_ratio_to_prediction(rows: pd.DataFrame) -> Estimate:
    """Returns the ratio of a link's counted packets to the predicted ones. The error is estimated
    within each size, so that differences between sizes do not pass for scatter."""
    sizes = [(each, each["rate"] * each["rounds"]) for _, each in rows.groupby("nodes")]
    total = sum(expected.sum() for _, expected in sizes)
    return estimates.combine(
        [float(expected.sum() / total) for _, expected in sizes],
        [load_samples.estimate_rate(each, each["packets"], expected) for each, expected in sizes],
    )


def _assess_busiest_link_growth(arm: ComparableRuns, choice: str, counts: pd.DataFrame) -> Finding:
    if problems := list_size_problems(arm):
        return CLAIM.finding(choice, arm, no_verdict_reasons=problems)
    measured, predicted = {}, []
    for nodes in arm.sizes:
        rows = counts[counts["nodes"] == nodes]
        rows = rows[rows["link"] == rows.groupby("link")["rate"].sum().idxmax()]
        both = rows.groupby(["directory", "batch", "part"])
        measured[nodes] = load_samples.estimate_rate(
            both.first().reset_index(), both["packets"].sum(), both["rounds"].mean()
        )
        predicted.append(Estimate(both["rate"].sum().mean(), 0.0))
    exponent = round(estimates.exponent(arm.sizes, predicted).value, 3) + 0.0  # never -0
    margin = CLAIM.parts[choice].margin
    if not margin.low < exponent < margin.high:
        uneven = (
            f"sizes {arm.sizes}: the routes alone predict an exponent of {exponent:.2f}, because "
            "the hosts are spread unevenly; choose larger multiples of the number of subnets"
        )
        return CLAIM.finding(choice, arm, no_verdict_reasons=(uneven,))
    if not all(each.value for each in measured.values()):
        return CLAIM.finding(
            choice, arm, no_verdict_reasons=("the link carried no packets; raise rounds",)
        )
    return CLAIM.finding(
        choice,
        arm,
        predicted=exponent,
        measured=estimates.exponent(arm.sizes, [*measured.values()]),
        unit="growth exponent of packets per round",
        notes=(", ".join(f"N={n}: {each.value:.1f}" for n, each in measured.items()),),
        details=rules.tabulate_by_size(measured),
    )
