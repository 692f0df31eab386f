"""Describes claims and their verdicts in words."""
