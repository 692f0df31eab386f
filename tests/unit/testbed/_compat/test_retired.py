"""Tests of testbed._compat.retired."""

from __future__ import annotations

from types import SimpleNamespace

from testbed._compat.retired import Sampler


def test_a_sampler_keeps_a_row_for_each_count_and_time() -> None:
    count = SimpleNamespace(input="r1", output="r2", type=0, packets=5, bytes=300)
    sampler = Sampler(SimpleNamespace(read={"r0": [count]}.get), ["r0"])
    sampler.sample(10)
    count.packets, count.bytes = 10, 600
    sampler.sample(20)
    assert sampler.rows == [(10, "r0", "r1", "r2", 0, 5, 300), (20, "r0", "r1", "r2", 0, 10, 600)]
