"""Tests of testbed.emulator.shaping.shaper: what is held is compared with what was asked for."""

from __future__ import annotations

from copy import deepcopy
from dataclasses import replace

import pytest

from testbed.emulator.shaping.backend import ShapingCounts, ports
from testbed.emulator.shaping.shaper import MOST_LINKS, Shaper
from testbed.errors import ShapingError
from tests.unit.testbed.emulator.shaping.fakes import Fake, FakeNet, graph_of
from topologies.graph import Graph
from topologies.links.impairments import Impairment, parse

R0, R1, R2 = 0, 1, 2  # the descriptors that FakeNet gives
GRAPH = graph_of(Impairment(loss_ratio=0.3), across=Impairment(loss_ratio=0.1))


def shaping(backend: Fake, graph: Graph = GRAPH) -> Shaper:
    return Shaper(FakeNet(graph), backend, list(ports(graph)))


def test_each_port_is_shaped_in_its_router() -> None:
    backend = Fake("fake")
    applied = shaping(backend)
    applied.apply()
    third, tenth = Impairment(loss_ratio=0.3), Impairment(loss_ratio=0.1)
    assert backend.holds == {
        R0: {"d-r1": tenth, "d-r2": tenth},
        R1: {"p0": third, "up": tenth},
        R2: {"up": tenth},
    }
    assert applied.backend == "fake"


def test_discarded_losses_cause_no_error() -> None:
    backend = Fake("fake")
    applied = shaping(backend)
    fresh = applied._backend
    assert isinstance(fresh, Fake)
    fresh.overflows = {"r1": 7, "r2": 0}
    (error,) = applied.list_errors()
    assert error.startswith("r1: the kernel dropped 7 packets because fake could not keep up; use")
    applied.discard_losses()
    assert applied.list_errors() == []
    fresh.overflows = {"r1": 9, "r2": 0}
    assert [each.split(";")[0] for each in applied.list_errors()] == [
        "r1: the kernel dropped 2 packets because fake could not keep up"
    ]


def test_a_ratio_that_is_not_held_is_an_error() -> None:
    with pytest.raises(ShapingError, match=r"^r1 p0 \(towards h1\): requested loss_ratio = 0.3"):
        shaping(Fake("fake", distortion=1e-5), graph_of(Impairment(loss_ratio=0.3))).apply()


def test_a_ratio_within_the_resolution_is_no_error() -> None:
    shaping(Fake("fake", distortion=9e-7)).apply()


@pytest.mark.parametrize(("ratio", "distortion"), [(1.0, -1e-9), (1e-9, -1e-9)])
def test_zero_and_one_are_held_exactly(ratio: float, distortion: float) -> None:
    graph = graph_of(Impairment(loss_ratio=ratio))
    with pytest.raises(ShapingError, match="the kernel reports"):
        shaping(Fake("fake", distortion=distortion), graph).apply()


def test_a_port_that_is_not_held_is_an_error() -> None:
    backend = Fake("fake")
    applied = shaping(backend)
    applied.apply()
    del backend.holds[R2]["up"]
    with pytest.raises(ShapingError, match=r"r2 up .*requested loss_ratio = 0.1, .* reports 0.0"):
        applied.check()


def test_a_port_that_nobody_asked_for_is_an_error() -> None:
    backend = Fake("fake")
    applied = shaping(backend)
    applied.apply()
    backend.holds[R2]["p1"] = Impairment(loss_ratio=0.2)
    with pytest.raises(ShapingError, match="r2 p1: the kernel has an unexpected impairment"):
        applied.check()


COUNTED = {
    R0: {"d-r1": ShapingCounts(90, 10, 10), "d-r2": ShapingCounts(95, 5, 5)},
    R1: {"p0": ShapingCounts(70, 30, 30), "up": ShapingCounts(80, 20, 20)},
    R2: {"up": ShapingCounts(0, 0, 0)},
}


def test_counts_are_summed_by_ratio() -> None:
    backend = Fake("fake")
    applied = shaping(backend)
    backend.shaped = COUNTED
    assert applied.by_ratio() == {0.1: (35, 300), 0.3: (30, 100)}
    assert applied.dropped()["r1", "p0"] == 30
    assert applied.passed()["r1", "p0"] == 70


def test_ports_that_were_changed_count_for_no_ratio() -> None:
    backend = Fake("fake")
    applied = shaping(backend)
    backend.shaped = COUNTED
    applied.change("r1", "up", Impairment(loss_ratio=0.9))
    applied.change("r1", "up", Impairment(loss_ratio=0.1))
    assert applied.by_ratio() == {0.1: (15, 200), 0.3: (30, 100)}


def test_a_new_ratio_counts_only_the_packets_after_the_update() -> None:
    backend = Fake("fake")
    applied = shaping(backend)
    applied.apply()
    backend.shaped = deepcopy(COUNTED)
    port = next(port for port in ports(GRAPH) if port.way == "p0")
    backend.holds[R1]["p0"] = half = Impairment(loss_ratio=0.5)
    applied._update([replace(port, impairment=half)])
    backend.shaped[R1]["p0"] = ShapingCounts(70 + 9, 30 + 11, 30 + 11)
    assert applied.by_ratio() == {0.1: (35, 300), 0.5: (11, 20)}
    assert applied.measure_loss()["r1", "p0"] == (11, 20)


@pytest.mark.parametrize("field", ["burst_packets=3", "duplicate_ratio=0.1", "queue_packets=9"])
def test_only_independent_losses_are_tested(field: str) -> None:
    backend = Fake("fake")
    applied = shaping(backend, graph_of(Impairment(loss_ratio=0.3, **parse(field))))
    backend.shaped = {R1: {"p0": ShapingCounts(70, 30, 30)}}
    assert applied.by_ratio() == {0.3: (30, 100)}
    assert applied.by_ratio(independent=True) == {}


def test_without_a_backend_there_is_nothing_to_count() -> None:
    applied = Shaper(FakeNet(GRAPH), None, [])
    applied.apply()
    assert (applied.backend, applied.counted(), applied.by_ratio()) == ("none", {}, {})


def test_a_wait_is_as_long_as_in_the_worst_weather() -> None:
    later = {("r1", "p0"): (Impairment(delay_ms=100, jitter_ms=25),)}
    applied = Shaper(FakeNet(GRAPH), Fake("fake"), list(ports(GRAPH, later)))
    assert applied.longest_s == pytest.approx(0.2 * MOST_LINKS)


def test_ports_that_lost_packets_uncounted_are_left_out_of_the_achieved_loss() -> None:
    backend = Fake("fake")
    backend.shaped = {
        R0: {"d-r1": ShapingCounts(90, 10, 10), "d-r2": ShapingCounts(50, 9, 9, emptied=40)},
        R1: {"p0": ShapingCounts(70, 30, 30), "up": ShapingCounts(0, 0, 0)},
        R2: {"up": ShapingCounts(0, 0, 0)},
    }
    assert shaping(backend).by_ratio() == {0.3: (30, 100), 0.1: (10, 100)}
