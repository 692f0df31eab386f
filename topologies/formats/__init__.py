"""Graphs in other formats, one format per file.

`wiring` describes a Mininet network, `wiring_graph` converts it to a Graph, and `mininet_topo`
reads a `Topo`, and `link_keywords` the options of its links. `manifest_json` stores a graph in a
run's manifest. `testbed.emulator.topology_files` opens a user's file and calls the reader.
`testbed.experiment.files.networks` does the same for data files, which `networkx_graph` and
`round_trips` read.
"""
