"""Compares the nodes that protocols contacted with the distribution (`law`) that they declare.

A *contact* is a datagram to one node that a node sends because a round of its own begins. Answers
and copies that are passed on at once are no contacts. So contacts are found whatever messages a
protocol has. If a node sends different datagrams to the same node in a row, they are one contact.
"""

import json
from collections.abc import Callable, Mapping
from typing import Any

import numpy as np
import pandas as pd
from numpy.typing import NDArray

from agents.api import LAWS
from testbed.analysis.queries import networks
from testbed.analysis.theory import target_laws
from testbed.records.tables import RunTables, cached_frame
from topologies.model.errors import GraphError

COLUMNS = ["protocol", "law", "nodes", "runs", "table", "chi_square", "freedom", "draws"]
COLUMNS += ["impossible", "p"]

SAME_ROUNDS = 0.1
"""The largest deviation of the contacts in a round from the fan-out. Some nodes contact a target
only once that they drew twice; with 8 nodes and a fan-out of 2, that makes 7%."""


def fit_declared_laws(tables: RunTables) -> pd.DataFrame:
    """Returns the tests of the choice of targets for each protocol whose messages declare a
    distribution (`agents.api.Message.DRAWN`)."""
    laws = {int(number): law for number, law in tables.manifest.get("drawn_types", {}).items()}
    events = tables.events
    sent = events.loc[events["type"].isin(laws) & (events["event"] == "send"), ["run", "type"]]
    known = sent.drop_duplicates().merge(tables.runs[["run", "protocol"]], on="run")
    declared = {str(protocol): laws[int(kind)] for _, kind, protocol in known.to_numpy()}
    results = [fit_protocol(tables, *each) for each in sorted(declared.items())]
    return pd.concat([pd.DataFrame(columns=COLUMNS), *results], ignore_index=True)


@cached_frame
def fit_protocol(tables: RunTables, protocol: str, law: str, steady: bool = True) -> pd.DataFrame:
    """Tests a protocol's choice of targets against the distribution `law`, in all valid runs with
    single multicasts.

    There are rows for each size of the group, one for each test. These are the tests of
    `testbed.analysis.theory.target_laws` and

    - "repeats": the contacts of a node in a run. They meet again too often if the node knows only a
      few others.
    - "other runs": the same contact of a node in several runs.
    - "other nodes": the same contact of several nodes in a run, counted by number or by round. They
      are equal too often, as nodes or as distances, if the nodes share a random source.
    - "rounds": the number of contacts in a round. With `steady`, a node that has begun makes as
      many as its fan-out; otherwise it may also make fewer.
    """
    made = _find_contacts(tables)
    made = made[made["protocol"] == protocol]
    cells = {cell["index"]: cell for cell in tables.manifest["experiment"].get("cells", ())}
    rows = []
    network_of = pd.Series({i: _make_network_key(cell) for i, cell in cells.items()}).rank(
        method="dense"
    )
    for _, alike in made.groupby(made["cell"].map(network_of)):  # numbers, since texts are slow
        cell = cells[alike["cell"].iloc[0]]
        chances = _make_target_distribution(law, cell)
        if chances is not None:
            senders, targets = (alike[name].to_numpy(np.int64) for name in ("host", "peer"))
            pools = _find_target_pools(law, cell)
            fit_by_name = dict(
                target_laws.fit_draw_tables(
                    chances,
                    senders,
                    targets,
                    _find_successive_draws(alike),
                    _combine_keys(*pools.T),
                )
            )
            fit_by_name |= _test_independence(alike, pools) | _test_contacts_per_round(
                alike, steady
            )
            frame = (protocol, law, int(cell["nodes"]), alike["run"].nunique())
            rows += [
                (*frame, name, fit.chi_square, fit.freedom, fit.draws, fit.impossible, fit.p)
                for name, fit in fit_by_name.items()
            ]
    return pd.DataFrame(rows, columns=COLUMNS)


def has_recorded_rounds(tables: RunTables, protocol: str) -> bool:
    """Returns whether rounds of a protocol were recorded, in a healthy run with a single
    multicast."""
    runs = _select_single_multicast_runs(tables)
    protocol_runs = runs.loc[runs["protocol"] == protocol, "run"]
    return bool(
        (tables.events["run"].isin(protocol_runs) & (tables.events["event"] == "tick")).any()
    )


def _select_single_multicast_runs(tables: RunTables) -> pd.DataFrame:
    runs = tables.valid_runs()
    return runs[runs["kind"] != "stream"]


@cached_frame
def _find_contacts(tables: RunTables) -> pd.DataFrame:
    """Returns a row for each target that a node contacted at the start of one of its rounds, in the
    order of run, node and time.

    `k` is the number of the node's round, `nth` that of the contact in the run, `last` the node's
    last round in the run; all count from 0.
    """
    runs, events = _select_single_multicast_runs(tables), tables.events
    kinds = ["tick", "send", "receive", "duplicate"]
    wanted = (events["event"].isin(kinds) & events["run"].isin(runs["run"])).to_numpy()
    if not wanted.any():
        return pd.DataFrame(columns=["protocol", "cell"])
    run, host = (events[name].to_numpy()[wanted] for name in ("run", "host"))
    node = run.astype(np.int64) * (int(host.max(initial=0)) + 1) + host
    order = np.argsort(node, kind="stable")
    node, rows = node[order], np.flatnonzero(wanted)[order]
    tick, send = ((events["event"] == kind).to_numpy()[rows] for kind in ("tick", "send"))
    time_ns = events["time_ns"].to_numpy()[rows]
    new = np.diff(node, prepend=-1) != 0
    begun, which = np.flatnonzero(new), np.cumsum(new) - 1  # the first event of each node
    place = np.arange(len(node))
    cause = np.maximum.accumulate(np.where(send & ~new, 0, place))
    made = send & tick[cause] & (time_ns == time_ns[cause])
    made &= events["peer"].to_numpy()[rows] >= 0
    ticks: NDArray[np.int64] = np.cumsum(tick)
    k = ticks - (ticks - tick)[begun][which] - 1
    last = k[np.append(begun[1:], len(node)) - 1]
    chosen = np.flatnonzero(made)
    rows = rows[chosen]

    def equals_previous(name: str) -> NDArray[np.bool_]:
        return np.asarray(np.diff(events[name].to_numpy()[rows], prepend=-1) == 0)

    again = (np.diff(cause[chosen], prepend=-1) == 0) & equals_previous("peer")
    is_kept = ~again | (
        equals_previous("type") & equals_previous("origin") & equals_previous("sequence")
    )
    chosen, rows = chosen[is_kept], rows[is_kept]
    columns = {name: events[name].to_numpy()[rows] for name in ("run", "host", "time_ns", "peer")}
    kept = pd.DataFrame(columns | {"k": k[chosen], "last": last[which[chosen]]}, copy=False)
    kept = kept.join(_tabulate_run_conditions(runs.set_index("run"), kept), on="run")
    return kept.assign(nth=kept.groupby(["run", "host"]).cumcount())


def _tabulate_run_conditions(runs: pd.DataFrame, made: pd.DataFrame) -> pd.DataFrame:
    """Returns each run's cell, fan-out and protocol, whether it draws with `replacement`, and
    whether it is `undisturbed`: without faults, and gossiping forever. `made` has the contacts."""
    # A protocol without this option draws with replacement if contacts of a round are ever equal.
    known = runs["replacement"].notna()
    made = made[made["run"].isin(runs.index[~known])]
    twice = made.loc[made.duplicated(["run", "host", "k", "peer"]), "run"].unique()
    equal = runs["protocol"].isin(runs["protocol"].reindex(twice))
    forever = runs["retention"].isna() | (runs["retention"] == "forever")
    return runs[["cell", "fan_out"]].assign(
        protocol=runs["protocol"].astype("category"),
        replacement=runs["replacement"].astype(object).where(known, equal).astype(bool),
        undisturbed=forever & (runs["faults"] == ""),
    )


def _make_network_key(cell: Mapping[str, Any]) -> str:
    """Returns a key that is equal for cells with the same topology, size and parameters."""
    return json.dumps([cell["topology"], cell["nodes"], cell["parameters"]], sort_keys=True)


def _make_target_distribution(
    law: str, cell: Mapping[str, Any]
) -> Callable[[int], target_laws.Floats] | None:
    """Returns a function that gives a node's probability of choosing each target; None for a law or
    a topology that is not known here."""
    if law not in LAWS:
        return None
    if law == target_laws.UNIFORM:
        everybody = [range(int(cell["nodes"]))]
        return lambda me: target_laws.target_probabilities(law, me, everybody)
    try:
        graph = networks.rebuild_graph(cell)
    except GraphError:
        return None
    return lambda me: target_laws.target_probabilities(law, me, graph.groups(me))


def _find_target_pools(law: str, cell: Mapping[str, Any]) -> NDArray[np.int64]:
    """Returns the first node and the size of the group in which each node draws uniformly: all
    nodes, or its smallest group with another node."""
    nodes = int(cell["nodes"])
    if law == target_laws.UNIFORM:
        return np.tile([0, nodes], (nodes, 1))
    groups = map(networks.rebuild_graph(cell).groups, range(nodes))
    nearest = [next(group for group in each if len(group) > 1) for each in groups]
    return np.array([(group.start, len(group)) for group in nearest])


def _test_independence(made: pd.DataFrame, pools: NDArray[np.int64]) -> dict[str, target_laws.Fit]:
    """Tests whether pairs of contacts have equal targets too often: within a node, across runs and
    across nodes. Only contacts within the sender's pool count."""
    needed = ["run", "host", "peer", "nth", "k", "replacement"]
    made = made[needed].take(np.argsort(made["time_ns"].to_numpy(), kind="stable"))
    first, size = pools[made["host"].to_numpy()].T
    peer = made["peer"].to_numpy(np.int64)
    inside = (peer >= first) & (peer < first + size) & (size > 2)
    made, first, size, peer = made[inside], first[inside], size[inside], peer[inside]
    made = made.assign(within=made.groupby(["run", "host", "k"]).cumcount())
    names = ("host", "run", "nth", "k", "within")
    host, run, nth, k, within = (made[name].to_numpy(np.int64) for name in names)
    distance = (peer - host) % size
    others = (size - 1).astype(float)
    # The pool of a lone host may begin where a subnet does.
    pool = np.unique(_combine_keys(*pools.T), return_inverse=True)[1][host]
    by_number, by_round = _combine_keys(run, pool, nth), _combine_keys(run, pool, k, within)
    # Contacts of one round that must differ cannot meet again.
    free = made["replacement"].to_numpy(dtype=bool) | (within == 0)
    return {
        "repeats": target_laws.fit_equal_pairs(
            _combine_keys(run, host)[free], peer[free], others[free]
        ),
        "other runs": target_laws.fit_equal_pairs(_combine_keys(host, nth), peer, others),
        "other nodes": target_laws.fit_equal_pairs(by_number, peer, others, host),
        "other nodes, distances": target_laws.fit_equal_pairs(by_number, distance, others),
        "other nodes, by round": target_laws.fit_equal_pairs(by_round, peer, others, host),
        "other nodes, distances by round": target_laws.fit_equal_pairs(by_round, distance, others),
    }


def _combine_keys(*parts: NDArray[np.int64]) -> NDArray[np.int64]:
    """Returns one integer for each combination of the parts' values, which sorts as the
    combinations do."""
    key = np.zeros_like(parts[0])
    for part in parts:
        key = key * (int(part.max(initial=0)) + 1) + part
    return key


def _test_contacts_per_round(made: pd.DataFrame, steady: bool) -> dict[str, target_laws.Fit]:
    """Compares the number of contacts with the fan-out, from a node's first round with a contact to
    its last round."""
    if made["fan_out"].isna().any():
        return {}
    first = made[made["nth"] == 0]
    wanted = float(((first["last"] - first["k"] + 1) * first["fan_out"]).sum())
    steady &= bool(first["undisturbed"].all())
    share = len(made) / wanted
    wrong = share > 1 + SAME_ROUNDS or (steady and share < 1 - SAME_ROUNDS)
    return {
        "rounds": target_laws.Fit(0.0, 1, len(made), round(abs(len(made) - wanted)) if wrong else 0)
    }


def _find_successive_draws(made: pd.DataFrame) -> target_laws.Ints:
    """Returns the indices of the contacts that should be independent of the same node's previous
    contact."""
    same = [made[name].to_numpy()[1:] == made[name].to_numpy()[:-1] for name in ("run", "host")]
    again = made["k"].to_numpy()[1:] != made["k"].to_numpy()[:-1]
    again |= made["replacement"].to_numpy(dtype=bool)[1:]
    places: target_laws.Ints = np.flatnonzero(np.logical_and.reduce([*same, again])) + 1
    return places
