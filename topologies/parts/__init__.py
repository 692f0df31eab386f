"""The parts of a `Graph`.

`elements` has routers, subnets, hosts and links, and `tree` looks them up. `layout` and `addresses`
number them, `routes` routes between them, and `checks` rejects invalid networks.
`impairments` describes loss and delay, and `link_model` samples their effect on a packet.
`parameters` has the options of topologies, and `radio` computes the neighbours of radio nodes.
"""
