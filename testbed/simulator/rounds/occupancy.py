"""Draws how many different cells are hit by many balls, exactly, without placing each ball.

Up to 10^10 balls fall into cells uniformly and independently. If each cell gets an independent
Poisson number of balls, the numbers of cells with 0, 1, 2, ... balls are multinomial; and given
their total, the balls are distributed like that many uniform balls [Feller 1968, II.5 and VI.7]. So
a few binomial draws place nearly all balls. The missing balls are placed in the same way again.
This is exact, whatever the first total was.
"""

from math import exp, sqrt

import numpy as np

# Up to this many balls or cells, placing them one by one is just as fast (0.1 ms).
_FEW = 4096

# The most balls for each cell that are placed at once. They leave one cell in 10^14 empty.
_DEEP = 32

# The mean total is this many standard deviations below `balls`. So only 3 in 10^5 totals are too
# large and drawn again.
_BELOW = 4.0


def draw_occupied_cells(rng: np.random.Generator, balls: int, cells: int) -> int:
    """Draws the number of cells that `balls` uniformly thrown balls hit at least once. Domain:
    balls >= 0, cells >= 1 if balls."""
    hit = 0
    while True:
        if balls <= 1 or cells == 1:
            return hit + min(balls, 1)
        if balls <= _FEW:
            places = rng.integers(0, cells, size=balls)
            places.sort()  # np.unique hashes, which takes several times as long
            return hit + 1 + int(np.count_nonzero(places[1:] != places[:-1]))
        if cells <= _FEW:
            counts = rng.multinomial(balls, np.full(cells, 1.0 / cells))
            return hit + int(np.count_nonzero(counts))
        placed, empty = _place_poisson_balls(rng, min(balls, _DEEP * cells), cells)
        hit += cells - empty
        # Only the remaining balls that find an empty cell matter.
        balls = int(rng.binomial(balls - placed, empty / cells)) if empty else 0
        cells = empty


def _place_poisson_balls(rng: np.random.Generator, balls: int, cells: int) -> tuple[int, int]:
    """Puts a Poisson number of balls into each cell. Returns the total, at most `balls`, and the
    number of empty cells.

    A larger total is drawn again. That changes the distribution of the total, but not that of the
    balls for a given total.
    """
    mean = (balls - _BELOW * sqrt(balls)) / cells
    while True:
        total, held, left = 0, 0, cells
        chance, rest = exp(-mean), 1.0
        empty = 0
        while left:
            # The number of cells with exactly `held` balls, among those with `held` or more.
            share = chance / rest if rest > 1e-3 else _compute_poisson_hazard(mean, held)
            here = int(rng.binomial(left, share))
            if held == 0:
                empty = here
            total += held * here
            left -= here
            rest -= chance
            held += 1
            chance *= mean / held
        if total <= balls:
            return total, empty


def _compute_poisson_hazard(mean: float, held: int) -> float:
    """Returns P(X = held) / P(X >= held) for a Poisson X. The series is exact far out in the
    tail."""
    term, total = 1.0, 1.0
    for more in range(held + 1, held + 200):
        term *= mean / more
        total += term
        if term < 1e-17 * total:
            break
    return 1.0 / total
