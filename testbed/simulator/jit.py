"""What the loops that Numba compiles have in common: the compiler, and random numbers.

Loading Numba takes as long as many short loops. So it is loaded when the first loop is compiled,
and not for a loop that Python runs itself.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import cache
from typing import Any

import numpy as np
from numpy.typing import NDArray

BITS_64 = 2**64 - 1


def compiled(function: Callable[..., Any]) -> Any:
    """Returns the function as Numba compiles it at its first call. The result is cached on disk if
    a folder can be written to."""
    import numba

    _register_uniform_overload()
    try:
        return numba.njit(nogil=True, cache=True)(function)
    except RuntimeError:  # neither the folder of this file nor the user's cache can be written to
        return numba.njit(nogil=True)(function)


def uniform(key: Any, number: int) -> float:
    """Returns the uniform random number (0..1) at the index `number` of the stream `key`
    [splitmix64: Steele, Lea & Flood, OOPSLA 2014]."""
    z = (int(key) + number * 0x9E3779B97F4A7C15) & BITS_64
    z = ((z ^ (z >> 30)) * 0xBF58476D1CE4E5B9) & BITS_64
    z = ((z ^ (z >> 27)) * 0x94D049BB133111EB) & BITS_64
    return ((z ^ (z >> 31)) >> 11) * 2.0**-53


def uniforms(keys: NDArray[np.uint64], count: int) -> NDArray[np.float64]:
    """Returns the first `count` random numbers of `uniform`, with a row for each key."""
    return np.asarray(_compute_uniform_uint64(keys[:, None], np.arange(count)))


@cache
def _register_uniform_overload() -> None:
    """Tells Numba to compile `uniform` as its equivalent with integers of 64 bits."""
    from numba.extending import overload

    def choose_implementation(key: Any, number: Any) -> Any:
        return _compute_uniform_uint64

    overload(uniform)(choose_implementation)


def _compute_uniform_uint64(key: Any, number: Any) -> Any:
    z = key + np.uint64(number) * np.uint64(0x9E3779B97F4A7C15)
    z = (z ^ (z >> np.uint64(30))) * np.uint64(0xBF58476D1CE4E5B9)
    z = (z ^ (z >> np.uint64(27))) * np.uint64(0x94D049BB133111EB)
    # A signed number, because processors have one instruction that turns it into a float.
    return np.int64((z ^ (z >> np.uint64(31))) >> np.uint64(11)) * 2.0**-53
