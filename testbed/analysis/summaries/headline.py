"""The answer to the question for which a run was made, in a sentence.

It is made from the rows of a summary, so the terminal, `--json` and the pages say the same.
`varied` chooses the cells, and `figures` the numbers and their units. The sentence has one of five
forms:

    one cell         Push reached all 64 hosts in 4.7 rounds (95% interval 4.3 to 5.1), for ...
    two results      Push reached all 64 hosts in 4.6 rounds without loss, and in 8.9 rounds at ...
    two rivals       Pull was faster than push: they reached all 64 hosts in 3.9 and 5.2 rounds, ...
    many rivals      Of the 3 protocols that reached all 64 hosts, pull was the fastest (...), ...
    what ran         Push and pull ran with 8 to 64 hosts; the table has the results.

A time is only given if no host was missed. Remarks follow on all that the sentence leaves out: dead
hosts, stopped runs, faults that came too late.
"""

from __future__ import annotations

import math
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from itertools import compress

from testbed.analysis.stats import estimates
from testbed.analysis.summaries import figures, varied, wording
from testbed.analysis.summaries.figures import Figure, Figures, Mean, Row, healthy, numbers, part_of
from testbed.analysis.summaries.varied import Varied
from testbed.analysis.verdicts.verdict import BOUND, Verdict

ALIKE = 0.1
"""Two means are alike if their difference is certainly less than this share of the first one."""
_ALPHA = 0.05
"""The most probability that a headline names a winner that is none."""
_USUAL_LATE_MS, _LATE_SHARE = 10, 0.02
"""Lateness is named if it exceeds a few turns of the scheduler, and this share of the time. Over
five hops, that may be a tenth of the time."""

_Gaps = Mapping[tuple[str, int], Mean]


def of(
    rows: Sequence[Row],
    verdicts: Sequence[Verdict] = (),
    swept: Sequence[str] = (),
    gaps: _Gaps | None = None,
) -> str:
    """The first line of a result. If the experiment has bounds, it begins with whether they are
    kept. Without rows, it sums up the verdicts.

    Rows of a sweep also have the `swept` settings. `gaps` are differences that a comparison has
    already judged, the second row less the first one, by metric and size.
    """
    if not rows:
        return wording.count_up(verdicts) if verdicts else "No run can be judged."
    bounds = [row for row in verdicts if row.claim == BOUND]
    cells, shown = varied.of(rows, swept), figures.of(rows)
    if not any(map(healthy, rows)):
        sentences = ["no run can be judged"]
    elif not any(map(figures.has_result, rows)):
        sentences = ["no multicast was sent"]
    elif cells is None or shown.topic is None:
        sentences = [_what_ran(rows), *_unfinished(rows, swept)]
    elif series := varied.by_loss(rows, swept):
        brief = replace(shown, cost=None)
        answers = [_answer(each, brief, {}) for each in series]
        shared = [text for text in answers[0] if all(text in answer for answer in answers)]
        sentences = [text for answer in answers for text in answer if text not in shared] + shared
        cells = replace(cells, rows=[row for each in series for row in each.rows])
        sentences += _disturbances(cells)
        sentences += [*_unfinished(rows, swept), *_lateness(cells, shown), *_backlog(cells)]
    else:
        sentences = [
            *_answer(cells, shown, gaps or {}),
            *_disturbances(cells),
            *_unfinished(rows, swept),
        ]
        sentences += [*_lateness(cells, shown), *_backlog(cells), *_busiest(cells)]
    return " ".join([*[wording.sum_up(bounds) for _ in bounds[:1]], *map(_sentence, sentences)])


def _answer(cells: Varied, shown: Figures, gaps: _Gaps) -> list[str]:
    series = cells.rows
    if cells.setting:
        cells = _ends(cells, shown)
    rows = cells.rows
    alike = _had_same_task(shown, rows) and all(_time(shown, r) for r in rows)
    if len(rows) == 1:
        first, *more = _one(cells, shown)
    elif len(rows) > 2:
        first, *more = _many(cells, shown)
    elif alike and not any(cells.values) and (gaps or _can_be_tested(shown, rows)):
        first, *more = _rivals(cells, shown, gaps)
    else:
        first, *more = _two(cells, shown)
    if all(map(shown.is_whole, rows)) and not all(map(shown.is_whole, series)):
        more.append("some runs between these two fell short")
    size = varied.words("nodes", rows[0])
    has_size = (
        cells.setting == "nodes" or f"{rows[0]['nodes']:,} hosts" in first.partition(", and ")[0]
    )
    held = " ".join(filter(None, ["" if has_size else size, cells.loss]))
    return [f"{held}, {first}" if held else first, *more, *_hosts_left(cells, shown)]


def _had_same_task(shown: Figures, rows: Sequence[Row]) -> bool:
    """A rival that had fewer hosts to reach, or never met a fault, would win by that."""
    tasks = {(_did(shown, [row]), row.get("runs_before_fault") == healthy(row)) for row in rows}
    return len(tasks) == 1 and not _is_alone(rows[0])


def _can_be_tested(shown: Figures, rows: Sequence[Row]) -> bool:
    """A few runs without scatter show no difference by a test, however large it is."""
    assert shown.time is not None
    times = [shown.time.mean(row) for row in rows]
    exact = all(math.isclose(time.low, time.high) for time in times)
    return not exact or _least(times, _ALPHA) is not None or times[0].value == times[1].value


def _ends(cells: Varied, shown: Figures) -> Varied:
    """The two rows that stand for a series: the first and the last one. For an option, they are the
    neighbours between which hosts begin or cease to be missed, unless the horizon caused that."""
    whole = [shown.is_whole(row) for row in cells.rows]
    steps = [place for place in range(1, len(whole)) if whole[place] != whole[place - 1]]
    is_option = cells.setting not in ("nodes", "loss_ratio")
    has_threshold = is_option and len(steps) == 1 and not any(map(figures.stopped, cells.rows))
    ends = (steps[0] - 1, steps[0]) if has_threshold else (0, -1)
    rows, values = [cells.rows[end] for end in ends], [cells.values[end] for end in ends]
    return Varied(rows, cells.names[:2], values, cells.setting, cells.loss)


# The forms


def _one(cells: Varied, shown: Figures) -> Iterator[str]:
    (row,) = cells.rows
    text = f"{cells.names[0]} {_did(shown, [row])}"
    if shown.time and shown.topic and _time(shown, row):
        time = shown.time.mean(row)
        ends = [time.low, time.high] if time.low >= 0 else []
        value, *interval = numbers([time.value, *ends])
        text += f" {shown.topic.took} {'about ' * (time.low < 0)}{shown.time.say(value)}"
        if len(set(interval)) > 1:
            text += f" (95% interval {' to '.join(interval)})"
    yield f"{text}, for {cost}" if (cost := _each(shown.cost, [row])) else text


def _two(cells: Varied, shown: Figures) -> Iterator[str]:
    """Two results side by side. It says of neither that it is better."""
    did = [_did(shown, [row]) for row in cells.rows]
    times = [_time(shown, row) for row in cells.rows]
    # A result may name its size itself.
    values = [
        "" if value.removeprefix("with ") in text else value
        for value, text in zip(cells.values, did, strict=True)
    ]
    first, second = (list(parts) for parts in zip(cells.names, did, times, values, strict=True))
    assert shown.topic is not None
    start = shown.topic.whole.partition("{}")[0]
    if shown.topic.best is None:  # a load has its unit once
        second[1] = " ".join(did[1].split()[:2])
    elif cells.setting and did[0] == did[1] and all(times):
        second[1] = ""
    elif cells.setting and "{}" in shown.topic.whole and all(d.startswith(start) for d in did):
        # Of "delivered each multicast to", only "to" is said again.
        second[1] = " ".join([*start.split()[1:][-1:], did[1].removeprefix(start)])
    if cells.setting:
        second[0] = ""
    yield ", and ".join(" ".join(filter(None, parts)) for parts in (first, second))
    if cost := _each(shown.cost, cells.rows):
        yield f"that cost {cost}"
    if shown.time and all(times) and times[0] != times[1] and _can_be_tested(shown, cells.rows):
        means = [shown.time.mean(row) for row in cells.rows]
        if _least(means, _ALPHA) is None:
            whose = f" of {cells.names[0]}" if cells.setting else ""
            yield f"the two times{whose} are not clearly different"


def _rivals(cells: Varied, shown: Figures, gaps: _Gaps) -> Iterator[str]:
    """Two rivals with the same result, the faster one first."""
    assert shown.time is not None
    assert shown.topic is not None
    times = [shown.time.mean(row) for row in cells.rows]
    if judged := gaps.get((shown.time.metric, cells.rows[0]["nodes"])):
        gap, differ = judged.times(shown.time.factor), judged.low * judged.high > 0
    else:
        gap, differ = times[1].less(times[0]), _least(times, _ALPHA) is not None
    order = slice(None, None, -1 if differ and gap.value < 0 else 1)
    (one, other), rows = cells.names[order], cells.rows[order]
    margin = ALIKE * times[0].value
    alike = -margin <= gap.low and gap.high <= margin
    if differ:
        verdict = f"{one} was faster than {other}"
    elif alike:
        verdict = f"{one} and {other} were about equally fast"
    else:
        verdict = f"neither {one} nor {other} was clearly faster"
    text = f"{verdict}: they {_did(shown, rows[:1])} {shown.topic.took} {_each(shown.time, rows)}"
    yield f"{text}, for {cost}" if (cost := _each(shown.cost, rows)) else text
    if not differ and not alike:
        half = (gap.high - gap.low) / 2
        more = estimates.extra_runs_to_decide(gap.runs, gap.value, half, margin) if half else 0
        runs = f"about {more:,} more runs" if more > 1 else "more runs"
        yield f"{runs} of each would decide"


def _many(cells: Varied, shown: Figures) -> Iterator[str]:
    """The rivals that missed no host are compared in time and cost."""
    assert shown.topic is not None
    kind = (
        "protocols" if len({r["protocol"] for r in cells.rows}) == len(cells.rows) else "variants"
    )
    named = list(zip(cells.names, cells.rows, strict=True))
    whole = {name: row for name, row in named if shown.is_whole(row)}
    rest = {name: row for name, row in named if name not in whole}
    rows = list(whole.values())
    if not whole:
        yield f"the {len(rest)} {kind} {_did(shown, cells.rows)}"
        return
    if len(whole) == 1:
        did = ", ".join(filter(None, [_did(shown, rows), _time(shown, rows[0])]))
        yield f"of {len(named)} {kind}, only {next(iter(whole))} always {did}"
    else:
        ranked = ((shown.time, "fastest", "times"), (shown.cost, "cheapest", "costs"))
        ranks = [_rank(whole, f, *words) for f, *words in ranked if f and _each(f, rows)]
        if not _had_same_task(shown, rows):
            ranks = []
        did = _did(shown, rows)
        # Without intervals there is no ranking.
        if ranks and all(healthy(row) > 1 for row in rows):
            yield f"of the {len(whole)} {kind} that {did}, {', and '.join(ranks)}"
        else:
            some = f"of {len(named)} {kind}, {len(whole)}" if rest else f"all {len(whole)} {kind}"
            yield "; ".join([f"{some} {did}", *ranks])
    if rest:
        others = wording.listed([*rest]) if len(rest) < 3 else f"the other {len(rest)}"
        yield f"{others} {_did(shown, [*rest.values()])}"


def _rank(rows: Mapping[str, Row], figure: Figure, superlative: str, noun: str) -> str:
    means = [figure.mean(row) for row in rows.values()]
    least = _least(means, _ALPHA / 2)  # half for the time, and half for the cost
    if least is not None:
        value = figure.say(figures.number(means[least].value))
        return f"{[*rows][least]} was the {superlative} ({value})"
    ends = numbers([end(mean.value for mean in means) for end in (min, max)])
    if any(math.isnan(mean.low) for mean in means):  # without intervals, nothing was tested
        return f"the {noun} were {figure.say(_range(ends))}"
    return f"none was clearly the {superlative} ({figure.say(_range(ends))})"


def _least(means: Sequence[Mean], alpha: float) -> int | None:
    """The place of the mean that is certainly below all others: by Welch's test against each of
    them. Any of the means could come first by chance, so each gets a share of `alpha`."""
    place = min(range(len(means)), key=lambda place: means[place].value)
    least = means[place]
    for other in (*means[:place], *means[place + 1 :]):
        gap = estimates.combine([1.0, -1.0], [other.estimate, least.estimate])
        p = gap.p_above(0)
        if gap.se <= 1e-9 * other.value:
            # Whole rounds often agree by chance. This is the p of the exact permutation test.
            p = 1 / math.comb(least.runs + other.runs, least.runs)
        if p > alpha / len(means) or math.isclose(other.value, least.value, rel_tol=1e-4):
            return None
    return place


def _what_ran(rows: Sequence[Row]) -> str:
    protocols = wording.listed([*dict.fromkeys(row["protocol"] for row in rows)], "protocols")
    sizes = _range([f"{end(row['nodes'] for row in rows):,}" for end in (min, max)])
    return f"{protocols} ran with {sizes} hosts; the table has the results"


# The parts of a form


def _did(shown: Figures, rows: Sequence[Row]) -> str:
    """What the rows achieved, and at how many hosts. If they differ, it is a range."""
    topic, nodes = shown.topic, rows[0]["nodes"]
    assert topic is not None
    whole = all(map(shown.is_whole, rows))
    if whole or topic is figures.SINGLE:
        lost = ("dead", "cut_off") if whole else ("dead", "cut_off", "missed")
        counts = [nodes - sum(figures.hosts(state, row) for state in lost) for row in rows]
        hosts = f"{_range([part_of(end(counts), nodes) for end in (min, max)])} of {nodes:,} hosts"
        if any(row.get(f"hosts_{state}", {}).get("sd") for state in lost for row in rows):
            hosts += " on average"
            if len(rows) == 1 and not whole and (complete := rows[0].get("runs_reaching_all")):
                hosts += f" (all in {complete:,} of {healthy(rows[0]):,} runs)"
        return topic.whole.format(f"all {nodes:,} hosts" if min(counts) == nodes else hosts)
    ends = [end(map(shown.share, rows)) for end in (min, max)]
    if topic.best is None:
        load = _range(numbers(ends))
        return topic.part.format(load, s="s" * (load != "1"))
    return topic.part.format(_range([f"{part_of(100 * end, 100)}%" for end in ends]))


def _time(shown: Figures, row: Row) -> str:
    """How long it took; empty if a host was missed, or if the source was alone."""
    time = _each(shown.time, [row]) if shown.is_whole(row) and not _is_alone(row) else ""
    return f"{shown.topic.took} {time}" if shown.topic and time else ""


def _is_alone(row: Row) -> bool:
    away = figures.hosts("dead", row) + figures.hosts("cut_off", row)
    return bool(away and away >= row["nodes"] - 1)


def _each(figure: Figure | None, rows: Sequence[Row]) -> str:
    """The means of the rows with their unit; empty if a row has none."""
    values = [figure.mean(row).value for row in rows] if figure else []
    if figure is None or not all(map(math.isfinite, values)):
        return ""
    return figure.say(" and ".join(numbers(values)))


def _range(ends: Sequence[str]) -> str:
    return " to ".join(dict.fromkeys(ends))


def _sentence(text: str) -> str:
    """A name such as `push_pull` keeps its first letter."""
    return f"{text}." if "_" in text.partition(" ")[0] else f"{text[0].upper()}{text[1:]}."


# The remarks


def _hosts_left(cells: Varied, shown: Figures) -> Iterator[str]:
    """How many hosts were dead or cut off, and then also how many were missed."""
    if not any(figures.hosts(state, row) for state in ("dead", "cut_off") for row in cells.rows):
        return
    several = any(row.get("sources", "one") not in ("one", "1") for row in cells.rows)
    states = {
        figures.dead(cells.rows): "dead",
        f"cut off{' from some source' * several}": "cut_off",
    }
    if shown.topic is figures.SINGLE:  # for the other topics, the answer has the share that is due
        states = {"missed": "missed", **states}
    for nodes in dict.fromkeys(row["nodes"] for row in cells.rows):
        parts = []
        for word, state in states.items():
            counts = [figures.hosts(state, row) for row in cells.rows if row["nodes"] == nodes]
            if any(counts):
                text = _range([part_of(end(counts), nodes) for end in (min, max)])
                parts.append(f"{text} {'was' if text == '1' else 'were'} {word}")
        if parts:
            yield f"of the {nodes:,} hosts, {wording.listed(parts)}"
    hit = [any(figures.hosts(state, row) for state in ("dead", "cut_off")) for row in cells.rows]
    if sum(hit) == 1 < len(hit):
        place = hit.index(True)
        cell = f"{cells.names[place]} {cells.values[place]}".strip()
        yield f"faults removed hosts only in runs of {cell}"
    if len(hit) > 1 and shown.topic is figures.SINGLE and all(map(shown.is_whole, cells.rows)):
        yield "no host that was up and connected was missed"


def _disturbances(cells: Varied) -> Iterator[str]:
    """The loss of links, and the faults, if the answer does not name them."""
    worst = max(row.get("path_loss", (0, 0))[1] for row in cells.rows)
    besides = ", besides other losses" * any(row.get("other_losses") for row in cells.rows)
    if worst and not any(row["loss_ratio"] for row in cells.rows):
        yield f"paths lost up to {part_of(100 * worst, 100)}% of their packets{besides}"
    if figures.is_saturated(cells.rows) and all(row.get("faults") for row in cells.rows):
        yield "a link was down"  # the only fault that a saturated run allows
        return
    kinds = [*dict.fromkeys(kind for row in cells.rows for kind in row.get("fault_kinds", ()))]
    counted = any(figures.hosts(state, row) for state in ("dead", "cut_off") for row in cells.rows)
    if len(kinds) > 1 or (kinds and not counted):  # the count of hosts tells of a single fault
        yield f"the experiment has the fault{'s' * (len(kinds) > 1)} {' and '.join(kinds)}"


def _unfinished(rows: Sequence[Row], swept: Sequence[str]) -> Iterator[str]:
    """The runs that do not show what was asked, in all cells."""

    def among(counts: Sequence[int]) -> str:
        """The number of runs, with their cell or their few protocols."""
        places = [place for place, count in enumerate(counts) if count]
        if len(places) > 1:
            names = varied.labels(rows, swept)
            some = [*dict.fromkeys(compress(names, counts))]
            if len(some) >= min(len(set(names)), wording.NAMED):
                return f"{sum(counts):,} of {sum(map(healthy, rows)):,} runs"
            total = sum(healthy(row) for name, row in zip(names, rows, strict=True) if name in some)
            return f"{sum(counts):,} of {total:,} runs of {wording.listed(some)}"
        row = rows[places[0]]
        return f"{sum(counts):,} of {healthy(row):,} runs{cell(places[0])}"

    def cell(place: int) -> str:
        names = varied.labels(rows, swept)
        keys = [key for key in ("nodes", "loss_ratio") if len({row[key] for row in rows}) > 1]
        name = f" of {names[place]}" if len(set(names)) > 1 else ""
        return name + "".join(f" {varied.words(key, rows[place])}" for key in keys)

    if any(stopped := [figures.stopped(row, rows) for row in rows]):
        first = min(compress(rows, stopped), key=lambda row: row["stopped_after_rounds"] or 0)
        rounds = figures.figure("rounds_to_all").say(figures.horizon(first))
        them = "them" if sum(stopped) > 1 else "it"
        if figures.STREAM.metric in first:
            text = f"deliveries were missing {rounds} after the stream"
        else:
            text = f"spreading failed or took more than {rounds}"
        yield f"{text} in {among(stopped)}; horizon_rounds stopped {them}"
        stuck = (row for row in compress(rows, stopped) if figures.hosts("reached", row) == 1)
        for timing in sorted({row.get("timing", "") for row in stuck} & {"immediate", "restart"}):
            yield f"with the timing {timing}, only hosts that have a multicast have rounds"
    if any(mute := [row.get("runs_without_messages", 0) for row in rows]):
        yield f"no host sent a message in {among(mute)}"
    if any(extinct := [row.get("runs_without_survivor", 0) for row in rows]):
        yield f"no host was up at the end of {among(extinct)}"
    elif any(orphaned := [row.get("runs_with_failed_source", 0) for row in rows]):
        yield f"a source failed in {among(orphaned)}"
    if any(partly := [row.get("runs_partly_sent", 0) for row in rows]):
        yield f"only a part of the stream was sent in {among(partly)}"
    if any(silent := [row.get("runs_without_multicast", 0) for row in rows]):
        yield f"no multicast was sent in {among(silent)}"
    if any(early := [row.get("runs_before_fault", 0) for row in rows]):
        several = any(row.get("runs_between_faults") for row in rows)
        yield f"a {'further ' * several}fault came too late: {among(early)} ended before it"
    if any(early := [row.get("runs_within_fault", 0) for row in rows]):
        yield f"a fault was not over at the end of {among(early)}"
    if any(early := [row.get("runs_with_reports_due", 0) for row in rows]):
        keys = "see linger_rounds and horizon_rounds"
        yield f"failure reports could still come at the end of {among(early)}; {keys}"
    window = figures.figure("window_rounds")
    silent = [healthy(row) * (window.mean(row).value == 0) for row in rows]
    if figures.is_saturated(rows) and any(silent):
        remedy = "choose a longer retention, or warmup_rounds = 0"
        yield f"no load was measured in {among(silent)}: hosts fell silent in the warm-up; {remedy}"
    if void := [place for place, row in enumerate(rows) if not healthy(row)]:
        yield f"no run{cell(void[0]) if len(void) == 1 else f' of {len(void)} cells'} can be judged"


def _lateness(cells: Varied, shown: Figures) -> Iterator[str]:
    """Lateness that is small beside a round, so that the runs count, but not small beside times in
    milliseconds."""
    if shown.time and shown.time.unit == "ms":
        late_ms, time_ms = max(
            (1e3 * row.get("receive_p99_s", 0), shown.time.mean(row).value) for row in cells.rows
        )
        if late_ms >= max(_USUAL_LATE_MS, _LATE_SHARE * time_ms):
            yield f"the times include waits for a processor: {late_ms:,.0f} ms a hop at p99"


def _backlog(cells: Varied) -> Iterator[str]:
    """Links that carried less than half of what their hosts sent. The cost leaves the rest out."""
    names = ("backlog_bytes", "sent_bytes", "multicasts_sent")
    waiting_kb = []
    for row in cells.rows:
        backlog, carried, multicasts = (row.get(name, {}).get("mean") or 0 for name in names)
        if backlog / row["nodes"] > carried * multicasts > 0:
            waiting_kb.append(backlog / row["nodes"] / 1e3)
    if waiting_kb:
        amount = f"{'up to ' * (len(cells.rows) > 1)}{figures.number(max(waiting_kb))} kB a host"
        yield f"{amount} still waited for a link at the end"


def _busiest(cells: Varied) -> Iterator[str]:
    """The busiest router and link of a single cell. The lecture's two subnets have only one path,
    so there is nothing to name."""
    row, *others = cells.rows
    if others or "busiest_link" not in row or row["topology"] == "two_subnets":
        return
    text = f"the busiest {figures.device([row])} was {row['busiest_router']}"
    loads = (figures.BUSIEST["link"], "busiest_link_packets_per_multicast")
    if any(figures.figure(name).mean(row).value > 0 for name in loads):
        text += f", and the busiest link was {row['busiest_link']}"
    elif any(name in row for name in loads):
        devices = "switches" if row.get("busiest_is_switch") else "routers"
        text += f"; no packet crossed a link between {devices}"
    yield text
