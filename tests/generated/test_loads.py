"""Whatever a fault does to the packets, each figure that is called a load is what routers counted.

A protocol that stops runs beside one that does not, because the senders' traces may then stand in
for the counts.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from pathlib import Path
from random import Random
from statistics import fmean

import pytest

from testbed.experiment.faults.kinds import KINDS
from testbed.records import run_directory
from testbed.reports.plots import general
from testbed.reports.plots.general import labels, layout
from testbed.reports.terminal import text_tables
from testbed.runner import tasks
from tests.generated import answer_table, generator, recount, screen
from tests.generated.recount import Cell
from tests.generated.screen import NUMBER, shows
from tests.generated.simulation import simulate

pytestmark = pytest.mark.long

PROTOCOLS = ["push", "push_pull"]
TOPOLOGIES = ("two_subnets", "star", "hierarchy", "./cities.gml")
"""Each kind of fault gets one of the last three, and also the first one."""
LOAD = re.compile(r"\b(?:load|core|busiest|between groups)\b|Mbit/s")
CLAUSE = re.compile(
    rf"((?:busiest )?\w+'s load|core load|load between groups)[a-z ]+({NUMBER}(?: [a-z]+ "
    f"{NUMBER})*) packets?"
)
TRACES_AS_LOAD = re.compile(r"(?:are|is|:) the core load")


def draw(kind: str, topology: str) -> generator.Case:
    """The fault begins while the multicast spreads, and ends soon, so that runs reach all hosts."""
    rng, fields = Random(f"{kind} {topology}"), KINDS[kind].fields
    fault = {"kind": kind} | {
        name: rng.choice(generator.FAULT_FIELDS[name]) for name in KINDS[kind].needs
    }
    fault |= {"at_round": rng.choice([0.5, 1])}
    fault |= {"for_rounds": rng.choice([2, 3])} if "for_rounds" in fields else {}
    if "link" in fields:
        fault["link"] = generator.LINKS[topology]
    elif "nodes" in fields:
        fault["nodes"] = 0.25
    # The answer is a sentence for two protocols, and a table for three.
    protocols = PROTOCOLS + ["pull"] * (topology != "two_subnets")
    protocols = protocols if kind != "flip" else ["state_gossip"]
    experiment = {
        "grid": {"protocol": protocols, "topology": topology, "nodes": 12},
        "protocol": {"push": {"fan_out": 4}} if "push" in protocols else {},
        "topology": {"default": generator.SMALL.get(topology, {})},
        "run": {"repeats": 4, "round_s": 0.5, "horizon_rounds": 30},
        "faults": [fault],
        "expect": {"seconds_to_all": {"most": 10}},  # adds the columns in Mbit/s
    }
    return generator.with_files(rng.randrange(1000), experiment)


def are_traces_counted(cell: Cell) -> bool:
    """Whether `batches` has the packets that each run sent to other subnets, but for 2%."""
    subnet = [host.subnet for host in cell.graph.hosts]
    sent = [sum(subnet[e.host] != subnet[e.peer] for e in run.sends) for run in cell.runs]
    counted = [batch.core_packets or 0 for batch in cell.batches]
    return sum(abs(a - b) for a, b in zip(sent, counted, strict=True)) <= 0.02 * sum(sent)


def counted_loads(cell: Cell, name: str) -> list[float]:
    """The means that the routers' counts allow for a load of that name."""
    metrics = ["core_packets_per_round", *["core_crossings_per_round"] * are_traces_counted(cell)]
    if "Mbit/s" in name:
        metrics = ["core_mbit_per_second"]
    elif "multicast" in name:
        metrics = ["core_packets_per_multicast"]
    elif re.search("busiest|load of", name):
        metrics = [f"busiest_{'link' if 'link' in name else 'router'}_packets_per_round"]
    if "between groups" in name:
        metrics = [metrics[0].replace("core", "between_groups")]
    return [fmean(values) for metric in metrics if (values := cell.values(metric))]


def is_load(name: str, notes: str) -> bool:
    """A figure that says "sent" is no load, unless a note calls it one."""
    if "sent" in name.split():
        return "between subnets" in name and bool(TRACES_AS_LOAD.search(notes))
    return bool(LOAD.search(name))


Printed = tuple[str, str, Sequence[Cell]]
"""The name of a load, its number, and the cells that it may be about."""


def in_table(read: screen.Screen, cells: Sequence[Cell]) -> Iterator[Printed]:
    for row, cell in zip(read.rows, cells, strict=True):
        for head, text in row.items():
            if is_load(head, read.legend) and (number := re.search(NUMBER, text)):
                yield head, number[0], [cell]


def in_answer(read: screen.Screen, cells: Sequence[Cell]) -> Iterator[Printed]:
    """The means in each clause on a load, and in each column whose title names one."""
    for name, amounts in CLAUSE.findall(read.text):
        yield from ((name, each, cells) for each in re.findall(NUMBER, amounts))
    for row, cell in answer_table.find_cells(read, cells).items() if read.table else ():
        for (title, head), text in row.entries.items():
            if head == "mean" and is_load(title, "") and (number := re.search(NUMBER, text)):
                yield title, number[0], [cell]


def in_comparison(run_dir: Path, cells: Sequence[Cell]) -> Iterator[Printed]:
    if len(cells) > 1:
        found = tasks.compare(*PROTOCOLS, run=str(run_dir), metrics=(), results=run_dir)
        columns = {each.head: each.cells for each in text_tables.make_comparison_columns(found)}
        for index, name in enumerate(columns["metric"]):
            if is_load(name, " ".join(text_tables.list_comparison_notes(found))):
                yield from ((name, columns[cell.protocol][index], [cell]) for cell in cells[:2])


def in_overview(run_dir: Path, cells: Sequence[Cell]) -> Iterator[Printed]:
    drawn = general.cells_of([run_directory.load(run_dir)])
    for metric in layout.choose_default_metrics(drawn)[0]:
        if is_load(name := " ".join(labels.describe_metric(metric, drawn)), ""):
            for point, cell in zip(drawn, cells, strict=True):
                if metric in point.row:
                    yield name, f"{point.row[metric]['mean']:.4f}", [cell]


@pytest.mark.thorough
@pytest.mark.parametrize(
    ("kind", "topology"),
    [
        pytest.param(kind, TOPOLOGIES[at], marks=[pytest.mark.thorough] if index and not at else [])
        for index, kind in enumerate(KINDS)
        for at in (0, 1 + index % 3)
    ],
)
def test_each_printed_load_was_counted(kind: str, topology: str, tmp_path: Path) -> None:
    case = draw(kind, topology)
    output = simulate(case.write(tmp_path), case.seed)
    cells = recount.read(output.run_dir, output.graphs)
    places = {
        "table": [*in_table(output.read(), cells)],
        "answer": [*in_answer(output.read(), cells)],
        "compare": [*in_comparison(output.run_dir, cells)],
        "overview": [*in_overview(output.run_dir, cells)],
    }
    wrong = [
        f"{place}: {name} is {number}, but routers counted {counted}"
        for place, printed in places.items()
        for name, number, own in printed
        for counted in [[load for cell in own for load in counted_loads(cell, name)]]
        if not any(shows(number, load) for load in counted)
    ]
    assert not wrong, "\n".join([case.text, output.screen, *wrong])
    assert places["table"]
    assert all(places.values()) or kind != "kill", "a place was not read"
