"""The record of an evaluated result: its rows, its verdicts, and the comparisons of its rows.

It reads no files, so plots may use it.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from functools import cached_property

from testbed.evaluation.effects.comparison_table import Table, make_comparison_table
from testbed.evaluation.expect import user_claims
from testbed.evaluation.rows import figures, run_kinds
from testbed.evaluation.rows.cell_row import Row
from testbed.verdicts.verdict import Verdict


@dataclass(frozen=True)
class Evaluation:
    """The rows and verdicts of a result. It needs no raw data (`RunTables`) to compare the rows, so
    a caller that has kept only the rows and verdicts can make one from them."""

    rows: list[Row]
    verdicts: Sequence[Verdict] = ()
    swept: Sequence[str] = ()
    """The settings that a sweep has varied."""

    @cached_property
    def rows_by_kind(self) -> dict[str, Sequence[Row]]:
        """The rows of each kind of run, such as single multicasts, or saturated runs, which measure
        the load while all hosts gossip. Only a script can save several kinds in one result."""
        return run_kinds.split_for_table(self.rows)

    @cached_property
    def comparisons(self) -> dict[str, Table]:
        """The tested differences between the rows, for each kind of run that has a result."""
        tables = {}
        for kind, rows in self.rows_by_kind.items():
            if any(map(figures.has_result, rows)):
                label = kind if kind == run_kinds.SATURATED else ""
                tables[kind] = make_comparison_table(rows, self.swept, label)
        return tables

    @cached_property
    def series_verdicts(self) -> list[Verdict]:
        """The verdicts on the user's growth rates and comparisons, each of which spans several
        cells. If `verdicts` has none, they are computed from the rows."""
        known = [*filter(user_claims.is_series_verdict, self.verdicts)]
        return known or user_claims.evaluate_series(self.rows, self.swept)
