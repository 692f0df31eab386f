"""The lecture as a page that simulates gossip in the reader's browser: `testbed site DIR`.

`chapters` has the texts, `multicast` makes one run, and `answers` fills the part of the page below
a form. The same code answers here, for the runs that the page shows at first, and in the browser,
where Pyodide (CPython compiled to WebAssembly) runs it. `bundle` packs what the browser needs.
"""

from testbed.teaching.site.build import write

__all__ = ["write"]
