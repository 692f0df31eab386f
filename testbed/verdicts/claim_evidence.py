"""Describes the basis of a verdict on a built-in claim: the kind of evidence for its required
parts, and its relation to the lecture."""

from collections.abc import Sequence

from testbed.verdicts.claim_standing import Standing
from testbed.verdicts.relation import Relation
from testbed.verdicts.verdict import Verdict

EMULATED, SIMULATED, IN_MODEL = "emulated", "simulated", "in a model"
PARTLY_SIMULATED, PARTLY_IN_MODEL = "partly simulated", "partly in a model"


def rank_weakness(row: Verdict) -> int:
    """Returns 0 for emulation, 1 for a simulation of the protocol's code, and 2 for a model."""
    if row.from_model:
        return 2
    return 0 if row.evidence == "emulated" else 1


def select_required(standing: Standing) -> list[Verdict]:
    """Returns the holding verdicts on the parts that a claim's title requires. Of each part, it
    keeps those with the strongest evidence."""
    rows = [row for row in standing.held if row.part in standing.required_parts]
    strongest: dict[str, int] = {}
    for row in sorted(rows, key=rank_weakness):
        strongest.setdefault(row.part, rank_weakness(row))
    return [row for row in rows if rank_weakness(row) == strongest[row.part]]


def name_evidence(standing: Standing) -> str:
    """Returns how a claim that holds was tested. It is emulated only if all required parts are."""
    strongest = min(map(rank_weakness, standing.held))
    weakest = max(map(rank_weakness, select_required(standing)), default=strongest)
    if weakest == strongest:
        return (EMULATED, SIMULATED, IN_MODEL)[weakest]
    return PARTLY_SIMULATED if weakest == 1 else PARTLY_IN_MODEL


def count_not_emulated(standings: Sequence[Standing]) -> int:
    """Counts the claims that hold, but with a required part from a simulation or a model."""
    return sum(each.holds and name_evidence(each) != EMULATED for each in standings)


def get_relations(standings: Sequence[Standing]) -> dict[str, Relation]:
    """Returns the relation to the lecture of each of these claims that declares one, by its id."""
    return {s.id: s.claim.relation for s in standings if s.claim and s.claim.relation}
