"""Summarizes runs and verdicts as data and sentences, which `testbed.reports` displays.

The summary of a result is its `Answer`. `rows/` condenses each cell into a row, `effects/` compares
the rows, `expect/` tests the user's claims on them, and `answer/` adds the sentences.
"""
