"""One record for each limit: its condition, its decision rule, and its cause."""

import math
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass

from testbed.analysis.stats.estimates import Estimate, Interval
from testbed.claims.limits import measurements, predictions
from testbed.claims.limits.measurements import LARGEST, SMALLEST, SYNC_ROUNDS, Runs
from testbed.records.tables import RunTables
from testbed.verdicts import rules

ID = "limits"
FAILS, PREDICTION, CONTROL = "claim fails", "prediction", "control"
"""The three tests of a limit. It is reproduced if all of them pass."""


@dataclass(frozen=True)
class Limit:
    name: str
    claim: str
    condition: str
    control: str
    """What the control has instead of the condition."""
    quantity: str
    lecture: float
    """The value of the quantity according to the lecture."""
    lecture_text: str
    accepted: Interval
    """The range in which the claim holds. The control must lie within it."""
    fails_above: float
    tolerance: float
    """The largest factor by which the measurement may differ from the prediction."""
    protocols: tuple[str, ...]
    measure: Callable[[Runs, Runs], Estimate]
    """Computes the quantity from some runs. The second argument has the runs of the control."""
    predict: Callable[[], Estimate]
    model: str
    """Where the prediction comes from."""
    cause: str
    caveat: str = ""
    """A sentence that accompanies the result wherever it is shown."""

    @property
    def experiments(self) -> tuple[str, str]:
        """The names of the built-in experiments with the condition and without it."""
        return f"limit_{self.name}", f"limit_{self.name}_control"

    @property
    def heading(self) -> str:
        return self.condition[0].upper() + self.condition[1:]

    def name_part(self, test: str) -> str:
        return f"{self.name.replace('_', ' ')}: {test}"

    def select_runs(
        self, tables: Sequence[RunTables], replacements: Mapping[str, str]
    ) -> tuple[Runs, Runs]:
        """Returns the runs with the condition, and the runs of the control."""
        condition, control = self.experiments
        return (
            Runs.select(tables, condition, self.protocols, replacements),
            Runs.select(tables, control, self.protocols, replacements),
        )


_LECTURE_MISSED = predictions.compute_lecture_missed(SYNC_ROUNDS)
_C2_RANGE = Interval(*(predictions.compute_lecture_missed(SYNC_ROUNDS, x) for x in (1.75, 2.25)))
"""C2 accepts these exponents of n in place of 2."""
_SPAN = LARGEST / SMALLEST

LIMITS = (
    Limit(
        name="synchronous_rounds",
        claim="C2",
        condition="synchronous rounds",
        control="unsynchronized timers",
        quantity="hosts missed after 5 rounds, out of 64",
        lecture=_LECTURE_MISSED,
        lecture_text=f"{_LECTURE_MISSED:.2f}",
        accepted=_C2_RANGE,
        fails_above=_C2_RANGE.high,
        tolerance=1.25,
        protocols=("push",),
        measure=measurements.measure_missed,
        predict=predictions.predict_missed,
        model="the exact Markov chain",
        cause="The lecture's formula assumes continuous time, in which the number of informed "
        "hosts initially grows by a factor of e^b per round. If all hosts send at the same moment, "
        "nobody can forward a message in the round in which it arrives, and the factor is 1 + b. "
        "The formula is also optimistic without synchronization if the fan-out is larger: its "
        "exponent is about 2.3 instead of 2 at a fan-out of 4.",
    ),
    Limit(
        name="burst_loss",
        claim="C5",
        condition="50% loss in bursts",
        control="independent loss",
        quantity="rounds for the same reliability, relative to no loss",
        lecture=2.0,
        lecture_text="2",
        accepted=Interval(1.5, 2.5),  # as in C5
        fails_above=2.5,
        tolerance=1.25,
        protocols=("push",),
        measure=measurements.measure_loss_factor,
        predict=predictions.predict_loss_factor,
        model="a separate model of bursts",
        cause="The lecture assumes that packets are lost independently. A host whose link is in a "
        "burst loses every copy until the burst ends, so the longest bursts determine when the "
        "last hosts get the message.",
        caveat="Bursts average 10 packets, so their duration depends on the packet rate.",
    ),
    Limit(
        name="pull_with_loss",
        claim="C10",
        condition="pull with 50% loss",
        control="no loss",
        quantity="rounds for the second half, relative to push",
        lecture=math.nan,
        lecture_text="below 1",
        accepted=Interval(-math.inf, 1.0),  # as in C10
        fails_above=1.0,
        tolerance=1.25,
        protocols=("pull", "push"),
        measure=measurements.measure_pull_to_push,
        predict=predictions.predict_pull_to_push,
        model="the exact Markov chains",
        cause="The lecture analyses pull without loss. A pull needs a request and a reply, so at "
        "50% loss it fails three times out of four even if every peer has the message. The number "
        "of missed hosts then falls only geometrically, which takes O(log N) rounds instead of "
        "O(log log N).",
    ),
    Limit(
        name="more_subnets",
        claim="C12",
        condition="adding subnets of 8 hosts",
        control="two growing subnets",
        quantity="core load at N = 256, relative to N = 16",
        lecture=1.0,
        lecture_text="1, for O(1)",
        accepted=Interval(0.8, 1.25),  # C12 allows about 10% at each of the two sizes
        fails_above=1.25,
        tolerance=1.25,
        protocols=("topology_aware",),
        measure=measurements.measure_load_growth,
        predict=predictions.predict_load_growth,
        model="a count of b packets per subnet",
        cause="The lecture shows two subnets. Each subnet sends b packets per round through "
        "the core, whatever its size. If the network grows by adding subnets of a fixed size, the "
        "core load therefore grows like N.",
    ),
    Limit(
        name="small_subnet",
        claim="C12",
        condition="one subnet stays at 2 hosts",
        control="three equal subnets",
        quantity="latency at N = 256, relative to N = 16",
        lecture=math.log(LARGEST) / math.log(SMALLEST),
        lecture_text="about 2, for log N",
        accepted=Interval(-math.inf, _SPAN**rules.EXPONENT_SUPPORTS),
        fails_above=_SPAN**rules.EXPONENT_REFUTES,
        # The wait is about exponential, so a factor of 1.25 would need three times the runs.
        tolerance=1.5,
        protocols=("topology_aware",),
        measure=measurements.measure_latency_growth,
        predict=predictions.predict_latency_growth,
        model="the reference model",
        cause="The lecture shows subnets of equal size. Only b packets per round leave each "
        "large subnet, and few of them hit one of the two hosts. With b = 2, the small subnet "
        "waits about N/16 rounds.",
        caveat="The small subnet's wait follows from our choice to draw outside targets uniformly "
        "among hosts. The lecture gives no rule for them.",
    ),
)
