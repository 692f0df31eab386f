"""Push with options whose names the testbed did not use in 0.3.0."""

from dataclasses import dataclass

from agents.parts.retention import RumourOptions
from agents.protocols.push import Push


@dataclass(frozen=True)
class FewOptions(RumourOptions):
    branches: int = 2
    metrics: str = "hops"
    runs: int = 1


class Few(Push):
    Options = FewOptions

    def draw(self):
        return super().draw()[: self.options.branches]
