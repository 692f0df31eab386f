"""Starts a module of the project as a child program.

    python -I -S -B agents/runtime/launcher.py FOLDER MODULE [ARGUMENT...]

Without site-packages and the user's settings, a process needs 10 MB and starts in 50 ms. But the
project is then not in `sys.path`, so FOLDER names the directory that contains the module's
top-level package.
"""

import os
import sys
from types import ModuleType


def command(module: str) -> list[str]:
    """Returns the command line that starts a module. The module is not imported here, because it
    may need Linux."""
    folder = os.path.dirname(sys.modules[module.partition(".")[0]].__path__[0])
    return [sys.executable, "-I", "-S", "-B", __file__, folder, module]


def _main() -> None:
    folder, module = sys.argv.pop(1), sys.argv.pop(1)
    sys.path.insert(0, folder)
    __import__(module.partition(".")[0])  # in a wheel, this makes `agents` importable
    from agents.user_code import run_as_module

    # `runpy` is avoided, because it would also import the module's parent packages.
    file = sys.argv[0] = os.path.join(folder, *module.split(".")) + ".py"
    with open(file, "rb") as stream:
        source = stream.read()
    run_as_module(ModuleType("__main__"), source, file)


if __name__ == "__main__":
    _main()
