"""The plots that apply to most experiments, one per file."""
