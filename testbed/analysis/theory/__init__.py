"""Formulas and exact Markov chains for the claims' predictions. Each module cites its source."""
