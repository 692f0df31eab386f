"""Writes the sentences around a results table.

`assembly` builds the `Answer`, and `headline` returns it as one text. `cell_sentences` and
`result_words` describe single cells, and `effect_words` the comparisons. `table_notes` and
`remark_lines` write the caveats. `group_comparison` describes the result of `testbed compare`.
"""
