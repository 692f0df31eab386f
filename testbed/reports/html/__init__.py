"""Writes a run, or a comparison of two runs, as a self-contained HTML page.

`run_page` writes the page, from the `content` of the run directory. `epidemics`, `epidemic_model`
and `network_layout` build the interactive replays, and `gif` exports them as an animation.
`charts` has the small charts, and `rendering` fills the `templates/`. `results_server` serves all
runs (`testbed open`).
"""

from testbed.reports.html.run_page import comparison, text, write, write_comparison

__all__ = ["comparison", "text", "write", "write_comparison"]
