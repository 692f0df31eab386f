"""Writes the caveats on how the runs went: their faults, early ends and unequal rounds."""

import math
from collections.abc import Iterator, Sequence
from itertools import compress
from typing import Any

from testbed.analysis.queries.load import added_load
from testbed.evaluation.effects import comparability, row_results, varied
from testbed.evaluation.effects.compared_measures import COVERAGE, TIME
from testbed.evaluation.rows import cell_row, figures, measurement_checks
from testbed.evaluation.rows.cell_row import Row
from testbed.evaluation.rows.figures import SummaryFigures, count_valid_runs
from testbed.experiment.faults.kinds import KINDS
from testbed.experiment.probes import recurring_timers
from testbed.experiment.probes.steady_state import LONG_RUN_ROUNDS
from testbed.spelling import MAX_NAMED, join_or_count, join_words
from testbed.summary.answer import metric_lines, result_words
from testbed.summary.notes import (
    MISSING_LOADS,
    MISSING_VALUES,
    ROUND_LENGTH,
    Note,
    Place,
    make_detail,
)

_MS_PER_S = 1e3
_NORMAL_LATENESS_MS, _LATE_RATIO = 10, 0.02
"""Waiting for a CPU is mentioned if it exceeds both a few time slices of the scheduler, and this
fraction of the measured time. Over five hops, it may then add 10%."""
_LATE = {
    "after_end": "{runs} ended before {faults} took effect",
    "after_delivery": "{faults} began only after the last delivery in {runs}",
    "absent": "{faults} did not occur in {runs}",
    "partly": "{runs} experienced only some occurrences of {faults}",
}
_CAUSES = {
    "runs_with_failed_source": "a source was {dead} at the end of {runs}",
    "runs_with_forgotten": "restarted hosts had lost the multicast at the end of {runs}",
    "runs_without_multicast": "no multicast was sent in {runs}",
    "runs_with_second_delivery": (
        "the time to reach all hosts includes a delivery after a restart in {runs}"
    ),
}
"""The sentence for each count of runs that may explain missed hosts, or distort their row."""
_ENDINGS = {
    "runs_within_fault": "{runs} ended during a temporary fault",
    "runs_with_restarted_receiver": "a restart may have erased counted deliveries in {runs}",
    "runs_partly_sent": "only part of the stream was sent in {runs}",
}
"""The sentence for each other count of runs in a row."""
_OMISSIONS = {
    "spreading": (
        "some hosts had not received the message after the warm-up{cells}, so this is not the "
        "steady-state load",
        "raise warmup_rounds",
    ),
    "other_runs": (
        "a load was measured in a single run{cells}, so its confidence interval applies only to "
        "that run",
        "{more_runs}",
    ),
    "later_rounds": (
        "the load changed during the runs{cells}, so it depends on their length",
        "raise warmup_rounds or rounds",
    ),
    "slow_timers": (
        f"runs lasted under {LONG_RUN_ROUNDS} rounds{{cells}}, so the load covers only these "
        "rounds",
        f"to include slow timers, measure it again with at least {LONG_RUN_ROUNDS} rounds",
    ),
    "faults": (
        "runs shared their random faults{cells}, so intervals and tests treat runs with the same "
        "faults as one sample",
        "set concurrent = 1",
    ),
    "program_starts": (
        "the runs after each start of the program count as one sample{cells}",
        "",
    ),
    "seeds": (
        "runs with the same seed count as one sample{cells}",
        "pass a different seed to each start_gossip",
    ),
    "field": (
        "runs shared one random radio layout{cells}, so the intervals exclude the variation "
        "between layouts",
        "",
    ),
    "links": (
        "runs shared the same loss bursts{cells}, so the intervals are too narrow",
        "set concurrent = 1",
    ),
}
"""The sentence and the remedy for each entry of a row's `interval_omits`."""


def describe_faults(rows: Sequence[Row], shown: SummaryFigures, swept: Sequence[str]) -> list[Note]:
    """Returns notes on the faults, and on the hosts that they removed."""
    results = [*filter(figures.has_result, rows)]
    counts = (
        [_count_removed_hosts(results, shown)]
        if any(map(figures.count_removed_hosts, results))
        else []
    )
    # If the runs ended during the fault, a remark says that instead.
    is_cut = any(
        figures.count_hosts("cut_off", r) and not r.get("runs_within_fault") for r in results
    )
    is_evident = bool(counts) and not is_cut
    names = varied.label_rows(rows, swept)
    return [*_describe_each_fault(rows, names, shown, is_evident=is_evident), *counts]


def describe_limits(
    rows: Sequence[Row],
    stated: Sequence[Row],
    explained: Sequence[Row],
    shown: SummaryFigures,
    swept: Sequence[str],
) -> Iterator[Note]:
    """Yields caveats on the results, such as stopped runs and unequal rounds. The caveats on times
    cover only the `stated` rows, which the headline mentions. The `explained` rows already have a
    sentence on why they missed hosts."""
    names = varied.label_rows(rows, swept)
    yield from _describe_stopped_runs(rows, names, explained)
    yield from _describe_endings(rows, names, explained, shown)
    if void := [place for place, row in enumerate(rows) if not count_valid_runs(row)]:
        cells = (
            _describe_common_settings(rows, names, void)[0]
            if len(void) == 1
            else f" of {len(void)} cells"
        )
        yield Note(f"no run{cells} is valid")
    if shown.topic is figures.SINGLE_MULTICAST and figures.has_programs(rows):
        yield from _describe_program_counts(rows, names)
    if stated:
        yield from (
            *_describe_rounds(stated, shown),
            *_describe_lateness(stated, shown),
            *_describe_backlog(rows),
        )


def describe_runs(rows: Sequence[Row], shown: SummaryFigures, kind: str = "") -> Iterator[str]:
    """Yields the remarks below the table. `kind` tells these runs from others in the result."""
    silent = [row["protocol"] for row in rows if cell_row.is_detector(row) and row["messages"]]
    for name in dict.fromkeys(silent):
        yield f"{name} reported no delivery, so it counts only as a failure detector"
    is_described = len(rows) == 1 and row_results.has_figures(rows[0], shown)
    if is_described and (shown.is_complete_success(rows[0]) or figures.is_saturated(rows)):
        yield from (f"{kind}, {text}" if kind else text for text in _name_busiest(rows[0]))
    yield from describe_interval_omissions(rows)


def describe_load_sample(rows: Sequence[Row]) -> Iterator[str]:
    """Yields a sentence on the number and length of the runs of a single saturated cell."""
    if len(rows) == 1 and (length := describe_length(rows)):
        runs = count_valid_runs(rows[0])
        sample = f"the mean of {runs:,} runs" if runs > 1 else "from a single run"
        yield f"the load is {sample}{length}"


def describe_length(rows: Sequence[Row]) -> str:
    """Returns the length of saturated runs, as in ` of 6 to 25 rounds`; "" unless all runs are
    saturated."""
    lengths = [row.get("measured_rounds", []) for row in rows if count_valid_runs(row)]
    if not (lengths and all(lengths)):
        return ""
    ends = sorted({min(each[0] for each in lengths), max(each[1] for each in lengths)})
    return f" of {' to '.join(f'{end:,}' for end in ends)} round{'s' if ends[-1] > 1 else ''}"


def describe_interval_omissions(rows: Sequence[Row], *, with_remedy: bool = True) -> Iterator[str]:
    """Yields a sentence on each source of error that the intervals of the rows leave out."""
    for key, texts in _OMISSIONS.items():
        if own := [row for row in rows if key in row.get("interval_omits", ())]:
            cells = f" in {len(own)} of {len(rows)} cells" if len(own) < len(rows) else ""
            more_runs = "measure the load of more rumors" if own[0].get("live") else "raise repeats"
            text, remedy = (each.format(cells=cells, more_runs=more_runs) for each in texts)
            if key == "slow_timers" and (slowest := find_slowest_timer(own)):
                names = [*dict.fromkeys(row["protocol"] for row in own)]
                if cells and sum(row["protocol"] in names for row in rows) == len(own):
                    cells = f" of {join_or_count(names, 'protocols')}"
                text, remedy = recurring_timers.describe_bias(slowest, cells)
            yield f"{text}; {remedy}" if with_remedy and remedy else text


def find_slowest_timer(rows: Sequence[Row]) -> dict[str, Any] | None:
    """Returns the load-biasing timer with the longest period, or with none; None if no timer biases
    a load."""
    timers = (row["slow_timer"] for row in rows if "slow_timer" in row)
    return max(timers, key=lambda timer: timer["period_rounds"] or math.inf, default=None)


def describe_causes(rows: Sequence[Row], swept: Sequence[str]) -> Iterator[Note]:
    """Yields sentences that count the runs with a possible cause of missed hosts or of a distorted
    time."""
    for field, sentence in _CAUSES.items():
        if any(counts := [cell_row.get_field(row, field, 0) for row in rows]):
            runs = _format_runs(rows, varied.label_rows(rows, swept), counts)
            text = sentence.format(runs=runs, dead=_name_dead_hosts(rows))
            if field == "runs_with_second_delivery":
                yield make_detail(text, "rounds_to_all", "seconds_to_all")
            else:
                yield Note(text, about=(MISSING_VALUES, COVERAGE))


def explain_misses(rows: Sequence[Row], shown: SummaryFigures, among: Sequence[Row]) -> str:
    """Returns why runs of these rows missed hosts, with counts summed over the rows. `among` has
    all rows of the table."""
    if len(rows) == 1 and (
        shown.topic is figures.FAILURE_DETECTION or rows[0].get("stalled_rounds")
    ):
        return result_words.explain_misses(rows[0], shown, among)
    total, causes = sum(map(count_valid_runs, rows)), []
    runs = f"{'all ' if len(rows) > 1 else ''}{total:,} {'runs' if total > 1 else 'run'}"
    fractions = (figures.make_figure("died_out").mean(row) for row in rows)
    if count := sum(round(each.value * each.runs) for each in fractions if each.value > 0):
        causes.append(f"the multicast stopped spreading early in {count:,} of {runs}")
    if stopped := [row for row in rows if figures.count_stopped_runs(row, among)]:
        count = sum(figures.count_stopped_runs(row, among) for row in stopped)
        key = "duration_s" if stopped[0].get("duration_s") else "horizon_rounds"
        horizons = result_words.describe_horizons(stopped)
        causes.append(f"{count:,} of {runs} ended at {key}, after {horizons}")
    return result_words.join_clauses(causes)


def _count_removed_hosts(rows: Sequence[Row], shown: SummaryFigures) -> Note:
    """Returns the note on removed and missed hosts. A table has a column for the missed ones."""
    # The sentence on a single cell that missed hosts has the same counts.
    is_described = len(rows) == 1 and row_results.has_figures(rows[0], shown)
    is_stated = (
        is_described
        and shown.topic is figures.SINGLE_MULTICAST
        and not shown.is_complete_success(rows[0])
    )
    return Note(
        _describe_removed_hosts(rows, shown, with_missed=True),
        Place.HEADLINE if is_stated else Place.LINE,
        about=(COVERAGE, TIME),
        short=_describe_removed_hosts(rows, shown, with_missed=False),
    )


def _describe_removed_hosts(
    rows: Sequence[Row], shown: SummaryFigures, *, with_missed: bool
) -> str:
    """Says how many hosts were dead or cut off at the end, and `with_missed` also how many were
    missed."""
    several = any(row.get("sources", "one") not in ("one", "1") for row in rows)
    states = {
        "dead": _name_dead_hosts(rows),
        "cut_off": f"cut off{' from some source' if several else ''}",
    }
    # Only these deliver.
    if with_missed and shown.topic in (figures.SINGLE_MULTICAST, figures.STREAM):
        states["missed"] = "missed"
    sizes, parts = [row["nodes"] for row in rows], []
    for state, word in states.items():
        count = figures.format_span([figures.count_hosts(state, row) for row in rows], max(sizes))
        if count != "0":
            predicate = f"{'was' if count == '1' else 'were'} {word}"
            if state == "missed" and shown.topic is figures.STREAM:
                predicate = f"other{'s' if count != '1' else ''} lacked a multicast"
            parts.append(f"{count} {predicate}")
    mean = " on average" if figures.host_counts_vary(states, rows) else ""
    hosts = figures.format_span(sizes, max(sizes))
    return f"of the {hosts} hosts,{mean} {join_or_count(parts)} at the end"


def _name_dead_hosts(rows: Sequence[Row]) -> str:
    return figures.name_dead_hosts(rows, dropping="dropping packets")


def _describe_each_fault(
    rows: Sequence[Row], names: Sequence[str], shown: SummaryFigures, *, is_evident: bool
) -> Iterator[Note]:
    """Yields sentences that name each kind of fault once, and say if it came too late. With
    `is_evident`, a count of dead hosts is shown, so a sole fault that came in time is not named."""
    late: dict[tuple[str, str], list[str]] = {}
    counts = [comparability.count_runs_with_late_faults(row, shown) for row in rows]
    for when, kind in sorted({key for each in counts for key in each}):
        runs = _format_runs(rows, names, [each.get((when, kind), 0) for each in counts])
        late.setdefault((_LATE[when], runs), []).append(kind)
    kinds = dict.fromkeys(kind for row in rows for kind in row.get("fault_kinds", ()))
    timely = [kind for kind in kinds if not any(kind in faults for faults in late.values())]
    for (sentence, runs), faults in late.items():
        yield Note(sentence.format(runs=runs, faults=_name_faults(faults)))
    if not all(KINDS[kind].ends_other_faults for kind in timely) and not (
        is_evident and len(kinds) == 1
    ):
        text = f"the experiment {'also ' if late else ''}has {_name_faults(timely)}"
        yield Note(text, Place.HEADLINE)


def _name_faults(faults: Sequence[str]) -> str:
    return f"the fault{'s' if len(faults) > 1 else ''} {join_words(faults)}"


def _describe_stopped_runs(
    rows: Sequence[Row], names: Sequence[str], explained: Sequence[Row]
) -> Iterator[Note]:
    stopped = [figures.count_stopped_runs(row, rows) for row in rows]
    if not {*map(id, compress(rows, stopped))} <= {*map(id, explained)}:
        first, *_ = own = [*compress(rows, stopped)]
        start = "stream" if cell_row.is_stream(first) else "multicast"
        horizons = result_words.describe_horizons(own)
        missing = f"{horizons} after the {start}, deliveries were still missing"
        key = "duration_s" if first.get("duration_s") else "horizon_rounds"
        yield Note(f"{_format_runs(rows, names, stopped)} ended at {key}: {missing}")


def _describe_endings(
    rows: Sequence[Row], names: Sequence[str], explained: Sequence[Row], shown: SummaryFigures
) -> Iterator[Note]:
    """Yields caveats on runs that ended too early or otherwise do not show what was asked."""
    for field, sentence in _ENDINGS.items():
        if any(counts := [cell_row.get_field(row, field, 0) for row in rows]):
            text = sentence.format(runs=_format_runs(rows, names, counts))
            if field == "runs_with_restarted_receiver" and shown.topic is figures.FAILURE_DETECTION:
                # The default columns are about failure reports.
                yield make_detail(text, figures.STREAM.metric)
            else:
                yield Note(text)
    if abandoned := sum(row.get("abandoned_runs", 0) for row in rows):
        runs = f"{abandoned:,} runs that were" if abandoned > 1 else "1 run that was"
        yield Note(f"the means omit {runs} still spreading, so they may be too favourable")
    if any(row.get("has_endless_churn") and row["runs_with_second_delivery"] for row in rows):
        yield Note(
            "the churn never ends (for_rounds is not set), so this time and the costs grow with "
            "horizon_rounds"
        )
    due = [row.get("runs_with_reports_due", 0) for row in rows]
    is_explained = shown.topic is figures.FAILURE_DETECTION and [*compress(rows, due)] == [
        *explained
    ]
    has_reports = shown.topic is figures.FAILURE_DETECTION or cell_row.is_stream(rows[0])
    if any(due) and has_reports and not is_explained:
        remedy = result_words.suggest_longer_runs(rows)
        yield Note(
            f"{_format_runs(rows, names, due)} ended with failure reports outstanding; {remedy}"
        )
    window = figures.make_figure("window_rounds")
    silent = [count_valid_runs(row) if window.mean(row).value == 0 else 0 for row in rows]
    if figures.is_saturated(rows) and any(silent):
        keys = "see retention and warmup_rounds"
        yield Note(f"no host sent after the warm-up in {_format_runs(rows, names, silent)}; {keys}")


def _format_runs(rows: Sequence[Row], names: Sequence[str], counts: Sequence[int]) -> str:
    words, cells = _describe_common_settings(
        rows, names, [place for place, count in enumerate(counts) if count]
    )
    count, total = sum(counts), sum(map(count_valid_runs, cells))
    of_table = not words and len(rows) > 2 and count < total  # the answer may be about fewer rows
    return (
        f"{count:,} of {total:,} run{'s' if total > 1 else ''}{' overall' if of_table else words}"
    )


def _describe_common_settings(
    rows: Sequence[Row], names: Sequence[str], places: Sequence[int]
) -> tuple[str, Sequence[Row]]:
    """Returns a phrase for the protocols, size and loss that the rows at the indices `places`
    share, and all rows that fit it."""
    some = [*dict.fromkeys(names[place] for place in places)]
    words, cells, first = "", rows, rows[places[0]]
    if len(some) < min(len(set(names)), MAX_NAMED):
        words = f" of {join_or_count(some)}"
        cells = [row for name, row in zip(names, rows, strict=True) if name in some]
    for key in ("nodes", "loss_ratio"):
        if len({row[key] for row in rows}) > 1 and all(rows[p][key] == first[key] for p in places):
            cells = [row for row in cells if row[key] == first[key]]
            words += f" {varied.describe_setting(key, *cells)}"
    return words, cells


def _describe_program_counts(rows: Sequence[Row], names: Sequence[str]) -> Iterator[Note]:
    """Yields caveats on programs whose load is not measurable, or was cut short although every host
    was reached."""
    for text in metric_lines.explain_unmeasurable_loads(rows):
        yield Note(text, about=(MISSING_LOADS,))
    cut = [
        row["runs_cut_short"]
        if cell_row.is_program(row)
        and measurement_checks.is_lower_bound(added_load.METRIC, row)
        and row["runs_cut_short"] > figures.count_stopped_runs(row)
        else 0
        for row in rows
    ]
    if any(cut):
        yield Note(
            f"the packet count was cut short in {_format_runs(rows, names, cut)}: the traffic had "
            "not returned to its idle rate; if the program ever stops, raise horizon_rounds"
        )


def explain_bound_on_reach(rows: Sequence[Row]) -> Iterator[Note]:
    """Yields a caveat if a bound on `reach` also counts hosts that a fault removed."""
    with_removed_hosts = filter(figures.count_removed_hosts, rows)
    if any(
        bound["metric"] == "reach" for row in with_removed_hosts for bound in row.get("bounds", ())
    ):
        yield Note("the bound on reach also counts the hosts that a fault removed")


def describe_false_convictions(rows: Sequence[Row]) -> Iterator[str]:
    figure = figures.make_figure("false_convictions")
    detectors = [row for row in rows if figure.metric in row]
    if any(means := [figure.mean(row).value for row in detectors]):
        names = join_or_count([*dict.fromkeys(row["protocol"] for row in detectors)], "protocols")
        yield f"the hosts of {names} made a mean of {figure.say(figures.format_span(means))}"


def _describe_rounds(rows: Sequence[Row], shown: SummaryFigures) -> Iterator[Note]:
    """Yields a caveat if the rows' rounds differ in length, or if only some rows have rounds. For a
    time in rounds, it does so only if some row was given a length, and another's is "auto" or a
    program's period. Yields nothing without a time, or if all rows fell short."""
    if not (shown.time and any(map(shown.is_complete_success, rows))):
        return
    if measurement_checks.is_in_seconds(shown.time.metric):
        is_due = len(set(map(measurement_checks.has_round, rows))) > 1
        is_due |= bool(measurement_checks.select_rows_with_unequal_rounds(rows))
    else:
        is_given = any(row.get("given_round_s") for row in rows)
        is_due = is_given and measurement_checks.is_distorted_by_round_lengths(
            "seconds_to_all", rows
        )
    if is_due:
        yield make_detail(measurement_checks.describe_rounds_of_rows(rows), ROUND_LENGTH)


def _describe_lateness(rows: Sequence[Row], shown: SummaryFigures) -> Iterator[Note]:
    """Yields a caveat if waits for a CPU are a noticeable part of times in milliseconds."""
    if shown.time and shown.time.factor == _MS_PER_S:
        late_ms, time_ms = max(
            (_MS_PER_S * row.get("receive_p99_s", 0), shown.time.mean(row).value) for row in rows
        )
        if late_ms >= max(_NORMAL_LATENESS_MS, _LATE_RATIO * time_ms):
            yield Note(f"the times include waiting for a CPU: {late_ms:,.0f} ms per hop at p99")


def _describe_backlog(rows: Sequence[Row]) -> Iterator[Note]:
    """Yields a caveat on bytes that hosts had sent, but that their links had not yet carried."""
    waiting_kb = [
        measurement_checks.compute_backlog_per_host(row) / 1e3
        for row in rows
        if measurement_checks.omits_queued_bytes("sent_bytes", row)
    ]
    if waiting_kb:
        most_kb = figures.format_number(max(waiting_kb))
        amount = f"{'up to ' if len(rows) > 1 else ''}{most_kb} kB per host"
        is_stopped = any(row.get("runs_cut_short") or row.get("stopped_runs") for row in rows)
        key = "horizon_rounds" if is_stopped else "linger_rounds"
        waited = f"{amount} was still queued at the end"
        yield Note(f"the byte count is incomplete: {waited}; raise {key}")


def _name_busiest(row: Row) -> Iterator[str]:
    """Yields a sentence that names the busiest router and link of a single cell. The lecture's two
    subnets have only one path, so there is nothing to name."""
    if "busiest_link" not in row or row["topology"] == "two_subnets":
        return
    text = f"the busiest {figures.name_busiest_device([row])} was {row['busiest_router']}"
    loads = (figures.BUSIEST_LOAD_METRICS["link"], "busiest_link_packets_per_multicast")
    if any(figures.make_figure(name).mean(row).value > 0 for name in loads):
        text += f", and the busiest link was {row['busiest_link']}"
    elif any(name in row for name in loads):
        devices = "switches" if row.get("busiest_is_switch") else "routers"
        text += f"; no packet crossed a link between {devices}"
    yield text
