"""Names of the notes about a program on a host."""

MEMORY = "memory_mb"
PROCESSOR = "processor"
"""Processor use: 1 is one core in full use."""

EXCHANGED = "exchanged"
"""Messages to other nodes that the testbed has carried for a node since the note before."""
