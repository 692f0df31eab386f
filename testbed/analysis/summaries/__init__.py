"""Runs and verdicts condensed for a reader, as data and sentences. `testbed.reports` shows them.

`cell_summary` has a row for each cell. `headline` answers the question of a run in three lines,
with the numbers and units of `figures`. `_settings` says in what the rows differ.
`wording` puts verdicts into words. `differences` compares two groups of runs, `protocol_costs`
compares protocols on one stream, and `variant_names` names the variants of a protocol.
"""
