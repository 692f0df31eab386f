"""The whole table of agreement, on this kernel and on the stock kernel."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.agreement import table
from tests.agreement.rows import ROWS

pytestmark = [
    pytest.mark.vm,
    pytest.mark.timeout(7200),
]


# Only the stock kernel has a clock that a busy machine does not disturb.
@pytest.mark.parametrize("kernel", [pytest.param("local", marks=pytest.mark.quiet), "stock"])
def test_every_backend_agrees_with_the_simulator(
    kernel: str, tmp_path: Path, request: pytest.FixtureRequest
) -> None:
    if kernel == "stock":
        request.getfixturevalue("stock_kernel_here")
    table.run(kernel, [*ROWS], tmp_path)
    assert table.problems(table.outcomes(kernel, [*ROWS], tmp_path)) == []
