"""Describes the result of one cell: how many hosts it reached, in what time, and at what cost.

A *row* has the summary statistics of one cell, and a *measure* is a metric that has a column in the
results table. `shown` has the main metrics of that table. `shown.share(row)` is the fraction of
success, such as the fraction of hosts reached, and `shown.is_complete_success(row)` says that all
runs succeeded completely.

`shown.topic` says what the runs measure: a `SINGLE_MULTICAST`, a `STREAM` of multicasts, the
agreement of `REPLICATED_DATA`, `FAILURE_DETECTION`, or data corruption (`BIT_FLIPS`). Its `whole`
and `part` are the phrases for complete and partial success. Its `best` is the ideal value of its
metric, or None if the runs measure only network load.

A *conviction* is a failure detector's report that a host has failed, and `MISTAKES` measures the
false ones. A multicast *died out* if it stopped spreading before it reached all hosts.
`figures.count_stopped_runs` counts the runs that reached their time limit (the *horizon*), and
`figures.count_removed_hosts` counts the hosts that were down or disconnected.
"""

import math
from collections.abc import Iterator, Sequence

from testbed.evaluation.effects.compared_measures import COST, LOAD, MISTAKES, Measure
from testbed.evaluation.effects.row_results import has_failed, has_figures
from testbed.evaluation.rows import cell_row, figures, measurement_checks
from testbed.evaluation.rows.cell_row import Row
from testbed.evaluation.rows.figures import (
    Figure,
    SummaryFigures,
    count_valid_runs,
    format_part_of_whole,
)
from testbed.spelling import join_or_count


def describe_result(
    row: Row, shown: SummaryFigures, measures: Sequence[Measure], among: Sequence[Row]
) -> str:
    """Returns a row's result as a sentence without its subject: what it achieved, its other
    `measures`, and the cause of any failure. `among` has all rows of the table."""
    has_missed = has_failed(row, shown)
    if cell_row.is_detector(row):
        parts = [
            *_describe_detections(row),
            *_describe_pauses(row),
            _describe_false_convictions(row),
            *_describe_bandwidth(row),
        ]
        text = join_or_count(parts[:1] if has_missed and len(among) > 1 else parts)
    elif has_missed:
        text = describe_achievement(row, shown) + _describe_costs(row, measures)
    else:
        return (
            describe_achievement(row, shown)
            + _describe_time(row, shown)
            + _describe_costs(row, measures)
        )
    cause = explain_misses(row, shown, among) if has_missed and has_cause(row, shown, among) else ""
    return ": ".join(filter(None, [text, cause]))


def states_size(row: Row, shown: SummaryFigures) -> bool:
    """Returns whether the sentence on a row's result states the number of hosts."""
    if cell_row.is_detector(row):
        return False
    counts_hosts = shown.topic in (
        figures.STREAM,
        figures.REPLICATED_DATA,
    ) and shown.is_complete_success(row)
    return shown.topic is figures.SINGLE_MULTICAST or counts_hosts


def has_cause(row: Row, shown: SummaryFigures, among: Sequence[Row]) -> bool:
    """Returns whether the way in which a row's runs ended can explain why they failed. That never
    explains corrupted data, nor outdated replicas in runs that missed no delivery. `among` has all
    rows of the table."""
    if shown.topic is figures.FAILURE_DETECTION:
        # This field counts the runs that ended before all expected failure reports were made.
        return bool(row.get("runs_with_reports_due"))
    if shown.topic is figures.REPLICATED_DATA:
        died_out = max(0, _get_mean("died_out", row))
        return (
            figures.count_stopped_runs(row, among) / count_valid_runs(row)
            + died_out
            + shown.share(row)
            > 1 - 1e-9
        )
    return shown.topic is not figures.BIT_FLIPS


def explain_misses(row: Row, shown: SummaryFigures, among: Sequence[Row]) -> str:
    """Returns why the runs of a row missed hosts; "" if that is not known."""
    runs, causes = count_valid_runs(row), []
    if shown.topic is figures.FAILURE_DETECTION:
        which = _describe_run_count(row["runs_with_reports_due"], runs)
        # A detector that has reported nothing might not do so in a longer run either.
        verb = "ended" if shown.share(row) else "may have ended"
        return f"{which} {verb} too early, with reports outstanding; {suggest_longer_runs([row])}"
    died_out = figures.make_figure("died_out").mean(row)
    if died_out.value > 0:
        count = round(died_out.value * died_out.runs)
        has_missed_most = 1 - shown.share(row) > died_out.value / 2
        end = "died out" if has_missed_most else "stopped spreading and missed hosts"
        causes.append(
            f"the multicast {end}" + (f" in {count:,} of {runs:,} runs" if count < runs else "")
        )
    if count := figures.count_stopped_runs(row, among):
        which = _describe_run_count(count, runs)
        limit = "duration_s" if row.get("duration_s") else "horizon_rounds"
        if idle_rounds := row.get("stalled_rounds"):
            silence = f"no host sent another payload in the last {idle_rounds:,} rounds of {which}"
            causes.append(f"{silence} (stopped after {describe_horizons([row])})")
        else:
            causes.append(f"{which} ended at {limit}, after {describe_horizons([row])}")
    # Disconnected hosts count as missed only in the delivery ratio of a stream.
    if cell_row.is_stream(row) and (cut_off := figures.count_hosts("cut_off", row)):
        hosts = format_part_of_whole(cut_off, row["nodes"])
        causes.append(f"{hosts} {'host was' if hosts == '1' else 'hosts were'} cut off")
    return join_clauses(causes)


def _describe_run_count(count: int, runs: int) -> str:
    if count < runs:
        return f"{count:,} of {runs:,} runs"
    return "the runs" if runs > 1 else "the run"


def describe_horizons(rows: Sequence[Row]) -> str:
    """Says when the stopped runs of some rows ended, as in `40 to 640 rounds`. An external program
    without a gossip period has no rounds, so its times are in seconds."""
    has_rounds = all(row.get("has_period", True) for row in rows)
    lengths = [
        (rounds or row["stopped_after_rounds"] or 0) * (1 if has_rounds else row["round_s"])
        for row in rows
        for rounds in (row["stopped_after_rounds"], row.get("last_stopped_after_rounds"))
    ]
    tenths = dict.fromkeys(math.floor(10 * end + 1e-6) for end in (min(lengths), max(lengths)))
    span = " to ".join(f"{end / 10:.10g}" for end in tenths)
    return figures.make_figure("rounds_to_all").say(span) if has_rounds else f"{span} s"


def suggest_longer_runs(rows: Sequence[Row]) -> str:
    """Returns the remedy for runs that ended before all failures were reported."""
    has_duration = any(row.get("duration_s") for row in rows)
    return "raise duration_s" if has_duration else "see linger_rounds and horizon_rounds"


def join_clauses(clauses: Sequence[str]) -> str:
    """Joins clauses in the form `this, that, and the third`."""
    return ", and ".join(filter(None, [", ".join(clauses[:-1]), *clauses[-1:]]))


def describe_uncompared(rows: Sequence[Row], shown: SummaryFigures) -> str:
    """Returns the overall result of rows that cannot be compared, such as the range of their
    delivery ratios; "" if there is none, or if all runs of a row are void. It continues the
    sentence `push ran with 8 hosts`."""
    if not all(map(count_valid_runs, rows)):  # nothing is known of a cell whose runs are all void
        return ""
    topic, rows = shown.topic, [*filter(figures.has_result, rows)]
    if topic and topic.best is None:
        return "" if any(map(shown.share, rows)) else f", and {describe_no_load(topic, rows)}"
    fractions, delivered = [100 * _get_mean(figures.STREAM.metric, row) for row in rows], ""
    if all(map(math.isfinite, fractions)):
        delivered = f", and delivered {figures.format_span(fractions, 100, '%')} of the multicasts"
    if not any(map(figures.has_receiver, rows)):
        receiver = f"{describe_no_receiver(rows)} that was up and connected at the end"
        return f"{delivered}, but {receiver}"
    if topic is None or figures.has_detection_only(rows):
        return ""
    if all(has_figures(row, shown) and shown.is_complete_success(row) for row in rows):
        hosts = "all hosts"
        if any(map(figures.count_removed_hosts, rows)):
            hosts += " that were up and connected"
        return f", and {topic.whole.format(hosts)}"
    return delivered


def describe_no_receiver(rows: Sequence[Row]) -> str:
    counts_vary = figures.host_counts_vary(("dead", "cut_off"), rows)
    return f"faults left {'hardly any' if counts_vary else 'no'} receiver"


def describe_no_load(topic: figures.ResultKind, rows: Sequence[Row]) -> str:
    """Says where no packets were sent, as in `sent no packets through the core router`. If no
    router saw any packets, it says so, because the protocol would otherwise seem to avoid only the
    core."""
    if all(_get_mean(figures.BUSIEST_LOAD_METRICS["router"], row) == 0 for row in rows):
        return "sent no packets through any router"
    return f"sent no packets {topic._place}"


def waits_for_first_round(row: Row) -> bool:
    """Returns whether no payload was sent, only control messages, while the setting `timing` makes
    hosts start their rounds only when they first receive a payload. A protocol such as pull then
    never spreads the multicast."""
    if row.get("timing") not in ("restart", "immediate") or cell_row.is_program(row):
        return False
    if cell_row.is_stream(row):
        return _get_mean("data_per_message", row) == 0 < _get_mean("control_per_message", row)
    # "updates" counts the messages with a payload, and "traffic" counts all messages.
    return _get_mean("updates", row) == 0 < _get_mean("traffic", row)


def describe_achievement(row: Row, shown: SummaryFigures) -> str:
    """Returns what a row achieved, and at how many hosts: `reached all 64 hosts`."""
    topic, nodes = shown.topic, row["nodes"]
    assert topic is not None
    is_complete = shown.is_complete_success(row)
    if is_complete or topic is figures.SINGLE_MULTICAST:
        lost = ("dead", "cut_off") if is_complete else ("dead", "cut_off", "missed")
        # Remove the floating-point error of the subtraction, so that the count is rounded as in the
        # table.
        count = round(nodes - sum(figures.count_hosts(state, row) for state in lost), 9)
        hosts = f"{format_part_of_whole(count, nodes)} of {nodes:,} hosts"
        varies = figures.host_counts_vary(lost, [row])
        if varies:
            hosts += " on average"
        if is_complete:
            hosts += f" (all that were {_describe_remaining(row)})"
        # List the dead and disconnected hosts separately, or they would seem to be missed.
        elif figures.count_removed_hosts(row):
            dead = figures.name_dead_hosts([row], dropping="dropping packets")
            words = {"dead": dead, "cut_off": "cut off", "missed": "missed"}
            counts = {word: figures.count_hosts(state, row) for state, word in words.items()}
            parts = (
                f"{format_part_of_whole(each, nodes)} {word}"
                for word, each in counts.items()
                if each
            )
            hosts += f" ({', '.join(parts)})"
        elif varies and (complete := row.get("runs_reaching_all")):
            hosts += f" (all hosts in {complete:,} of {count_valid_runs(row):,} runs)"
        return topic.whole.format(f"all {nodes:,} hosts" if count == nodes else hosts)
    fraction = shown.share(row)
    if topic.best is None:
        mean = figures.make_figure(topic.metric).mean(row)
        load, interval = format_with_interval(mean)
        is_one = (figures.format_number(mean.value) if mean.has_too_few_runs else load) == "1"
        return topic.part.format(load, s="" if is_one else "s") + interval
    text = topic.part.format(
        format_percent(1 - fraction if topic is figures.BIT_FLIPS else fraction)
    )
    is_stream = cell_row.is_stream(row)  # its fractions include hosts that are cut off
    left_out = figures.count_hosts("dead", row) if is_stream else figures.count_removed_hosts(row)
    if topic in (figures.STREAM, figures.REPLICATED_DATA) and left_out:
        text += f" that {'was' if topic is figures.STREAM else 'were'} "
        text += _describe_remaining(row, with_cut_off=is_stream)
    has_agreed = topic is figures.REPLICATED_DATA and math.isfinite(
        _get_mean("rounds_to_agreement", row)
    )
    return f"{text}, although the replicas of each run agreed" if has_agreed else text


def format_percent(fraction: float) -> str:
    return f"{format_part_of_whole(100 * fraction, 100)}%"


def _describe_remaining(row: Row, *, with_cut_off: bool = False) -> str:
    """Describes the hosts that the success rate includes, as in `up and connected`. A host that
    drops packets is up, but is not included."""
    states = {"dropping": "forwarding"} | ({} if with_cut_off else {"cut_off": "connected"})
    return join_or_count(
        ["up", *(word for s, word in states.items() if figures.count_hosts(s, row))]
    )


def _describe_time(row: Row, shown: SummaryFigures) -> str:
    if not (shown.topic and shown.time and math.isfinite((mean := shown.time.mean(row)).value)):
        return ""
    value, interval = format_with_interval(mean)
    time = shown.time.say(value) + interval
    if measurement_checks.omits_transmission_delay(shown.time.metric, row):
        time = f"at least {time}"
    return f" {'in a mean of' if count_valid_runs(row) > 1 else shown.topic.time_prefix} {time}"


def format_with_interval(mean: figures.Mean) -> tuple[str, str]:
    """Returns a mean and its interval as texts: `4.5` and ` (95% CI 4.1 to 4.9)`. The second
    is "" for a single run, or if the ends look equal. If Student's interval reaches below 0,
    returns `about 4.5` and ""."""
    if mean.has_too_few_runs:
        return f"about {figures.format_number(mean.value)}", ""
    if not (mean.has_variance or mean.binomial_trials):
        return figures.format_number(mean.value), ""
    value, low, high = figures.format_distinct_numbers([mean.value, mean.low, mean.high])
    return value, f" (95% CI {low} to {high})" if low != high else ""


def _describe_costs(row: Row, measures: Sequence[Measure]) -> str:
    """Returns a clause on the row's costs, such as `, using 5 messages per host and 17 packets per
    round through the core`. If all counts ended at the same point, that is said once."""
    costs = [each for kind in (MISTAKES, COST, LOAD) for each in measures if each.kind == kind]
    # `obstacle` gives the reason why a row has no mean, and `counted` says when a count ended.
    stated = [
        each
        for each in costs
        if each.shown.topic and each.figure.metric != each.shown.topic.metric
        if not each.obstacle(row)
    ]
    count_ends = {each.figure.counted([row]) for each in stated}
    conjunction = "with" if any(each.kind == MISTAKES for each in stated) else "using"
    if figures.is_saturated([row]):
        conjunction = "and"
    if len(stated) > 1 and len(count_ends) == 1 and (end := count_ends.pop()):
        amounts = [each.describe_amount(row) for each in stated]
        return f", {conjunction} {join_clauses(amounts)}, each counted {end}"
    return (
        f", {conjunction} {join_clauses([each.describe(row) for each in stated])}" if stated else ""
    )


def _describe_amount(figure: Figure | str, row: Row) -> str:
    figure = figures.make_figure(figure) if isinstance(figure, str) else figure
    return figure.say(figures.format_number(figure.mean(row).value))


def _get_mean(metric: str, row: Row) -> float:
    """Returns the row's mean of a metric; NaN if the row lacks it."""
    return figures.make_figure(metric).mean(row).value


# Runs that test only failure detection, and send no multicasts


def _describe_detections(row: Row) -> Iterator[str]:
    # "noticed" is the fraction of the expected failure reports that the hosts made.
    if (noticed := _get_mean("noticed", row)) == 1:
        time = _describe_amount("seconds_to_last_notice", row)
        yield f"detected each failure on all hosts in a mean of {time}"
    elif noticed < 1:
        is_silent = not (noticed or _get_mean("false_convictions", row) > 0)
        is_silent &= cell_row.is_program(row)
        hint = " (does the pattern `failed` match its logs?)" if is_silent else ""
        yield f"made {format_percent(noticed)} of the expected failure reports{hint}"


def _describe_pauses(row: Row) -> Iterator[str]:
    # These are the number of reports that a paused host has failed, and the fraction of the running
    # hosts that made such a report.
    convictions, noticed = _get_mean("pause_convictions", row), _get_mean("pause_noticed", row)
    if noticed > 0:
        if noticed < 1:
            hosts = f"{format_percent(noticed)} of the running hosts"
        elif convictions == row["nodes"] - 1 and not figures.count_removed_hosts(row):
            hosts = f"all {row['nodes'] - 1:,} others"
        else:
            hosts = "all running hosts"
        time = _describe_amount("seconds_to_pause_notice", row)
        yield f"had a paused host declared failed by {hosts} in a mean of {time}"
    elif convictions > 0:
        yield f"made {_describe_amount('pause_convictions', row)}"
    elif convictions == 0:
        yield "declared no host failed during a pause"


def _describe_false_convictions(row: Row) -> str:
    if _get_mean("false_conviction_rate", row) > 0:
        return f"made {_describe_amount('false_conviction_rate', row)}"
    if _get_mean("false_convictions", row) > 0:
        return f"began with {_describe_amount('false_convictions', row)}"
    if "false_convictions" in row:
        return "made no false conviction"
    if cell_row.is_stream(row):
        return f"delivered {format_percent(_get_mean('delivery_ratio', row))} of the multicasts"
    hint = " that name a host (see the pattern `failed`)" if cell_row.is_program(row) else ""
    return f"has no failure reports{hint}"


def _describe_bandwidth(row: Row) -> Iterator[str]:
    if "sent_bytes_per_second" in row:
        yield f"sent {_describe_amount('sent_bytes_per_second', row)}"
