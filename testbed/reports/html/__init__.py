"""A run, or a comparison of two, as one HTML page that needs no other file and no network.

`content` reads the run directory, `epidemics` and `layout` make the drawings that can be played,
`facts` the sentences, `charts` the small charts, and `page` fills the templates. Each function
imports its modules when it is called, because `testbed.teaching.site` uses some of them without
pandas.
"""

from testbed.reports.html.run_page import comparison, text, write, write_comparison

__all__ = ["comparison", "text", "write", "write_comparison"]
