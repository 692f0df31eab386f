"""Runs a protocol under many schedules, and reports the first broken promise."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from itertools import combinations
from types import MappingProxyType
from typing import TYPE_CHECKING, Any, NamedTuple

from agents import registry
from agents.options import OptionError, OptionInfo, describe, make
from agents.registry import Plugin
from agents.seeds import derive
from testbed.simulator.sandbox.driver import Sandbox
from testbed.simulator.sandbox.schedule import CALM_S, Schedule, draw
from testbed.teaching.checker import declared_targets, fuzzing, purity
from testbed.teaching.checker.findings import Example, Finding
from testbed.teaching.checker.invariants import violations

if TYPE_CHECKING:
    from testbed.simulator.sandbox.captured_output import Log

PROMISES = {"FIFO": "order", "RELIABLE": "delivery", "AGREES": "agreement"}
SETTLE_S = 240.0
"""Seconds without faults after which a protocol must have delivered everything, or must agree, if
it promises that. If time-outs double, a sender may be silent for as long as all its tries before. A
tree gives up dead nodes one after the other, after 55 s each."""
STEP_S = 3.0
NOTHING: Mapping[str, Any] = MappingProxyType({})
"""The default options."""
_NOT_REPEATED = "the failure does not repeat, so the protocol keeps state outside its objects"


class Failure(NamedTuple):
    """A broken promise, and the simplest schedule that was found to break it."""

    violations: list[str]
    schedule: Schedule
    values: Mapping[str, Any]
    """Options that differ from the defaults."""


class Report(NamedTuple):
    """The number of schedules, and the first failure; None if there was none."""

    protocol: str
    schedules: int
    promises: list[str]
    failure: Failure | None
    impurities: list[str]
    """Forbidden modules or functions that the protocol's file uses. If there are any, no schedule
    is run."""
    findings: Sequence[Finding] = ()
    """What a diagnosis of the protocol says, see `testbed.teaching.checker.diagnosis`."""
    example: Example | None = None
    """The smallest run that shows the first finding."""
    log: Log | None = None
    """What the protocol printed."""
    history: Sequence[str] = ()
    """The smallest history found in which it differs from the model answer, line by line."""
    checked: bool = True
    """Whether each delivery needed its payload."""
    shared: Sequence[str] = ()
    """The variables that all nodes share and change, in words. Alone they are no failure: a cache
    does no harm."""

    @property
    def ok(self) -> bool:
        return self.failure is None and not self.impurities and not self.findings


def play(
    plugin: Plugin, schedule: Schedule, values: Mapping[str, Any]
) -> tuple[Sandbox, list[str]]:
    """Runs a schedule until the protocol has delivered or agreed as it promises, or until the time
    is over. Returns the world and the broken promises."""
    chosen = options(plugin, schedule, values)
    fifo, reliable = plugin.protocol.promised(chosen)
    agrees = plugin.protocol.agrees(chosen)
    world = Sandbox(plugin, chosen, schedule)
    while True:
        world.advance(max(world.now, CALM_S) + STEP_S)
        problems = violations(world.history, fifo=fifo, reliable=reliable, agrees=agrees)
        if not (problems and (reliable or agrees)) or world.now >= CALM_S + SETTLE_S:
            return world, problems


def broken_promises(
    plugin: Plugin, schedule: Schedule, values: Mapping[str, Any] = NOTHING
) -> list[str]:
    """The promises that the protocol breaks in a schedule. If a repetition of the schedule gives
    other actions, that also counts."""
    world, problems = play(plugin, schedule, values)
    if not problems and play(plugin, schedule, values)[0].actions != world.actions:
        problems = ["the same seed and the same messages gave other actions"]
    return problems


def options(plugin: Plugin, schedule: Schedule, values: Mapping[str, Any]) -> Any:
    """The options for a group of that size, because the default fan-out may be too large for a
    small one."""
    chosen = dict(values)
    for info in describe(plugin.protocol.Options):
        if info.name == "fan_out" and info.name not in values:
            chosen[info.name] = max(1, min(info.default, schedule.nodes - 1))
    made = make(plugin.protocol.Options, chosen)
    plugin.protocol.check(made, schedule.nodes)
    return made


def variants(plugin: Plugin, schedule: Schedule) -> Iterator[dict[str, Any]]:
    """Variants of the options: one or two choices or switches differ from the defaults, or a whole
    number has its lowest value or the next one. Variants that the protocol refuses are left out."""
    infos = describe(plugin.protocol.Options)
    changes = [{info.name: value} for info in infos for value in _others(info)]
    picked = {info.name for info in infos if info.kind is bool or info.choices}
    for one, other in combinations([each for each in changes if picked.issuperset(each)], 2):
        if one.keys() != other.keys():
            changes.append(one | other)
    return (values for values in changes if fits(plugin, schedule, values))


def fits(plugin: Plugin, schedule: Schedule, values: Mapping[str, Any]) -> bool:
    """Whether the protocol accepts these options in a group of that size."""
    try:
        options(plugin, schedule, values)
    except OptionError:
        return False
    return True


def examine(
    plugin: Plugin,
    schedules: int,
    seed: int,
    step: Callable[[], None] = lambda: None,
    *,
    draws: bool = True,
    fuzz: bool = True,
) -> Report:
    """Plays schedules until one fails, each with the defaults and with one of the variants in turn;
    `step` is called after each. `draws` says whether to test how receivers are drawn, which needs
    SciPy, and `fuzz` whether to send malformed datagrams."""
    promises = [PROMISES[name] for name in PROMISES if getattr(plugin.protocol, name)]
    # To tell two others in each round is right, but nobody can in a group of two.
    least = 2 if plugin.path.parent == registry.FOLDER else 3
    if impure := purity.impurities(plugin.path.read_bytes(), calls=purity.DRAFT):
        return Report(plugin.name, 0, promises, None, impure)
    for number in range(schedules):
        schedule = draw(derive(seed, "schedule", number), least)
        others = [*variants(plugin, schedule)]
        turn = others[number % len(others)] if others else NOTHING
        for find, values in (
            (broken_promises, NOTHING),
            (broken_under_fuzzing, NOTHING),
            (broken_promises, turn),
        ):
            failing = partial(find, plugin, values=values)
            if (fuzz or find is not broken_under_fuzzing) and (broken := failing(schedule)):
                simplest = shrink(schedule, failing, least)
                if again := failing(simplest):
                    failure = Failure(again, simplest, values)
                else:
                    failure = Failure([*broken, _NOT_REPEATED], schedule, values)
                return Report(plugin.name, number + 1, promises, failure, [])
        step()
    calm = options(plugin, declared_targets.CALM, NOTHING)
    if draws and (problems := declared_targets.violations(plugin, calm)):
        failure = Failure(problems, declared_targets.CALM, NOTHING)
        return Report(plugin.name, schedules, promises, failure, [])
    return Report(plugin.name, schedules, promises, None, [])


def broken_under_fuzzing(
    plugin: Plugin, schedule: Schedule, values: Mapping[str, Any] = NOTHING
) -> list[str]:
    """The promises that the protocol breaks when it also receives strange datagrams."""
    return fuzzing.violations(plugin, options(plugin, schedule, values), schedule)


def shrink(schedule: Schedule, fails: Callable[[Schedule], object], least: int = 2) -> Schedule:
    """Simplifies a failing schedule as long as it still fails and the options fit. It keeps `least`
    nodes."""
    simpler: list[dict[str, Any]] = [
        *({"crashes": (crash,)} for crash in schedule.crashes),
        {"crashes": ()},
        {"loss_ratio": 0.0},
        {"duplicate_ratio": 0.0},
        {"delay_s": 0.01},
        {"late_s": 0.0},
        {"subnets": 1},
        *({"nodes": nodes} for nodes in (4, 3, 2) if nodes >= least),
        *({"multicasts": schedule.multicasts[:count]} for count in (4, 3, 2, 1)),
    ]
    for change in simpler:
        candidate = replace(schedule, **change)
        with suppress(OptionError):
            if fails(candidate):
                schedule = candidate
    return schedule


def _others(info: OptionInfo) -> list[Any]:
    if info.kind is bool:
        return [not info.default]
    values: list[Any] = [*info.choices]
    if info.kind is int and info.low is not None:
        values = [int(info.low), int(info.low) + 1]
    return [value for value in values if value != info.default]
