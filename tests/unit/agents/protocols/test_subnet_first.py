"""subnet_first sends as far as topology_aware does, but treats all outside subnets alike."""

from collections import Counter

import pytest
from scipy.stats import chisquare

import testbed
from agents.api import View
from agents.options import make
from agents.protocols.subnet_first import SubnetFirst
from agents.protocols.topology_aware import TopologyAware
from agents.seeds import derive
from tests.tiers import further

DRAWS = 20_000
UNEQUAL = (range(2), range(2, 6), range(6, 16))


def make_node(view, kind=SubnetFirst, **options):
    return kind(view, make(kind.Options, options), derive(1, view.me, "targets"))


@pytest.mark.parametrize(
    ("view", "shares"),
    [
        # A quarter of the messages leave the subnet of 4, and each other subnet gets half of them.
        (View(3, (UNEQUAL[1], range(16)), UNEQUAL), [1 / 8, 3 / 4, 1 / 8]),
        # A host that is alone always sends outside.
        (View(0, (range(1), range(9)), (range(1), range(1, 3), range(3, 9))), [0, 1 / 2, 1 / 2]),
        # Groups of 4, 12 and 24 hosts: 3/4 stay, 1/4 - 1/12 go to the site, and 1/12 beyond.
        (
            View(
                5,
                (range(4, 8), range(2, 14), range(24)),
                (range(2), range(2, 4), range(4, 8), range(8, 14), range(14, 24)),
            ),
            [1 / 24, 1 / 12, 3 / 4, 1 / 12, 1 / 24],
        ),
    ],
)
def test_each_host_is_drawn_with_its_calculated_probability(view, shares) -> None:
    node = make_node(view, fan_out=1)
    counts = Counter(node.draw()[0] for _ in range(DRAWS))
    expected = {}
    for subnet, share in zip(view.subnets, shares, strict=True):
        hosts = [host for host in subnet if host != view.me]
        expected |= {host: DRAWS * share / len(hosts) for host in hosts}
    assert counts.keys() == expected.keys()
    assert chisquare([counts[host] for host in expected], [*expected.values()]).pvalue > 1e-4


def test_a_view_without_subnets_gives_the_targets_of_topology_aware() -> None:
    view = View(3, (UNEQUAL[1], range(16)))
    ours, theirs = make_node(view), make_node(view, TopologyAware)
    assert [ours.draw() for _ in range(200)] == [theirs.draw() for _ in range(200)]


def test_without_replacement_every_other_host_can_be_drawn_once() -> None:
    node = make_node(View(3, (UNEQUAL[1], range(16)), UNEQUAL), fan_out=15, replacement=False)
    assert sorted(node.draw()) == [host for host in range(16) if host != 3]


def test_a_draw_reads_few_of_many_subnets() -> None:
    class Subnets:
        reads = 0

        def __len__(self):
            return 2**20

        def __getitem__(self, index):
            self.reads += 1
            return range(index, index + 1)

    subnets = Subnets()
    make_node(View(7, (range(7, 8), range(2**20)), subnets), fan_out=1).draw()
    assert 0 < subnets.reads <= 4 * 21 + 1  # four binary searches


@pytest.mark.thorough
@pytest.mark.parametrize(
    ("experiment", "claim", "sizes"),
    [
        ("latency", "rounds_to_all = O(log N)", (7, 31, 127, 511)),
        further("core_load", "core_packets_per_round = O(1)", (7, 15, 63, 127)),
    ],
)
def test_c12_holds_with_a_small_subnet(experiment, claim, sizes, tmp_path) -> None:
    result = testbed.simulate(
        experiment,
        protocols="subnet_first",
        topology="star",
        hosts_per_subnet=[[2, n, n] for n in sizes],
        expect=claim,
        seed=1,
        results=tmp_path,
        plots=False,
    )
    assert result.verdict_table["verdict"].tolist() == ["verified (model)"]
