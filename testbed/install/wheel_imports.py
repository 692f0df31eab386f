"""Finds this project's packages `agents` and `topologies`, even if other installed packages have
the same names.

In a clone these packages are beside `testbed`. A wheel has them in `testbed/clone/`, where no other
package overwrites them. Once `testbed` is imported, these names mean this project's packages.
"""

from __future__ import annotations

import sys
from collections.abc import Sequence
from importlib.machinery import ModuleSpec, PathFinder
from pathlib import Path
from types import ModuleType

from testbed.install import commit


class _Finder:
    @staticmethod
    def find_spec(
        name: str, path: Sequence[str] | None = None, target: ModuleType | None = None
    ) -> ModuleSpec | None:
        return PathFinder.find_spec(name, [str(_folder(name))]) if name in commit.BESIDE else None


def _folder(name: str) -> Path:
    """Returns the folder that contains the package of this name."""
    return commit.set_up_file(name).parent


def install() -> None:
    """Installs the import finder. Raises `ImportError` if the process has already loaded another
    package called `agents` or `topologies`."""
    for name in commit.BESIDE:
        loaded = sys.modules.get(name)
        places = [Path(each).resolve() for each in getattr(loaded, "__path__", ())]
        if loaded and (_folder(name) / name).resolve() not in places:
            raise ImportError(
                f"testbed includes a package named {name}, but another package with that name is "
                f"already imported: {loaded}; use the `testbed` command, or a separate process"
            )
    sys.meta_path.insert(0, _Finder)
