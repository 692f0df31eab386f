"""The addresses, routes and neighbour tables of an emulated network.

`addressing` assigns addresses and routes, `detours` routes around links that are down, and
`multicast` routes IP multicast.
"""
