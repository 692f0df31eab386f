"""Rejects simulations that do not fit into this machine's memory."""

from testbed import control_groups
from testbed.errors import UsageError
from testbed.spelling import spell_option


def check_memory(nodes: int, bytes_per_node: int, free: int | None = None) -> None:
    """Raises UsageError if the nodes need more memory than is free, and names the size that
    fits."""
    free = control_groups.free_bytes() if free is None else free
    if nodes * bytes_per_node > free:
        fits = free // bytes_per_node
        raise UsageError(
            f"nodes = {nodes} needs {_format_gigabytes(nodes * bytes_per_node)} of memory, but "
            f"only {_format_gigabytes(free)} are free: up to {_round_down(fits)} nodes fit; "
            f"{spell_option('engine', 'counts')} can simulate uniform gossip at any size"
        )


def check_setting(name: str, value: int, needed_bytes: float) -> None:
    """Raises UsageError if results that grow with a setting need more memory than is free, and
    names the value that fits."""
    if needed_bytes > (free := control_groups.free_bytes()):
        raise UsageError(
            f"{name} = {value} needs {_format_gigabytes(needed_bytes)} of memory for the results, "
            f"but only {_format_gigabytes(free)} are free; lower {name} to "
            f"{_round_down(int(value * free / needed_bytes))} or less"
        )


def _format_gigabytes(count: float) -> str:
    return f"{count / 1e9:.3g} GB"


def _round_down(count: int) -> int:
    """Rounds down to two digits, because the free memory changes all the time."""
    scale = int(10 ** max(len(str(count)) - 2, 0))
    return count // scale * scale
