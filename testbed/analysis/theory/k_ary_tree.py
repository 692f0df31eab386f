"""Depth and failures of a complete K-ary tree, nodes numbered level by level from the root 0.

The parent of node i is (i-1) // K [Knuth, The Art of Computer Programming 1, 1997, 2.3.4.5;
Williams' heap, 1964]. The deepest node is the last one. Leaves out: trees that adapt or repair
themselves.
"""


def depth_bound(nodes: int, arity: int) -> int:
    """Returns the lecture's bound on the depth, ceil(log_K N): depth_bound(1000, 2) = 10

    It multiplies, because a rounded logarithm may be a whole number off at powers of K.
    """
    _check_parameters(nodes, arity)
    hops, reach = 0, 1
    while reach < nodes:
        hops, reach = hops + 1, reach * arity
    return hops


def most_children(nodes: int, arity: int) -> int:
    """Returns the largest number of children of any node: most_children(1000, 8) = 8

    The first node fills up before the second has any, so it is the root.
    """
    _check_parameters(nodes, arity)
    return min(nodes - 1, arity)


def list_descendants(nodes: int, arity: int, top: int) -> list[int]:
    """Returns the descendants of node `top`, level by level.

    Domain: 0 <= top < nodes. list_descendants(15, 2, 1) = [3, 4, 7, 8, 9, 10]
    """
    _check_parameters(nodes, arity)
    subtree, next_ones = [], [top]
    while next_ones:
        children = [range(arity * node + 1, arity * node + arity + 1) for node in next_ones]
        next_ones = [child for each in children for child in each if child < nodes]
        subtree += next_ones
    return subtree


def _check_parameters(nodes: int, arity: int) -> None:
    if nodes < 1 or arity < 2:
        raise ValueError(f"nodes = {nodes} must be at least 1 and arity = {arity} at least 2")
