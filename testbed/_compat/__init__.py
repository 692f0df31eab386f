"""Keeps programs working that were written for an earlier version, or that run from a wheel.

`startup` runs when `testbed` is imported, and installs the import finders of `wheel_imports` and
`moved`. The other modules hold released names that nothing here uses any more.
"""
