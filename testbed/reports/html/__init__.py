"""Writes a run, or a comparison of two runs, as a self-contained HTML page.

`run_page` writes the page. `run_content` and `sweep_content` read its `content`, including the
`claim_entries` and the `replays`. `epidemics`, `epidemic_model` and `network_layout` build each
replay, and `gif` exports them as an animation. `charts` has the small charts, and `rendering` fills
the `templates/`. `results_server` serves all runs (`testbed open`).
"""

from testbed.reports.html.run_page import comparison, text, write, write_comparison

__all__ = ["comparison", "text", "write", "write_comparison"]
