"""The parts of a `Graph`.

`elements` has routers, subnets, hosts and links, and `tree` finds them. `layout` and `addresses`
number them, `routes` routes between them, and `checks` refuses parts that form no network.
`impairments` describes loss and delay, and `link_model` draws their effect on a packet.
`parameters` has the options of topologies, and `radio` the neighbours of radio nodes.
"""
