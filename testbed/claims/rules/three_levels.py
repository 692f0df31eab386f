"""Names the experiments with which every validation tests a hierarchy of three levels.

They have fixed networks, which have no room for many settings of the other experiments, such as
`nodes = 8`. So a validation leaves them out if the user changes conditions or protocols.
"""

LOAD = "three_levels_load"
"""Judges C22."""
SPREAD = "three_levels"
"""The page plays its runs first, beside each other."""
CLAIM = "hierarchy"
SCALING, SCALING_LOAD = "three_levels_scaling", "three_levels_scaling_load"
"""The latency and the core load at several sizes, for the claim `hierarchy`."""
EXPERIMENTS = (LOAD, SPREAD, SCALING, SCALING_LOAD)
