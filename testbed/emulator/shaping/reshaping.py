"""Changes the impairments of a running network, so that no packet escapes them meanwhile."""

from collections.abc import Collection, Sequence
from contextlib import suppress

from testbed.emulator.shaping.backend import Backend, Nodes, Port
from testbed.emulator.shaping.nfqueue import Nfqueue
from testbed.emulator.shaping.shaper import Shaper
from testbed.errors import ShapingError, TestbedError
from topologies.links.impairments import PERFECT


def reshape(
    old: Shaper,
    net: Nodes,
    backend: Backend | None,
    wanted: Sequence[Port],
    seed: int,
    altered: Collection[tuple[str, str]] = (),
) -> Shaper:
    """Gives all ports their `wanted` impairments by `backend`, and returns the shaper that now has
    them. `seed` is for a new shaper. The `altered` ports count as changed. Raises ShapingError.

    If `old` has that backend, only the ports that differ are touched. Otherwise the new backend is
    applied before the old one is removed, so packets are briefly impaired twice, and those that the
    old one delays are lost. Ports that stay the same keep their measured loss.
    """
    changed = {}
    for port in wanted:
        key = port.router, port.way
        before = old.wanted.get(key)
        if key in altered or port.impairment != (before.impairment if before else PERFECT):
            changed[key] = port
    is_same_backend = bool(backend and old._backend and backend.name == old.backend)
    if is_same_backend:
        try:
            old._update([*changed.values()])
            return old
        except ShapingError:
            # Other backends can replace their own impairments. That also restores rules that the
            # user has deleted.
            if isinstance(backend, Nfqueue):
                raise
    new = Shaper(net, backend, wanted, seed)
    measured = _measure_loss(old) if is_same_backend else {}
    try:
        new.apply()
    except BaseException:
        if not is_same_backend:
            with suppress(TestbedError):  # some nodes have nothing to remove
                new.remove()
            new.close()
        raise
    if not is_same_backend:
        measured = _measure_loss(old)
    if old._backend:
        # Both backends have counted the packets since `apply`, or the old counts have survived it.
        new._zero = _measure_loss(new)
    if not is_same_backend:
        old.remove()
    elif old._backend is not new._backend:
        old.close()
    for key in measured.keys() - changed.keys():
        dropped, offered = new._zero.get(key, (0, 0))
        new._zero[key] = dropped - measured[key][0], offered - measured[key][1]
    return new


def _measure_loss(shaper: Shaper) -> dict[tuple[str, str], tuple[int, int]]:
    with suppress(TestbedError):  # the user has deleted its rules
        return shaper.measure_loss()
    return {}
