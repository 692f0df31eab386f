"""Links that hash tickets have the wanted loss and delay, and draw independently.

Stored results are repeated from their seeds, so the hashes are fixed. The constants are the first
eight bytes of `printf TEXT | sha256sum`.
"""

from itertools import islice

import numpy as np
import pytest

from topologies.graph import Impairment
from topologies.links import ticket_draws
from topologies.links.link_model import LOST
from topologies.links.ticket_draws import HashedLink

COUNT = 20_000
STEP = 0x9E3779B97F4A7C15
FIRST_UNIFORM = (0xE220A8397B1DCDAF >> 11) / 2**53
"""SplitMix64's first number from the seed 0, which is its output for the state `STEP`: 0.8833."""


def test_tickets_start_at_a_hash_and_wrap_at_64_bits() -> None:
    first = 0x6DF8C7A123016343  # ticket:1:2:3
    tickets = ticket_draws.generate_tickets(seed=1, sender=2, restarts=3)
    assert [*islice(tickets, 3)] == [first, first + STEP - 2**64, first + 2 * STEP - 2**64]


def test_links_into_hosts_share_64_names() -> None:
    names = [ticket_draws.name_link_to_host(node) for node in (0, 63, 64)]
    assert names == ["to host 0", "to host 63", "to host 0"]


def test_the_seed_of_a_link_is_a_hash_of_its_name_from_1_on() -> None:
    digest = 0x14BD3397C8A951E3  # loss:r1>r0
    assert ticket_draws.derive_loss_seed("r1>r0") == digest % 2_147_483_647 + 1


@pytest.mark.parametrize(("ratio", "threshold"), [(0, 0), (0.3, 644_245_094), (1, 2**31)])
def test_the_threshold_is_the_ratio_of_2_to_the_31(ratio: float, threshold: int) -> None:
    assert ticket_draws.compute_loss_threshold(ratio) == threshold


@pytest.mark.parametrize(
    ("ticket", "seed", "expected"),
    [(0, 0, 0x58C184BF), (0x0123456789ABCDEF, 1, 0xF54D13BE), (2**64 - 1, 2**31 - 1, 0x5C842BCA)],
)
def test_jhash_is_lookup3_of_eight_bytes(ticket: int, seed: int, expected: int) -> None:
    """The values come from a separate `hashlittle` for keys of any length."""
    assert ticket_draws.jhash(ticket, seed) == expected


@pytest.mark.parametrize("names", [("r1>r0", ""), ("h1", "r1>r0")])
@pytest.mark.parametrize(("threshold", "delay_ns"), [(1687455595, 2_500_000), (1687455596, LOST)])
def test_a_datagram_is_lost_if_its_hash_is_below_the_threshold(
    names: tuple[str, str], threshold: int, delay_ns: int
) -> None:
    """The upper 31 bits of the hash of ticket 7 on r1>r0 are 1687455595."""
    port, loss_name = names
    link = HashedLink(port, Impairment(loss_ratio=threshold / 2**31, delay_ms=2.5), loss_name)
    assert link.pass_ns(7) == delay_ns


@pytest.mark.parametrize(("delay_ms", "jitter_ms"), [(20, 2), (0.5, 0.25)])
def test_uniform_jitter_comes_from_splitmix64(delay_ms: float, jitter_ms: float) -> None:
    seed = 0xB338FE49173D0E01  # jitter:h1
    link = HashedLink("h1", Impairment(delay_ms=delay_ms, jitter_ms=jitter_ms))
    assert link.fixed_ns is None
    assert link.pass_ns(STEP ^ seed) == round(
        (delay_ms + jitter_ms * (2 * FIRST_UNIFORM - 1)) * 1e6
    )


def test_jitter_makes_no_delay_negative() -> None:
    """SplitMix64 maps the state 0 to 0, the lowest jitter."""
    link = HashedLink("h1", Impairment(delay_ms=1, jitter_ms=1, jitter_distribution="normal"))
    assert link.pass_ns(0xB338FE49173D0E01) == 0


@pytest.mark.parametrize(("ratio", "delay_ns"), [(FIRST_UNIFORM, 20_000_000), (0.884, 0)])
def test_a_reordered_datagram_skips_the_delay(ratio: float, delay_ns: int) -> None:
    seed = 0xF43F9DC5213068AE  # order:h1
    link = HashedLink("h1", Impairment(delay_ms=20, reorder_ratio=ratio))
    assert link.pass_ns(STEP ^ seed) == delay_ns


def tickets(sender: int) -> list[int]:
    return list(islice(ticket_draws.generate_tickets(1, sender, 0), COUNT))


def losses(port: str, sender: int, ratio: float) -> np.ndarray:
    link = HashedLink(port, Impairment(loss_ratio=ratio))
    return np.array([link.pass_ns(ticket) == LOST for ticket in tickets(sender)])


@pytest.mark.parametrize("ratio", [0.02, 0.5, 1.0])
def test_a_link_loses_its_ratio(ratio):
    deviation = (ratio * (1 - ratio) / COUNT) ** 0.5
    assert losses("r0>r1", 0, ratio).mean() == pytest.approx(ratio, abs=4 * deviation)


def test_links_senders_and_successive_datagrams_are_independent():
    first = losses("r0>r1", 0, 0.5)
    for other in losses("r1>r0", 0, 0.5), losses("r0>r1", 1, 0.5), np.roll(first, 1):
        assert abs(np.corrcoef(first, other)[0, 1]) < 4 / COUNT**0.5


def test_jitter_and_reordering_have_their_distributions():
    wanted = Impairment(delay_ms=20, jitter_ms=2, jitter_distribution="normal", reorder_ratio=0.25)
    link = HashedLink("h1", wanted)
    delays_ms = np.array([link.pass_ns(ticket) for ticket in tickets(0)]) / 1e6
    delayed = delays_ms[delays_ms > 0]
    assert len(delayed) / COUNT == pytest.approx(0.75, abs=0.013)
    assert (delayed.mean(), delayed.std()) == pytest.approx((20, 2), abs=0.07)
