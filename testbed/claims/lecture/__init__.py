"""The numbered claims of the lecture, one per file."""
