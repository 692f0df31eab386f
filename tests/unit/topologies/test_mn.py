"""The topologies for stock Mininet, built without starting a network."""

from __future__ import annotations

import pytest

from topologies import mn


@pytest.mark.parametrize("parameter", ["access", "access_up", "core", "core_up"])
def test_an_impairment_of_any_direction_is_refused(
    parameter: str, capsys: pytest.CaptureFixture[str]
) -> None:
    with pytest.raises(SystemExit, match="2"):
        mn.topos["two_subnets"](hosts=4, **{parameter: "loss_ratio=0.5"})
    assert "loss or delay cannot be set" in capsys.readouterr().err
