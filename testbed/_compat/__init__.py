"""Keeps programs working that were written for an earlier version, or that run from a wheel.

`startup` runs when `testbed` is imported, and installs the import finders of `wheel_imports` and
`moved`. It also connects the hooks by which lower packages call higher ones. The other modules hold
released names that nothing here uses any more.
"""
