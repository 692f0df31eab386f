"""The fidelity gate: reasons why a run must not be judged.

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

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from errno import EAGAIN, errorcode
from pathlib import Path
from typing import Any

import numpy as np
import pandas as pd

from agents.wire import Reason
from testbed.experiment import void_reasons
from testbed.experiment.void_reasons import VoidReason
from testbed.records.fidelity._balance import NOT_CHECKED

MAX_LATE_SHARE = 0.10
"""As a share of the round. Being late by a tenth of a round shifts a dissemination time of seven
rounds by 1.4%, which is inside every margin that a claim registers."""

REASONS = 3
"""The most reasons of one run that a message repeats."""

MAX_VOIDED_SHARE = 0.05
"""The share of a cell's runs that may be voided. Above it the others are no longer a fair
sample."""

GATES = {
    "tick_p99_s": ("rounds", ("tick",)),
    "receive_p99_s": ("receipts", ("receive", "duplicate")),
    "start_p99_s": ("starts", ("start",)),
}
"""What must not be late: a name for it, and the events whose lateness counts."""


def void_only_for_lateness(state: Mapping[str, Any], runs: pd.DataFrame) -> bool:
    """Whether runs may not be judged, and lateness is the only reason. Then the machine was busy
    with something else, and it makes sense to repeat the runs. A death, an error or an unexplained
    datagram must be investigated instead.
    """
    return not state["ok"] and not state["unexplained"] and _all_late(runs)


def cell_void_for_lateness(runs: pd.DataFrame, *, together: bool = False) -> bool:
    """Whether too many runs of one cell are void, and all of them for lateness alone.

    If the core counts the packets of several runs `together`, as it does for saturated ones, one
    void run is too many, because it spoils the counts of the others.
    """
    allowed = 0.0 if together else _allowed(runs)
    return bool(runs["voided"].mean() > allowed) and _all_late(runs)


def _allowed(runs: pd.DataFrame) -> float:
    """The share of a cell's runs that may be void."""
    return 0.0 if (runs["kind"] == "saturated").any() else MAX_VOIDED_SHARE


def _all_late(runs: pd.DataFrame) -> bool:
    known = runs.loc[runs["voided"]].get("causes", pd.Series(dtype=str))
    return bool(len(known) == runs["voided"].sum() and (known == void_reasons.LATE).all())


LOOK_BACK_ROUNDS = 10
"""Almost all multicasts of a program have spread after so many periods. serf takes 3 of them to
reach 128 hosts."""


def disturbed(
    runs: pd.DataFrame, events: pd.DataFrame, look_back_ns: float | None = None
) -> set[int]:
    """The runs that started up to `look_back_ns` before a host's timer was late: as long as the
    longest run, or `LOOK_BACK_ROUNDS`.

    How long a run took does not matter, so the other runs are a fair sample. If only late runs were
    left out, long ones would be missing more often than short ones.
    """
    starts_ns = runs.set_index("run")["start_ns"]
    round_ns = 1e9 * float(runs["round_s"].iloc[0])
    late = events[(events["event"] == "tick") & (events["value"] >= MAX_LATE_SHARE * round_ns)]
    late_ns = np.sort(late["time_ns"] + late["run"].map(starts_ns))
    next_ns = np.append(late_ns, np.inf)[np.searchsorted(late_ns, starts_ns)]
    if look_back_ns is None:
        look_back_ns = LOOK_BACK_ROUNDS * round_ns
    return {*starts_ns.index[next_ns - starts_ns <= look_back_ns]}


def late_share(runs: pd.DataFrame, gates: Collection[str] = tuple(GATES)) -> float:
    """The worst p99 of the runs' rounds, receipts and starts, as a share of the round. As many runs
    as may be void are left out. `gates` are the columns that count."""
    return float(runs[list(gates)].max(axis=1).div(runs["round_s"]).quantile(1 - _allowed(runs)))


def void_runs(runs: pd.DataFrame, events: pd.DataFrame) -> pd.DataFrame:
    """Adds `tick_p99_s`, `receive_p99_s`, `start_p99_s`, `voided`, `reasons` and `causes` to a
    table of runs.

    `events.value` is, in nanoseconds, the lateness of a `tick` or `start` and the receive lag of a
    `receive` or `duplicate`. Events from before the first multicast, while the protocol warms up,
    are not judged: their many punctual receipts would hide late ones of the run. A run without a
    round and without a receipt is voided, because nothing shows that it was on time.
    """
    judged = runs.copy()
    counting = (events["time_ns"] >= 0) | (events["event"] == "start")
    for name, (_, kinds) in GATES.items():
        late = events.loc[counting & events["event"].isin(kinds), ["run", "value"]]
        judged[name] = judged["run"].map(late.groupby("run")["value"].quantile(0.99) / 1e9)
        judged[name] = judged[name].astype(float)
    refusals = _refusals(events)
    reasons, known = [], []
    for row in judged.to_dict("records"):
        stored = row.get("reasons", "")
        before = row.get("causes", void_reasons.OTHER if stored else "")
        has_failed = void_reasons.FAILED in before.split()
        causes = [*filter(None, (refusals.get(row["run"]), *_late(row, has_failed)))]
        reasons.append("; ".join([*filter(None, [stored]), *causes]))
        known.append(void_reasons.joined([*before.split(), *map(void_reasons.of, causes)]))
    judged["reasons"], judged["causes"] = reasons, known
    judged["voided"] = judged["reasons"] != ""
    return judged


def add_void_reasons(
    runs: pd.DataFrame, of_all: Sequence[str], of_each: Mapping[int, str]
) -> pd.DataFrame:
    """Adds reasons to a table of judged runs: some `of_all` runs, and one for each run that
    `of_each` names. None is said twice."""
    added = [
        [text for text in (*of_all, of_each.get(run, "")) if text not in before]
        for run, before in zip(runs["run"], runs["reasons"], strict=True)
    ]
    joined = [
        "; ".join([*filter(None, [before]), *more])
        for before, more in zip(runs["reasons"], added, strict=True)
    ]
    known = [
        void_reasons.joined([*before.split(), *map(void_reasons.of, more)])
        for before, more in zip(runs["causes"], added, strict=True)
    ]
    return runs.assign(reasons=joined, causes=known, voided=[text != "" for text in joined])


def _late(run: Mapping[Any, Any], has_failed: bool) -> Iterator[str]:
    """A failure explains why a run has no records."""
    if not (has_failed or any(np.isfinite(run[name]) for name in ("tick_p99_s", "receive_p99_s"))):
        yield "neither a round nor a receipt was recorded"
    for name, (word, _) in GATES.items():
        yield late(word, run[name], run["round_s"])


def late(what: str, late_s: float, round_s: float, *, at: str = " at p99") -> str:
    """The reason, if something was late by too much of a round; otherwise empty."""
    limit_s = MAX_LATE_SHARE * round_s
    if not late_s >= limit_s:  # also if the lateness is not known
        return ""
    message = f"{what} {late_s * 1e3:.0f} ms late{at}, limit {limit_s * 1e3:.0f} ms"
    return VoidReason(message, void_reasons.LATE)


_FULL_SEND_BUFFER = (
    ", whose send buffer was full because it sent faster than its link, so send less at once (in a "
    "stream: a longer interval_s)"
)


def _refusals(events: pd.DataFrame) -> dict[int, str]:
    """The reason for each run in which the sender's own kernel refused sends."""
    refused = events[(events["event"] == "drop") & (events["reason"] == Reason.send_error)]
    refusals = {}
    for run, sends in refused.groupby("run"):
        node, errno = (int(sends[name].mode()[0]) for name in ("host", "value"))
        refusals[int(str(run))] = (
            f"{len(sends)} sends refused, mostly at node {node} ({errorcode.get(errno, errno)})"
            + (_FULL_SEND_BUFFER if errno == EAGAIN else "")
        )
    return refusals


@dataclass(frozen=True)
class Pressure:
    """Totals of the machine since boot, in seconds. A run's own are the difference of two."""

    waiting_s: float
    """Time in which some task waited for a processor (/proc/pressure/cpu); nan where the kernel
    lacks it."""
    steal_s: float
    """Time in which the hypervisor ran something else, summed over processors."""

    @classmethod
    def now(cls) -> Pressure:
        return cls(_waiting_s(), _steal_s())

    def since(self, earlier: Pressure) -> dict[str, float]:
        return {
            "cpu_waiting_s": self.waiting_s - earlier.waiting_s,
            "cpu_steal_s": self.steal_s - earlier.steal_s,
        }


def _waiting_s() -> float:
    try:
        line = Path("/proc/pressure/cpu").read_text().splitlines()[0]
    except OSError:
        return float("nan")
    return int(line.rpartition("total=")[2]) / 1e6


def _steal_s() -> float:
    ticks_per_s = 100  # USER_HZ, fixed by the kernel's interface on all architectures in use
    try:
        return int(Path("/proc/stat").read_text().split("\n", 1)[0].split()[8]) / ticks_per_s
    except FileNotFoundError:  # macOS
        return float("nan")


def summarize(
    runs: pd.DataFrame, unexplained: Sequence[str], notes: dict[str, Any]
) -> dict[str, Any]:
    """The document `health.json`: whether the experiment may be judged, and the reasons. It may not
    if more than 5% of the runs of a cell are voided, or if a datagram is unexplained.
    The note `could_skip` says that the experiment could also skip its idle time.
    """
    reasons, notes = [text for text in unexplained if not text.startswith(NOT_CHECKED)], dict(notes)
    could_skip = notes.pop("could_skip", False)
    for _, cell in runs.groupby("cell"):
        share = cell["voided"].mean()
        if share > MAX_VOIDED_SHARE:
            first = cell.iloc[0]
            worst = cell[cell["reasons"] != ""].iloc[0]
            why = worst["reasons"]
            failed = void_reasons.FAILED in worst.get("causes", "")  # that may explain the rest
            if not failed and any((text.partition(": ")[2] or text) in why for text in unexplained):
                continue  # it voids every cell of its network, and is among the reasons already
            program = pd.isna(worst.get("timing", ""))  # nobody knows when its rounds begin
            remedy = void_reasons.remedy(worst.get("causes", ""), program=program)
            if could_skip and worst.get("causes") == void_reasons.LATE:
                remedy += "; no run is late if hosts skip idle time (--set clock=skip)"
            reasons.append(
                f"{first['protocol']}, {first['nodes']} nodes, loss {first['loss_ratio']}: "
                f"{share:.0%} of {len(cell)} runs voided, e.g. {first_reasons(why)}; "
                f"the remedy is {remedy}"
            )
    return {
        "ok": not reasons,
        "reasons": reasons,
        "unexplained": list(unexplained),
        "runs": len(runs),
        "voided": int(runs["voided"].sum()),
        **{name: float(runs[name].max()) for name in GATES},
        **notes,
    }


def first_reasons(reasons: str) -> str:
    """The first reasons. A mistake in a protocol fails a thousand agents with the same words."""
    parts = reasons.split("; ")
    more = len(parts) - REASONS
    return f"{'; '.join(parts[:REASONS])}; and {more} more" if more > 0 else reasons


def merged(documents: Sequence[Mapping[str, Any]]) -> dict[str, Any]:
    """The health of several run directories taken together."""
    return {
        "ok": all(each["ok"] for each in documents),
        "reasons": [reason for each in documents for reason in each["reasons"]],
        "unexplained": [text for each in documents for text in each["unexplained"]],
        "runs": sum(each["runs"] for each in documents),
        "voided": sum(each["voided"] for each in documents),
        **{name: max((each[name] for each in documents), default=0.0) for name in GATES},
    }
