"""Tests of testbed.emulator.kernel.nft without a namespace."""

from __future__ import annotations

import ctypes
from collections.abc import Iterator
from typing import Any

import pytest

from testbed.emulator.kernel import nft


@pytest.fixture
def no_library(monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    def fail(name: str) -> Any:
        raise OSError(f"{name}: cannot open shared object file")

    nft._load_library.cache_clear()
    monkeypatch.setattr(ctypes, "CDLL", fail)
    yield
    nft._load_library.cache_clear()


def test_a_missing_library_names_its_package(no_library: None) -> None:
    problem = nft.problem()
    assert problem is not None and "install the Debian package libnftables1" in problem


def test_no_problem_is_reported_if_the_library_is_installed() -> None:
    assert nft.problem() is None


def test_a_listing_is_read_without_its_version_line() -> None:
    text = '{"nftables": [{"metainfo": {"version": "1.0.6"}}, {"table": {"name": "t"}}]}'
    assert nft.parse_listing(text) == [{"table": {"name": "t"}}]


@pytest.mark.parametrize("text", ["", "table ip t {}", "[]", "{}", '{"nftables": [1]}', "null"])
def test_a_malformed_listing_is_an_error(text: str) -> None:
    with pytest.raises(nft.NftError, match="unexpected JSON output"):
        nft.parse_listing(text)
