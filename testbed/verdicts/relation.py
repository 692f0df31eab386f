"""How a built-in claim relates to what the lecture says.

A verdict is about the claim as the testbed states it, which may be narrower than the lecture's
sentence. The relation concerns the claim's title, and not its further parts.
"""

from dataclasses import dataclass

AS_STATED = "as stated"
ADDED_ASSUMPTION = "with an added assumption"
"""The claim needs a condition or a threshold that the lecture's sentence does not name."""
CORRECTED = "corrected"
OTHER_SOURCE = "from another source"
KINDS = (AS_STATED, ADDED_ASSUMPTION, CORRECTED, OTHER_SOURCE)


@dataclass(frozen=True)
class Relation:
    kind: str
    """One of `KINDS`."""
    note: str = ""
    """The added assumption, the correction, or the source of the claim."""

    def __str__(self) -> str:
        return f"{self.kind}: {self.note}" if self.note else self.kind
