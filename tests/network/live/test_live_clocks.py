"""How time passes in a script."""

import pytest

from testbed.errors import UsageError

pytestmark = [pytest.mark.network, pytest.mark.filterwarnings("ignore:.* late")]


def test_wait_lets_rounds_or_seconds_pass(start_network) -> None:
    gossip = start_network("two_subnets", nodes=4).start_gossip("push", round_s=0.05)
    gossip.wait(rounds=4)
    gossip.wait(seconds=0.1)
    assert gossip.counts()["round"].max() >= 6
    for arguments in {}, {"rounds": 1, "seconds": 1}, {"rounds": -1}, {"seconds": "1"}:
        with pytest.raises(UsageError, match=r"rounds|seconds"):
            gossip.wait(**arguments)
