"""Decides what a name means if it is both an option in a user's file and a setting of the testbed.

A short name refers to the option of the user's protocol, or else to the parameter of the user's
topology, whatever the order of the arguments. So a new setting takes no name from a user's file.
A Mininet Topo was not written for the testbed, so its parameters yield instead.
"""

import re
import warnings
from collections.abc import Iterable, Sequence
from pathlib import Path

from agents.options import describe
from testbed.errors import Notice
from testbed.experiment import dead_ratio_fault
from testbed.experiment.programs import catalog as programs
from topologies import catalog as topologies
from topologies.parameters.topo_parameters import UntypedParameter


def selects_protocol_or_topology(setting: str) -> bool:
    """Returns whether a text `key=value` chooses protocols or topologies."""
    return bool(re.match(r"\s*(grid\.)?(protocol|topology)\s*=", setting))


class UsersNames:
    """The names that the user's files among these protocols and topologies have."""

    def __init__(self, protocols: Iterable[str], networks: Iterable[str]) -> None:
        self._owners: dict[str, tuple[str, str]] = {}
        """The table and the file of each name. A protocol comes before a topology."""
        self._of_topos: set[str] = set()
        for file in (name for name in protocols if name not in programs.list_known_names()):
            for option in describe(programs.load(file).protocol.Options):
                self._owners.setdefault(option.name, ("protocol", file))
        for file in filter(topologies.is_file, networks):
            for parameter in topologies.parameters(file):
                if parameter.name == "nodes":  # the testbed's `nodes` sets it
                    continue
                self._owners.setdefault(parameter.name, ("topology", file))
                if isinstance(parameter, UntypedParameter):
                    self._of_topos.add(parameter.name)

    def __contains__(self, name: str) -> bool:
        return name in self._owners

    def sort_settings(self, settings: Sequence[str]) -> list[str]:
        """Returns the `key=value` settings, sorted so that settings for options of the user's files
        come last, after the settings that choose those files. Their own order is kept."""

        def is_for_users_file(setting: str) -> bool:
            key = setting.partition("=")[0].strip()
            return any(part in self for part in key.split("."))

        return sorted(settings, key=is_for_users_file)

    def narrow_keys(self, name: str, keys: Sequence[str]) -> list[str]:
        """Returns the full `keys` that a bare name may still mean; a single one if the user's file
        wins the name.

        A Mininet Topo's parameters win only over `dead_ratio`. A topology's `nodes` is set by the
        testbed's `nodes`. A built-in protocol's option wins over a built-in topology's parameter.
        """
        keys = [key for key in keys if key != f"grid.{dead_ratio_fault.KEY}"]
        is_built_in_option = f"protocol.{name}" in keys and name not in self
        if len(keys) > 1 and (name == "nodes" or name in self._of_topos or is_built_in_option):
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
