"""The rule for a name that both a user's file and the testbed have.

An option of the user's protocol, or a parameter of the user's topology, wins over each setting and
Python keyword that the testbed's first version lacked. The order of the arguments does not matter.
So a new setting takes no name from an existing program.
"""

from __future__ import annotations

import re
import warnings
from collections.abc import Iterable, Sequence
from pathlib import Path

from agents.options import describe
from testbed.errors import Notice
from testbed.experiment import _dead_hosts
from testbed.experiment.programs import catalog as programs
from topologies import catalog as topologies
from topologies.parts._topo_parameters import UntypedParameter

FIRST_SETTINGS = (
    *("protocol", "topology", "nodes", "loss_ratio", "timing", "kind", "sources", "messages"),
    *("interval_s", "round_s", "warmup_rounds", "rounds", "horizon_rounds", "linger_rounds"),
    *("repeats", "concurrent", "datagrams_per_s", "payload_bytes"),
)
"""The settings of the first version. This list never grows."""
_FIRST_OPTIONS = (
    *("fan_out", "retention", "c", "k_counter", "replacement", "direction", "feedback", "interest"),
    *("connection_limit", "hunt_limit", "minimization", "depth", "subnets"),
)
"""What only some protocols and topologies of the first version had. This list never grows."""


def selects_protocol_or_topology(setting: str) -> bool:
    """Returns whether a text `key=value` chooses protocols or topologies."""
    return bool(re.match(r"\s*(grid\.)?(protocol|topology)\s*=", setting))


class UsersNames:
    """The names that the user's files among these protocols and topologies have."""

    def __init__(self, protocols: Iterable[str], networks: Iterable[str]) -> None:
        self._owners: dict[str, tuple[str, str]] = {}
        """The table and the file of each name. A protocol comes before a topology."""
        self._of_topos: set[str] = set()
        self._kept_in_place = {*_FIRST_OPTIONS}
        """The names whose other meaning is no later setting. Each means an option of the protocols
        and topologies that were chosen before it."""
        for file in (name for name in protocols if name not in programs.list_known_names()):
            for option in describe(programs.load(file).protocol.Options):
                self._owners.setdefault(option.name, ("protocol", file))
        for file in filter(topologies.is_file, networks):
            common = {_dead_hosts.KEY, *(p.name for p in topologies.parameters("two_subnets"))}
            for parameter in topologies.parameters(file):
                table, _ = self._owners.setdefault(parameter.name, ("topology", file))
                if table == "protocol" and parameter.name not in common:
                    self._kept_in_place.add(parameter.name)
                if isinstance(parameter, UntypedParameter):
                    self._of_topos.add(parameter.name)

    def __contains__(self, name: str) -> bool:
        return name in self._owners and name not in FIRST_SETTINGS

    def sort_settings(self, settings: Sequence[str]) -> list[str]:
        """Returns the `key=value` settings, sorted so that settings for options of the user's files
        come last, after the settings that choose those files. Their own order is kept."""
        keys = {setting: setting.partition("=")[0].strip() for setting in settings}
        names = {key for key in keys.values() if key in self} - self._kept_in_place
        return sorted(settings, key=lambda setting: not names.isdisjoint(keys[setting].split(".")))

    def narrow_keys(self, name: str, keys: Sequence[str]) -> list[str]:
        """Returns the full `keys` that a bare name may still mean; a single one if the user's file
        wins the name.

        A Mininet Topo's parameters became settings late, so they win only over `dead_ratio`, which
        is newer still. A topology's `nodes` is set by the testbed's `nodes`.
        """
        keys = [key for key in keys if key != f"grid.{_dead_hosts.KEY}"]
        if len(keys) > 1 and (name == "nodes" or name in self._of_topos):
            keys = [key for key in keys if key != f"topology.{name}"]
        if len(keys) == 1 or name not in self:
            return keys
        own = self.qualify(name)
        self.warn(name, "write " + " or ".join(key for key in keys if key != own))
        return [own]

    def qualify(self, name: str) -> str:
        """Returns the full key, such as `protocol.NAME`, of an option in a user's file."""
        return f"{self._owners[name][0]}.{name}"

    def warn(self, name: str, remedy: str) -> None:
        file = Path(self._owners[name][1]).name
        message = (
            f"{name} refers to the option defined in {file}; to use the testbed's setting, {remedy}"
        )
        warnings.warn(message, Notice, stacklevel=1)
