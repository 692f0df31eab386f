"""Installs the import finders, before `testbed` imports anything else."""

from __future__ import annotations

from testbed._compat import wheel_imports


def _install_finders() -> None:
    wheel_imports.install()  # first, because `moved` imports the packages that it finds
    from testbed._compat import _clone_libraries

    _clone_libraries.install()  # before `moved`, which needs a recent Python
    from testbed._compat import moved

    moved.install()


_install_finders()
