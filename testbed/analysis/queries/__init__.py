"""Counts that several metrics, claims and plots share."""
