"""The answer for failure detectors that multicast nothing: speed, accuracy and bandwidth."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from testbed.analysis.summaries import _axes, figures, varied, wording
from testbed.analysis.summaries.figures import Row, span
from testbed.analysis.summaries.varied import Varied
from testbed.analysis.verdicts.verdict import ALPHA


def answer(rows: Sequence[Row], swept: Sequence[str]) -> Iterator[str]:
    """For each detector, the first and the last cell of each axis. A detector without an axis gets
    the range of each figure over its cells."""
    series = [each for axis in _axes.of(rows, swept).series.values() for each in axis]
    for each in series:
        yield from (*_ends(each), *_peak(each))
    stated = {each.rows[0]["protocol"] for each in series}
    yield from _ranges([row for row in rows if row["protocol"] not in stated], swept)
    silent = [row["protocol"] for row in rows if row.get("only_detects") and row["messages"]]
    for name in dict.fromkeys(silent):
        yield f"{name} reported no delivery, so it counts only as a failure detector"


def _ends(series: Varied) -> Iterator[str]:
    """One sentence with two figures at each place, or two sentences if their words differ."""
    first, last, name = series.rows[0], series.rows[-1], series.names[0]
    held = [varied.words(key, first) for key in ("nodes", "loss_ratio") if key != series.setting]
    start = f"{series.values[0]} and {series.values[-1]} ({' '.join(held).removeprefix('with ')})"
    if _Result([first]).form == _Result([last]).form:
        yield f"{start}, {name} {_Result([first, last], in_order=True)}"
    else:
        yield f"{' '.join(held)}, and {series.values[0]}, {name} {_Result([first])}"
        yield f"{series.values[-1]}, it {_Result([last])}"


def _peak(series: Varied) -> Iterator[str]:
    """A cell with clearly more mistakes than both ends, as an outage just too short to report."""
    rate = figures.figure(figures._FALSE_RATE)
    means = [rate.mean(row) for row in series.rows]
    most = max(means, key=lambda mean: mean.value)
    if all(end.is_below(most, ALPHA / len(means)) for end in (means[0], means[-1])):
        amount = rate.say(figures.number(most.value))
        yield f"in between, {series.values[means.index(most)]}, it made {amount}"


def _ranges(rows: Sequence[Row], swept: Sequence[str]) -> Iterator[str]:
    names = varied.labels(rows, swept)
    if len(set(names)) > wording.NAMED:
        names = [row["protocol"] for row in rows]
    detectors: dict[str, list[Row]] = {}
    for name, row in zip(names, rows, strict=True):
        if figures.healthy(row):
            detectors.setdefault(name, []).append(row)
    stated = ""
    for name, cells in detectors.items():
        conditions = _conditions(cells)
        yield f"{conditions}, " * (conditions != stated) + f"{name} {_Result(cells)}"
        stated = conditions


def _conditions(rows: Sequence[Row]) -> str:
    hosts = f"with {span([row['nodes'] for row in rows])} hosts"
    by_loss = sorted(rows, key=lambda row: -row["loss_ratio"])
    loss, least = varied.words("loss_ratio", *by_loss[:1]), by_loss[-1]["loss_ratio"]
    if least != by_loss[0]["loss_ratio"]:
        loss = loss.replace("at ", f"at {100 * least:.4g}% to ", 1)
    return f"{hosts} {loss}"


@dataclass(frozen=True)
class _Result:
    """What a detector did in some cells, as a range of each figure, or two figures `in_order`."""

    rows: Sequence[Row]
    in_order: bool = False

    def __str__(self) -> str:
        parts = [*self._failures(), *self._pauses(), self._mistakes()]
        if self._means(figures._BANDWIDTH):
            parts.append(f"sent {self._amount(figures._BANDWIDTH)}")
        return f"{', '.join(parts[:-1])}, and {parts[-1]}" if parts[2:] else wording.listed(parts)

    @property
    def form(self) -> list[set[tuple[bool, bool]]]:
        """Equal for results that take the same words."""
        shares = map(self._means, ("noticed", "pause_noticed"))
        return [{(share == 0, share == 1) for share in each} for each in shares]

    def _means(self, metric: str) -> list[float]:
        return [figures.figure(metric).mean(row).value for row in self.rows if metric in row]

    def _amount(self, metric: str) -> str:
        return figures.figure(metric).say(span(self._means(metric), in_order=self.in_order))

    def _share(self, metric: str) -> str:
        return span([100 * each for each in self._means(metric)], 100, "%", in_order=self.in_order)

    def _failures(self) -> Iterator[str]:
        if (noticed := self._means("noticed")) and min(noticed) == 1:
            time = self._amount("seconds_to_last_notice")
            yield f"detected each failure on all hosts in a mean of {time}"
        elif noticed:
            is_mute = not any([*noticed, *self._means("false_convictions")])
            is_mute &= figures.has_programs(self.rows)
            hint = " (does the pattern `failed` match its logs?)" * is_mute
            yield f"gave {self._share('noticed')} of the failure reports that were due{hint}"

    def _pauses(self) -> Iterator[str]:
        counts = self._means("pause_convictions")
        if any(noticed := self._means("pause_noticed")):
            others = [row["nodes"] - 1 for row in self.rows]
            if min(noticed) < 1:
                hosts = f"{self._share('pause_noticed')} of the running hosts"
            elif counts == others and not any(map(figures.removed, self.rows)):
                hosts = f"all {span(others, in_order=self.in_order)} others"
            else:
                hosts = "all running hosts"
            time = self._amount("seconds_to_pause_notice")
            yield f"had a paused host convicted by {hosts} in a mean of {time}"
        elif any(counts):
            yield f"made {self._amount('pause_convictions')}"
        elif counts:
            yield "convicted no host during a pause"

    def _mistakes(self) -> str:
        if any(self._means(figures._FALSE_RATE)):
            return f"made {self._amount(figures._FALSE_RATE)}"
        if any(self._means("false_convictions")):
            return f"began with {self._amount('false_convictions')}"
        if self._means("false_convictions"):
            return "made no false conviction"
        if self._means("delivery_ratio"):
            return f"delivered {self._share('delivery_ratio')} of the multicasts"
        hint = " that name a host (see the pattern `failed`)" * figures.has_programs(self.rows)
        return f"has no failure reports{hint}"
