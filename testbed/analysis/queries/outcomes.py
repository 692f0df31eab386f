"""The outcome of each run, as one record: who counts, why the run ended, and over what time.

Metrics, bounds, headlines, tables and plots ask this record, and do not decide for themselves. It
is computed from the stored tables alone, so run directories of older versions have it too.
"""

from __future__ import annotations

import math

import numpy as np
import pandas as pd

from agents.parts.buffer import DUPLICATES
from testbed.analysis.queries import (
    _backlog,
    _played_faults,
    cell_conditions,
    notes,
    program_runs,
    spread,
    streams,
)
from testbed.analysis.queries.by_run import by_row, count_per_run, events_of, of_run, recorded
from testbed.analysis.queries.cell_conditions import Conditions
from testbed.experiment.settings import gossips_forever
from testbed.records.tables import RunTables, cached_frame

COMPLETE = "complete"
"""No host was missed. Some may be dead or cut off."""
DIED_OUT = "died_out"
"""Hosts were missed, and nothing spread any more."""
HORIZON = "horizon"
"""Hosts were missed, but the multicast might have reached them later. The run is censored."""
NO_MULTICAST = "no_multicast"
FIXED = "fixed"
"""A run that lasts for a set time: it is saturated, or only about failure detection."""

METRICS = {
    "reached": "hosts_reached",
    "missed": "hosts_missed",
    "dead": "hosts_dead",
    "cut_off": "hosts_cut_off",
    "paused": "hosts_paused",
    "dropping": "hosts_dropping",
    "multicasts": "multicasts_sent",
    "censored": "censored",
    "died_out": "died_out",
    "rounds": "run_rounds",
    "window_rounds": "window_rounds",
    "faults_unplayed": "faults_unplayed",
    "backlog_bytes": "backlog_bytes",
}
"""The metric of each number of the record. Thin run directories store the record as these."""

_SILENT_ROUNDS = 2
"""A host that gossips sends in every round. Twice that allows for any phase, and for lateness."""
_UNANSWERED_ROUNDS = 10
"""If all hosts ask a random peer in each round, nobody asks a given host for so long with a
probability of e^-10."""
_FIRST_TIMER_S = 10.0
"""No timer is taken to begin above this. Longer options are lifetimes, as of death certificates."""
_SILENT_POISSON_ROUNDS = 7
"""With exponential gaps, one host in a thousand pauses for so long."""

ARRIVAL_TIMES = (
    *("t_last", "t_ave", "seconds_to_arrival"),
    *("seconds_to_last", "median_to_last", "longest_to_last"),
)
"""Metrics over the hosts that were reached so far. In a stopped run, they could still grow."""
GROWING_COSTS = ("traffic", "updates", "most_sends", "sent_bytes", "received_bytes")
"""Some of the metrics with `cost=True`, which could grow too."""


@cached_frame
def by_run(tables: RunTables) -> pd.DataFrame:
    """A row for each run, by its number.

    - `reached`, `missed`, `dead`, `cut_off`: the hosts at the run's end, which add up to N. A dead
      host was killed, has left, is `paused` or is `dropping` payloads. A host that is cut off is
      up, but has no path from a source; in a stream it also lacks a multicast. Of the other hosts,
      those with every multicast are reached. Failure detection alone reaches and misses none.
    - `multicasts`: how many were really sent.
    - `ended`: one of the five constants above. `censored` and `died_out` say the same as 1 or 0.
    - `rounds`: the length of the run from its first multicast.
    - `window_rounds`: the time over which a rate is taken; 0 if the run has no rates per round.
    - `faults_unplayed`: how many of its faults had not begun when the run ended.
    - `backlog_bytes`: what the links of all hosts had not yet carried when the run ended.
    """
    if all(metric in tables.runs for metric in METRICS.values()):
        outcomes = pd.DataFrame({name: of_run(tables, metric) for name, metric in METRICS.items()})
    else:
        outcomes = _counted(tables)
    ways = {
        FIXED: (of_run(tables, "kind") == "saturated") | streams.is_detection_only(tables),
        NO_MULTICAST: outcomes["multicasts"] == 0,
        HORIZON: outcomes["censored"] > 0,
        DIED_OUT: outcomes["died_out"] > 0,
    }
    return outcomes.assign(ended=np.select([*ways.values()], [*ways], COMPLETE))


@cached_frame
def late_faults(tables: RunTables) -> pd.DataFrame:
    """A row for each `run` and kind of `fault` that came too late for it. The values of `when` are
    the keys of `late_faults` in docs/reference/json.md."""
    return pd.DataFrame(_played_faults.late(tables), columns=["run", "fault", "when"])


def has_multicast(tables: RunTables) -> pd.Series[bool]:
    """Whether a multicast was sent, by run."""
    return by_run(tables)["multicasts"] > 0


@cached_frame
def cells(tables: RunTables) -> pd.DataFrame:
    """By cell: the mean `multicasts` and `window_rounds` of its runs."""
    outcomes = by_run(tables)[["multicasts", "window_rounds"]]
    return outcomes.groupby(of_run(tables, "cell")).mean()


def with_multicasts(tables: RunTables) -> pd.Series[bool]:
    """Whether a multicast was sent in the cell of each row of `batches`."""
    sent = by_row(cells(tables)["multicasts"], tables.batches["cell"])
    return pd.Series(sent != 0, tables.batches.index)


@cached_frame
def measured(tables: RunTables) -> pd.Series[bool]:
    """Whether each row of `batches` is in the window of its runs, and so has rates per round."""
    batches = tables.batches
    cell = batches["cell"].to_numpy()
    window = by_row(by_run(tables)["window_rounds"].groupby(of_run(tables, "cell")).max(), cell)
    saturated = np.isin(cell, tables.runs["cell"][tables.runs["kind"] == "saturated"])
    middle = np.zeros(len(batches))
    if saturated.any():
        middle = batches.groupby("batch")["rounds"].cumsum().to_numpy(float)
        middle = np.where(saturated, middle - batches["rounds"].to_numpy(float) / 2, 0)
    return pd.Series(~(window <= middle), batches.index) & ~program_runs._tails(tables)


@cached_frame
def watched_rounds(tables: RunTables) -> pd.Series[float]:
    """For how long each run went on after its last multicast was due."""
    return (by_run(tables)["rounds"] - _sending_rounds(tables)).clip(lower=0)


def ended_before_horizon(tables: RunTables) -> pd.Series[bool]:
    return _before_horizon(tables, by_run(tables)["rounds"])


def _before_horizon(tables: RunTables, rounds: pd.Series[float]) -> pd.Series[bool]:
    horizons = {i: c.run.horizon_rounds for i, c in cell_conditions.of(tables).items()}
    return rounds - _sending_rounds(tables) < of_run(tables, "cell").map(horizons) - 1e-6


def _sending_rounds(tables: RunTables) -> pd.Series[float]:
    sending_s = {i: c.run.sending_s() for i, c in cell_conditions.of(tables).items()}
    return (of_run(tables, "cell").map(sending_s) / of_run(tables, "round_s")).astype(float)


def _is_thin(tables: RunTables) -> bool:
    """Whether the runs have their metrics in place of events."""
    return "residue" in tables.runs


def _counted(tables: RunTables) -> pd.DataFrame:
    nodes, correct = (of_run(tables, name).astype(float) for name in ("nodes", "survivors"))
    kind, thin = of_run(tables, "kind"), _is_thin(tables)
    faults = _played_faults.by_run(tables)
    multicasts, reached = _multicasts(tables), spread.reached(tables)
    cut_off = faults["cut_off"]
    if thin:
        reached = (correct * (1 - of_run(tables, "residue").astype(float))).round()
    elif streams.has_streams(tables):
        whole = streams.hosts_with_all(tables)
        reached = reached.where(kind != "stream", count_per_run(tables, whole["run"]))
        cut_off = cut_off + _played_faults.cut_off_in_streams(tables, whole)
    dead = nodes - correct - faults["cut_off"]
    missed = nodes - dead - cut_off - reached
    rounds = _rounds(tables)
    short = (missed > 0) & (multicasts > 0) & (kind != "saturated")
    died_out = _died_out(tables, rounds) & short if short.any() else short
    counts = {
        "reached": reached.mask(streams.is_detection_only(tables)),
        "missed": missed.mask(streams.is_detection_only(tables)),
        "dead": dead,
        "cut_off": cut_off,
        "paused": faults["paused"],
        "dropping": faults["dropping"],
        "multicasts": multicasts,
        "censored": short & ~died_out,
        "died_out": died_out,
        "rounds": rounds,
        "window_rounds": _window(tables, rounds),
        "faults_unplayed": faults["unplayed"],
        "backlog_bytes": _backlog.by_run(tables),
    }
    return pd.DataFrame(counts, dtype=float)


def _multicasts(tables: RunTables) -> pd.Series[float]:
    """Only a fault keeps a source from sending its single multicast."""
    (run,) = events_of(tables, "multicast", "run")
    seen = count_per_run(tables, np.append(run, tables.deliveries["run"].to_numpy(int))) > 0
    single = (seen | (of_run(tables, "faults") == "") | _is_thin(tables)).astype(float)
    if not streams.has_streams(tables):
        return single
    sent = count_per_run(tables, streams.multicasts(tables)["run"])
    planned = streams.should_send(tables.runs).set_axis(single.index)
    return single.where(spread.no_stream(tables), planned if _is_thin(tables) else sent)


def _length(tables: RunTables) -> pd.Series[float]:
    """Nanoseconds from the start of each run to its end."""
    length = (of_run(tables, "stop_ns") - of_run(tables, "start_ns")).astype(float)
    if length.all():
        return length
    # Tables that were made by hand may have no end.
    last = tables.deliveries.groupby("run")["time_ns"].max().reindex(length.index)
    return length.where(length > 0, last.astype(float).fillna(0))


def _rounds(tables: RunTables) -> pd.Series[float]:
    """The models of rounds have no clock: a run ends with the last host, or at the horizon."""
    known = cell_conditions.of(tables)
    if "rounds_to_all" in tables.runs and any(cell.engine for cell in known.values()):
        horizons = {index: cell.run.longest_rounds for index, cell in known.items()}
        took = of_run(tables, "rounds_to_all").astype(float)
        return took.where(took != math.inf, of_run(tables, "cell").map(horizons))
    return _length(tables) / 1e9 / of_run(tables, "round_s").astype(float)


def _last(tables: RunTables, rows: pd.Series[bool]) -> pd.Series[float]:
    """The round of the last of some events in each run; NaN if it has none."""
    events = tables.events.loc[rows, ["run", "time_ns"]]
    last = events.groupby("run")["time_ns"].max().reindex(of_run(tables, "run").index)
    return last.astype(float) / 1e9 / of_run(tables, "round_s").astype(float)


def _window(tables: RunTables, rounds: pd.Series[float]) -> pd.Series[float]:
    """A cell's runs have rates if they last a round on average; programs send all the time. In a
    saturated run, the window begins after the warm-up, and ends when all hosts fall silent."""
    cell = of_run(tables, "cell")
    if "quiet_ns" in tables.runs:  # as `Replicate.window_ns`
        quiet_ns = of_run(tables, "quiet_ns")
        active_s = (quiet_ns - of_run(tables, "start_ns")).astype(float) / 1e9
        ended = (quiet_ns >= 0) & spread.no_stream(tables)
        rounds = rounds.mask(ended, active_s / of_run(tables, "round_s"))
    long = ~(rounds.groupby(cell).transform("mean") < 1) | program_runs.runs(tables)
    saturated = of_run(tables, "kind") == "saturated"
    if not saturated.any():
        return rounds.where(long, 0.0)
    warmup = cell.map({i: c.run.warmup_rounds for i, c in cell_conditions.of(tables).items()})
    last = _last(tables, tables.events["event"] == "send").groupby(cell).transform("max")
    # Hosts may send a little late, and the round of the last send counts in whole.
    until = np.ceil(last - 0.1)
    active = (until - warmup).clip(lower=0).where(rounds - until >= 0.9)
    return rounds.where(long, 0.0).where(~saturated, active.fillna(_batch_rounds(tables)))


def _batch_rounds(tables: RunTables) -> pd.Series[float]:
    """The measured rounds of each run's batch. Hosts divide a saturated cell into several."""
    each = tables.batches.groupby("batch")
    batches = each.first().assign(rounds=each["rounds"].sum())
    if "first_run" not in batches:
        return of_run(tables, "cell").map(batches.groupby("cell")["rounds"].mean()).astype(float)
    rounds = batches.groupby("first_run")["rounds"].first()
    return rounds.reindex(of_run(tables, "cell").index, method="ffill").astype(float)


def _died_out(tables: RunTables, rounds: pd.Series[float]) -> pd.Series[bool]:
    """Whether nothing could spread any more at the end of each run. In doubt it could, because
    "more than 40 rounds" is true also of a multicast that never arrives.

    It has died out if no host that is up has it, if the missed hosts have declared it lost, if it
    has expired, or if nothing was `pending`. It has not if hosts gossip forever, if the simulator
    had a packet or a timer, or if a fault may still end.

    Otherwise the traces must tell: the network is silent for longer than the protocol's timers.
    Hosts that keep asking may be unlucky for long. Then no payload must have been sent during the
    second half of the run, and for `_unanswered_rounds`. If hosts push a rumor in every round for
    as long as it is hot, a few rounds without a payload are enough.
    """
    cell, known = of_run(tables, "cell"), cell_conditions.of(tables)
    forever = cell.map({i: gossips_forever(c.protocol, c.options) for i, c in known.items()})
    stops = ~forever.astype(bool)
    pending = of_run(tables, "pending") if "pending" in tables.runs else pd.Series("", cell.index)
    if _is_thin(tables):
        # The model of rumor mongering has no horizon.
        to_the_end = [i for i, c in known.items() if c.engine and c.protocol == "rumor"]
        return stops & ((pending == "nothing") | cell.isin(to_the_end))
    events = tables.events
    moved = events["event"].isin(["send", "receive", "duplicate"])
    data = (moved & streams.with_data(tables, events)) | (events["event"] == "deliver")
    silent, idle = (rounds - _last(tables, rows) for rows in (moved | data, data))
    transit = cell.map({i: _transit_s(c) for i, c in known.items()}) / of_run(tables, "round_s")
    least = transit + cell.map({index: _patience_rounds(each) for index, each in known.items()})
    answered = set(cell[_last(tables, moved & ~data).notna()])
    timers_s = {
        i: _timer_s(c, backs_off=i in answered or c.loses_packets) for i, c in known.items()
    }
    round_s = of_run(tables, "round_s")
    # A timer that doubles is never much longer than the time for which hosts have been sending.
    doubled = np.maximum(_FIRST_TIMER_S / round_s, 2 * (rounds - silent))
    timer = np.minimum(cell.map(timers_s) / round_s, doubled)
    unlucky = cell.map({index: _unanswered_rounds(each) for index, each in known.items()})
    unanswered = idle >= np.maximum(least + timer, np.maximum(unlucky, rounds / 2))
    pushes = cell.map({index: _pushes_while_hot(each) for index, each in known.items()})
    cold = pushes.astype(bool) & (idle >= least)
    quiet = (silent >= least + timer) | unanswered | cold
    quiet &= _last(tables, moved).notna() & ~(_backlog.by_run(tables) > 0)
    quiet = (quiet & (pending != "events")) | (pending == "nothing")
    quiet &= ~_played_faults.may_return(tables)
    holders = _played_faults.of_living(tables, spread.lasting_deliveries(tables))
    lost = (count_per_run(tables, holders["run"]) == 0) & (spread.ever_reached(tables) > 0)
    lost &= idle >= least
    # Without types of control messages, as in SWIM, only the receiver tells which had a payload.
    heard = events.index.isin(notes.named(events, DUPLICATES).index)
    unheard = rounds - _last(tables, (events["event"] == "deliver") | heard)
    lost |= _has_expired(tables, idle.where(cell.isin(answered), unheard) - least)
    given_up = _last(tables, events["event"] == "lost").notna() & ~spread.no_stream(tables)
    lost |= given_up & _before_horizon(tables, rounds)
    died_out: pd.Series[bool] = lost | (
        stops & quiet & recorded(tables) & ~program_runs.runs(tables)
    )
    return died_out


def _has_expired(tables: RunTables, idle: pd.Series[float]) -> pd.Series[bool]:
    """Whether no payload has moved for the protocol's `KEPT_ROUNDS`, and none still waits: for a
    link, for a paused host, or in TCP."""
    memory, known = tables.manifest.get("memory", {}), cell_conditions.of(tables)
    cell = of_run(tables, "cell")
    kept = cell.map({i: memory.get(c.protocol, {}).get("kept_rounds") for i, c in known.items()})
    # Rounds with exponential gaps may take longer than their mean.
    expired = idle >= kept.astype(float) * (1 + (of_run(tables, "timing") == "poisson"))
    payloads = tables.events[streams.with_data(tables, tables.events)]
    sent, arrived = (
        count_per_run(tables, payloads["run"][payloads["event"].isin(kinds)])
        for kinds in (["send"], ["receive", "duplicate"])
    )
    in_tcp = cell.isin([i for i, c in known.items() if c.run.transport == "tcp"]) & (sent > arrived)
    return expired & ~(in_tcp | _played_faults.may_return(tables) | (_backlog.by_run(tables) > 0))


def _unanswered_rounds(cell: Conditions) -> float:
    """After so many rounds without a payload, hosts that keep asking would have found one.

    A digest and a request may have to arrive before a payload is sent, so independent loss
    lengthens the wait. Faults, bursts, queues and timers that back off can make it any length.
    """
    if not (cell.loses_packets or cell.faults):
        return _UNANSWERED_ROUNDS
    arriving = 1 - cell.path_loss[1]
    has_timers = _timer_s(cell, backs_off=True) > 0
    if cell.faults or cell.other_losses or cell.has_bursts or has_timers or not arriving:
        return math.inf
    return _UNANSWERED_ROUNDS / arriving**2


def _pushes_while_hot(cell: Conditions) -> bool:
    """Whether a host that still spreads a rumor sends it in each round without being asked."""
    is_asked = cell.options.get("direction") == "pull" or cell.options.get("connection_limit")
    is_held_up = cell.over_tcp or cell.has_queues or any(f.record.turns for f in cell.faults)
    return cell.protocol == "rumor" and not (is_asked or is_held_up)


def _patience_rounds(cell: Conditions) -> int:
    return _SILENT_POISSON_ROUNDS if cell.timing == "poisson" else _SILENT_ROUNDS


def _timer_s(cell: Conditions, *, backs_off: bool) -> float:
    """The longest time among the protocol's options, such as that of a retransmission. If nothing
    is lost and nobody sends acknowledgements, no timer `backs_off` to its maximum."""
    units = {"s": 1.0, "ms": 1e-3}
    used = {name: value for name, value in cell.options.items() if backs_off or "_max_" not in name}
    suffixes = (
        (name.rpartition("_")[2], value)
        for name, value in used.items()
        if isinstance(value, int | float)
    )
    return max((units[unit] * value for unit, value in suffixes if unit in units), default=0.0)


def _transit_s(cell: Conditions) -> float:
    """How long a message may be under way without any event at a host."""
    rates = [way.rate_mbit for way in cell.impairments if way.rate_mbit]
    sending_s = 8e-6 * cell.nodes * cell.run.payload_bytes / min(rates, default=math.inf)
    return (cell.longest_delay_ms + cell.run.check_ms) / 1e3 + sending_s


@cached_frame
def multicasts_by_batch(tables: RunTables) -> pd.Series[float]:
    """The multicasts that were sent in the runs of each row of `batches`; 0 for saturated runs.

    Tables need not have the column `first_run`. A run then counts with the mean of its cell.
    """
    outcomes, batches = by_run(tables), tables.batches
    sent = outcomes["multicasts"].where(outcomes["ended"] != FIXED).fillna(0).sort_index()
    if "first_run" not in batches:
        means = sent.groupby(of_run(tables, "cell")).mean()
        return (batches["cell"].map(means) * batches["runs"]).astype(float)
    sums = np.append(0, np.cumsum(sent))
    first = batches["first_run"].to_numpy(float)
    low, high = (np.searchsorted(sent.index, end) for end in (first, first + batches["runs"]))
    return pd.Series(sums[high] - sums[low], batches.index, float)
