"""Picks the backend for a graph by trying what the kernel can do.

It chooses the first backend that supports all impairments of the graph. nftables comes first: it
can only lose packets, but it counts them by kind, and many kernels (microVMs, WSL2, minimal cloud
images) lack netem. netem comes before nfqueue, because it needs no process. nfqueue works on every
kernel with netfilter's queue. It is required where netem differs from the simulator.
"""

import os
from collections.abc import Iterator, Sequence

from agents.options import suggest_names
from testbed.emulator.kernel import namespaces
from testbed.emulator.shaping.backend import Backend, Later, Port, nondefault_fields, ports
from testbed.emulator.shaping.frame_relay import Relay
from testbed.emulator.shaping.netem import Netem
from testbed.emulator.shaping.nfqueue import Nfqueue
from testbed.emulator.shaping.nftables import Nftables
from testbed.errors import ShapingError, UsageError
from topologies.graph import Graph, Impairment

BACKENDS: tuple[Backend, ...] = (Nftables(), Netem(), Nfqueue())
"""For the links of a graph."""
FOR_CABLES: tuple[Backend, ...] = (Nftables(), Netem(), Relay())
"""For the links of Mininet's class TCLink, see `testbed.emulator.network.impaired_links`."""


def choose(graph: Graph, only: str | None = None, later: Later | None = None) -> Backend | None:
    """Returns the backend that supports the impairments of `graph`; None if the graph has none.
    `later` has the impairments that ports may get during a run.

    The kernel is probed in new namespaces, so nothing is changed. `only` names the only backend to
    consider. Raises ShapingError with the reason of each backend, and UsageError for an unknown
    name.
    """
    candidates = [each for each in BACKENDS if only in (None, each.name)]
    if not candidates:
        names = [each.name for each in BACKENDS]
        raise UsageError(f"shaping backend {only}: unknown; {suggest_names(str(only), names)}")
    wanted = list(ports(graph, later))
    return choose_for(wanted, candidates) if wanted else None


def choose_for(wanted: list[Port], candidates: Sequence[Backend]) -> Backend:
    """Returns the first candidate that supports the impairments of all ports. An only
    candidate may apply them inexactly. Raises ShapingError."""
    reasons = []
    for backend in candidates:
        reason = unsupported_field(backend, wanted) or probe_backend(backend)
        if not reason and candidates[1:] and (inexact := find_inexact_fields(backend, wanted)):
            reason = f"it would apply {' and '.join(sorted(inexact))} incorrectly on these links"
        if reason is None:
            return backend
        reasons.append(f"{backend.name}: {reason}")
    raise ShapingError(
        f"{_describe_hardest_impairment(wanted)}: no backend supports it here; {'; '.join(reasons)}"
    )


def usable_backends() -> list[str]:
    """Returns the names of the backends that work on this kernel."""
    return [backend.name for backend in BACKENDS if probe_backend(backend) is None]


def unsupported_field(backend: Backend, wanted: list[Port]) -> str | None:
    """Returns why the backend cannot apply the impairments of these ports on any kernel; None if it
    can."""
    for port, impairment in _list_impairments(wanted):
        if port.later and not backend.changes:
            return f"cannot change {port.to}'s link during a run"
        for field in nondefault_fields(impairment):
            if field not in backend.can:
                return f"supports only {', '.join(sorted(backend.can))}, not {port.to}'s {field}"
        refusal = backend.refusal(impairment)
        if refusal is not None:
            return f"{port.to}: {_format_impairment(impairment)}: {refusal}"
    return None


def find_inexact_fields(backend: Backend, wanted: list[Port]) -> set[str]:
    return {
        name
        for port, impairment in _list_impairments(wanted)
        for name in backend.inexact_fields(impairment, bool(port.later))
    }


def _list_impairments(wanted: list[Port]) -> Iterator[tuple[Port, Impairment]]:
    """Yields all impairments that ports have or may get, each with a port."""
    known: set[int] = set()
    for port in wanted:
        yield port, port.impairment
        if id(port.later) not in known:
            known.add(id(port.later))
            yield from ((port, each) for each in port.later)


_working: set[Backend] = set()
"""The backends that have passed their probe. The kernel will not lose them."""


def probe_backend(backend: Backend) -> str | None:
    """Returns why a backend does not work on this kernel; None if it works. It is tried in a new
    network namespace."""
    if backend in _working:
        return None
    try:
        netns = namespaces.new_netns()
    except OSError as error:
        return (
            f"cannot create a network namespace to test it: {error.strerror}; run as root or "
            "inside a lab"
        )
    try:
        problem = backend.probe(netns)
    finally:
        os.close(netns)
    if problem is None:
        _working.add(backend)
    return problem


def _describe_hardest_impairment(wanted: list[Port]) -> str:
    # The impairment with the most fields tells the reader most.
    port, impairment = max(
        _list_impairments(wanted), key=lambda each: len(nondefault_fields(each[1]))
    )
    return f"{port.to}: {_format_impairment(impairment)}"


def _format_impairment(impairment: Impairment) -> str:
    return ", ".join(
        f"{field} = {value if isinstance(value, str) else format(value, 'g')}"
        for field, value in nondefault_fields(impairment).items()
    )
