"""Defines the reasons why a run is void (excluded from the analysis), and their remedies."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass

LATE, FAILED, STOPPED, OTHER = "late", "failed", "stopped", "other"
CUT_SHORT, UNDESCRIBED, SHARED = "cut_short", "undescribed", "shared"
"""Only runs of live gossip have these three."""

REMEDIES = {
    FAILED: "to fix the protocol; `testbed check` finds a minimal example of its error",
    STOPPED: (
        "to avoid stopping the agents; use a `pause` fault to stop them deliberately, or `python "
        "-m agents` to run one in a debugger"
    ),
    CUT_SHORT: "to wait for each rumor, without a timeout",
    UNDESCRIBED: "to change the network only with the loss, link and fault commands",
    SHARED: "to send one rumor at a time: wait for each rumor, or stop it, before sending the next",
    "link_limits": "real time (--set clock=real)",
    LATE: "a longer round (--set run.round_s=...), fewer datagrams_per_s or nodes, or an idle "
    "machine",
}
"""In the order in which to try them. The last one is for all other causes."""


PROGRAMS = {
    FAILED: "to fix the program; its output is in the `logs` folder of the run directory",
    LATE: "fewer nodes or an idle machine; if a step of a fault was late, also a longer time "
    "between multicasts (--set run.interval_s=...)",
}
"""The remedies if the nodes were programs. Nobody can change the length of their rounds."""


@dataclass(frozen=True, slots=True)
class VoidReason:
    """A reason why a run is void."""

    text: str
    """The explanation for the user. Code must use `cause` instead."""
    cause: str = OTHER
    """`OTHER`, or a key of `REMEDIES`."""


def make_columns(reasons: Sequence[VoidReason]) -> dict[str, str]:
    """Returns a run's values of the columns `reasons` and `causes` in the table `runs`."""
    return {
        "reasons": "; ".join(reason.text for reason in reasons),
        "causes": join_causes(reason.cause for reason in reasons),
    }


def join_causes(causes: Iterable[str]) -> str:
    """Returns the distinct causes, sorted and joined by spaces, as the table of runs has them."""
    return " ".join(sorted({*causes} - {""}))


def suggest_remedy(causes: str, *, program: bool = False) -> str:
    """Returns the remedy to try first for void runs. `causes` are separated by spaces, and
    `program` says whether the nodes were external programs."""
    known = causes.split()
    remedies = {**REMEDIES, **PROGRAMS} if program else REMEDIES
    return next((remedies[cause] for cause in remedies if cause in known), remedies[LATE])


def summarize_errors(errors: Iterable[object]) -> list[str]:
    """Returns the first of several similar errors with a count of the others, as a list of at most
    one text."""
    texts = [*map(str, errors)]
    return [f"{texts[0]} (and {len(texts) - 1} more in other counts)"] if texts[1:] else texts
