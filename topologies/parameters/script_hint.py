"""Says how to start a user's `@topology` file, which does nothing if it is run as a script."""

from __future__ import annotations

import ast
import inspect
import shlex
import sys
from collections.abc import Callable


def print_if_only_defined(shape: Callable[..., object]) -> None:
    """Prints how to use a topology file if it runs as a script that only defines `build`."""
    if (shape.__module__, getattr(shape, "__qualname__", "")) != ("__main__", "build"):
        return
    try:
        statements = ast.parse(inspect.getsource(sys.modules["__main__"])).body
        line = inspect.getsourcelines(shape)[1]
    except (OSError, TypeError):  # a notebook or a prompt
        return
    later = (each for each in statements if (each.end_lineno or 0) >= line)
    actions = (each for each in later if not isinstance(each, ast.FunctionDef | ast.ClassDef))
    if not any(isinstance(node, ast.Call) for each in actions for node in ast.walk(each)):
        path = shlex.quote(sys.argv[0] if "/" in sys.argv[0] else f"./{sys.argv[0]}")
        print(
            f"{sys.argv[0]} only defines a topology. To open its network, or to run an experiment "
            "on it:\n"
            f"    testbed shell {path}\n"
            f"    testbed run latency --set topology={path}",
            file=sys.stderr,
        )
