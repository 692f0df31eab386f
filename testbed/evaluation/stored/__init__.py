"""Reads stored results and sweeps, with their verdicts on built-in claims."""
