"""The one check that each changed setting of `[run]` reaches what carries the run out.

Each field of `RunSettings` names the engines that honour it. The others reject any value but the
default, because the result would belong to another experiment, or warn that they ignore it.
"""

import warnings
from collections.abc import Collection, Iterable, Iterator, Sequence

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
"""Experiments may set these for another engine, as `atomicity` sets `linger_rounds`, and must
still run on this one."""
_FOR_ONE_SIDE = ("agents", "transport", "congestion_control")
"""In an experiment with protocols and programs, these are meant for those that honour them."""


def check_experiment(cells: Sequence[Cell], asked: Collection[str] = ()) -> None:
    """Checks that the changed `[run]` settings can take effect: for a program, or with at least one
    engine of protocols. `asked` are the user's own settings. Raises `UsageError`."""
    programs = [catalog.find(cell.protocol_source) for cell in cells]
    is_mixed = any(programs) and not all(programs)

    def find_unhonoured_settings() -> Iterator[tuple[str, str, Cell, OptionInfo]]:
        for cell, program in zip(cells, programs, strict=True):
            engines = ("programs",) if program else PROTOCOL_ENGINES
            subject = f"program {program.name}" if program else "protocols"
            # A program may use TCP although the user has asked for the default, UDP.
            given = {*asked} & {*_FOR_ONE_SIDE} if program else set()
            for info in describe(type(cell.run)):
                is_set = info.name in given or getattr(cell.run, info.name) != info.default
                is_for_others = is_mixed and info.name in _FOR_ONE_SIDE
                if is_set and not is_for_others and {*engines}.isdisjoint(info.honoured_by):
                    yield subject, engines[0], cell, info

    _refuse_or_warn(find_unhonoured_settings())


def check_engine(cells: Sequence[Cell], engine: str) -> None:
    """Checks that `engine` honours the changed `[run]` settings of each protocol's cell. It is
    "hosts" or an engine of `testbed simulate`. Raises `UsageError`."""
    subject = (
        ENGINE_DESCRIPTIONS[engine]
        if engine == "hosts"
        else spelling.spell_option("engine", engine)
    )
    kind = "rounds" if engine == "counts" else engine
    _refuse_or_warn(
        (subject, kind, cell, info)
        for cell in cells
        if not catalog.find(cell.protocol_source)
        for info in cell.run._changed()
        if kind not in info.honoured_by and not {*PROTOCOL_ENGINES}.isdisjoint(info.honoured_by)
    )


def _refuse_or_warn(unhonoured: Iterable[tuple[str, str, Cell, OptionInfo]]) -> None:
    """Raises `UsageError` for a setting that its engine ignores. It only warns of those in
    `_IGNORED_WITH_WARNING`."""
    remarks: dict[tuple[str, str], str] = {}
    for subject, engine, cell, info in unhonoured:
        setting = f"{info.name} = {getattr(cell.run, info.name)}".removesuffix(".0")
        engines = [ENGINE_DESCRIPTIONS[each] for each in info.honoured_by] or ["no engine"]
        where = f"it is supported only by {spelling.join_words(engines)}"
        if info.name not in _IGNORED_WITH_WARNING[engine]:
            default = spelling.spell_setting(info.name, info.default)
            remedy = f"write {default}" if info.default else "remove it"
            if engine == "rounds" and "event" in info.honoured_by:
                remedy += f", or choose {spelling.spell_option('engine', 'event')}"
            raise UsageError(f"{subject}: {setting} cannot take effect, because {where}; {remedy}")
        remarks[subject, info.name] = f"warning: {subject}: {setting} is ignored, because {where}"
    for remark in remarks.values():
        warnings.warn(remark, Notice, stacklevel=3)
