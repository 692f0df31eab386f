"""C14: a K-ary tree has depth O(log_K N), load O(K), and one failure cuts off a subtree.

Chance has no influence, so nothing is tested statistically. The protocol runs as a binary tree in
the experiment, and without a network with five values of K and up to a thousand nodes. One
run refutes them if a copy takes a hop too many, if a node has a receiver too many, or if the nodes
that are cut off are not exactly those below a dead node. Only the time before the tree begins to
repair itself counts.
"""

import math
from collections import Counter, deque
from collections.abc import Mapping, Sequence
from functools import partial
from random import Random
from typing import NamedTuple

import pandas as pd

from agents.api import Deliver, Send, View
from agents.parts.tree_messages import TreeOptions
from agents.protocols.tree import Tree
from testbed.analysis import metrics
from testbed.analysis.queries.protocols import cut_off_nodes
from testbed.analysis.stats.estimates import Estimate, Interval
from testbed.analysis.theory import k_ary_tree
from testbed.claims.rules.model_samples import ModelSampler
from testbed.records.tables import RunTables
from testbed.verdicts import assumptions as assume
from testbed.verdicts import selection
from testbed.verdicts.claim import Claim, Part
from testbed.verdicts.curves import make_curve
from testbed.verdicts.relation import OTHER_SOURCE, Relation
from testbed.verdicts.selection import ComparableRuns
from testbed.verdicts.size_series import list_size_problems
from testbed.verdicts.verdict import Finding

DEPTH, LOAD, CUT = "depth", "load", "failure"
DEPTH_RUNS, LOAD_RUNS, CUT_RUNS = "depth: runs", "load: runs", "failure: runs"
RUNS = (DEPTH_RUNS, LOAD_RUNS, CUT_RUNS)
PROTOCOL = "tree"
LEAST_RUNS, LEAST_SIZES = 2, 3
"""The runs of a size differ only in their source, so two are enough."""
ARITIES = (2, 3, 4, 8, 16)
SIZES = (2, 3, 4, 8, 9, 16, 27, 64, 81, 256, 1024)
"""Powers of the values of K, where the bound on the depth is tightest."""

CLAIM = Claim(
    id="C14",
    title="a tree has depth O(log_K N) and load O(K), and a failure cuts off a subtree",
    rests_on=(DEPTH_RUNS, LOAD_RUNS, CUT_RUNS),
    needs_sizes=True,
    statement=(
        "In a complete K-ary spanning tree a multicast takes at most ceil(log_K N) hops, and a "
        "node sends it to at most K others. If an interior node fails, all nodes below it miss "
        "the multicast."
    ),
    source='lecture, "Tree-Based"; Knuth, TAOCP 1, 1997, 2.3.4.5',
    relation=Relation(OTHER_SOURCE, "Knuth; the lecture gives only the O(log N) depth"),
    assumptions=(
        "the tree is complete before the multicast, and is not repaired",
        "protocol runs lose no packets, and measure depth and load before the failure. Its effect "
        "is measured until a node first asks for a new parent, or else until the run ends",
    ),
    requires=(
        assume.only_faults("kill"),
        *assume.CLEAN_LINKS,
        assume.delay_up_to(60),
        assume.setting("sources", "one"),
        assume.watched(seconds=3),
    ),
    parts={
        DEPTH: Part(
            says="{:.0f} trees were deeper than log_K N, rounded up",
            margin=Interval(-math.inf, 0.5),
            reason="number of computed trees that are deeper than ceil(log_K N). Rationale: there "
            "may be none",
        ),
        LOAD: Part(
            margin=Interval(-math.inf, 0.5),
            reason="number of computed trees in which a node has more than K children. Rationale: "
            "there may be none",
        ),
        CUT: Part(
            summary="in a tree, one failed host cuts off its whole subtree",
            margin=Interval(0.99, 1.01),
            reason="nodes that are cut off when a child of the root fails in a full tree, divided "
            "by (N-1)/K",
        ),
        DEPTH_RUNS: Part(
            margin=Interval(-math.inf, 0.5),
            reason="largest hop count in any run, minus ceil(log_K N). Rationale: there may be "
            "none",
        ),
        LOAD_RUNS: Part(
            margin=Interval(-math.inf, 0.5),
            reason="largest number of receivers of one node in any run, minus K. Rationale: there "
            "may be none",
        ),
        CUT_RUNS: Part(
            says="a failure cut off the subtree and no other host, with {:.0f} exceptions",
            summary="in a tree, one failed host cuts off its whole subtree",
            margin=Interval(-math.inf, 0.5),
            reason="nodes that are cut off outside the dead node's subtree or reached inside it, "
            "in the worst run. Rationale: there may be none",
            plot="interior_node_dies",
        ),
    },
    refuted_if="at any size a tree is deeper or a node has more children; or a failed child of "
    "the root cuts off more or fewer nodes than its share; or any run shows one of these",
    evidence=("emulated", "simulated"),
    estimator="depth and children: from the hops and sends in every tree; runs: the largest "
    "value over all runs and sizes, without an interval, because chance has no influence",
    expect=(
        "the timing has no influence, because a tree has no rounds",
        "in a full tree, each child of the root has 1/K of the other nodes in its subtree",
    ),
    family="tree-based multicast",
    shown_only=("push",),
    experiments=("interior_node_dies",),
)


def predict() -> dict[str, float]:
    return {DEPTH: 0.0, LOAD: 0.0, CUT: 1.0} | dict.fromkeys(RUNS, 0.0)


def judge(tables: Sequence[RunTables], replacements: Mapping[str, str]) -> list[Finding]:
    protocol = replacements.get(PROTOCOL, PROTOCOL)
    findings = CLAIM.each(
        selection.group_into_arms(
            [_tabulate_tree_runs(t, i) for i, t in enumerate(tables)], protocol
        ),
        assess,
    )
    because = f"no stream of {protocol} as a K-ary tree in which a node is killed"
    return findings or CLAIM.not_run(*RUNS, because=because)


def _tabulate_tree_runs(tables: RunTables, place: int) -> pd.DataFrame:
    runs = selection.arm_rows(metrics.per_run(tables), tables, place)
    runs = runs[runs["kind"] == "stream"]
    return runs.merge(cut_off_nodes.tabulate_tree_cuts(tables), on="run")


def assess(arm: ComparableRuns) -> list[Finding]:
    """Returns the findings on the depth, the load and the cut-off nodes in one arm's runs."""
    rows, k = arm.valid_runs, int(arm.options["k"])
    problems = arm.list_problems(LEAST_RUNS) + list_size_problems(arm, sizes=LEAST_SIZES)
    if (rows["multicasts"] < 1).any():
        problems += ("nothing was sent between the kill and the first repair of the tree",)
    if problems:
        return [CLAIM.finding(part, arm, no_verdict_reasons=problems) for part in RUNS]
    hops = rows["most_hops"] - [k_ary_tree.depth_bound(n, k) for n in rows["nodes"]]
    return [
        _assess_worst_run(arm, DEPTH_RUNS, hops, "hops beyond ceil(log_K N)", "most_hops"),
        _assess_worst_run(
            arm, LOAD_RUNS, rows["most_receivers"] - k, "receivers beyond K", "most_receivers"
        ),
        _assess_worst_run(
            arm,
            CUT_RUNS,
            rows["wrong"],
            "nodes cut off outside the subtree or reached inside it",
            "cut",
        ),
    ]


def _assess_worst_run(
    arm: ComparableRuns, part: str, excess: pd.Series[float], unit: str, column: str
) -> Finding:
    measured = Estimate(float(excess.max()), 0.0)
    sizes = arm.valid_runs.groupby("nodes")[column].max()
    worst = {n: Estimate(float(most), 0.0) for n, most in sizes.items()}
    bound = partial(k_ary_tree.depth_bound, arity=int(arm.options["k"]))
    below = arm.valid_runs.groupby("nodes")["below"].max()
    name = f"repair = {arm.options.get('repair')}"
    curves = {
        DEPTH_RUNS: make_curve(
            "maximum hop count", worst, "bound: ceil(log_K N)", bound, name=name
        ),
        CUT_RUNS: make_curve(
            "hosts cut off", worst, "predicted: the subtree", lambda n: below[n], name=name
        ),
    }
    return CLAIM.finding(
        part,
        arm,
        curves=(curves[part],) if part in curves else (),
        predicted=0.0,
        measured=measured,
        unit=f"{unit}, the worst run",
        notes=(f"{column}: " + ", ".join(f"{most:.0f} at N={n}" for n, most in sizes.items()),),
    )


class _Spread(NamedTuple):
    """One multicast down a tree. The depth is infinite if a node missed it."""

    depth: float
    most_copies: int
    missed: int


def _simulate_multicast(nodes: int, k: int, dead: Sequence[int] = ()) -> _Spread:
    """Passes one multicast from node 0 through the tree protocol's objects, without a network."""
    group, options, rng = (range(nodes),), TreeOptions(k=k, repair="none"), Random(0)
    members = [Tree(View(me, group, group), options, rng) for me in range(nodes)]
    waiting = deque([(0, 0, members[0].multicast(b"payload", 0.0))])
    hops: dict[int, int] = {}
    copies: Counter[int] = Counter()
    while waiting:
        me, hop, actions = waiting.popleft()
        for action in actions:
            if isinstance(action, Deliver):
                hops[me] = hop
            elif isinstance(action, Send) and action.message.DATA:
                copies[me] += 1
                if (to := int(action.to)) not in dead:
                    waiting.append((to, hop + 1, members[to].on_message(action.message, me, 0.0)))
    missed = nodes - len(hops)
    return _Spread(
        math.inf if missed else max(hops.values()), max(copies.values(), default=0), missed
    )


def model(engines: ModelSampler) -> list[Finding]:
    trees = {(n, k): _simulate_multicast(n, k) for k in ARITIES for n in SIZES}
    deep = sum(tree.depth > k_ary_tree.depth_bound(n, k) for (n, k), tree in trees.items())
    broad = sum(tree.most_copies > k for (_, k), tree in trees.items())
    shares = [
        _simulate_multicast(size, k, dead=[1]).missed * k / (size - 1)
        for size, k in _list_full_trees()
    ]
    worst = max(shares, key=lambda share: abs(share - 1))
    stated = {"protocol": "tree", "arities": list(ARITIES), "sizes": [SIZES[0], SIZES[-1]]}
    measured = {DEPTH: float(deep), LOAD: float(broad), CUT: worst}
    units = {
        DEPTH: "trees deeper than ceil(log_K N)",
        LOAD: "trees with a node of more than K children",
        CUT: "nodes cut off, divided by (N-1)/K, the worst full tree",
    }
    return [
        CLAIM.modelled(
            part,
            stated,
            Estimate(measured[part], 0.0),
            predicted=predict()[part],
            unit=units[part],
            runs=len(shares if part == CUT else trees),
        )
        for part in measured
    ]


def _list_full_trees() -> list[tuple[int, int]]:
    """Returns the size and arity of full trees of depth 2, in which all subtrees of the root are
    equal."""
    return [(sum(k**level for level in range(3)), k) for k in ARITIES]
