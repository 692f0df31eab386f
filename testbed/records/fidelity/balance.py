"""Compares the datagrams that arrived at a place with those that left it."""

from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, field

from testbed.experiment.plan import void_reasons
from testbed.records.fidelity.remedies import Problem

NOT_CHECKED = "not checked"
"""Begins an entry of the health's `unexplained` if no balance could be drawn. It voids nothing."""

DROPPED, REFUSED = "dropped by the interfaces of", "rejected by"
"""How the network itself loses packets."""
REMEDIES = {
    DROPPED: void_reasons.REMEDIES[void_reasons.LATE],
    REFUSED: "to restore the topology's routes on the router",
}


@dataclass(frozen=True, slots=True)
class Balance:
    """The datagrams that arrived at a place, and those that left it."""

    place: str
    came: Mapping[str, int]
    went: Mapping[str, int]
    at_most: Mapping[str, int] = field(default_factory=dict)
    """Other explanations for missing datagrams, each with the largest number that it can
    explain."""
    more: int = 0
    """The largest number of copies that may have arrived without being counted."""
    unasked: Mapping[tuple[str, str], int] = field(default_factory=dict)
    """Losses that no impairment asked for, by kind (`DROPPED`, `REFUSED`) and by host or router.
    They explain missing datagrams, as `at_most` does, but they void the runs."""

    @property
    def missing(self) -> int:
        """The number of datagrams that certainly disappeared here. If it is negative, datagrams
        appeared from nowhere."""
        missing = sum(self.came.values()) - sum(self.went.values())
        if missing < 0:
            return min(0, missing + self.more)
        return max(0, missing - sum(self.at_most.values()))

    @property
    def unexplained(self) -> int:
        """The number of datagrams that disappeared here without an explanation. If it is negative,
        datagrams appeared from nowhere."""
        missing = self.missing
        return missing if missing < 0 else max(0, missing - sum(self.unasked.values()))

    def lost(self, spared: Collection[str] = ()) -> int:
        """Returns the number of datagrams that the network certainly lost by itself, except at the
        hosts and routers in `spared`."""
        excused = sum(packets for (_, who), packets in self.unasked.items() if who in spared)
        return max(0, min(self.missing, sum(self.unasked.values())) - excused)

    def describe_counts(self) -> str:
        """Returns the balance's non-zero counts as text, such as "10 sent against 9 read"."""
        text = f"{_format_sum(self.came.items())} against {_format_sum(self.went.items())}"
        bounds = [*self.at_most.items(), *_label_losses(self.unasked)]
        if any(packets for _, packets in bounds):
            text += f" and at most {_format_sum(bounds)}"
        return text


@dataclass(frozen=True, slots=True)
class Unexplained:
    """A number of datagrams, and the place where they cannot be accounted for."""

    place: str
    packets: int
    why: str

    @classmethod
    def find_in(cls, balance: Balance) -> Unexplained:
        packets, why = balance.unexplained, balance.describe_counts()
        if packets < 0:
            why += "; is another program sending UDP here?"
        return cls(balance.place, packets, why)

    def __str__(self) -> str:
        word = "are unaccounted for" if self.packets > 0 else "have no known sender"
        return f"{self.place}: {abs(self.packets)} datagrams {word}: {self.why}"


def unplanned_loss_reason(balance: Balance, packets: int) -> str:
    """Returns the error message for datagrams that the network lost although the experiment did not
    ask for it."""
    kinds = {how for (how, _), most in balance.unasked.items() if most}
    description = (
        f"{balance.place}: {packets} datagrams were lost unexpectedly (at most "
        f"{_format_sum(_label_losses(balance.unasked))})"
    )
    remedies = [remedy for how, remedy in REMEDIES.items() if how in kinds]
    return str(Problem(description, " and ".join(remedies)))


def _label_losses(unasked: Mapping[tuple[str, str], int]) -> list[tuple[str, int]]:
    return [(f"{how} {who}", packets) for (how, who), packets in unasked.items()]


def _format_sum(terms: Iterable[tuple[str, int]]) -> str:
    return " + ".join(f"{number} {name}" for name, number in terms if number) or "0"
