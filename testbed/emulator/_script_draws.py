"""Seeds the global generators of `random` and NumPy for a topology file, and notices its draws.

Use it only in the file's own process, so that the caller's generators keep their state.
Generators that the file makes itself, such as `random.Random()`, are left alone.
"""

from __future__ import annotations

import pickle
import random
import secrets
import sys
from collections.abc import Callable
from dataclasses import replace
from importlib.machinery import PathFinder
from types import SimpleNamespace
from typing import Any, TypeVar

from agents.seeds import derive_seed
from topologies import _hooks
from topologies.formats.wiring import Wiring
from topologies.graph import Graph

_Network = TypeVar("_Network", bound=Wiring | Graph)

_PROCESS_SEED = secrets.randbits(32)
"""Without an experiment's seed, all cells must still get the same draws."""


class _Generator:
    """The global generator of a module. Its `seed()` without a value also takes our seed."""

    def __init__(self, module: Any, get_state: Callable[[], object], seed: int) -> None:
        self._get_state, self._state, self._has_drawn = get_state, get_state(), False
        self.has_own_seed = False
        set_seed, seeds = self.ignoring(module.seed), random.Random(seed)

        def reseed(*args: Any, **params: Any) -> None:
            self.has_own_seed = any(value is not None for value in (*args, *params.values()))
            if not self.has_own_seed:
                args, params = (seeds.getrandbits(32),), {}
            set_seed(*args, **params)

        module.seed = reseed
        _generators.append(self)

    def has_drawn(self) -> bool:
        return self._has_drawn or self._get_state() != self._state

    def ignoring(self, function: Callable[..., Any]) -> Callable[..., Any]:
        """Wraps a function whose changes of the state do not count as draws."""

        def call(*args: Any, **params: Any) -> Any:
            self._has_drawn = self.has_drawn()
            result = function(*args, **params)
            self._state = self._get_state()
            return result

        return call


_generators: list[_Generator] = []


def seed_generators() -> None:
    """Call it after the last fork, because a fork seeds `random` anew."""
    seed = derive_seed(_PROCESS_SEED, _hooks.reading) if _hooks.seed is None else _hooks.seed
    generator = _Generator(random, random.getstate, derive_seed(seed, "topology", "random"))
    random.seed()
    _ignore_draws_of_links(generator)
    has_callers_state = "numpy.random" in sys.modules

    def seed_numpy(module: Any) -> None:
        own_seed = derive_seed(seed, "topology", "numpy")
        _Generator(module, lambda: pickle.dumps(module.get_state(legacy=False)), own_seed)
        if _hooks.seed is not None or not has_callers_state:
            module.seed()

    _after_import("numpy.random", seed_numpy)  # to import it for every file would take 0.1 s


def _ignore_draws_of_links(generator: _Generator) -> None:
    """Links draw MACs and seeds. Only an impaired link draws a seed, which would shift the script's
    later draws from cell to cell. The network of a script with its own seed rests on that shift."""
    from testbed.emulator.network import Network  # it loads Mininet
    from testbed.emulator.network.impaired_links import Cable

    draw_shared_seed = generator.ignoring(Cable.draw_seed)

    def draw_seed() -> int:
        return draw_shared_seed() if generator.has_own_seed else secrets.randbits(32)

    Network.randMac = staticmethod(generator.ignoring(Network.randMac))
    Cable.draw_seed = staticmethod(draw_seed)  # type: ignore[method-assign]


def _after_import(name: str, callback: Callable[[Any], object]) -> None:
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


def mark_if_drawn(network: _Network) -> _Network:
    """Returns the network with a remark, if its file has drawn random numbers."""
    if not any(generator.has_drawn() for generator in _generators):
        return network
    return replace(network, left_out=(*network.left_out, _hooks.OTHER_DRAWS))
