"""Models of synchronous rounds.

`uniform`, `nested`, `rumor` and `median` keep the state of every node. `counts` only samples how
many nodes are infected, so it scales to any size. They take `parameters`, and return `curves`.
"""
