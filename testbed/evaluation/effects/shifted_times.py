"""Tests whether a known error in a time could decide a comparison. Polling an external program for
its deliveries makes times too long. Virtual time makes them too short, because it ignores the
links' rate limits."""

from collections.abc import Sequence

from testbed.evaluation.rows import measurement_checks
from testbed.evaluation.rows.cell_row import Row
from testbed.evaluation.rows.figures import Figure, Mean


def depends_on_polling(figure: Figure, rows: Sequence[Row], fraction: float, alpha: float) -> bool:
    """Returns whether the polling delay may decide a comparison of times. It may if it exceeds this
    `fraction` of a time, or if the first and last row differ at level `alpha` only with that
    delay."""
    if not any(_get_polling_delay(figure, row) for row in rows):
        return False
    if any(_get_polling_delay(figure, row) > fraction * figure.mean(row).value for row in rows):
        return True
    faster, slower = sorted((rows[0], rows[-1]), key=lambda row: figure.mean(row).value)
    gap = _get_polling_delay(figure, slower)
    return _differ_only_by(gap, figure.mean(faster), figure.mean(slower), alpha)


def depends_on_rates(figure: Figure, rows: Sequence[Row], alpha: float) -> bool:
    """Returns whether the rates that virtual time ignores may decide a comparison of times. They
    may if a time is a lower bound, or if the first and last row would no longer differ
    significantly with the transmission delay added to the faster one."""
    if not any(figure.metric in row.get("omitted_delay", ()) for row in rows):
        return False
    if any(measurement_checks.omits_transmission_delay(figure.metric, row) for row in rows):
        return True
    faster, slower = sorted((rows[0], rows[-1]), key=lambda row: figure.mean(row).value)
    # `factor` converts the metric's unit to the displayed one, in which the means are given.
    gap = figure.factor * faster.get("omitted_delay", {}).get(figure.metric, 0)
    return _differ_only_by(gap, figure.mean(faster), figure.mean(slower), alpha)


def _differ_only_by(gap: float, low: Mean, high: Mean, alpha: float) -> bool:
    """Returns whether two means differ significantly, but no longer if they are `gap` closer."""
    return low.is_below(high, alpha) and not low.is_below(high.plus(-gap), alpha)


def _get_polling_delay(figure: Figure, row: Row) -> float:
    return float(figure.factor * row.get("late_by_polling", {}).get(figure.metric, 0))
