"""Models of synchronous rounds.

`uniform`, `nested`, `rumor` and `median` keep the state of every node. `counts` only draws how many
nodes are infected, and so serves any size. They take `parameters`, and return `curves`.
"""
