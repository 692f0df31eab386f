"""The answer to the question for which a run was made: measured figures, and never their causes.

It is made from the rows of a summary, so the terminal, `--json` and the pages say the same.
`varied` and `_axes` choose the cells, and `figures` the numbers and their units. The sentences of
an answer have four forms, or are those of `_detectors`, and `_remarks` follow them:

    a result      Push reached all 64 hosts in a mean of 4.7 rounds (95% interval 4.3 to 5.1), ...
    two results   Push reached all 64 hosts in a mean of 4.6 rounds without loss, and in ...
    a ranking     Pull was faster than push: they reached all 64 hosts in a mean of 3.9 and 5.2 ...
    what ran      Push and pull ran with 8 to 64 hosts.
"""

from __future__ import annotations

import math
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from itertools import combinations, permutations

from testbed.analysis.stats import estimates
from testbed.analysis.summaries import (
    _axes,
    _detectors,
    _equal_terms,
    _kinds,
    _remarks,
    figures,
    varied,
    wording,
)
from testbed.analysis.summaries.figures import Figure, Figures, Mean, Row, healthy, span
from testbed.analysis.summaries.varied import Varied
from testbed.analysis.verdicts.verdict import BOUND, Verdict
from testbed.experiment.faults.kinds import KINDS

ALIKE = 0.1
"""Two means are alike if their difference is certainly less than this share of the first one."""
_ALPHA = 0.05
"""The most probability that a headline names a winner that is none."""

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
    if "" not in (kinds := _kinds.answering(rows)):
        return " ".join(
            of(own) if any(map(healthy, own)) else _sentence(f"no run {kind} can be judged")
            for kind, own in kinds.items()
        )
    bounds = [row for row in verdicts if row.claim == BOUND]
    shown = figures.of(rows)
    if not any(map(healthy, rows)):
        sentences = ["no run can be judged"]
    elif not any(map(figures.has_result, rows)):
        sentences = ["no multicast was sent"]
    elif figures._has_detection_only(rows):
        sentences = [*_detectors.answer(rows, swept), *_remarks.of(rows, [], shown, swept)]
    elif _remarks.load_is_answer(rows, shown, swept):
        sentences = _remarks.of(rows, [], shown, swept)
    elif parts := _parts(rows, swept, shown):
        several = len({_subject(cells) for cells, _ in parts}) > 1
        sentences = [
            text
            for cells, stated in parts
            for text in _answer(cells, stated, gaps or {}, _subject(cells) * several)
        ]
        answered = _distinct(_ends(cells) for cells, _ in parts)
        sentences += _remarks.of(rows, answered, shown, swept)
    else:
        protocols = wording.listed([*dict.fromkeys(row["protocol"] for row in rows)], "protocols")
        sizes = span([row["nodes"] for row in rows])
        sentences = [f"{protocols} ran with {sizes} hosts", *_remarks.of(rows, [], shown, swept)]
    return " ".join([*[wording.sum_up(bounds) for _ in bounds[:1]], *map(_sentence, sentences)])


def _compared(rows: Sequence[Row]) -> list[Row]:
    """The rows that an answer is about, with those between the ends of each series."""
    parts = [cells for cells, _ in _parts(rows, (), figures.of(rows))]
    chosen = {*map(id, _distinct(parts or filter(None, [varied.of(rows)])))}
    return [row for row in rows if id(row) in chosen]


def _distinct(parts: Iterable[Varied]) -> list[Row]:
    return [*{id(row): row for cells in parts for row in cells.rows}.values()]


def _parts(
    rows: Sequence[Row], swept: Sequence[str], shown: Figures
) -> list[tuple[Varied, Figures]]:
    """The cells and figures of each part of an answer: a comparison of the protocols, and a series
    for each axis and protocol. Empty if no figure can be understood without the table."""
    axes, rivals = _axes.of(rows, swept), varied.of(rows, swept)
    plain = [
        series
        for series in axes.series.values()
        if _has_plain_answer(_distinct(map(_ends, series)), shown)
    ]
    compared: list[Varied] = []
    if rivals and _has_plain_answer(_ends(rivals).rows, shown):
        has_all = plain and len(plain[0]) == axes.variants
        # Over the size, the question is also which protocol is the best one.
        is_contest = 1 < len(rivals.rows) == axes.variants and not figures.is_saturated(rows)
        if not has_all or (is_contest and not varied.by_loss(rows, swept)):
            compared = _by_protocol(rivals)
    parts = [(cells, shown) for cells in compared]
    for series in plain:
        is_trade = len(series) == 1 or series[0].setting not in _axes.LOSS_AND_SIZE
        stated = shown if is_trade and not parts else replace(shown, cost=None)
        parts += [(cells, stated) for cells in series]
    return parts


def _by_protocol(cells: Varied) -> list[Varied]:
    """If each of a few protocols has several variants, these are compared with each other."""
    protocols: dict[str, dict[str, Row]] = {}
    for name, row in zip(cells.names, cells.rows, strict=True):
        protocols.setdefault(row["protocol"], {})[name] = row
    if not 1 < len(protocols) <= wording.NAMED or min(map(len, protocols.values())) < 2:
        return [cells]
    return [
        Varied([*own.values()], [*own], [""] * len(own), loss=cells.loss)
        for own in protocols.values()
    ]


def _has_plain_answer(rows: Sequence[Row], shown: Figures) -> bool:
    """Whether the figures can be understood without the table."""
    if not rows or shown.topic is None:
        return False
    if shown.topic is figures.MEMBERS:  # a detector is right to ignore short outages
        short = (row for row in rows if not shown.is_whole(row))
        return all(figures.hosts("dead", r) and r.get("runs_with_reports_due") for r in short)
    if shown.topic.best is None:  # a protocol without load had nothing to send, or no path
        return all(map(shown.share, rows))
    share = figures.figure(shown.topic.metric)
    for row in rows if shown.topic is not figures.SINGLE else ():
        if 2 * share.mean(row).runs <= healthy(row):
            return False  # the share is of a minority of the runs
        if shown.is_whole(row) and figures.stopped(row):
            return False  # replicas have the last update, but lack earlier ones
    unfair = any(_is_unfair(one, other, shown) for one, other in permutations(rows, 2))
    return not unfair and all(map(figures.has_receiver, rows))


def _is_unfair(one: Row, other: Row, shown: Figures) -> bool:
    """Whether a reader would credit one cell's setting with what the faults did or did not do."""
    if one.get("faults") != other.get("faults"):
        return _spared(one, shown) >= 0.5
    hosts = figures.removed(other) - figures.removed(one) if one["nodes"] == other["nodes"] else 0
    return _spared(one, shown) - _spared(other, shown) >= 0.5 or hosts > ALIKE * one["nodes"]


def _spared(row: Row, shown: Figures) -> float:
    """The mean number of faults that came too late for a run."""
    late = _remarks.late_faults(row, shown).items()
    return sum(runs for (_, kind), runs in late if not KINDS[kind].lifts) / healthy(row)


def _ends(cells: Varied) -> Varied:
    """The two rows that stand for a series: the first and the last one."""
    if not cells.setting:
        return cells
    rows, values = [cells.rows[0], cells.rows[-1]], [cells.values[0], cells.values[-1]]
    return replace(cells, rows=rows, names=cells.names[:2], values=values)


def _between(series: Varied, shown: Figures) -> Iterator[str]:
    """What the ends of a series hide: where hosts begin or cease to be missed. A threshold that the
    horizon may have caused is left out."""
    whole = [shown.is_whole(row) for row in series.rows]
    steps = [place for place in range(1, len(whole)) if whole[place] != whole[place - 1]]
    if steps and whole[0] and whole[-1]:
        yield "some runs between these two fell short"
    elif len(steps) == 1 and len(whole) > 2 and not any(map(figures.stopped, series.rows)):
        short, enough = sorted((steps[0] - 1, steps[0]), key=whole.__getitem__)
        yield f"runs fell short {series.values[short]}, but not {series.values[enough]}"


def _subject(cells: Varied) -> str:
    """The one protocol that a part of an answer is about; empty if it compares several."""
    protocol, *others = {row["protocol"] for row in cells.rows}
    return cells.names[0] if cells.setting else "" if others else protocol


def _answer(series: Varied, shown: Figures, gaps: _Gaps, about: str) -> list[str]:
    cells = _ends(series)
    rows, shown = cells.rows, shown.narrowed(cells.rows)
    if len(rows) != 2:
        first, *more = _groups(cells, shown, about)
    elif not any(cells.values) and (rivals := [*_rivals(cells, shown, gaps)]):
        first, *more = rivals
        if not gaps:  # a comparison has tests of its own
            more += _chance(rows, replace(shown, time=None), about)
    else:
        first, *more = _two(cells, shown, about)
    if series.setting:
        more += _between(series, shown)
    has_size = cells.setting == "nodes" or f"{rows[0]['nodes']:,} hosts" in _did(shown, rows[:1])
    has_size |= len(rows) > 2 and f"{rows[0]['nodes']:,} hosts" in first
    held = _join("" if has_size else varied.words("nodes", rows[0]), cells.loss)
    return [f"{held}, {first}" if held else first, *more]


def _groups(cells: Varied, shown: Figures, about: str) -> Iterator[str]:
    """One result for the cells that missed no host, with their winners, and one for the others."""
    rows = dict(zip(cells.names, cells.rows, strict=True))
    protocols = {row["protocol"] for row in cells.rows}
    kind = "protocols" if len(protocols) == len(rows) else "variants"
    kind += f" of {min(protocols)}" * (len(protocols) == 1)
    whole = {name: row for name, row in rows.items() if shown.is_whole(row)}
    for group in filter(None, [whole, {name: rows[name] for name in rows if name not in whole}]):
        is_part = len(group) < len(rows)
        subject = wording.listed([*group]) if len(group) < 3 else f"the {len(rows)} {kind}"
        if len(group) > 2 and is_part:
            subject = f"{len(group)} of {subject}" if group is whole else f"the other {len(group)}"
        stated = shown if group is whole or len(rows) == 1 else replace(shown, cost=None)
        yield f"{subject} {_result(stated, [*group.values()])}"
        if len(group) > 1 and _can_be_ranked(shown, [*group.values()]):
            yield from _winners(group, shown, " of these" * is_part)
    yield from _chance(cells.rows, replace(shown, time=None, cost=None), about)


def _winners(rows: Mapping[str, Row], shown: Figures, among: str) -> Iterator[str]:
    """Without a winner in time, it names the first two and the last, so a tie hides no loser."""
    alpha = _ALPHA / 2 / len(rows)  # any rival could come first by chance, in time or in cost
    cost = _ranked_cost(shown, [*rows.values()])
    for figure in filter(None, [shown.time, cost]):
        means = {name: figure.mean(row) for name, row in rows.items()}
        first, second, *others = sorted(means, key=lambda name: means[name].value)
        if all(means[first].is_below(means[name], alpha) for name in (second, *others)):
            best = f"{first} was the {'cheapest' if figure is cost else 'fastest'}{among}"
            yield _join(best, figure.counted([*rows.values()]))
        elif figure is not cost:
            text = f"none{among} was clearly the fastest"
            if not _may_be_chance([means[first], means[second]]):
                text += " in so few runs"
            for last in others[-1:]:
                text += (
                    f": {first} and {second} took {_amount(figure, [rows[first], rows[second]])}"
                )
                text += f", and {last} took {_amount(figure, [rows[last]])}"
            yield text


def _two(cells: Varied, shown: Figures, about: str) -> Iterator[str]:
    """Two results side by side. The second one leaves out words of the first one."""
    assert shown.topic is not None
    did = [_did(shown, [row]) for row in cells.rows]
    times = [_time(shown, [row]) for row in cells.rows]
    # A result may name its size itself.
    values = [
        v * (v.removeprefix("with ") not in d) for v, d in zip(cells.values, did, strict=True)
    ]
    start = shown.topic.whole.partition("{}")[0]
    if shown.topic is not figures.SINGLE and not any(map(shown.is_whole, cells.rows)):
        if figures.removed(cells.rows[0]) == figures.removed(cells.rows[1]):
            did[1] = re.sub(r"(?<=[\d%]) .*", "", did[1])
    elif cells.setting and did[0] == did[1] and all(times):
        did[1] = ""
    elif cells.setting and "{}" in shown.topic.whole and all(d.startswith(start) for d in did):
        # Of "delivered each multicast to", only "to" is said again.
        did[1] = _join(*start.split()[1:][-1:], did[1].removeprefix(start))
    names = [cells.names[0], "" if cells.setting else cells.names[1]]
    yield ", and ".join(map(_join, names, did, times, values))
    if cost := _cost(shown, cells.rows):
        yield f"that cost {cost}"
    yield from _chance(cells.rows, shown, about)


def _rivals(cells: Varied, shown: Figures, gaps: _Gaps) -> Iterator[str]:
    """Two rivals with the same result, the faster one first; nothing if no test can rank them."""
    if shown.time is None or not _can_be_ranked(shown, cells.rows):
        return
    times = [shown.time.mean(row) for row in cells.rows]
    if judged := gaps.get((shown.time.metric, cells.rows[0]["nodes"])):
        gap, differ = judged.times(shown.time.factor), judged.low * judged.high > 0
    else:
        gap, differ = times[1].less(times[0]), _differ(times)
    order = slice(None, None, -1 if differ and gap.value < 0 else 1)
    (one, other), result = cells.names[order], _result(shown, cells.rows[order])
    margin = ALIKE * times[0].value
    if differ:
        yield f"{one} was faster than {other}: they {result}"
    elif -margin <= gap.low and gap.high <= margin:
        yield f"{one} and {other} were about equally fast: they {result}"
    elif any(time.scatters for time in times):
        yield f"neither {one} nor {other} was clearly faster: they {result}"
        more = estimates.extra_runs_to_decide(gap.runs, gap.value, (gap.high - gap.low) / 2, margin)
        if more > 1:
            yield f"about {more:,} more runs of each would decide"


def _can_be_ranked(shown: Figures, rows: Sequence[Row]) -> bool:
    """A rival that had fewer hosts to reach, fewer faults or a shorter round would win by that."""
    if shown.time and _equal_terms.rounds_distort(shown.time.metric, rows):
        return False
    names_omit_faults = len({row["protocol"] for row in rows}) == len(rows)
    if names_omit_faults and any(row.get("faults") != rows[0].get("faults") for row in rows):
        return False
    tasks = {(figures.removed(row), _spared(row, shown)) for row in rows}
    return len(tasks) == 1 and bool(_time(shown, rows)) and min(map(healthy, rows)) > 1


def _chance(rows: Sequence[Row], shown: Figures, about: str) -> Iterator[str]:
    """Names the figures of an answer that differ, but not clearly. Among several protocols,
    it says which one it is `about`, or it would seem to compare them."""
    assert shown.topic is not None
    # Counts of hosts differ with the size and with the dead hosts anyway.
    first, last = (row["nodes"] - figures.hosts("dead", row) for row in (rows[0], rows[-1]))
    by_size = shown.topic is figures.SINGLE and abs(first - last) >= 1
    noun = "coverage" if shown.topic.whole else "load"
    is_clear = shown.topic is figures.SINGLE and _completes_more_often(rows)
    stated = {
        noun: None if by_size or is_clear else figures.figure(shown.topic.metric),
        "time": shown.time if _time(shown, rows) else None,
        "cost": _ranked_cost(shown, rows),
    }
    unclear = [
        noun
        for noun, figure in stated.items()
        if figure
        and len({figures.number(figure.mean(row).value, 4) for row in rows}) > 1
        and _may_be_chance([figure.mean(row) for row in rows])
    ]
    whose = f"for {about}, " if about else ""
    if len(rows) > 1 and max(map(healthy, rows)) == 1 and shown.topic.whole:
        yield f"{whose}each figure is from one run"
    elif unclear:
        yield f"{whose}the difference in {wording.listed(unclear)} may be chance"
        if "cost" in unclear:
            yield from _clear_bytes(rows, shown)


def _completes_more_often(rows: Sequence[Row]) -> bool:
    """Whether the row that missed fewer hosts reached all in clearly more runs, by Fisher's exact
    test. Welch's test overlooks that if a few runs missed many hosts."""
    if not all("runs_reaching_all" in r and not figures.removed(r) for r in rows):
        return False
    pairs = [*combinations(sorted(rows, key=lambda row: row["residue"]["mean"]), 2)]
    for better, worse in pairs:
        runs, others = healthy(better), healthy(worse)
        complete = better["runs_reaching_all"] + worse["runs_reaching_all"]
        ways = sum(
            math.comb(runs, own) * math.comb(others, complete - own)
            for own in range(better["runs_reaching_all"], min(runs, complete) + 1)
        )
        if ways / math.comb(runs + others, complete) <= _ALPHA / 2 / len(pairs):
            return True
    return False


def _clear_bytes(rows: Sequence[Row], shown: Figures) -> Iterator[str]:
    """A count weighs a payload like an announcement, so similar counts can hide unequal bytes."""
    in_bytes = replace(shown, cost=figures._bytes(rows))
    cost = None if shown.topic is figures.MEMBERS else _ranked_cost(in_bytes, rows)
    if cost and _differ([cost.mean(row) for row in rows]):
        yield f"but the bytes differ: {_cost(in_bytes, rows)}"


def _differ(means: Sequence[Mean]) -> bool:
    return any(one.is_below(other, _ALPHA / 2) for one, other in permutations(means, 2))


def _may_be_chance(means: Sequence[Mean]) -> bool:
    """A single value fails a test, however large the difference. So do a few without scatter."""
    if any(math.isnan(mean.low) for mean in means):
        return False
    return not _differ(means) and all(
        one.scatters or other.scatters or math.isclose(one.value, other.value, rel_tol=1e-4)
        for one, other in permutations(means, 2)
    )


def _result(shown: Figures, rows: Sequence[Row]) -> str:
    text = _join(_did(shown, rows), _time(shown, rows, interval=len(rows) == 1))
    return f"{text}, for {cost}" if (cost := _cost(shown, rows)) else text


def _did(shown: Figures, rows: Sequence[Row]) -> str:
    """What the rows achieved, and at how many hosts."""
    topic, nodes = shown.topic, rows[0]["nodes"]
    assert topic is not None
    whole = all(map(shown.is_whole, rows))
    if whole or topic is figures.SINGLE:
        lost = ("dead", "cut_off") if whole else ("dead", "cut_off", "missed")
        counts = [nodes - sum(figures.hosts(state, row) for state in lost) for row in rows]
        hosts = f"{span(counts, nodes, in_order=True)} of {nodes:,} hosts"
        if figures.vary(lost, rows):
            hosts += " on average"
            if len(rows) == 1 and not whole and (complete := rows[0].get("runs_reaching_all")):
                hosts += f" (all in {complete:,} of {healthy(rows[0]):,} runs)"
        hosts += f" (all that were {_remaining(rows)})" * whole
        return topic.whole.format(f"all {nodes:,} hosts" if min(counts) == nodes else hosts)
    shares = [*map(shown.share, rows)]
    if topic.best is None:
        return topic.part.format(span(shares), s="s" * (span(shares) != "1"))
    percents = [100 * (1 - share if topic is figures.FLIPS else share) for share in shares]
    text = topic.part.format(span(percents, 100, "%", in_order=True))
    is_stream = figures.STREAM.metric in rows[0]  # its shares include hosts that are cut off
    left_out = (figures.hosts("dead", r) if is_stream else figures.removed(r) for r in rows)
    if topic in (figures.STREAM, figures.REPLICAS) and any(left_out):
        text += f" that {'was' if topic is figures.STREAM else 'were'} "
        text += _remaining(rows, with_cut_off=is_stream)
    return text


def _remaining(rows: Sequence[Row], *, with_cut_off: bool = False) -> str:
    """What the hosts were that count. A host that drops packets is up, but does not count."""
    states = {"dropping": "forwarding"} | ({} if with_cut_off else {"cut_off": "connected"})
    words = (word for state, word in states.items() if any(figures.hosts(state, r) for r in rows))
    return wording.listed(["up", *words])


def _time(shown: Figures, rows: Sequence[Row], *, interval: bool = False) -> str:
    """How long it took; empty if a host was missed."""
    timed = all(map(shown.is_whole, rows))
    if not (timed and shown.topic and shown.time and (time := _amount(shown.time, rows))):
        return ""
    mean = shown.time.mean(rows[0])
    if any(shown.time.mean(row).low < 0 for row in rows):
        time = f"about {time}"
    elif interval and mean.scatters:
        value, low, high = figures.numbers([mean.value, mean.low, mean.high])
        time = shown.time.say(value) + f" (95% interval {low} to {high})" * (low != high)
    return f"{'in a mean of' if max(map(healthy, rows)) > 1 else shown.topic.took} {time}"


def _cost(shown: Figures, rows: Sequence[Row]) -> str:
    """Empty for stopped runs, whose cost is that of their horizon, and if nothing was counted."""
    if shown.cost is None or any(map(figures.stopped, rows)):
        return ""
    counted = shown.topic is figures.MEMBERS or all(shown.cost.mean(row).value for row in rows)
    if not (counted and (amount := _amount(shown.cost, rows))):
        return ""
    return _join(amount, shown.cost.counted(rows))


def _ranked_cost(shown: Figures, rows: Sequence[Row]) -> Figure | None:
    """The stated cost, unless it is a total in only some rows, or was cut short."""
    if not (shown.cost and _cost(shown, rows)) or _equal_terms.mixes_costs(shown.cost.metric, rows):
        return None
    is_cut = any(_equal_terms.is_lower_bound(shown.cost.metric, row) for row in rows)
    is_cut |= any(_equal_terms.omits_backlog(shown.cost.metric, row) for row in rows)
    return None if is_cut else shown.cost


def _amount(figure: Figure, rows: Sequence[Row]) -> str:
    """The means of one or two rows, or the range of more, with the unit; empty if one lacks."""
    values = [figure.mean(row).value for row in rows]
    if not all(map(math.isfinite, values)):
        return ""
    is_shared = len(rows) > 1 and len(set(figures.numbers(values))) == 1
    return figure.say(span(values, in_order=True)) + " each" * is_shared


def _join(*words: str) -> str:
    return " ".join(filter(None, words))


def _sentence(text: str) -> str:
    """Names that are no words, such as `push_pull` and `srm`, keep their first letter."""
    is_name = re.match(r"\w*_|[^\Waeiouy]{2,}\b", text)
    return f"{text}." if is_name else f"{text[0].upper()}{text[1:]}."
