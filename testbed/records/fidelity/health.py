"""Decides which runs are void: too distorted by the machine to be used as evidence.

Measurements are wrong when the processor is overloaded. A run is voided when

- its agents were late: the p99 of tick lateness, of receive lag or of the start is a tenth of the
  round or more,
- the packets of its links or a step of its faults were late,
- the kernel refused a send, and no fault was the reason, or
- an agent died, and no fault killed it.

All runs of a session are voided if a datagram is missing without an explanation, if a device or a
router lost it, or if it found a full socket: nobody can tell which run it belongs to. Processor
pressure and steal are reported, but they void nothing: on the reference machine they did not
distinguish good runs from bad ones, while lateness did.
"""

import json
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from errno import EAGAIN, errorcode
from pathlib import Path
from typing import Any

import numpy as np
import pandas as pd

from agents.wire import Reason
from testbed.experiment.plan import void_reasons
from testbed.experiment.plan.void_reasons import VoidReason
from testbed.records.fidelity.balance import NOT_CHECKED
from testbed.records.fidelity.remedies import Problem
from testbed.records.tables import CELL

MAX_LATE_SHARE = 0.10
"""The lateness that voids a run, as a share of its round. A tenth of a round shifts a dissemination
time of seven rounds by 1.4%, which is within the tolerance of every claim."""

REASONS = 3
"""The maximum number of a run's void reasons that a message quotes."""

MAX_VOIDED_SHARE = 0.05
"""The share of a cell's runs that may be voided. Above it the others are no longer a fair
sample."""

LATENESS_CHECKS = {
    "tick_p99_s": ("rounds", ("tick",)),
    "receive_p99_s": ("receipts", ("receive", "duplicate")),
    "start_p99_s": ("starts", ("start",)),
}
"""The lateness checks. For each column of `runs`: its name in messages, and the trace events whose
lateness it summarises."""


def void_only_for_lateness(state: Mapping[str, Any], runs: pd.DataFrame) -> bool:
    """Returns whether the experiment is unhealthy only because runs were late. `state` is the
    result of `summarize`.

    Late runs are worth repeating, because the machine was just busy. A crash, an error or an
    unexplained datagram must be investigated instead.
    """
    return not state["ok"] and not state["unexplained"] and _are_all_voids_late(runs)


def cell_void_for_lateness(runs: pd.DataFrame, *, together: bool = False) -> bool:
    """Returns whether too many runs of one cell are void, all of them only because of lateness.

    With `together`, the runs share one packet count, as saturated runs do. Then one void run is too
    many, because it spoils the count of the others.
    """
    allowed = 0.0 if together else _get_allowed_void_share(runs)
    return bool(runs["voided"].mean() > allowed) and _are_all_voids_late(runs)


def _get_allowed_void_share(runs: pd.DataFrame) -> float:
    """Returns the share of a cell's runs that may be void."""
    return 0.0 if (runs["kind"] == "saturated").any() else MAX_VOIDED_SHARE


def _are_all_voids_late(runs: pd.DataFrame) -> bool:
    causes = runs.loc[runs["voided"]].get("causes", pd.Series(dtype=str))
    return bool(len(causes) == runs["voided"].sum() and (causes == void_reasons.LATE).all())


LOOK_BACK_ROUNDS = 10
"""The number of gossip periods after which almost all multicasts of an external program have
spread. Serf takes 3 periods to reach 128 hosts."""


def find_disturbed_runs(
    runs: pd.DataFrame, events: pd.DataFrame, look_back_ns: float | None = None
) -> set[int]:
    """Returns the runs that started at most `look_back_ns` before a late timer at any host. The
    default is `LOOK_BACK_ROUNDS` rounds.

    The selection ignores how long a run took, so the other runs are an unbiased sample. If only
    late runs were left out, long runs would be missing more often than short ones.
    """
    starts_ns = runs.set_index("run")["start_ns"]
    round_ns = 1e9 * float(runs["round_s"].iloc[0])
    late = events[(events["event"] == "tick") & (events["value"] >= MAX_LATE_SHARE * round_ns)]
    late_ns = np.sort(late["time_ns"] + late["run"].map(starts_ns))
    next_ns = np.append(late_ns, np.inf)[np.searchsorted(late_ns, starts_ns)]
    if look_back_ns is None:
        look_back_ns = LOOK_BACK_ROUNDS * round_ns
    return {*starts_ns.index[next_ns - starts_ns <= look_back_ns]}


def compute_lateness_ratio(
    runs: pd.DataFrame, gates: Collection[str] = tuple(LATENESS_CHECKS)
) -> float:
    """Returns the lateness of a cell, as a share of its round.

    A run's lateness is the largest of its columns `gates`. The cell's is that of its latest run,
    after leaving out the share of runs that may be void.
    """
    return float(
        runs[list(gates)]
        .max(axis=1)
        .div(runs["round_s"])
        .quantile(1 - _get_allowed_void_share(runs))
    )


def void_runs(runs: pd.DataFrame, events: pd.DataFrame) -> pd.DataFrame:
    """Adds `tick_p99_s`, `receive_p99_s`, `start_p99_s`, `voided`, `reasons` and `causes` to a
    table of runs.

    `events.value` is, in nanoseconds, the lateness of a `tick` or `start` and the receive lag of a
    `receive` or `duplicate`. Events from before the first multicast, while the protocol warms up,
    are not judged: their many punctual receipts would hide late ones of the run. A run without a
    round and without a receipt is voided, because nothing shows that it was on time.
    """
    judged = runs.copy()
    is_measured = (events["time_ns"] >= 0) | (events["event"] == "start")
    for name, (_, kinds) in LATENESS_CHECKS.items():
        late = events.loc[is_measured & events["event"].isin(kinds), ["run", "value"]]
        judged[name] = judged["run"].map(late.groupby("run")["value"].quantile(0.99) / 1e9)
        judged[name] = judged[name].astype(float)
    refusals = _describe_refused_sends(events)
    columns = []
    for row in judged.to_dict("records"):
        has_failed = void_reasons.FAILED in row.get("causes", "").split()
        found = [refusals.get(row["run"]), *_describe_lateness(row, has_failed)]
        columns.append(_extend_columns(row, [reason for reason in found if reason]))
    return _set_reason_columns(judged, columns)


def add_void_reasons(
    runs: pd.DataFrame, of_all: Sequence[VoidReason], of_each: Mapping[int, VoidReason]
) -> pd.DataFrame:
    """Returns the table of runs with further void reasons, without duplicates. `of_all` are reasons
    for every run, and `of_each` maps a run number to a reason for that run."""
    columns = []
    for row in runs[["run", "reasons", "causes"]].to_dict("records"):
        candidates = [*of_all, of_each.get(row["run"])]
        new = [reason for reason in candidates if reason and reason.text not in row["reasons"]]
        columns.append(_extend_columns(row, new))
    return _set_reason_columns(runs, columns)


def _extend_columns(run: Mapping[Any, Any], new: Sequence[VoidReason]) -> tuple[str, str]:
    """Returns the columns `reasons` and `causes` of a run, with the `new` reasons added."""
    old_text = run.get("reasons", "")
    old_causes = run.get("causes", void_reasons.OTHER if old_text else "").split()
    texts = [old_text, *(reason.text for reason in new)]
    causes = [*old_causes, *(reason.cause for reason in new)]
    return "; ".join(filter(None, texts)), void_reasons.join_causes(causes)


def _set_reason_columns(runs: pd.DataFrame, columns: Sequence[tuple[str, str]]) -> pd.DataFrame:
    runs = runs.assign(
        reasons=[text for text, _ in columns], causes=[causes for _, causes in columns]
    )
    return runs.assign(voided=runs["reasons"] != "")


def _describe_lateness(run: Mapping[Any, Any], has_failed: bool) -> Iterator[VoidReason | None]:
    """Yields a void reason, or None, for each lateness check. A run without any record is void too,
    unless it `has_failed`, which already explains that."""
    if not (has_failed or any(np.isfinite(run[name]) for name in ("tick_p99_s", "receive_p99_s"))):
        yield VoidReason("no round or received message was recorded")
    for name, (word, _) in LATENESS_CHECKS.items():
        yield describe_if_late(word, run[name], run["round_s"])


def describe_if_late(
    what: str, late_s: float, round_s: float, *, at: str = " at p99"
) -> VoidReason | None:
    """Returns a void reason if `late_s` is too large a share of the round, and None otherwise.
    `what` names the late events in the message."""
    limit_s = MAX_LATE_SHARE * round_s
    if not late_s >= limit_s:  # also if the lateness is not known
        return None
    message = f"{what} {late_s * 1e3:.0f} ms late{at}, limit {limit_s * 1e3:.0f} ms"
    return VoidReason(message, void_reasons.LATE)


_FULL_SEND_BUFFER = (
    ", whose send buffer filled up because it sent faster than its link allows, so send less at "
    "once (for a stream, increase interval_s)"
)


def _describe_refused_sends(events: pd.DataFrame) -> dict[int, VoidReason]:
    """Returns a void reason for each run in which a sender's kernel refused to send datagrams."""
    refused = events[(events["event"] == "drop") & (events["reason"] == Reason.send_error)]
    refusals = {}
    for run, sends in refused.groupby("run"):
        node, errno = (int(sends[name].mode()[0]) for name in ("host", "value"))
        refusals[int(str(run))] = VoidReason(
            f"{len(sends)} sends failed, mostly at node {node} ({errorcode.get(errno, errno)})"
            + (_FULL_SEND_BUFFER if errno == EAGAIN else "")
        )
    return refusals


@dataclass(frozen=True)
class Pressure:
    """The machine's totals of processor contention since boot, in seconds. The difference of two
    readings gives the contention during some runs."""

    waiting_s: float
    """Time in which some task waited for a processor (/proc/pressure/cpu); nan where the kernel
    lacks it."""
    steal_s: float
    """Time in which the hypervisor ran something else, summed over processors."""

    @classmethod
    def now(cls) -> Pressure:
        return cls(_read_cpu_waiting_s(), _read_cpu_steal_s())

    def since(self, earlier: Pressure) -> dict[str, float]:
        """Returns the seconds of waiting and of steal since an `earlier` reading."""
        return {
            "cpu_waiting_s": self.waiting_s - earlier.waiting_s,
            "cpu_steal_s": self.steal_s - earlier.steal_s,
        }


def _read_cpu_waiting_s() -> float:
    try:
        line = Path("/proc/pressure/cpu").read_text().splitlines()[0]
    except OSError:
        return float("nan")
    return int(line.rpartition("total=")[2]) / 1e6


def _read_cpu_steal_s() -> float:
    ticks_per_s = 100  # USER_HZ, fixed by the kernel's interface on all architectures in use
    try:
        return int(Path("/proc/stat").read_text().split("\n", 1)[0].split()[8]) / ticks_per_s
    except FileNotFoundError:  # macOS
        return float("nan")


def summarize(
    runs: pd.DataFrame, unexplained: Sequence[str], notes: dict[str, Any]
) -> dict[str, Any]:
    """Returns the contents of `health.json`: whether the experiment may be judged, and if not, why.

    It may not if more than 5% of the runs of a cell are void, or if a datagram is unaccounted for.
    If `notes["could_skip"]` is true, `clock = "skip"` is suggested as a remedy for late runs.
    """
    reasons, notes = [text for text in unexplained if not text.startswith(NOT_CHECKED)], dict(notes)
    could_skip = notes.pop("could_skip", False)
    for _, cell in runs.groupby("cell"):
        share = cell["voided"].mean()
        if share > MAX_VOIDED_SHARE:
            void_example = cell[cell["reasons"] != ""].iloc[0]
            why = void_example["reasons"]
            failed = void_reasons.FAILED in void_example.get(
                "causes", ""
            )  # that may explain the rest
            if not failed and any((text.partition(": ")[2] or text) in why for text in unexplained):
                continue  # it voids every cell of its network, and is among the reasons already
            program = pd.isna(void_example.get("timing", ""))  # nobody knows when its rounds begin
            remedy = void_reasons.suggest_remedy(void_example.get("causes", ""), program=program)
            if could_skip and void_example.get("causes") == void_reasons.LATE:
                remedy += "; virtual time (--set clock=skip) avoids late runs"
            description = (
                f"{_name_cell(cell.iloc[0], runs)}: "
                f"{share:.0%} of {len(cell)} runs voided, e.g. {shorten_reasons(why)}"
            )
            reasons.append(str(Problem(description, remedy)))
    return {
        "ok": not reasons,
        "reasons": reasons,
        "unexplained": list(unexplained),
        "runs": len(runs),
        "voided": int(runs["voided"].sum()),
        **{name: float(runs[name].max()) for name in LATENESS_CHECKS},
        **notes,
    }


def _name_cell(run: pd.Series[Any], runs: pd.DataFrame) -> str:
    """Names the cell of a run by the settings in which its protocol's runs differ:
    `push (fan_out = 2), 8 nodes`."""
    siblings = runs[runs["protocol"] == run["protocol"]].drop_duplicates("cell")
    own, *others = (
        {name: each[name] for name in CELL if name in each and not pd.isna(each[name])}
        for each in (run, *siblings.to_dict("records"))
    )
    for settings in own, *others:
        settings |= json.loads(settings.pop("options", "{}"))
    varied = ", ".join(
        f"{name} = {value:g}" if isinstance(value, float) else f"{name} = {value}"
        for name, value in own.items()
        if name != "nodes" and value != "" and any(other.get(name) != value for other in others)
    )
    return f"{run['protocol']}{f' ({varied})' if varied else ''}, {run['nodes']} nodes"


def shorten_reasons(reasons: str) -> str:
    """Shortens a list of void reasons to the first few. One bug in a protocol can give a thousand
    agents the same error."""
    parts = reasons.split("; ")
    more = len(parts) - REASONS
    return f"{'; '.join(parts[:REASONS])}; and {more} more" if more > 0 else reasons


def merge_documents(documents: Sequence[Mapping[str, Any]]) -> dict[str, Any]:
    """Combines the `health.json` documents of several run directories into one."""
    return {
        "ok": all(each["ok"] for each in documents),
        "reasons": [reason for each in documents for reason in each["reasons"]],
        "unexplained": [text for each in documents for text in each["unexplained"]],
        "runs": sum(each["runs"] for each in documents),
        "voided": sum(each["voided"] for each in documents),
        **{name: max((each[name] for each in documents), default=0.0) for name in LATENESS_CHECKS},
        **count_repeated_runs(documents),
    }


def count_repeated_runs(documents: Sequence[Mapping[str, Any]]) -> dict[str, int]:
    """Adds up the counts of discarded late runs and cells in these `health.json` documents."""
    names = ("repeated_runs", "repeated_cells")
    return {name: sum(each.get(name, 0) for each in documents) for name in names}
