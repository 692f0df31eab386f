"""A topology: three subnets below one router."""

from topologies.graph import Router, topology


@topology
def build():
    floors = [Router(f"r{number}", 1, "r0") for number in (1, 2, 3)]
    return [Router("r0", 0, None), *floors], floors
