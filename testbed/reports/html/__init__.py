"""A run, or a comparison of two, as one HTML page that needs no other file and no network.

`run_page` writes the page, from the `content` of the run directory. `epidemics`, `epidemic_model`
and `network_layout` make the drawings that can be played, and `gif` the same as an animation.
`charts` has the small charts, and `rendering` fills the `templates/`. `results_server` serves all
runs (`testbed open`).
"""

from testbed.reports.html.run_page import comparison, text, write, write_comparison

__all__ = ["comparison", "text", "write", "write_comparison"]
