"""Which of a script's seeded runs are independent, which are copies, and which form one sample."""

import pytest

from testbed.errors import Notice

pytestmark = [pytest.mark.long, pytest.mark.network]


def test_sources_with_one_seed_get_seeds_of_their_own(start_network, tmp_path) -> None:
    net = start_network("two_subnets", nodes=4, clock="skip")
    for host in "h1", "h2":
        gossip = net.start_gossip("push", seed=1)
        gossip.multicast(host).wait()
        result = gossip.save(claims=[], results=tmp_path, plots=False)
        assert ("source:  h1 for all multicasts" in result.notes) == (host == "h1")
    assert result.runs["seed"].nunique() == 2


def test_runs_with_faults_at_other_times_are_kept_as_one_sample(start_network, tmp_path) -> None:
    """Each host sends to all others in each round, so the multicast is complete within a round of
    the partition's end. Both ends are in round 4, so the runs share a row."""

    def measure(rounds: float):
        gossip = net.start_gossip("push", fan_out=3, replacement=False, seed=1)
        gossip.partition("s1")
        spread = gossip.multicast("h1")
        gossip.wait(rounds=rounds)
        gossip.heal()
        assert rounds < spread.wait().rounds < rounds + 1
        return gossip.save(claims=[], results=tmp_path, plots=False)

    net = start_network("two_subnets", nodes=4, clock="skip")
    measure(3.05)
    with pytest.warns(Notice, match="1 of 2 runs had the same seed"):
        (row,) = measure(3.95).summary
    assert (row["runs"], row["rounds_to_all"]["draws"]) == (2, 1)
    with pytest.warns(Notice, match="same seed"):
        assert len(measure(3.95).runs) == 2


@pytest.mark.thorough
def test_loads_after_other_losses_are_not_copies(start_network, tmp_path) -> None:
    """The cell of a load has only the links at the start of its measurement."""
    net = start_network("two_subnets", nodes=4, clock="skip")
    for loss in 0.1, 0.2:
        net.set_loss(loss)
        gossip = net.start_gossip("push", seed=1)
        gossip.multicast("h1")
        gossip.wait(rounds=15)
        net.set_loss(0)
        gossip.core_load(4)
        result = gossip.save(claims=[], results=tmp_path, plots=False)
    assert [*result.tables.runs["kind"]].count("saturated") == 2
