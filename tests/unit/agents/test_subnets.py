"""The subnets of an agent that is started by hand."""

import pytest

from agents import subnets
from agents.address_table import AddressTable
from agents.options import OptionError

HOSTS = AddressTable.make([f"127.0.0.{number}" for number in range(1, 6)])


def test_sizes_divide_the_peers_in_their_order() -> None:
    assert subnets.divide_into_subnets(HOSTS, "2,3").view(2).groups == (range(2, 5), range(5))


@pytest.mark.parametrize("sizes", ["2,2", "5,0", "two,3"])
def test_sizes_must_add_up(sizes: str) -> None:
    with pytest.raises(OptionError, match="add up to the 5 nodes"):
        subnets.divide_into_subnets(HOSTS, sizes)


def test_peers_on_the_own_link_are_one_subnet_and_a_line_says_so(capsys) -> None:
    view = subnets.make_guarded_view(HOSTS, 0, "mine", None)
    assert (view.nodes, capsys.readouterr().err) == (5, "")
    assert view.groups[0] == range(5)
    assert "mine has one subnet" in capsys.readouterr().err
