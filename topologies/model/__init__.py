"""The parts of a `Graph`.

`elements` has routers, subnets, hosts and links, and `tree` looks them up. `layout` and `addresses`
number them, `routes` routes between them, and `checks` rejects invalid networks. `core_search`
finds the core of a network that names none, and `radio` computes the neighbours of radio nodes.
"""
