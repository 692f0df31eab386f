"""Counts in the tables of runs that several metrics, claims and plots share. One subject a file."""
