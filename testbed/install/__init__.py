"""Finds the project's packages and libraries, in a clone or in a wheel.

`startup` runs when `testbed` is imported, and installs the import finders of `wheel_imports`,
`clone_libraries` and `mininet_import`. `standard_input` checks that a script can be restarted with
a newer Python. `commit` identifies the code, and setup.sh runs `libraries` to fill `.venv`.
"""
