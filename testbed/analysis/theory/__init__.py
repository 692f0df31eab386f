"""Formulas and exact chains for the predictions of claims. Each file names its source."""
