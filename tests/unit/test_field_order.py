"""Released orders of fields that tests/recorded/signatures.txt does not have."""

from dataclasses import astuple
from inspect import signature

import pytest

from testbed.analysis.summaries import headline
from testbed.experiment.settings import RunSettings


@pytest.mark.parametrize(
    ("name", "order"),
    [
        ("Subject", "share times costs did failed load"),
        ("Compared", "ways subject time unit price loss first fewest"),
    ],
)
def test_retired_classes_keep_their_fields(name: str, order: str) -> None:
    assert " ".join(signature(getattr(headline, name)).parameters).startswith(order)


@pytest.mark.parametrize(
    ("last", "overlay", "agents"),
    [
        (("process",), "", "process"),
        (("ring.txt",), "ring.txt", "crew"),
        (("crew", "process"), "crew", "process"),
    ],
)
def test_run_settings_take_both_released_orders(
    last: tuple[str, ...], overlay: str, agents: str
) -> None:
    settings = RunSettings(*astuple(RunSettings())[:14], *last)
    assert (settings.overlay, settings.agents) == (overlay, agents)
