"""Runs many experiments: `validate` judges claims, `sweep` varies parameters."""
