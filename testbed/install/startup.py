"""Installs the import finders, before `testbed` imports anything else."""

from __future__ import annotations

from testbed.install import mininet_import, wheel_imports


def _install_finders() -> None:
    wheel_imports.install()  # first, because `clone_libraries` imports the packages that it finds
    from testbed.install import clone_libraries

    clone_libraries.install()
    mininet_import.install()


_install_finders()
