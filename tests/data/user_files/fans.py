"""A tree. fans is one fan-out for two levels, or a list with the fan-out of each level."""

from topologies.graph import Router, topology


@topology
def build(fans: int | list[int] = 2):
    routers = leaves = [Router("r0", 0, None)]
    for level, fan in enumerate([fans] * 2 if isinstance(fans, int) else fans, 1):
        leaves = [
            Router(f"r{len(routers) + i}", level, leaves[i // fan].name)
            for i in range(len(leaves) * fan)
        ]
        routers = [*routers, *leaves]
    return routers, leaves
