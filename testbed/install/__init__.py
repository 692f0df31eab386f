"""Finds the project's packages and libraries, in a clone or in a wheel.

`startup` runs when `testbed` is imported, and installs the import finders of `wheel_imports`,
`clone_libraries` and `mininet_import`. `commit` identifies the code, and setup.sh runs `libraries`
to fill `.venv`.
"""
