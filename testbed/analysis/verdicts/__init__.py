"""Turns tables and samples into verdicts: estimates, tests, decision rules, and the data of
claims."""
