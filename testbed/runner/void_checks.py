"""Builds the table `runs`, and applies the checks that void a run (exclude it from the analysis).

Emulated experiments, the simulator and scripts all call `make_run_table`. Failures that are noticed
during a run, such as the death of an agent, are already in `RunRecord.void_reasons`.
"""

from collections.abc import Mapping, Sequence
from dataclasses import replace

import pandas as pd

from testbed.experiment.plan.run_records import RunRecord
from testbed.records.fidelity import health, unsent_deliveries
from testbed.records.fidelity.expected_lateness import Window, without_expected_lateness
from testbed.runner import endless_load


def make_run_table(
    run_records: Sequence[RunRecord],
    events: pd.DataFrame,
    *,
    fault_windows: Mapping[int, Sequence[Window]] | None = None,
    unplugged_nodes: Mapping[int, frozenset[int]] | None = None,
    is_simulated: bool = False,
    is_preliminary: bool = False,
) -> pd.DataFrame:
    """Returns the table `runs` for these runs and their `events`. The arguments are not changed.

    A run is void if it has a reason already, or if it fails one of these checks:

    1. In real time, its load must not be limited only by the machine's speed. This check may need a
       simulation, so it is skipped if the table `is_preliminary`, that is, will not be stored.
    2. No node may deliver a multicast that nobody sent.
    3. In emulation, its agents must be on time, and the kernel must accept their datagrams.

    The last check ignores lateness and send errors that an injected fault has caused. For each run
    number, `fault_windows` are the times in which a fault delayed an agent, and `unplugged_nodes`
    are the nodes whose links a fault took down.
    """
    endless_cells: set[int] = set()
    if not (is_simulated or is_preliminary):
        endless_cells = endless_load.find_endless_cells(run_records, events)
    unsent_reasons = unsent_deliveries.find_void_reasons(events)
    timer_hosts = {} if is_simulated else _find_hosts_with_timers(events)
    rows = []
    for run in run_records:
        reasons = [*run.void_reasons]
        if run.cell.index in endless_cells:
            reasons.insert(0, endless_load.REASON)  # first, because it causes the others
        if run.start_command.run in unsent_reasons and (is_simulated or not _has_kill_fault(run)):
            reasons.append(unsent_reasons[run.start_command.run])
        pending = run.pending
        if timer_hosts.get(run.start_command.run, set()) - run.faulty:
            pending = pending or "events"
        rows.append(replace(run, void_reasons=reasons, pending=pending).row())
    runs = pd.DataFrame(rows)
    if is_simulated:
        # `LATENESS_CHECKS` names the columns that measure lateness, which is 0 in a simulation.
        return runs.assign(
            **dict.fromkeys(health.LATENESS_CHECKS, 0.0), voided=runs["reasons"] != ""
        )
    events_to_check = without_expected_lateness(
        events, runs, fault_windows or {}, unplugged_nodes or {}
    )
    return health.void_runs(runs, events_to_check)


def _find_hosts_with_timers(events: pd.DataFrame) -> dict[int, set[int]]:
    """Returns, by run, the hosts at which a timer was pending when they last recorded that.

    An agent records the number of its timers, as `sequence`, in each round and at the end of the
    run. A script may save a run before that end.
    """
    has_count = events["event"].isin(["tick", "stop"])
    if not events["sequence"][has_count].any():
        return {}
    counts = events.loc[has_count, ["run", "host", "time_ns", "sequence"]]
    counts = counts.sort_values("time_ns", kind="stable")
    last = counts.drop_duplicates(["run", "host"], keep="last")
    hosts: dict[int, set[int]] = {}
    for run, host in last.loc[last["sequence"] > 0, ["run", "host"]].to_numpy().tolist():
        hosts.setdefault(run, set()).add(host)
    return hosts


def _has_kill_fault(run: RunRecord) -> bool:
    """Returns whether a fault kills agents. An emulated source that is killed may not have written
    the record of its multicast, which then looks as if nobody had sent it."""
    # `fault.record` describes the kind of fault, and `steps` are its actions.
    return any("kill" in fault.record.steps for fault in run.cell.faults)
