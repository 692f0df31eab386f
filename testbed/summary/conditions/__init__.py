"""Writes the lines on the network, the faults and the settings of a result."""
