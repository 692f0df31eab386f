"""Simulates pairs of equal cells, with each kind of run and each source of memory.

The two cells differ only in the option `colour`, which no protocol reads. So every effect is false.
The truth of a figure is its value by hand, or else its mean in all other cells.
"""

from __future__ import annotations

import tempfile
from dataclasses import astuple, dataclass
from pathlib import Path
from statistics import fmean

from testbed.evaluation.rows import cell_summary
from testbed.records import run_directory
from testbed.summary.answer import assembly
from tests.generated import simulation

LOAD = "core_packets_per_round"

_COLOURED = """
from dataclasses import dataclass

from agents import registry
from agents.options import option

class Coloured(registry.load({name!r}).protocol):
    @dataclass(frozen=True)
    class Options(registry.load({name!r}).protocol.Options):
        colour: int = option(1, help="has no effect")
"""

FIXED_VIEW = """
from dataclasses import dataclass

from agents.api import Deliver, Message, Protocol, Send
from agents.options import option

class Rumor(Message):
    __slots__ = ()

class FixedView(Protocol):
    MESSAGES = (Rumor,)

    @dataclass(frozen=True)
    class Options:
        colour: int = option(1, help="has no effect")

    def __init__(self, view, options, rng):
        super().__init__(view, options, rng)
        self.rumors = {}
        self.peers = rng.sample([node for node in view.everyone if node != view.me], 4)

    def multicast(self, payload, now):
        id, store = self.new_id()
        return [store, *self.hold(id, payload, now)]

    def hold(self, id, payload, now):
        return self.on_message(Rumor(*id, body=payload), self.view.me, now)

    def on_message(self, message, sender, now):
        if message.id in self.rumors:
            return []
        self.rumors[message.id] = message
        return [Deliver(message.id)]

    def on_round(self, k, now):
        return [Send(self.rng.choice(self.peers), rumor) for rumor in [*self.rumors.values()] * 2]
"""

SLOW_TIMER = FIXED_VIEW.replace("] * 2]", "] * 2 * (k % 20 == 0)]")
"""It sends only in every 20th round."""

_WEATHER = "time_s,link,loss_ratio,burst_packets\n0,core,0.1,5\n0.7,core,0.5,10\n2,core,0.1,5\n"

KINDS = {
    "dissemination": "",
    "saturated": 'kind = "saturated"\nsources = "all"',
    "stream": 'kind = "stream"\nmessages = 3\ninterval_s = 0.2\nhorizon_rounds = 20',
    "detector": 'kind = "stream"\nmessages = 0\nduration_s = 12.0',
}
"""The table `[run]` of each kind of run."""

_BURSTS = '[topology.default]\ncore = "loss_ratio=0.3,burst_packets=30"'
_KILL = '[[faults]]\nkind = "kill"\nnodes = {}\n{}\n'
_MEMORIES = {
    "bursts": _BURSTS,
    "bursts, concurrent": f"concurrent = 10\n{_BURSTS}",
    "weather": '[[faults]]\nkind = "weather"\nat_s = 0\nprofile = "weather.csv"',
    "faults": _KILL.format(4, "at_s = 0"),
    "timed faults": _KILL.format(2, "between_rounds = [0, 3]"),
    "faults, concurrent": "concurrent = 10\n" + _KILL.format(4, "at_s = 0"),
    "fixed views": "",
    "slow timer": "",
    "queues": '[topology.default]\ncore = "rate_mbit=0.01,queue_packets=5"',
    "long delays": "[topology.default]\ncore_delay_ms = 900",
    "random field": "",
}
"""What follows that table, for each source of memory."""

_UNIFORM_LOAD = 2 * 32 / 7
"""The fan-out, times the ordered pairs of hosts in different subnets, over N - 1."""


@dataclass(frozen=True)
class Case:
    kind: str
    memory: str
    load: float | None = None
    """The core's packets per round, if they are known by hand."""

    def write(self, folder: Path, cells: int) -> Path:
        """Writes the experiment and its files. Returns the path of the experiment."""
        is_radio, is_detector = self.memory == "random field", self.kind == "detector"
        name = "flood_gossip" if is_radio else "swim" if is_detector else "push"
        code, options = _COLOURED.format(name=name), 'retention = "forever"' * (name == "push")
        if own_code := {"fixed views": FIXED_VIEW, "slow timer": SLOW_TIMER}.get(self.memory):
            code, options = own_code, ""
        (folder / "mine.py").write_text(code)
        (folder / "weather.csv").write_text(_WEATHER)
        lines = [
            '[grid]\nprotocol = "./mine.py"',
            'nodes = 20\ntopology = "random_geometric"' if is_radio else "nodes = 8",
            f"[protocol.mine]\ncolour = {[*range(cells)]}\n{options}",
            "[run]",
            # The subclass stands for push, whose runs have 10 rounds.
            "rounds = 10" if self.kind == "saturated" and not own_code else "",
            f"{KINDS[self.kind]}\n{_MEMORIES[self.memory]}",
            _KILL.format([7], "at_s = 1.0") * (is_detector and "faults" not in self.memory),
        ]
        (folder / "equal.toml").write_text("\n".join(lines))
        return folder / "equal.toml"


_COMMON = ("bursts", "weather", "faults", "timed faults", "faults, concurrent", "queues")
CASES = (
    *(Case("dissemination", memory) for memory in (*_COMMON, "fixed views", "random field")),
    Case("saturated", "bursts", 0.7 * _UNIFORM_LOAD),
    Case("saturated", "bursts, concurrent", 0.7 * _UNIFORM_LOAD),
    Case("saturated", "fixed views", _UNIFORM_LOAD),
    Case("saturated", "long delays", _UNIFORM_LOAD),
    Case("saturated", "queues"),
    *(Case("stream", memory) for memory in (*_COMMON, "fixed views")),
    *(Case("detector", memory) for memory in _COMMON),
    Case("saturated", "slow timer", _UNIFORM_LOAD / 20),
)
"""Saturated runs allow no weather and no random faults."""


@dataclass
class Tally:
    experiments: int = 0
    with_effect: int = 0
    with_remark: int = 0
    """Experiments whose output says that its intervals leave out the field."""
    intervals: int = 0
    covering: int = 0

    def __add__(self, other: Tally) -> Tally:
        return Tally(*map(sum, zip(astuple(self), astuple(other), strict=True)))


def measure(case: Case, seed: int, experiments: int) -> Tally:
    """Answers so many pairs of cells. The intervals are those of the measures in their effects.

    All cells are simulated in one run directory, because each directory costs more than its runs.
    Every cell derives seeds of its own from `seed`.
    """
    with tempfile.TemporaryDirectory() as folder:
        file = case.write(Path(folder), 2 * experiments)
        rows = cell_summary.summarize_cells(run_directory.load(simulation.record(file, seed, ())))
    tally, metrics = Tally(experiments), set()
    for pair in zip(rows[::2], rows[1::2], strict=True):
        answer = assembly.make_answer(pair)
        tally.with_effect += any(each["verdict"] in ("higher", "lower") for each in answer.effects)
        tally.with_remark += any("exclude the variation" in remark for remark in answer.remarks)
        metrics |= {each["metric"] for each in answer.effects if each["measure"] != "coverage"}
    for metric in metrics:
        figures = [row[metric] for row in rows if row.get(metric, {}).get("sd") is not None]
        for figure in figures:
            others = [other["mean"] for other in figures if other is not figure]
            if figure["low"] is not None and others:  # equal runs have no interval
                truth = case.load if case.load and metric == LOAD else fmean(others)
                tally.intervals += 1
                tally.covering += figure["low"] <= truth <= figure["high"]
    return tally
