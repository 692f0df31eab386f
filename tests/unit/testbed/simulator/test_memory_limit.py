from __future__ import annotations

import pytest

from testbed.errors import UsageError
from testbed.simulator.memory_limit import check_memory


def test_a_size_that_fits_passes() -> None:
    check_memory(10, 100, free=1000)


def test_a_size_that_does_not_fit_is_refused_with_the_one_that_does() -> None:
    with pytest.raises(UsageError, match=r"nodes = 2000000 needs 0\.2 GB .*up to 1200000 nodes"):
        check_memory(2_000_000, 100, free=123_456_789)
