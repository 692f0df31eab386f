"""The claims of the case studies and of the testbed's own checks, one per file."""
