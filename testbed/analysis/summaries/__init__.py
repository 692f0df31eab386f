"""Runs and verdicts condensed for a reader, as data and sentences. `testbed.reports` shows them.

`cell_summary` has a row for each cell. `_answer` has the table of `_effects` and its sentences,
with the numbers and units of `figures`; `headline` is the same as one text. `_settings` says in
what the rows differ.
`wording` puts verdicts into words. `differences` compares two groups of runs, `protocol_costs`
compares protocols on one stream, and `variant_names` names the variants of a protocol.
"""
