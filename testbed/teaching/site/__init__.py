"""The lecture as a page that simulates gossip in the reader's browser: `testbed site DIR`.

`build` writes the page, `chapters` has its texts, and `multicast` makes one run. `run_button` and
`check_button` answer the reader's clicks. The same code answers here, for the runs that the page
shows at first, and in the browser, where Pyodide (CPython compiled to WebAssembly) runs it.
`pyodide_bundle` packs the files that the browser needs.
"""

from testbed.teaching.site.build import write

__all__ = ["write"]
