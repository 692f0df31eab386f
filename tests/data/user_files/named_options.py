"""Push with options whose names the testbed later used too."""

from dataclasses import dataclass

from agents.options import option
from agents.parts.retention import RumourOptions
from agents.protocols.push import Push


@dataclass(frozen=True)
class Options(RumourOptions):
    laws: int = option(1)
    slow_timer: float = option(2.0)
    expect: int = option(1)


class NamedOptions(Push):
    Options = Options
