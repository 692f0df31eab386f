"""The command that repeats a stored result, from the copies in its folder `sources`."""

import shlex
from collections.abc import Mapping
from typing import Any

from testbed.experiment.sources import FOLDER, PLACEHOLDER


def format_repeat_command(manifest: Mapping[str, Any]) -> str:
    """Returns the shell command that repeats a result from inside its directory; "" if the manifest
    has none. An extended result has one command for each step, and a step's verdict does not stop
    the next one."""
    steps = [
        shlex.join(str(word).replace(PLACEHOLDER, f"./{FOLDER}") for word in words)
        for words in manifest.get("repeat", ())
    ]
    if len(steps) > 1 and manifest["experiment"].get("expect"):
        steps[:-1] = (f"{{ {step} || [ $? = 3 -o $? = 4 ]; }}" for step in steps[:-1])
    return " && ".join(steps)
