"""Writes the generated pages of `docs/`: `claims` and `protocols`."""
