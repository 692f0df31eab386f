"""Checks that the runs of a cell with `clock = "skip"` stayed well below its links' limits.

That clock ignores the links' rates and queue sizes. The result is still valid if the links were
nearly idle, as `testbed.verdicts.assumptions.SPARE_CAPACITY` defines. Each run is checked
separately, because in real time the runs on links with limits take place one after another.
"""

from collections.abc import Sequence
from dataclasses import asdict, replace
from typing import Any

import pandas as pd

from testbed.analysis.queries.cell_conditions import parse_conditions
from testbed.analysis.queries.load import link_utilization
from testbed.experiment import Cell
from testbed.experiment.plan import virtual_time
from testbed.experiment.plan.run_records import RunRecord
from testbed.experiment.plan.void_reasons import VoidReason
from testbed.verdicts.assumptions import SPARE_CAPACITY


def check_spare_capacity(
    cell: Cell, run_records: Sequence[RunRecord], events: pd.DataFrame
) -> list[dict[str, Any]]:
    """Checks that runs with `clock = "skip"` stayed well below the link limits which that clock
    ignores, and voids them otherwise. Returns an entry for `health.json` if there are limits and
    the check passed; otherwise an empty list."""
    if not (limits := virtual_time.list_link_limits(cell)):
        return []
    graph, round_s = cell.graph(), run_records[0].start_command.round_s
    sends = link_utilization.tabulate_sends(events[events["event"] == "send"], round_s)
    link_use = link_utilization.compute_use(sends, round_s, graph)
    conditions = replace(parse_conditions(asdict(cell)), link_use=link_use)
    if SPARE_CAPACITY.holds(conditions):
        ignored_delay_ms = link_use.transmission_ms + link_utilization.estimate_longest_wait_ms(
            sends, graph
        )
        return [
            {"limits": limits, "busy_ratio": link_use.busy_ratio, "neglected_ms": ignored_delay_ms}
        ]
    # `instead` describes in a few words how the runs violate the assumption.
    assert SPARE_CAPACITY.instead is not None
    reason = (
        f"clock = skip ignored {' and '.join(limits)}, but {SPARE_CAPACITY.instead(conditions)}"
    )
    for record in run_records:
        record.void_reasons.append(VoidReason(reason, "link_limits"))
    return []
