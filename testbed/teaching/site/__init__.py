"""The lecture as a page that simulates gossip in the reader's browser: `testbed site DIR`.

`build` writes the page, `chapters` contains its text, and `multicast` simulates one run.
`run_button` and `check_button` handle the reader's clicks. The same code runs at build time, to
produce the initial results, and in the browser under Pyodide (CPython compiled to WebAssembly).
`pyodide_bundle` packs the files that the browser needs.
"""

from testbed.teaching.site.build import write

__all__ = ["write"]
