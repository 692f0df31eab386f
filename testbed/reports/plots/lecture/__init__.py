"""The plots that illustrate the lecture's claims, one per file."""
