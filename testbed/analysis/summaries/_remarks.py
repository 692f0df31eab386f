"""The sentences that follow the answer of a headline. They count hosts and runs."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import compress

from testbed.analysis.summaries import figures, varied, wording
from testbed.analysis.summaries.figures import Figures, Row, healthy
from testbed.experiment.faults.kinds import KINDS

_USUAL_LATE_MS, _LATE_SHARE = 10, 0.02
"""Lateness is named if it exceeds a few turns of the scheduler, and this share of the time. Over
five hops, that may be a tenth of the time."""
_ENDINGS = {
    "runs_with_failed_source": "a source was {dead} at the end of {runs}",
    "runs_partly_sent": "only a part of the stream was sent in {runs}",
    "runs_without_multicast": "no multicast was sent in {runs}",
}
"""The sentence for each field of a row that counts runs."""


def of(
    rows: Sequence[Row], answered: Sequence[Row], shown: Figures, swept: Sequence[str]
) -> list[str]:
    """Runs are counted in all rows. The rest is about the `answered` rows, or the largest size."""
    names = varied.labels(rows, swept)
    struck = [row for row in rows if figures.has_result(row) and figures.removed(row)]
    nodes = max((row["nodes"] for row in struck), default=0)
    largest = [row for row in rows if figures.has_result(row) and row["nodes"] == nodes]
    hosts = [*_hosts(answered or largest, shown)]
    remarks = [
        *hosts,
        *_endings(rows, names, shown),
        *_faults(rows, names, shown, evident=bool(hosts)),
    ]
    if answered:
        remarks += [*_lateness(answered, shown), *_backlog(answered)]
    if len(answered) == 1 and (shown.is_whole(answered[0]) or figures.is_saturated(answered)):
        remarks += _busiest(answered[0])
    return remarks


def late_faults(shown: Figures) -> dict[str, str]:
    """The fields of a row that count runs by fault, with their sentences. Failure reports and
    flipped bits are measured after the last delivery, too."""
    fields = {
        "runs_before": "{runs} ended before {faults} began",
        "runs_between": "{runs} met only some occurrences of {faults}",
    }
    if shown.topic not in (figures.MEMBERS, figures.FLIPS):
        fields["runs_delivered_before"] = "{faults} began after the last delivery in {runs}"
    return fields


def _hosts(rows: Sequence[Row], shown: Figures) -> Iterator[str]:
    """How many hosts were dead or cut off at the end, and then also how many were missed."""
    several = any(row.get("sources", "one") not in ("one", "1") for row in rows)
    states = {"dead": _dead(rows), "cut_off": f"cut off{' from some source' * several}"}
    if shown.topic is figures.SINGLE:  # the other topics have a share in place of this count
        states["missed"] = "missed"
    for nodes in dict.fromkeys(row["nodes"] for row in rows if figures.removed(row)):
        cells, parts = [row for row in rows if row["nodes"] == nodes], []
        for state, word in states.items():
            count = figures.span([figures.hosts(state, row) for row in cells], nodes)
            if count != "0":
                parts.append(f"{count} {'was' if count == '1' else 'were'} {word}")
        mean = " on average" * figures.vary(states, cells)
        yield f"of the {nodes:,} hosts,{mean} {wording.listed(parts)} at the end"


def _dead(rows: Sequence[Row]) -> str:
    return figures.dead(rows).replace("dropping", "dropping packets")


def _faults(
    rows: Sequence[Row], names: Sequence[str], shown: Figures, *, evident: bool
) -> Iterator[str]:
    """Names each fault once. A single fault may be `evident` from the count of hosts."""
    late: dict[tuple[str, str], list[str]] = {}
    for field, sentence in late_faults(shown).items():
        for fault in dict.fromkeys(fault for row in rows for fault in row.get(field, ())):
            runs = _runs(rows, names, [row.get(field, {}).get(fault, 0) for row in rows])
            late.setdefault((sentence, runs), []).append(fault)
    kinds = dict.fromkeys(kind for row in rows for kind in row.get("fault_kinds", ()))
    timely = [kind for kind in kinds if not any(kind in faults for faults in late.values())]
    if not all(KINDS[kind].lifts for kind in timely) and not (evident and len(kinds) == 1):
        yield f"the experiment has {_named(timely)}"
    for (sentence, runs), faults in late.items():
        yield sentence.format(runs=runs, faults=_named(faults))


def _named(faults: Sequence[str]) -> str:
    *others, last = faults
    return f"the faults {', '.join(others)} and {last}" if others else f"the fault {last}"


def _endings(rows: Sequence[Row], names: Sequence[str], shown: Figures) -> Iterator[str]:
    """The runs that do not show what was asked."""
    if any(stopped := [figures.stopped(row, rows) for row in rows]):
        first = min(compress(rows, stopped), key=lambda row: row["stopped_after_rounds"] or 0)
        rounds = figures.figure("rounds_to_all").say(figures.horizon(first))
        start = "stream" if figures.STREAM.metric in first else "multicast"
        missing = f"deliveries were missing {rounds} after the {start}"
        yield f"{_runs(rows, names, stopped)} ended at horizon_rounds: {missing}"
    for field, sentence in _ENDINGS.items():
        if any(counts := [row.get(field, 0) for row in rows]):
            yield sentence.format(runs=_runs(rows, names, counts), dead=_dead(rows))
    due = [row.get("runs_with_reports_due", 0) for row in rows]
    if any(due) and (shown.topic is figures.MEMBERS or figures.STREAM.metric in rows[0]):
        yield f"{_runs(rows, names, due)} ended before all hosts had reported an outage"
    window = figures.figure("window_rounds")
    silent = [healthy(row) * (window.mean(row).value == 0) for row in rows]
    if figures.is_saturated(rows) and any(silent):
        keys = "see retention and warmup_rounds"
        yield f"no host sent after the warm-up in {_runs(rows, names, silent)}; {keys}"
    if void := [place for place, row in enumerate(rows) if not healthy(row)]:
        cells = _cell(rows, names, void[0]) if len(void) == 1 else f" of {len(void)} cells"
        yield f"no run{cells} can be judged"


def _runs(rows: Sequence[Row], names: Sequence[str], counts: Sequence[int]) -> str:
    """A number of runs, with their cell or their few protocols."""
    places = [place for place, count in enumerate(counts) if count]
    some = [*dict.fromkeys(compress(names, counts))]
    if len(places) == 1:
        rows, whose = [rows[places[0]]], _cell(rows, names, places[0])
    elif len(some) < min(len(set(names)), wording.NAMED):
        rows = [row for name, row in zip(names, rows, strict=True) if name in some]
        whose = f" of {wording.listed(some)}"
    else:
        whose = ""
    return f"{sum(counts):,} of {sum(map(healthy, rows)):,} runs{whose}"


def _cell(rows: Sequence[Row], names: Sequence[str], place: int) -> str:
    keys = [key for key in ("nodes", "loss_ratio") if len({row[key] for row in rows}) > 1]
    name = f" of {names[place]}" if len(set(names)) > 1 else ""
    return name + "".join(f" {varied.words(key, rows[place])}" for key in keys)


def _lateness(rows: Sequence[Row], shown: Figures) -> Iterator[str]:
    """Lateness that is small beside a round, so that the runs count, but not small beside times in
    milliseconds."""
    if shown.time and shown.time.unit == "ms":
        late_ms, time_ms = max(
            (1e3 * row.get("receive_p99_s", 0), shown.time.mean(row).value) for row in rows
        )
        if late_ms >= max(_USUAL_LATE_MS, _LATE_SHARE * time_ms):
            yield f"the times include waits for a processor: {late_ms:,.0f} ms a hop at p99"


def _backlog(rows: Sequence[Row]) -> Iterator[str]:
    """Links that carried less than half of what their hosts sent. The cost leaves the rest out."""
    names = ("backlog_bytes", "sent_bytes", "multicasts_sent")
    waiting_kb = []
    for row in rows:
        backlog, carried, multicasts = (row.get(name, {}).get("mean") or 0 for name in names)
        if backlog / row["nodes"] > carried * multicasts > 0:
            waiting_kb.append(backlog / row["nodes"] / 1e3)
    if waiting_kb:
        amount = f"{'up to ' * (len(rows) > 1)}{figures.number(max(waiting_kb))} kB a host"
        yield f"{amount} still waited for a link at the end"


def _busiest(row: Row) -> Iterator[str]:
    """The busiest router and link of a single cell. The lecture's two subnets have only one path,
    so there is nothing to name."""
    if "busiest_link" not in row or row["topology"] == "two_subnets":
        return
    text = f"the busiest {figures.device([row])} was {row['busiest_router']}"
    loads = (figures.BUSIEST["link"], "busiest_link_packets_per_multicast")
    if any(figures.figure(name).mean(row).value > 0 for name in loads):
        text += f", and the busiest link was {row['busiest_link']}"
    elif any(name in row for name in loads):
        devices = "switches" if row.get("busiest_is_switch") else "routers"
        text += f"; no packet crossed a link between {devices}"
    yield text
