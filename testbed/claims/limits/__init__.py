"""The five conditions under which claims of the lecture stop holding.

`cases` has one record for each limit, `measurements` computes its figure from the runs, and
`predictions` computes the expected figure without them. The claim `limits` tests them.
`remedies` measures one remedy for each.
"""
