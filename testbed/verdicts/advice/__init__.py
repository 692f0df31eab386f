"""Advises how to decide an open (inconclusive) claim.

- `more_runs` estimates the `repeats` or `rounds` that any claim needs.
- `limit_advice` estimates how many runs a user's numeric limit needs, or how long they must be.
- `remedies` defines the `Change` that is suggested, and suggests other metrics and experiments.
- `remedy_text` describes a change in words, and `remedy_commands` as a command.
"""
