"""The answer for failure detectors that multicast nothing: speed, accuracy and bandwidth."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from testbed.analysis.summaries import figures, varied, wording
from testbed.analysis.summaries.figures import Row, span


def answer(rows: Sequence[Row], swept: Sequence[str]) -> Iterator[str]:
    """A sentence for each detector, with the range of each figure over its cells."""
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
        yield f"{conditions}, " * (conditions != stated) + f"{name} {_result(cells)}"
        stated = conditions
    silent = [row["protocol"] for row in rows if row.get("only_detects") and row["messages"]]
    for name in dict.fromkeys(silent):
        yield f"{name} reported no delivery, so it counts only as a failure detector"


def _conditions(rows: Sequence[Row]) -> str:
    hosts = f"with {span([row['nodes'] for row in rows])} hosts"
    by_loss = sorted(rows, key=lambda row: -row["loss_ratio"])
    loss, least = varied.words("loss_ratio", *by_loss[:1]), by_loss[-1]["loss_ratio"]
    if least != by_loss[0]["loss_ratio"]:
        loss = loss.replace("at ", f"at {100 * least:.4g}% to ", 1)
    return f"{hosts} {loss}"


def _result(rows: Sequence[Row]) -> str:
    def means(metric: str) -> list[float]:
        return [figures.figure(metric).mean(row).value for row in rows if metric in row]

    def amount(metric: str) -> str:
        return figures.figure(metric).say(span(means(metric)))

    parts = []
    if (noticed := means("noticed")) and min(noticed) == 1:
        parts.append(f"detected each failure on all hosts in {amount('seconds_to_last_notice')}")
    elif noticed:
        share = span([100 * each for each in noticed], 100, "%")
        is_mute = figures.has_programs(rows) and not any([*noticed, *means("false_convictions")])
        hint = " (does the pattern `failed` match its logs?)" * is_mute
        parts.append(f"gave {share} of the failure reports that were due{hint}")
    if any(means(figures._FALSE_RATE)):
        parts.append(f"made {amount(figures._FALSE_RATE)}")
    elif any(means("false_convictions")):
        parts.append(f"began with {amount('false_convictions')}")
    elif means("false_convictions"):
        parts.append("made no false conviction")
    elif delivered := [100 * share for share in means("delivery_ratio")]:
        parts.append(f"delivered {span(delivered, 100, '%')} of the multicasts")
    else:
        hint = " that name a host (see the pattern `failed`)" * figures.has_programs(rows)
        parts.append(f"has no failure reports{hint}")
    if means(figures._BANDWIDTH):
        parts.append(f"sent {amount(figures._BANDWIDTH)}")
    return f"{parts[0]}, {parts[1]}, and {parts[2]}" if parts[2:] else wording.listed(parts)
