"""Loss, delay, jitter, reordering, duplication, corruption and rate. Each file is a backend.

All backends have the same interface. `backend_choice` chooses the first one that supports all
impairments of a network.

shaping = apply(net, graph)      # raises ShapingError, naming the remedy
shaping.backend                  # "nftables", for the manifest
shaping.by_ratio()               # {0.3: (packets dropped, packets offered)}
"""

from testbed.emulator.shaping.backend import Backend, Port, ShapingCounts
from testbed.emulator.shaping.backend_choice import BACKENDS, choose
from testbed.emulator.shaping.shaper import Shaper, apply

__all__ = ["BACKENDS", "Backend", "Port", "Shaper", "ShapingCounts", "apply", "choose"]
