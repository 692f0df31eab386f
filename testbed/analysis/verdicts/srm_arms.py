"""Arms for SRM's losses: by which receivers lost a packet, and by the parts of SRM that were
switched off."""

from __future__ import annotations

from collections.abc import Sequence

import pandas as pd

from testbed.analysis.queries import srm_losses
from testbed.analysis.verdicts.selection import Arm, arm_rows, arms, tables_with_protocol
from testbed.records.tables import RunTables

SWITCHES = ("backoff", "suppression", "randomness")


def lost_by_all(tables: Sequence[RunTables], protocol: str = srm_losses.PROTOCOL) -> list[Arm]:
    """Arms with one row for each loss that every receiver had."""
    frames = [
        _of_runs(srm_losses.losses(one), one, i)
        for i, one in tables_with_protocol(tables, protocol)
    ]
    return arms([rows[rows["missed"] == rows["nodes"] - 1] for rows in frames], protocol)


def lost_by_chance(tables: Sequence[RunTables], protocol: str = srm_losses.PROTOCOL) -> list[Arm]:
    """Arms with one row for each multicast, from runs in which each receiver loses packets
    independently.

    `asked` is 1 if any node requested the multicast, else 0. `heard` is how many copies of requests
    and repairs arrived, at all members together.
    """
    frames = [_of_runs(srm_losses.multicasts(one), one, place) for place, one in enumerate(tables)]
    return [arm for arm in arms(frames, protocol) if _by_chance(arm)]


def _by_chance(arm: Arm) -> bool:
    """Whether each receiver loses packets independently: no lossy link leads to several of them."""
    of_links = arm.parameters.get("link_loss_ratio") or "loss per_link" in arm.parameters.values()
    impaired = any("loss_ratio=" in str(value) for value in arm.parameters.values())
    lossy = bool(arm.conditions["loss_ratio"]) and not arm.conditions["faults"]
    return lossy and not of_links and not impaired


def _of_runs(rows: pd.DataFrame, tables: RunTables, place: int) -> pd.DataFrame:
    """The rows with the columns of their runs that an arm needs."""
    runs = arm_rows(tables.runs, tables, place).drop(columns=["sources"], errors="ignore")
    return rows.merge(runs, on="run")


def plain(arm: Arm, *, but: str = "") -> bool:
    """Whether all of SRM is switched on except `but`: backoff, suppression or randomness."""
    off = {name for name in SWITCHES if not arm.options.get(name, True)}
    return arm.options.get("timers") == "fixed" and off == ({but} if but else set())


def slow(arm: Arm) -> bool:
    """Whether repairs come late enough for several backoffs."""
    return float(arm.options["d1"]) > srm_losses.LATE and not arm.options["log_repair"]
