"""Turns the tables of runs into verdicts. It never runs an experiment.

`queries/` count events in the tables, and `metrics/` make a number for each run of them. `claims/`
has one claim a file, whose predictions come from `theory/`. `verdicts/` has the decision rules, and
`stats/` the estimates and tests. `summaries/` condense runs into a row for each cell and a
headline.
"""
