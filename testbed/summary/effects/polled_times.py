"""Whether a comparison of times rests on the wait for `ask`, and the warning about that wait."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace

from testbed.analysis.queries import polling
from testbed.summary.rows.cell_row import Row
from testbed.summary.rows.figures import Figure


def depends_on_polling(figure: Figure, rows: Sequence[Row], share: float, alpha: float) -> bool:
    """Returns whether the polling delay may decide a comparison of times. It may if it exceeds this
    `share` of a time, or if the first and last row differ at level `alpha` only with that delay."""
    if not any(_get_polling_delay(figure, row) for row in rows):
        return False
    if any(_get_polling_delay(figure, row) > share * figure.mean(row).value for row in rows):
        return True
    faster, slower = sorted((rows[0], rows[-1]), key=lambda row: figure.mean(row).value)
    low, high, wait = figure.mean(faster), figure.mean(slower), _get_polling_delay(figure, slower)
    earliest = replace(high, value=high.value - wait, low=high.low - wait, high=high.high - wait)
    return low.is_below(high, alpha) and not low.is_below(earliest, alpha)


def list_warnings(rows: Sequence[Row], shown: Iterable[Figure]) -> Iterator[str]:
    """Yields a warning for each program whose `shown` figures or bounds may be late because of
    polling."""
    metrics = {figure.metric for figure in shown}
    late = {
        row["protocol"]: row["ask_s"]
        for row in rows
        if row.get("late_by_polling", {}).keys()
        & {*metrics, *(bound["metric"] for bound in row.get("bounds", ()))}
    }
    for name, ask_s in late.items():
        yield (
            f"the times of {name} are overestimated by up to ask_s = {ask_s:g} s, because its "
            f"hosts are polled; {polling.REMEDY}"
        )


def _get_polling_delay(figure: Figure, row: Row) -> float:
    return float(figure.factor * row.get("late_by_polling", {}).get(figure.metric, 0))
