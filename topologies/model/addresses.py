"""The address plan: aligned blocks that are nested like the routers. So one route covers a subtree.

Hosts are numbered from 10.0.0.0/8, router links from 172.16.0.0/12. Every block is a power of two
in size and starts at a multiple of it. Nesting takes space, because blocks are rounded up at each
level. If a deep and uneven tree does not fit, its blocks are packed without nesting, and there are
more routes.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, field
from ipaddress import IPv4Network

from topologies.model.errors import GraphError

HOST_SPACE = IPv4Network("10.0.0.0/8")
LINK_SPACE = IPv4Network("172.16.0.0/12")

NOT_HOSTS = 3
"""The number of addresses in a subnet that are not for hosts: network, gateway and broadcast."""


@dataclass
class Block:
    """A block of addresses: `size` of its own, named `key`, or as many as its parts need
    together."""

    key: str = ""
    size: int = 0
    parts: list[Block] = field(default_factory=list)

    def __post_init__(self) -> None:
        self.size = round_up_to_power_of_two(self.size + sum(part.size for part in self.parts))

    def leaves(self) -> Iterator[Block]:
        if not self.parts and self.size:
            yield self
        for part in self.parts:
            yield from part.leaves()


def round_up_to_power_of_two(number: int) -> int:
    """Returns the smallest power of two that is not below a number; 0 for 0."""
    return 1 << (number - 1).bit_length() if number else 0


def assign_prefixes(root: Block, space: IPv4Network, what: str) -> dict[str, IPv4Network]:
    """Returns a prefix within `space` for each leaf of a tree of blocks, by the leaf's key. Raises
    GraphError, which names `what`, if they do not fit."""
    if root.size > space.num_addresses:
        leaves = list(root.leaves())
        wanted = sum(leaf.size for leaf in leaves)
        if wanted > space.num_addresses:
            raise GraphError(
                f"{what}: {wanted} addresses are needed, but {space} has only "
                f"{space.num_addresses}; use fewer or smaller subnets"
            )
        root = Block(parts=leaves)
    return dict(_place_block(root, int(space.network_address)))


def _place_block(block: Block, start: int) -> Iterator[tuple[str, IPv4Network]]:
    if not block.parts and block.size:
        yield block.key, IPv4Network((start, 33 - block.size.bit_length()))
    # The largest first, so that each part starts at a multiple of its size without gaps.
    for part in sorted(block.parts, key=lambda part: -part.size):
        yield from _place_block(part, start)
        start += part.size
