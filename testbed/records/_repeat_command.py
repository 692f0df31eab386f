"""The command that repeats a stored result, from the copies in its folder `sources`."""

from __future__ import annotations

import shlex
from collections.abc import Mapping
from typing import Any

from testbed.experiment._sources import FOLDER, PLACEHOLDER


def repeat_command(manifest: Mapping[str, Any]) -> str:
    """The shell command to give inside the directory; empty if the manifest has none. An extended
    result takes one command for each step."""
    return " && ".join(
        shlex.join(str(word).replace(PLACEHOLDER, f"./{FOLDER}") for word in words)
        for words in manifest.get("repeat", ())
    )
