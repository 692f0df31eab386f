"""The command that repeats a stored result, from the copies in its folder `sources`."""

from __future__ import annotations

import shlex
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from testbed.experiment import _sources


def locate_sources(word: str, run_dir: Path) -> str:
    """Puts the folder `sources` of a run directory in the place of its placeholder."""
    return word.replace(_sources.PLACEHOLDER, str(run_dir.absolute() / _sources.FOLDER))


def repeat_command(manifest: Mapping[str, Any], run_dir: Path) -> str:
    """The shell command for a directory at this path; empty if the manifest has none. An extended
    result takes one command for each step."""
    return " && ".join(
        shlex.join(locate_sources(str(word), run_dir) for word in words)
        for words in manifest.get("repeat", ())
    )
