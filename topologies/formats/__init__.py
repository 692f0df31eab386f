"""Graphs in other formats, one format a file.

`mininet_topo` reads a `Topo` of Mininet, and `manifest_json` stores a graph in a run's manifest.
`testbed.emulator.topology_files` opens a user's file and calls the reader.
"""
