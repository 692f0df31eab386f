"""Saved live gossip has rumors and saturated runs side by side."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

import pytest

import testbed
from testbed.evaluation.rows import cell_summary
from testbed.reports.plots.standard import overview
from testbed.reports.terminal import effects_table
from testbed.summary.answer import assembly, headline


@pytest.mark.long
def test_times_are_those_of_rumors_and_loads_those_of_saturated_runs(tmp_path: Path) -> None:
    common = {"protocols": "push", "nodes": [4, 8], "seed": 1, "results": tmp_path, "plots": False}
    results = [
        testbed.simulate("latency", repeats=3, **common),
        testbed.simulate("core_load", rounds=10, **common),
    ]
    live = [replace(r.tables, manifest={**r.tables.manifest, "script": {}}) for r in results]
    rows = [row for tables in live for row in cell_summary.summarize_cells(tables)]
    time, load = (result.headline.split(". ")[0].removesuffix(".") for result in results)
    load = load.replace(" hosts: ", " hosts, while all hosts gossip: ")
    assert headline.make_headline(rows).startswith(f"{time}. {load}.")
    spread, steady = map(effects_table.tabulate, assembly.make_answer(rows).tables)
    assert "†   averaged while the message spreads" in spread.notes
    assert "†   averaged while all hosts gossip" in steady.notes
    panels = overview.draw(live).axes
    shown = (panels[0], "rounds_to_all"), (panels[-1], "core_packets_per_round")
    for result, (axes, metric) in zip(results, shown, strict=True):
        means = [row[metric]["mean"] for row in result.summary]
        assert means in [[*line.get_ydata()] for line in axes.lines]
    assert "while all hosts gossip" in " ".join(panels[-1].get_ylabel().split())
