"""Tests of testbed.emulator.shaping.backend_choice: which backend is taken, and how a refusal is
worded."""

from __future__ import annotations

import errno
import os

import pytest

from testbed.emulator.kernel import namespaces
from testbed.emulator.shaping import backend_choice
from testbed.emulator.shaping.backend import Backend, Port
from testbed.errors import ShapingError, UsageError
from tests.unit.testbed.emulator.shaping.fakes import Fake, graph_of
from topologies.links.impairments import Impairment

LOSS = Impairment(loss_ratio=0.1)


@pytest.fixture(autouse=True)
def _no_namespaces(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(namespaces, "new_netns", lambda: os.open(os.devnull, os.O_RDONLY))


def use(monkeypatch: pytest.MonkeyPatch, *backends: Backend) -> None:
    monkeypatch.setattr(backend_choice, "BACKENDS", backends)


def test_the_first_backend_that_can_is_taken(monkeypatch: pytest.MonkeyPatch) -> None:
    first, second = Fake("first"), Fake("second")
    use(monkeypatch, first, second)
    assert backend_choice.choose(graph_of(LOSS)) is first
    assert backend_choice.choose(graph_of(LOSS), "second") is second


def test_a_backend_that_the_kernel_lacks_is_passed_over(monkeypatch: pytest.MonkeyPatch) -> None:
    lacking, working = Fake("lacking", problem="no module"), Fake("working")
    use(monkeypatch, lacking, working)
    assert backend_choice.choose(graph_of(LOSS)) is working


def test_a_backend_that_gives_less_is_passed_over(monkeypatch: pytest.MonkeyPatch) -> None:
    plain, rich = Fake("plain"), Fake("rich", can={"loss_ratio", "delay_ms"})
    use(monkeypatch, plain, rich)
    assert backend_choice.choose(graph_of(Impairment(loss_ratio=0.1, delay_ms=5))) is rich


def test_an_impairment_shared_by_many_ports_is_checked_once(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    backend, asked = Fake("first"), []
    monkeypatch.setattr(backend, "refusal", asked.append)
    later = tuple(Impairment(loss_ratio=each / 10) for each in range(1, 10))
    ports = [Port("r0", f"p{n}", f"h{n}", True, Impairment(), later=later) for n in range(5)]
    assert backend_choice.unsupported_field(backend, ports) is None
    assert [each for each in asked if each in later] == [*later]


def test_nothing_is_probed_for_a_graph_that_asks_for_nothing(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    use(monkeypatch, Fake("first", problem="must not be asked"))
    assert backend_choice.choose(graph_of(Impairment())) is None


def test_every_backends_reason_is_given(monkeypatch: pytest.MonkeyPatch) -> None:
    use(monkeypatch, Fake("plain"), Fake("rich", {"loss_ratio", "delay_ms"}, problem="no module"))
    with pytest.raises(ShapingError) as caught:
        backend_choice.choose(graph_of(Impairment(delay_ms=20)))
    assert str(caught.value) == (
        "h1: delay_ms = 20: no backend supports it here; plain: supports only loss_ratio, not "
        "h1's delay_ms; rich: no module"
    )


def test_a_value_out_of_reach_is_refused(monkeypatch: pytest.MonkeyPatch) -> None:
    use(monkeypatch, Fake("coarse", refuses="steps of 0.5"))
    with pytest.raises(ShapingError, match=r"coarse: h1: loss_ratio = 0.1: steps of 0.5"):
        backend_choice.choose(graph_of(LOSS))


def test_a_kernel_that_cannot_be_tried_is_a_reason(monkeypatch: pytest.MonkeyPatch) -> None:
    def forbid() -> int:
        raise OSError(errno.EPERM, os.strerror(errno.EPERM))

    monkeypatch.setattr(namespaces, "new_netns", forbid)
    use(monkeypatch, Fake("first"))
    with pytest.raises(ShapingError, match="Operation not permitted; run as root or inside a lab"):
        backend_choice.choose(graph_of(LOSS))


def test_an_unknown_backend_is_a_usage_error(monkeypatch: pytest.MonkeyPatch) -> None:
    with pytest.raises(UsageError, match="shaping backend nettem: unknown; did you mean netem"):
        backend_choice.choose(graph_of(LOSS), "nettem")


def test_netem_corrupts_packets_only_on_request(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    _, netem, nfqueue = backend_choice.BACKENDS
    missing: dict[Backend, str] = {}
    monkeypatch.setattr(backend_choice, "probe_backend", missing.get)
    corrupting = graph_of(Impairment(corrupt_ratio=0.1))
    assert backend_choice.choose(graph_of(Impairment(delay_ms=1))) is netem
    assert backend_choice.choose(corrupting) is nfqueue
    missing[nfqueue] = "no module"
    with pytest.raises(ShapingError, match=r"corrupt_ratio incorrectly .*; nfqueue: no module"):
        backend_choice.choose(corrupting)
    assert backend_choice.choose(corrupting, "netem") is netem


def test_netem_neither_reorders_at_a_rate_nor_changes_a_link_with_bursts(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    _, netem, nfqueue = backend_choice.BACKENDS
    monkeypatch.setattr(backend_choice, "probe_backend", lambda _: None)
    for rate_mbit, backend in ((None, netem), (1, nfqueue)):
        reordering = Impairment(delay_ms=9, reorder_ratio=0.1, rate_mbit=rate_mbit)
        assert backend_choice.choose(graph_of(reordering)) is backend
    bursty = graph_of(Impairment(loss_ratio=0.1, burst_packets=5))
    later = {(port.router, port.way): [port.impairment] for port in backend_choice.ports(bursty)}
    assert backend_choice.choose(bursty) is netem
    assert backend_choice.choose(bursty, later=later) is nfqueue
