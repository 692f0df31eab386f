"""Defines the record of why a measured value (a *figure*) is unreliable. All kinds of user claims
use it."""

from dataclasses import dataclass
from enum import Enum, auto

from testbed.verdicts.advice.remedies import Change


class Bias(Enum):
    """How a figure may differ from the true value, and so which verdicts remain possible."""

    UNKNOWN = auto()
    """The figure allows no verdict."""
    TOO_LOW = auto()
    """The true value is at least as high. The figure can still refute an upper limit, and confirm
    a lower limit."""
    UNREPRESENTATIVE = auto()
    """The figure is correct for these runs, so it can refute a claim. Other runs may differ."""


@dataclass(frozen=True)
class Flaw:
    """A reason why a figure is unreliable or missing."""

    reason: str
    """The explanation for the user. Code must use the other fields instead."""
    bias: Bias = Bias.UNKNOWN
    remedy: Change | None = None
    """The change to the experiment that removes the flaw; None if none is known."""
    timer: str = ""
    """If the flaw is that the runs ended before one of the protocol's timers fired, this describes
    that timer. Otherwise it is empty."""


IGNORED_RATES = Flaw(
    "virtual time ignores the links' rates, and their delay may change the verdict",
    remedy=Change("Use real time", {"clock": "real"}),
)
