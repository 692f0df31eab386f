"""Reasons why a run is voided: a text for people, and a cause that code can act on."""

from collections.abc import Iterable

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


class VoidReason(str):
    """A reason with its cause, which is `OTHER` unless given."""

    cause: str

    def __new__(cls, text: str, cause: str = OTHER) -> VoidReason:
        made = super().__new__(cls, text)
        made.cause = cause
        return made


def get_cause(reason: str) -> str:
    return reason.cause if isinstance(reason, VoidReason) else OTHER


def join_causes(causes: Iterable[str]) -> str:
    """Returns the distinct causes, sorted and joined by spaces, as the table of runs has them."""
    return " ".join(sorted({*causes} - {""}))


def suggest_remedy(causes: str, *, program: bool = False) -> str:
    """Returns the remedy to try first for void runs. `causes` are separated by spaces, and
    `program` says whether the nodes were external programs."""
    known = causes.split()
    remedies = {**REMEDIES, **PROGRAMS} if program else REMEDIES
    return next((remedies[cause] for cause in remedies if cause in known), remedies[LATE])


def summarize_errors(complaints: Iterable[object]) -> list[str]:
    """Returns the first of several similar errors with a count of the others, as a list of at most
    one text."""
    texts = [*map(str, complaints)]
    return [f"{texts[0]} (and {len(texts) - 1} more in other counts)"] if texts[1:] else texts
