"""Fingerprints the folders that a user's code has listed, so that later changes can be detected.

Only opened files are copied, so code that lists the copy of a folder may find fewer files than the
stored runs did. A fingerprint shows that, and gives away no name of a file.
"""

import glob
import hashlib
import os
from collections.abc import Collection
from pathlib import Path
from typing import TypedDict


class Listing(TypedDict):
    """The entries of a folder that match a pattern, as the manifest has them."""

    folder: str
    pattern: str
    files: int
    digest: str
    """The SHA-256 of their names."""


def is_output(name: str) -> bool:
    """Returns whether a relative path lies in `results` or in a `__pycache__` folder."""
    parts = Path(name).parts
    return parts[:1] == ("results",) or "__pycache__" in parts


def fingerprint_folder(folder: str | Path, pattern: str) -> Listing:
    """Returns the count and the hash of the names in a folder that match the pattern. A missing
    folder counts as empty."""
    matches = glob.glob(pattern, root_dir=folder, recursive=True)
    names = sorted(name for name in matches if not is_output(name))
    digest = hashlib.sha256(os.fsencode("\0".join(names))).hexdigest()
    return Listing(folder=str(folder), pattern=pattern, files=len(names), digest=digest)


def choose_patterns(folder: Path, pattern: str, data: Collection[Path]) -> set[str]:
    """Returns the glob patterns to fingerprint in a folder that also holds code or outputs. They
    are empty unless a `data` file was opened below it. The pattern `*` is narrowed to the suffixes
    of those files, because code that lists everything filters the names itself."""
    below = [file.relative_to(folder) for file in data if folder in file.parents]
    if pattern != "*":
        return {pattern} if below else set()
    return {"*/" * (len(file.parts) - 1) + f"*{file.suffix}" for file in below}
