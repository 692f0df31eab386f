"""Rejects the settings in `[run]` that the chosen engine does not support.

An engine is what executes the runs: emulated protocols, external programs, the event simulator or a
round-based model. Each field of `RunSettings` lists the engines that support it in `honoured_by`.
The other engines accept only its default, because ignoring another value would give a misleading
result. The few exceptions cause a warning instead.
"""

import warnings
from collections.abc import Collection, Iterable, Sequence
from typing import NamedTuple

from agents.options import OptionInfo, describe
from testbed import spelling
from testbed.errors import Notice, UsageError
from testbed.experiment.cells import Cell
from testbed.experiment.programs import catalog
from testbed.experiment.settings import ENGINE_DESCRIPTIONS, PROTOCOL_ENGINES

_IGNORED_WITH_WARNING = {
    "hosts": ("congestion_control",),
    "programs": ("warmup_rounds", "rounds", "payloads", "agents", "transport"),
    "event": ("agents", "congestion_control"),
    "rounds": (
        *("interval_s", "warmup_rounds", "rounds", "linger_rounds"),
        *("payloads", "agents", "congestion_control"),
    ),
}
"""For each engine, the unsupported settings that cause only a warning. An experiment that sets
them for another engine must still run on this one. For example, `atomicity` sets
`linger_rounds`."""
_ENGINE_SPECIFIC = ("agents", "transport", "congestion_control")
"""These settings apply either to protocols or to external programs. In an experiment that has both,
the cells of the other kind ignore them without a warning."""


class _Unsupported(NamedTuple):
    """A setting of a cell that an engine does not support."""

    subject: str
    """How the message refers to the engine or program."""
    engine: str
    cell: Cell
    setting: OptionInfo


def check_experiment(cells: Sequence[Cell], user_settings: Collection[str] = ()) -> None:
    """Checks, before an engine is chosen, that some engine supports each `[run]` setting that
    differs from its default. `user_settings` are the names of the settings that the user set.
    Raises `UsageError`."""
    programs = [catalog.find(cell.protocol_source) for cell in cells]
    has_programs_and_protocols = any(programs) and not all(programs)
    unsupported = []
    for cell, program in zip(cells, programs, strict=True):
        engines = ("programs",) if program else PROTOCOL_ENGINES
        subject = f"program {program.name}" if program else "protocols"
        for setting in describe(type(cell.run)):
            is_engine_specific = setting.name in _ENGINE_SPECIFIC
            if is_engine_specific and has_programs_and_protocols:
                continue
            is_set = getattr(cell.run, setting.name) != setting.default
            if program and is_engine_specific and setting.name in user_settings:
                is_set = True  # a program may use TCP even if the user asks for the default, UDP
            if is_set and set(engines).isdisjoint(setting.honoured_by):
                unsupported.append(_Unsupported(subject, engines[0], cell, setting))
    _reject_or_warn(unsupported)


def check_engine(cells: Sequence[Cell], engine: str) -> None:
    """Checks that `engine` supports each `[run]` setting that differs from its default. `engine` is
    "hosts" for emulation, or an engine of `testbed simulate`. Raises `UsageError`."""
    if engine == "hosts":
        subject = ENGINE_DESCRIPTIONS[engine]
    else:
        subject = spelling.spell_option("engine", engine)
    if engine == "counts":  # both round-based models support the same settings
        engine = "rounds"
    unsupported = []
    for cell in cells:
        if catalog.find(cell.protocol_source):
            continue  # `check_experiment` has checked the external programs
        for setting in cell.run._changed():
            applies_to_protocols = not set(PROTOCOL_ENGINES).isdisjoint(setting.honoured_by)
            if applies_to_protocols and engine not in setting.honoured_by:
                unsupported.append(_Unsupported(subject, engine, cell, setting))
    _reject_or_warn(unsupported)


def _reject_or_warn(unsupported: Iterable[_Unsupported]) -> None:
    """Warns about the settings in `_IGNORED_WITH_WARNING`, and raises `UsageError` for any
    other."""
    messages: dict[tuple[str, str], str] = {}
    for subject, engine, cell, info in unsupported:
        setting = f"{info.name} = {getattr(cell.run, info.name)}".removesuffix(".0")
        engines = [ENGINE_DESCRIPTIONS[each] for each in info.honoured_by] or ["no engine"]
        reason = f"it is supported only by {spelling.join_words(engines)}"
        if info.name not in _IGNORED_WITH_WARNING[engine]:
            default = spelling.spell_setting(info.name, info.default)
            remedy = f"write {default}" if info.default else "remove it"
            if engine == "rounds" and "event" in info.honoured_by:
                remedy += f", or choose {spelling.spell_option('engine', 'event')}"
            raise UsageError(f"{subject}: {setting} cannot take effect, because {reason}; {remedy}")
        messages[subject, info.name] = f"warning: {subject}: {setting} is ignored, because {reason}"
    for message in messages.values():
        warnings.warn(message, Notice, stacklevel=3)
