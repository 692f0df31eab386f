"""Registers the readers of users' topology files with `topologies.catalog`, which may not import
the testbed.

Importing `testbed` sets it. It loads that code at its first call.
"""

from collections.abc import Callable
from typing import Any

from topologies import file_reader_hook


def _find_topology_file(name: str) -> Callable[..., Any]:
    from topologies import catalog

    if catalog.is_data(name):
        from testbed.experiment.files import networks

        return networks.load_builder(name)
    from testbed.emulator import topology_files

    return topology_files.find(name)


file_reader_hook.find_file = _find_topology_file
