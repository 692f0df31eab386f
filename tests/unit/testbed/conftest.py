"""What the tests of the harness share."""

from __future__ import annotations

import importlib

import pytest


@pytest.fixture(scope="session", autouse=True)
def loaded() -> None:
    """Each validation draws and judges in processes of its own; these have what is loaded here."""
    for name in ("scipy.stats", "testbed.reports.plots._style", "matplotlib.backends.backend_svg"):
        importlib.import_module(name)
