"""Groups SRM's losses by which receivers lost a packet, and by which mechanisms were switched
off."""

from collections.abc import Sequence

import pandas as pd

from testbed.analysis.queries.protocols import srm_losses
from testbed.records.tables import RunTables
from testbed.verdicts import assumptions as assume
from testbed.verdicts.selection import (
    ComparableRuns,
    arm_rows,
    group_into_arms,
    tables_with_protocol,
)

SWITCHES = ("backoff", "suppression", "randomness")

STAR = (
    *(assume.WIRED, assume.ONE_PACKET, assume.NO_DUPLICATES, assume.NO_QUEUES, assume.EQUAL_DELAYS),
    assume.setting("check_ms", 0),
    assume.delay_up_to(60),  # timers grow with the delay, and one loss would run into the next
)
"""The network of the formulas for SRM's requests."""
_ONLY_OUTAGES = assume.Assumption(
    "every loss fault is temporary and drops all packets",
    lambda cell: all(
        fault.loss_ratio == 1 and (fault.for_s or fault.for_rounds)
        for fault in cell.faults
        if fault.kind == "loss"
    ),
)
BY_ALL = (assume.NO_LOSS_ON_LINKS, assume.only_faults("loss"), _ONLY_OUTAGES, *STAR)
"""A packet is lost for all receivers, and their requests are not."""
BY_CHANCE = (assume.NO_FAULTS, assume.LOSS_AFTER_CORE, assume.UNIFORM_LOSS)
"""Each receiver loses packets independently."""


def select_shared_loss_arms(
    tables: Sequence[RunTables], protocol: str = srm_losses.PROTOCOL
) -> list[ComparableRuns]:
    """Arms with one row for each loss that every receiver had."""
    frames = [
        _add_run_columns(srm_losses.tabulate_losses(one), one, i)
        for i, one in tables_with_protocol(tables, protocol)
    ]
    return group_into_arms([rows[rows["missed"] == rows["nodes"] - 1] for rows in frames], protocol)


def select_lossy_link_arms(
    tables: Sequence[RunTables], protocol: str = srm_losses.PROTOCOL
) -> list[ComparableRuns]:
    """Returns arms with one row for each multicast, from all runs in which links lose packets."""
    frames = [
        _add_run_columns(srm_losses.tabulate_multicasts(one), one, place)
        for place, one in enumerate(tables)
    ]
    return [
        arm for arm in group_into_arms(frames, protocol) if not arm.meets(assume.NO_LOSS_ON_LINKS)
    ]


def _add_run_columns(rows: pd.DataFrame, tables: RunTables, place: int) -> pd.DataFrame:
    """Joins each row with its run's row of `arm_rows`, so that the rows can be grouped into arms.
    `place` is the index of `tables` among the run directories."""
    runs = arm_rows(tables.runs, tables, place).drop(columns=["sources"], errors="ignore")
    return rows.merge(runs, on="run")


def has_standard_mechanisms(arm: ComparableRuns, *, but: str = "") -> bool:
    """Whether an arm runs SRM with fixed timers, and with backoff, suppression and randomness on.
    If `but` names one of these three, that one must be off."""
    off = {name for name in SWITCHES if not arm.options.get(name, True)}
    return arm.options.get("timers") == "fixed" and off == ({but} if but else set())


def has_late_repairs(arm: ComparableRuns) -> bool:
    """Whether repairs come late enough for several backoffs."""
    return float(arm.options["d1"]) > srm_losses.LATE and not arm.options["log_repair"]
