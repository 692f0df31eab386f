"""docs/reference/json.md names the fields that `--json` prints: all of them, and no others."""

from __future__ import annotations

import json
import re
from collections import defaultdict
from dataclasses import replace
from pathlib import Path

import pandas as pd
import pytest

from testbed.analysis import metrics, omitted_delay
from testbed.analysis.queries import program_runs
from testbed.cli import main
from testbed.cli.commands.list import KINDS
from testbed.emulator import lab
from testbed.evaluation.rows import cell_summary
from testbed.experiment.plan.batches import batches
from testbed.runner.remote import dispatch, machines
from testbed.runner.simulation import events
from testbed.teaching.grading import grade_class
from testbed.teaching.grading.grade import Grade
from testbed.verdicts.bounds import censoring

pytestmark = pytest.mark.long

PAGE = (Path(__file__).parents[2] / "docs" / "reference" / "json.md").read_text(encoding="utf-8")
SWEPT = "protocol.push.fan_out"
ANY_OF = {"METRIC": set(metrics.names()), "KEY": {SWEPT, "grid.nodes"}}
"""Rows of the page that stand for several fields."""

GHOST = '''
"""Delivers a multicast that nobody sent, once it has crashed."""
from dataclasses import dataclass
from agents.api import Deliver, Message, MessageId, Protocol

@dataclass(frozen=True)
class NoOptions:
    """None."""

class Ghost(Protocol):
    """Breaks its promise only where a node starts again."""
    Options = NoOptions
    back = False

    def multicast(self, payload, now):
        id, kept = self.new_id()
        return [kept, Deliver(id)]

    def on_stored(self, key, value):
        self.back = True

    def on_start(self, now):
        return [Deliver(MessageId(self.view.me, 999))] if self.back else []
'''

CAMPUS = """
from mininet.topo import Topo

class Campus(Topo):
    def build(self):
        hub = self.addSwitch("hub0")
        for number in (1, 2, 3):
            self.addLink(hub, building := self.addSwitch(f"b{number}"))
            for floor in range(6):
                self.addLink(building, switch := self.addSwitch(f"f{number}{floor}"))
                for host in range(2):
                    self.addLink(switch, self.addHost(f"h{number}{floor}{host}"))
"""
"""The testbed chooses its core. With topology_aware, the buildings' switches are busier."""


def tables(page):
    """The type of each field, by the section's anchor."""
    found = {}
    for section in re.split(r"^##+ ", page, flags=re.M)[1:]:
        heading = section.partition("\n")[0]
        rows = re.findall(r"^\| (`[\w`, ]+`) \| ((?:\\\||[^|])*) \|", section, re.M)
        found[heading.lower().replace(" ", "-")] = {
            name: kind for names, kind in rows for name in re.findall(r"\w+", names)
        }
    for fields in found.values():
        for name, kind in fields.items():
            if shared := re.fullmatch(r"as in .*\(#([\w-]+)\)", kind):
                fields[name] = found[shared[1]][name]
    for document in re.findall(r"^\| `testbed .*\(#([\w-]+)\)", page, re.M):
        found[document]["schema"] = "number"
    found["row-of-a-sweep"] |= {
        name: kind for name, kind in found["cell"].items() if name not in found["row-of-a-sweep"]
    }
    return found


def unlike(documents, sections):
    """The fields that are printed and not on the page, and those on the page that are not printed.

    A type that links to another section is described there.
    """
    printed, unknown = defaultdict(set), set()

    def read(value, name):
        if isinstance(value, list):
            for each in value:
                read(each, name)
        elif isinstance(value, dict):
            for key, inner in value.items():
                row = next((row for row, names in ANY_OF.items() if key in names), key)
                if row not in sections[name]:
                    unknown.add((name, key))
                    continue
                printed[name].add(row)
                link = re.search(r"\(#([\w-]+)\)", sections[name][row])
                if link:
                    read(inner, link[1])

    for name, document in documents:
        read(document, name)
    missing = {
        (name, row) for name in printed for row in sections[name] if row not in printed[name]
    }
    unread = {name for name, rows in sections.items() if rows} - set(printed)
    return unknown, missing | unread


@pytest.mark.thorough
def test_the_page_names_the_fields_that_are_printed(tmp_path, capfd, monkeypatch):
    # The doctor would try the kernel in a lab; what it prints has the same form without one.
    monkeypatch.setattr(lab, "problem", lambda: "no lab in this test; run the doctor itself")
    ghost = tmp_path / "ghost.py"
    ghost.write_text(GHOST)
    at = ["--results", str(tmp_path)]
    small = ["latency", "--protocol", "push", "--set", "nodes=8", "--repeats", "2", *at]
    small += ["--set", "link_loss_ratio=0.1"]
    chosen = ["--metric", "rounds_to_all"]
    load = ["core_load", "--protocol", "push", "--set", "nodes=8", "--set", "rounds=400"]
    (tmp_path / "campus.py").write_text(CAMPUS)
    campus = ["latency", "--set", f"topology={tmp_path / 'campus.py'}", "--set", "nodes=36"]
    campus += ["--repeats", "5"]
    lossless = ["latency", "--protocol", "push", "--set", "nodes=8", "--repeats", "5"]
    single = [*load, "--set", "repeats=1"]  # its interval leaves out other runs
    claimed = ["latency", "--protocol", "push", "--set", "nodes=3,6,12,24,48"]
    claimed += ["--repeats", "2", "--expect", "traffic = O(N)"]  # it stays open
    claimed += ["--expect", "traffic(nodes=6) <= traffic(nodes=3)"]
    claimed += ["--expect", "rounds_to_reach 50% = O(N)"]
    rare = ["latency", "--protocol", "centralized", "--set", "nodes=8", "--repeats", "3"]
    rare += ["--set", "loss_ratio=0.0001"]
    cut_short = [*lossless, "--set", "horizon_rounds=1"]  # its percentiles are lower bounds
    aside = ["--seed", "1", "--no-plots", "--results", str(tmp_path / "aside")]

    def printed(*arguments):
        assert main([*arguments, "--json"]) in ((4,) if "--expect" in arguments else (0, 1, 3))
        return json.loads(capfd.readouterr().out)

    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path / "config"))
    machines.save_machine(machines.Machine("lab1", "host"))
    simulated = printed("simulate", *small)
    monkeypatch.setattr(dispatch, "fetch", lambda *_: [Path(simulated["run_dir"])])
    documents = [
        *(("list", printed("list", kind)) for kind in KINDS),
        ("check", printed("check", "push", "--schedules", "1")),
        ("check", printed("check", str(ghost))),
        ("grades", grade_class.make_json_document([Grade("mine.py", True, 10, ())])),
        ("doctor", printed("doctor")),
        ("results", simulated),
        ("results", printed("simulate", *load, "--no-plots", "--results", str(tmp_path / "load"))),
        *(("results", printed("simulate", *each, *aside)) for each in (campus, lossless, single)),
        ("results", printed("simulate", *claimed, *aside)),
        *(("results", printed("simulate", *each, *aside)) for each in (rare, cut_short)),
        ("sweep", printed("sweep", *claimed, *aside, "--simulate", f"--over={SWEPT}=1")),
        ("list-of-results", printed("list", "results", *at)),
        ("fetched-runs", printed("remote", "fetch", "lab1", *at)),
        ("machines", printed("remote", "list")),
        ("plots", printed("plot", "latest", "infection_curve", *at)),
        ("report", printed("report", *at)),
        ("comparison", printed("compare", "latest", "latest", *at)),
        ("sweep", printed("sweep", *small, "--simulate", "--over", f"{SWEPT}=1")),
        ("sweep", printed("sweep", *load, "--simulate", "--over", f"{SWEPT}=1", *at)),
        *(
            ("sweep", printed("sweep", *each, *aside, "--simulate", "--over", f"{SWEPT}=1"))
            for each in (campus, lossless, single)
        ),
    ]
    # The simulator shares draws of faults only with the batches of real time.
    monkeypatch.setattr(events, "batches", lambda *arguments, simulated: batches(*arguments))
    shared = [*lossless, "--set", "dead_ratio=0.25", "--set", "concurrent=2"]
    timer = ["core_load", "--protocol", str(Path(__file__).parents[1] / "data/claims/sync30.py")]
    timer += ["--set", "rounds=10", "--repeats", "2"]
    documents += [
        ("results", printed("simulate", *shared, *aside)),
        ("results", printed("simulate", *timer, "--set", "nodes=4", *aside)),
        ("sweep", printed("sweep", *timer, *aside, "--simulate", "--over=nodes=4")),
    ]
    add_load_fields = cell_summary._add_load_fields

    def add_as_one_rumor(row, stored, *others):
        """Only a script stores a rumor's load in parts, which share a seed."""
        manifest = {**stored.manifest, "script": {}}
        parts = replace(stored, runs=stored.runs.assign(seed=1), manifest=manifest)
        add_load_fields(row, parts, *others)

    monkeypatch.setattr(cell_summary, "_add_load_fields", add_as_one_rumor)
    documents += [
        ("results", printed("simulate", *load, *aside)),
        ("sweep", printed("sweep", *load, *aside, "--simulate", f"--over={SWEPT}=1")),
    ]
    # Only a script, which needs hosts, can abandon a run.
    monkeypatch.setattr(censoring, "count_abandoned_runs", lambda _: 1)
    # Programs need hosts, so push stands in for one that is polled.
    monkeypatch.setattr(
        program_runs, "get_programs", lambda _: {"push": {"ask": "?", "ask_s": 0.5}}
    )
    # Only emulation in virtual time omits the delay of a rate limit.
    monkeypatch.setattr(
        omitted_delay, "compute_omitted_seconds", lambda at: pd.Series(0.001, at.runs["run"])
    )
    documents += [
        ("results", printed("simulate", *lossless, *chosen, *aside)),
        ("sweep", printed("sweep", *lossless, *chosen, *aside, "--simulate", f"--over={SWEPT}=1")),
    ]
    assert unlike(documents, tables(PAGE)) == (set(), set())

    renamed = PAGE.replace("| `schedules` |", "| `schedule_count` |")
    assert unlike(documents, tables(renamed)) == (
        {("check", "schedules")},
        {("check", "schedule_count")},
    )
