"""What the tests of the harness share."""

from __future__ import annotations

import importlib

import pytest

from testbed.reports import plots


@pytest.fixture(scope="session", autouse=True)
def loaded() -> None:
    """Each validation draws and judges in processes of its own; these have what is loaded here."""
    for name in (
        "scipy.stats",
        "testbed.reports.plots.style.theme",
        "matplotlib.backends.backend_svg",
    ):
        importlib.import_module(name)


@pytest.fixture
def no_plots(monkeypatch: pytest.MonkeyPatch) -> None:
    """Validations draw nothing. They have no option for that, and plots take a third of the time of
    a small one."""
    monkeypatch.setattr(
        plots, "draw", lambda _, folder, names=(), **__: dict.fromkeys(names, folder)
    )
