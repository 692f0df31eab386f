"""Finds the modules of claims and plots by their directories, without importing them."""

from functools import cache
from pathlib import Path

_ROOT = Path(__file__).parents[2]
_PACKAGES = {
    "claims": ("testbed/claims/lecture", "testbed/claims/studies"),
    "plots": (
        "testbed/reports/plots/standard",
        "testbed/reports/plots/lecture",
        "testbed/reports/plots/studies",
    ),
}
"""The packages in which each module is one plug-in."""


@cache
def find_files(kind: str) -> dict[str, Path]:
    """Returns the file of each of the "claims" or "plots", sorted by the plug-in's name."""
    files = {}
    for package in _PACKAGES[kind]:
        for path in (_ROOT / package).glob("[!_.]*.py"):
            files[path.stem] = path
    return dict(sorted(files.items()))


def name_module(kind: str, name: str) -> str:
    """Returns the dotted name under which a plug-in is imported."""
    return ".".join(find_files(kind)[name].relative_to(_ROOT).with_suffix("").parts)
