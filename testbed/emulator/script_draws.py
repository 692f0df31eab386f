"""Seeds `random` and NumPy for a topology file, and detects whether it draws random numbers.

Use it only in the file's own process, so that the caller's generators keep their state.
A seed that the file gives is kept. The system's randomness, as in `secrets`, is not seen.
"""

import pickle
import random
import secrets
import sys
import time
import traceback
from collections.abc import Callable
from dataclasses import replace
from functools import partial
from importlib.machinery import PathFinder
from pathlib import Path
from types import SimpleNamespace
from typing import Any

from agents.seeds import derive_seed
from testbed.experiment.files.user_modules import is_installed
from topologies import file_reader_hook
from topologies.formats.wiring import Wiring
from topologies.graph import Graph

_PROCESS_SEED = secrets.randbits(32)
"""Without an experiment's seed, all cells must still get the same draws."""

_CLOCK_SEED = (
    "repeatable random numbers (the script seeds them with the time, so cells may have different "
    "networks; remove that seed)"
)

_NOT_THE_USERS = {*sys.stdlib_module_names, "agents", "testbed", "topologies", "mininet"}

_remarks: set[str] = set()


class _Generator:
    """The global generator of a module. Its `seed()` without a value also takes our seed."""

    def __init__(self, module: Any, get_state: Callable[[], object], seed: int) -> None:
        self._get_state, self._state, self._has_drawn = get_state, get_state(), False
        self.has_own_seed = False
        set_seed, seeds = self.ignore_draws(module.seed), random.Random(seed)

        def reseed(*args: Any, **params: Any) -> None:
            _note_clock_seed(*args, *params.values())
            self.has_own_seed = any(value is not None for value in (*args, *params.values()))
            if not self.has_own_seed:
                args, params = (seeds.getrandbits(32),), {}
            set_seed(*args, **params)

        module.seed = reseed
        _generators.append(self)

    def has_drawn(self) -> bool:
        return self._has_drawn or self._get_state() != self._state

    def ignore_draws(self, function: Callable[..., Any]) -> Callable[..., Any]:
        """Wraps `function`, so that its changes to the generator's state do not count as draws."""

        def call_uncounted(*args: Any, **params: Any) -> Any:
            self._has_drawn = self.has_drawn()
            result = function(*args, **params)
            self._state = self._get_state()
            return result

        return call_uncounted


_generators: list[_Generator] = []


def seed_generators() -> None:
    """Seeds `random` and NumPy in this process, and starts to watch them for draws. Call it after
    the last fork, because a fork seeds `random` anew."""
    seed = (
        derive_seed(_PROCESS_SEED, file_reader_hook.reading)
        if file_reader_hook.seed is None
        else file_reader_hook.seed
    )
    generator = _Generator(random, random.getstate, derive_seed(seed, "topology", "random"))
    random.seed()
    _ignore_draws_of_links(generator)
    draw_seed = partial(_draw_missing_seed, random.Random(derive_seed(seed, "topology", "own")))
    _seed_instances(draw_seed)
    has_callers_state = "numpy.random" in sys.modules

    def seed_numpy(module: Any) -> None:
        own_seed = derive_seed(seed, "topology", "numpy")
        _Generator(module, lambda: pickle.dumps(module.get_state(legacy=False)), own_seed)
        if file_reader_hook.seed is not None or not has_callers_state:
            module.seed()
        module.bit_generator.randbits = draw_seed  # the entropy of `default_rng()` and its like

    _call_after_import("numpy.random", seed_numpy)  # to import it for every file would take 0.1 s


def _seed_instances(draw_seed: Callable[[int], int]) -> None:
    set_seed = random.Random.seed

    def reseed(self: random.Random, a: Any = None, version: int = 2) -> None:
        _note_clock_seed(a)
        set_seed(self, draw_seed(128) if a is None else a, version)

    random.Random.seed = reseed  # type: ignore[method-assign]


def _draw_missing_seed(seeds: random.Random, bits: int) -> int:
    """Returns a seed for a generator that was created without one: from `seeds` if the user's code
    created it, or else (as for `tempfile`) from the system's randomness."""
    for frame, _ in traceback.walk_stack(sys._getframe()):
        module = str(frame.f_globals.get("__name__"))
        if module in (__name__, "random"):
            continue
        package, file = module.partition(".")[0], Path(frame.f_code.co_filename)
        if package in _NOT_THE_USERS or is_installed(file):
            break
        _remarks.add(file_reader_hook.OTHER_DRAWS)
        return seeds.getrandbits(bits)
    return secrets.randbits(bits)


def _note_clock_seed(*values: object) -> None:
    """Records a remark if a seed is the current time, in s, ms, µs or ns."""
    now_s = time.time()
    numbers = (each for each in values if isinstance(each, int | float))
    if any((now_s - 60) * k < n < (now_s + 1) * k for n in numbers for k in (1, 1e3, 1e6, 1e9)):
        _remarks.add(_CLOCK_SEED)


def _ignore_draws_of_links(generator: _Generator) -> None:
    """Keeps the MAC addresses and seeds that links draw from counting as the script's draws.

    A link's seed comes from `random` only if the script has seeded it, because that script's
    network depends on the sequence. Otherwise impaired links would shift the later draws.
    """
    from testbed.emulator.network import Network  # it loads Mininet
    from testbed.emulator.network.impaired_links import Cable

    draw_shared_seed = generator.ignore_draws(Cable.draw_seed)

    def draw_seed() -> int:
        return draw_shared_seed() if generator.has_own_seed else secrets.randbits(32)

    Network.randMac = staticmethod(generator.ignore_draws(Network.randMac))
    Cable.draw_seed = staticmethod(draw_seed)  # type: ignore[method-assign]


def _call_after_import(name: str, callback: Callable[[Any], object]) -> None:
    def find_spec(wanted: str, folders: Any = None, _target: Any = None) -> Any:
        spec: Any = PathFinder.find_spec(name, folders) if wanted == name else None
        if spec:
            execute = spec.loader.exec_module
            spec.loader.exec_module = lambda module: execute(module) or callback(module)
        return spec

    if name in sys.modules:
        callback(sys.modules[name])
    else:
        sys.meta_path.insert(0, SimpleNamespace(find_spec=find_spec))


def mark_if_drawn[Network: Wiring | Graph](network: Network) -> Network:
    """Returns the network, with a remark in `left_out` if its topology file has drawn random
    numbers."""
    if not (_remarks or any(generator.has_drawn() for generator in _generators)):
        return network
    remark = _CLOCK_SEED if _CLOCK_SEED in _remarks else file_reader_hook.OTHER_DRAWS
    return replace(network, left_out=(*network.left_out, remark))
