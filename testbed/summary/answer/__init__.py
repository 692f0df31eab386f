"""The sentences around a results table.

`assembly` builds the `Answer`, with the footnotes of `remark_lines`. `headline` is the answer as
one text. Each other module with `line` in its name writes one kind of line below the table.
`differences` compares two `groups` of runs, for `testbed compare`.
"""
