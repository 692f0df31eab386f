"""The experiments with which every validation shows a hierarchy of three levels.

They are about one network, which has no room for many settings of the other experiments, such as
`nodes = 8`. So a validation leaves them out if the user changes conditions or protocols.
"""

LOAD = "three_levels_load"
"""Judges C22."""
SPREAD = "three_levels"
"""The page plays its runs first, beside each other."""
EXPERIMENTS = (LOAD, SPREAD)
