"""Checks the arguments of live gossip. `start_gossip` accepts the same values as an experiment."""

import random
from collections.abc import Mapping
from dataclasses import asdict, dataclass
from numbers import Real
from typing import Any, cast

from agents.options import describe, make, option, suggest_names
from testbed.errors import UsageError
from testbed.experiment.defaults import warn_of_misfits
from testbed.experiment.plan.start_command import StartCommand
from testbed.experiment.programs import catalog
from testbed.experiment.programs.description import check_commands
from testbed.experiment.settings import Grid, RunSettings
from testbed.live import notices

COMMON_SETTINGS = ("round_s", "timing", "payload_bytes", "seed", "core")
"""The settings that all protocols accept."""

MAX_WAIT_S = 1e9
"""About 30 years. The agents' clock has 63 bits of nanoseconds, which last nine times as long."""
MIN_LOAD_ROUNDS, MAX_LOAD_ROUNDS = 1e-3, 1e6
"""The length of a load measurement. Even with the shortest or the longest round, the agents' clock
can represent it."""

_DEFAULT_ROUND_S = 0.2
_ROUND_PER_HOST_S = 0.001
"""The default round lasts at least this long per host, so that two CPU cores can keep up."""


@dataclass(frozen=True)
class _LiveSettings:
    """The settings whose allowed values are specific to live gossip."""

    round_s: float = option(_DEFAULT_ROUND_S, unit="s", low=0.01, high=3600)
    seed: int = option(0, low=0)


def list_setting_names(protocol: str) -> list[str]:
    return [
        *(info.name for info in describe(catalog.load(protocol).protocol.Options)),
        *COMMON_SETTINGS,
    ]


def make_start_command(protocol: str, nodes: int, settings: Mapping[str, Any]) -> StartCommand:
    """Checks the settings, and returns the command that starts a multicast on the
    agents. The caller adds the run number and the source for each multicast. Values may be strings.
    Raises `UsageError` or `OptionError`."""
    catalog.forget_edited()  # reload the user's files, which may have changed
    # `program` describes an external program, and is None for a Python protocol.
    plugin, program = catalog.load(protocol), catalog.find(protocol)
    if key := min(settings.keys() - list_setting_names(protocol), default=""):
        hint = suggest_names(key, list_setting_names(protocol))
        if key.startswith("loss"):
            hint = "use net.set_loss, or the command `loss`"
        raise UsageError(f"{plugin.name} has no setting {key}; {hint}")

    def select_given(*names: str) -> dict[str, Any]:
        return {name: settings[name] for name in names if name in settings}

    defaults = {info.name: info.default for info in describe(plugin.protocol.Options)}
    options = select_given(*defaults)
    # Hosts gossip forever, unless the user has set a stopping rule (`retention`) or one of its
    # parameters (`c`, `k_counter`).
    if defaults.get("retention") == "rounds" and not select_given("retention", "c", "k_counter"):
        options["retention"] = "forever"
    for key in {"fan_out", "neighbours"} & defaults.keys() - options.keys():
        if isinstance(defaults[key], int) and defaults[key] >= nodes:
            options[key] = nodes - 1
            notices.warn(f"{key} is lowered to {nodes - 1}, because there are {nodes} hosts")
    checked_options = make(plugin.protocol.Options, options)
    plugin.protocol.check(checked_options, nodes)
    live_defaults = {
        "round_s": max(_DEFAULT_ROUND_S, _ROUND_PER_HOST_S * nodes),
        "seed": random.getrandbits(32),
    }
    live = make(_LiveSettings, live_defaults | select_given("round_s", "seed"))
    run = make(RunSettings, select_given("payload_bytes"))
    round_s, source = live.round_s, str(plugin.path)
    # Warn about the protocol's file, and about options that do not suit the round length.
    warn_of_misfits(plugin, options, round_s)
    if program is not None:
        check_commands(program)
        if select_given("round_s", "timing"):
            raise UsageError(
                f"program {program.name}: controls its own timing; omit round_s and timing"
            )
        program.check_payload(run.payload_bytes)
        unused = program.unused_payload(run.payload_bytes) if select_given("payload_bytes") else ()
        for remark in (*unused, *program.unused_options(asdict(checked_options))):
            notices.warn(f"program {program.name}: {remark}")
        round_s, source = program.period_s or catalog.DEFAULT_PERIOD_S, program.source
    return StartCommand(
        run=0,
        seed=live.seed,
        protocol=protocol if protocol in catalog.list_known_names() else source,
        options=asdict(checked_options),
        timing=make(Grid, select_given("timing")).timing,
        round_s=round_s,
        sources=[],
        payload_bytes=run.payload_bytes,
    )


def check_positive(name: str, value: Any, most: float = MAX_WAIT_S, least: float = 0) -> float:
    """Returns the argument `name` as a float. Raises `UsageError` unless it is a positive number
    from `least` to `most`."""
    if isinstance(value, bool) or not isinstance(value, Real) or value <= 0:
        raise UsageError(f"{name}={value!r}: must be a positive number")
    if not least <= cast("float", value) <= most:
        limits = f"between {least:g} and" if least else "at most"
        raise UsageError(f"{name}={value!r}: must be {limits} {int(most):,}")
    return float(value)
