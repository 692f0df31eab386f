from __future__ import annotations

import pytest

from tests.vm import stock_packages


@pytest.fixture(scope="session")
def stock_kernel_here() -> None:
    try:
        stock_packages.fetch()
    except stock_packages.Unavailable as error:
        pytest.skip(f"no stock kernel: {error}")
