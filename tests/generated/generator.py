"""Draws tiny valid experiments that combine the testbed's features. A seed gives one experiment.

Protocols, their options, topologies, kinds of faults, impairments and shipped experiments come from
the product's own lists. So a new one is drawn on the day it appears, or the draw fails with its
name. Every fifth experiment is a shipped one with changed settings, so that claims are judged.
"""

from __future__ import annotations

import json
import tomllib
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from functools import cache
from pathlib import Path
from random import Random
from typing import Any

from agents import registry
from agents.api import Protocol
from agents.options import describe
from agents.timing import MODES
from testbed.experiment import experiment_file
from testbed.experiment.faults.kinds import KINDS, WHEN
from testbed.experiment.settings import KINDS as KINDS_OF_RUN
from topologies import catalog
from topologies.links.impairments import FIELDS

Table = dict[str, Any]

FILES = {
    "regions.csv": "rtt_ms,a,b,c\na,2,20,60\nb,20,2,30\nc,60,30,4\n",
    "town.csv": "rtt_ms,town\ntown,2\n",
    "cities.gml": """graph [
  node [ id 0 label "a" ] node [ id 1 label "b" ] node [ id 2 label "c" ] node [ id 3 label "d" ]
  edge [ source 0 target 1 delay_ms 5 ] edge [ source 1 target 2 delay_ms 20 loss_ratio 0.1 ]
  edge [ source 2 target 0 delay_ms 8 ] edge [ source 2 target 3 delay_ms 2 ]
]
""",
    "campus.py": """from topologies.graph import Impairment, Router, Shape, topology


@topology
def build() -> Shape:
    leaves = [Router("a", 1, "c"), Router("b", 1, "c", Impairment(loss_ratio=0.2))]
    return [Router("c", 0, None), *leaves], leaves
""",
}
"""Networks from files: regions, one region without links, a graph with a cycle, and a script."""

LINKS = {
    "two_subnets": "r0-r1",
    "star": "r0-r1",
    "hierarchy": "r0-r1",
    "chain": "r0-r1",
    "ring": "r0-r1",
    "./regions.csv": "a-b",
    "./cities.gml": "a-b",
    "./campus.py": "c-a",
}
"""A link between routers that faults can name."""
CYCLES = ("ring", "./regions.csv", "./cities.gml")
SMALL: dict[str, Table] = {
    "chain": {"subnets": 3},
    "ring": {"subnets": 4},
    "star": {"subnets": 3},
    "fat_tree": {"k": 2},
    "leaf_spine": {"leaves": 3},
    "random_geometric": {"neighbours": 5},
}
"""Parameters with which four hosts fill a topology."""
RADIO = ("grid", "random_geometric")
BY_RADIO = ("flood_gossip", "pbbf")
"""Protocols that only broadcast to their neighbours."""

IMPAIRMENTS = {
    "loss_ratio": ("loss_ratio=0.05", "loss_ratio=0.4"),
    "burst_packets": ("loss_ratio=0.2,burst_packets=4",),
    "bad_loss_ratio": ("loss_ratio=0.1,burst_packets=3,bad_loss_ratio=0.8",),
    "good_loss_ratio": ("loss_ratio=0.2,burst_packets=3,good_loss_ratio=0.05",),
    "delay_ms": ("delay_ms=5", "delay_ms=150"),
    "jitter_ms": ("delay_ms=10,jitter_ms=3",),
    "jitter_distribution": ("delay_ms=20,jitter_ms=3,jitter_distribution=normal",),
    "jitter_correlation": ("delay_ms=10,jitter_ms=3,jitter_correlation=0.5",),
    "reorder_ratio": ("delay_ms=30,reorder_ratio=0.3",),
    "duplicate_ratio": ("duplicate_ratio=0.2",),
    "corrupt_ratio": ("corrupt_ratio=0.1",),
    "rate_mbit": ("rate_mbit=0.05", "rate_mbit=1", "rate_mbit=20"),
    "queue_packets": ("rate_mbit=0.2,queue_packets=3", "rate_mbit=2,queue_packets=40"),
}
"""Texts that use each field of an impairment."""

FAULT_FIELDS: dict[str, Sequence[Any]] = {
    "at_s": (0, 0.01, 0.3, 1.5),
    "at_round": (0, 0, 0.5, 1, 2, 7),
    "at_infected": (0.3, 0.9),
    "between_rounds": ([0, 2], [1, 6]),
    "each_round": (0.1, 0.4),
    "for_s": (0.2, 2),
    "for_rounds": (1, 3, 100),
    "sets": ([0.25], [0.5], [1, 1], [[0, 1]]),
    "seconds": (-30, 2),
    "bit": (3, 31),
    "share": (0.2, 0.7),
    "period_s": (0.3, 1),
    "loss_ratio": (0.1, 0.6, 1.0),
    "leave_ratio": (0.05, 0.3),
    "away_rounds": (1, 4),
    "profile": ("weather.csv",),
}
WEATHER = "time_s,link,delay_ms,loss_ratio\n0,access,20,0.3\n1.5,access,5,0.06\n"

BOUNDS: dict[str, dict[str, Sequence[Table]]] = {
    "dissemination": {
        "residue": ({"most": 0}, {"most": 0.3}),
        "reach": ({"least": 1},),
        "rounds_to_all": ({"most": 3}, {"most": 50}),
        "seconds_to_all": ({"most": 1}, {"least": 0.1, "most": 2}),
        "traffic": ({"most": 4},),
    },
    "stream": {
        "delivery_ratio": ({"least": 1}, {"least": 0.7}),
        "longest_to_last": ({"most": 1},),
        "data_per_message": ({"most": 20},),
        "control_per_message": ({"most": 0},),
    },
}

METRICS = (
    *("rounds_to_half", "rounds_to_all", "seconds_to_p95", "t_last", "seconds_to_last"),
    *("longest_to_last", "residue", "reach", "delivery_ratio", "hosts_missed", "traffic"),
    *("sent_bytes", "duplicate_share", "data_per_message", "control_per_message"),
    *("core_packets_per_multicast", "busiest_link_packets_per_round"),
)
"""Times, shares, costs and loads that the reader can recount."""


@dataclass
class Case:
    """An experiment, and the files that it names."""

    seed: int
    tables: Table
    files: dict[str, str] = field(default_factory=dict)

    @property
    def metrics(self) -> list[str]:
        """The columns that every third case chooses. Its runs may lack some."""
        return Random(self.seed).sample(METRICS, 4) if self.seed % 3 == 1 else []

    def write(self, folder: Path) -> Path:
        """Writes all files into a folder. Returns the path of the experiment."""
        folder.mkdir(parents=True, exist_ok=True)
        for name, text in self.files.items():
            (folder / name).write_text(text)
        path = folder / f"case_{self.seed}.toml"
        path.write_text(self.text)
        return path

    @property
    def text(self) -> str:
        options = "".join(f"--metric {name} " for name in self.metrics)
        lines = [f"# testbed simulate ./case_{self.seed}.toml {options}--seed {self.seed}"]
        for name, body in self.tables.items():
            if name == "faults":
                parts = [("[[faults]]", fault) for fault in body]
            elif name in ("protocol", "topology"):
                parts = [(f"[{name}.{key}]", each) for key, each in body.items()]
            else:
                parts = [(f"[{name}]", body)]
            for head, table in parts:
                if table:
                    lines += ["", head, *(f"{key} = {_toml(v)}" for key, v in table.items())]
        return "\n".join(lines) + "\n"


def _toml(value: Any) -> str:
    if isinstance(value, dict):
        return f"{{ {', '.join(f'{key} = {_toml(each)}' for key, each in value.items())} }}"
    return json.dumps(value)


def draw(seed: int) -> Case:
    """The experiment of a seed."""
    rng = Random(seed)
    return with_files(seed, _changed(rng) if seed % 5 == 4 else _new(rng))


def with_files(seed: int, tables: Table) -> Case:
    """An experiment with the networks and profiles that it names."""
    named = json.dumps(tables)
    files = FILES | {"weather.csv": WEATHER}
    files |= {path.name: path.read_text() for path in experiment_file.FOLDER.glob("*.csv")}
    return Case(seed, tables, {name: text for name, text in files.items() if name in named})


def _new(rng: Random) -> Table:
    kind = rng.choice([*KINDS_OF_RUN, "dissemination", "dissemination", "stream"])
    wanted = rng.choice([None] * 12 + [*KINDS, *KINDS, "kill", "kill", "kill", "partition"])
    able = [
        name
        for name in registry.names()
        if (kind != "saturated" or _defines(name, "hold"))
        and (kind == "saturated" or wanted != "flip" or _defines(name, "flip"))
    ]
    protocol = rng.choice(able + [name for name in ("push", "push", "gossipsub") if name in able])
    wired = [name for name in catalog.names() if name not in RADIO]
    wired += [f"./{name}" for name in FILES] + ["two_subnets"] * 4
    topology = rng.choice(RADIO if protocol in BY_RADIO else wired)
    tables: Table = {
        "grid": {
            "protocol": [protocol],
            "topology": topology,
            "nodes": rng.choice([4, 9] if topology == "grid" else [4, 5, 6, 8, 8, 12]),
            "timing": rng.choice([*MODES, "free", "free", "free"]),
        },
        "protocol": {protocol: _options(rng, protocol)},
        "topology": {"default": dict(SMALL.get(topology, {}))},
        "run": _run(rng, kind),
        "faults": [],
    }
    for _ in range(rng.choice([0, 1, 1, 2])):
        _impair(rng, tables)
    if wanted:
        _add_fault(rng, tables, wanted)
        if rng.random() < 0.25:
            _add_fault(rng, tables, rng.choice([name for name in KINDS if name != "flip"]))
    others = [name for name in able if (name in BY_RADIO) == (protocol in BY_RADIO)]
    for axis in rng.sample(AXES, rng.choice([0, 0, 1, 1, 1, 2])):
        axis(rng, tables, others)
    if kind in BOUNDS and rng.random() < 0.2:
        metric = rng.choice(list(BOUNDS[kind]))
        share = rng.choice([{}, {"share": 0.5}])
        tables["expect"] = {metric: rng.choice(BOUNDS[kind][metric]) | share}
        tables["run"]["repeats"] = 6
    if isinstance(sizes := tables["grid"]["nodes"], list) and rng.random() < 0.5:
        key, values = rng.choice([("check_ms", [0, 300, 8]), ("payload_bytes", [64, 1000, 0])])
        tables["run"][key] = values[: len(sizes)]  # a value for each size
    return tables


def _defines(protocol: str, method: str) -> bool:
    return getattr(registry.load(protocol).protocol, method) is not getattr(Protocol, method)


def _options(rng: Random, protocol: str) -> Table:
    """Half of the time, one option that is a choice or a switch has a random value."""
    options = describe(registry.load(protocol).protocol.Options)
    switches = [each for each in options if each.choices or each.kind is bool]
    if not switches or rng.random() < 0.5:
        return {}
    option = rng.choice(switches)
    return {option.name: rng.choice(option.choices or (True, False))}


def _run(rng: Random, kind: str) -> Table:
    run: Table = {"kind": kind, "round_s": rng.choice([0.1, 0.5, 0.5, 1.0])}
    run["payload_bytes"] = rng.choice([64, 64, 64, 64, 0, 1200, 1201, 5000, 30000])
    if rng.random() < 0.15:
        run["check_ms"] = rng.choice([8, 300])
    if kind == "saturated":
        return run | {"sources": "all", "rounds": rng.choice([2, 6, 20])}
    run["repeats"] = rng.choice([1, 2, 3, 3, 5])
    run["linger_rounds"] = rng.choice([0, 0, 1, 3])
    if rng.random() < 0.7:
        run["horizon_rounds"] = rng.choice([1, 2, 4, 8, 12])
    if kind == "stream":
        run["sources"] = rng.choice(["one", "one", "2", "all"])
        run["messages"] = 1 if run["sources"] == "all" else rng.choice([1, 2, 4])
        run["interval_s"] = rng.choice([0, 0.2, 1.0])
    return run


def _topology(tables: Table) -> tuple[str, Table]:
    """The first topology of an experiment, and the table of its parameters."""
    name = _first(tables["grid"].get("topology", "two_subnets"))
    own = tables.setdefault("topology", {})
    return name, own[name] if name in own else own.setdefault("default", {})


def _first(value: Any) -> Any:
    return value[0] if isinstance(value, list) else value


def _impair(rng: Random, tables: Table) -> None:
    """Asks for loss or another impairment, in one of the ways that there are."""
    name, network = _topology(tables)
    ratio = rng.choice([0.05, 0.3, 0.3, 0.8])
    text = rng.choice(
        IMPAIRMENTS[rng.choice([*sorted(FIELDS), "loss_ratio", "rate_mbit", "rate_mbit"])]
    )
    ways: list[Table] = [{"loss_ratio": ratio}] * 2
    if name not in RADIO:
        ways += [
            {"access_delay_ms": 2, "core_delay_ms": rng.choice([10, 100])},
            {"link_loss_ratio": ratio, "loss": "end_to_end"},
            {"loss_ratio": min(ratio, 0.3), "loss": "per_link", "link_loss_ratio": 0.0},
            *({place: text} for place in ("access", "access_up", "core")),
            {"links": f"h2 {text}"},
            {"host_classes": f"50% {text}"},
            {"lan": "switched"},
        ]
    if name in LINKS:
        ways.append({"links": f"{LINKS[name]} {text}"})
    if name in LINKS and name not in CYCLES:
        ways.append({"core_up": text})
    way = dict(rng.choice(ways))
    if "loss_ratio" in way:
        tables["grid"]["loss_ratio"] = way.pop("loss_ratio")
    for place in way:  # a direction without delay could have no jitter
        if network.get(f"{place}_up") == "delay_ms=0":
            del network[f"{place}_up"]
    network |= way


def _add_fault(rng: Random, tables: Table, name: str) -> None:
    """Adds a fault of a kind, with a time, a place and the fields that the kind needs."""
    kind, run = KINDS[name], tables["run"]
    topology, network = _topology(tables)
    if run["kind"] == "saturated":  # the only fault that such a run allows
        if topology in LINKS and not tables["faults"]:
            detour = rng.choice([{}, {"reroute_s": 0}]) if topology in CYCLES else {}
            link = {"kind": "link_down", "link": LINKS[topology], "at_s": 0}
            tables["faults"].append(link | detour)
        return
    times = [each for each in (*WHEN, "at_s", "at_round", "at_round") if each in kind.fields]
    when = rng.choice([each for each in times if each != "at_infected" or run["kind"] != "stream"])
    lengths = [each for each in ("for_s", "for_rounds") if each in kind.fields]
    drawn = [when, *kind.needs, *([rng.choice(lengths)] if lengths and rng.random() < 0.4 else [])]
    fault = {"kind": name} | {each: rng.choice(FAULT_FIELDS[each]) for each in drawn}
    if "link" in kind.fields and topology in LINKS and when != "each_round" and rng.random() < 0.5:
        fault["link"] = LINKS[topology]
        if "reroute_s" in kind.fields and topology in CYCLES and rng.random() < 0.5:
            fault["reroute_s"] = 0.1
    elif "nodes" in kind.fields:
        if "down" in kind.steps and (topology in RADIO or network.get("lan") == "switched"):
            return  # these hosts have no link of their own
        fault["nodes"] = rng.choice([1, 1, 2, 0.25, 0.5, 0.75, [1, 2], "source", "source+1", "all"])
        several = run.get("sources", "one") != "one" or tables["faults"]
        if several or rng.random() < 0.2:
            fault["source"] = "any"
    if name == "weather" and (
        topology in RADIO or any(f["kind"] == name for f in tables["faults"])
    ):
        return
    tables["faults"].append(fault)


def _protocols(rng: Random, tables: Table, able: Sequence[str]) -> None:
    grid = tables["grid"]
    others = [name for name in able if name not in grid["protocol"]]
    grid["protocol"] += rng.sample(others, min(len(others), rng.choice([1, 1, 2, 3])))


def _sizes(rng: Random, tables: Table, _: Sequence[str]) -> None:
    square = tables["grid"]["topology"] == "grid"
    tables["grid"]["nodes"] = [4, 9] if square else rng.choice([[4, 8], [4, 6, 12]])


def _losses(rng: Random, tables: Table, _: Sequence[str]) -> None:
    tables["grid"]["loss_ratio"] = rng.choice([[0.0, 0.3], [0.0, 0.3, 0.9], [0.5, 0.1]])


def _fan_outs(rng: Random, tables: Table, _: Sequence[str]) -> None:
    """The fan-out, or else an option that is a choice or a switch."""
    protocol = tables["grid"]["protocol"][0]
    options = {each.name: each for each in describe(registry.load(protocol).protocol.Options)}
    if "fan_out" in options:
        tables["protocol"][protocol]["fan_out"] = rng.choice([[1, 3], [3, 1, 2]])
    elif names := [name for name, each in options.items() if each.choices or each.kind is bool]:
        option = options[rng.choice(names)]
        tables["protocol"][protocol] = {option.name: list(option.choices[:3] or (True, False))}


def _other_settings(rng: Random, tables: Table, _: Sequence[str]) -> None:
    """A setting of a fault, of the network, or the timing."""
    topology, network = _topology(tables)
    timed = [fault for fault in tables["faults"] if "at_round" in fault]
    if timed and rng.random() < 0.6:
        timed[0]["at_round"] = [0, 2]
    elif topology not in RADIO and rng.random() < 0.6:
        key, values = rng.choice(
            [("access_delay_ms", [0, 50]), ("access_up", ["", "rate_mbit=0.5", "loss_ratio=0.3"])]
        )
        network[key] = values
    else:
        tables["grid"]["timing"] = rng.sample(list(MODES), 2)


AXES: list[Callable[[Random, Table, Sequence[str]], None]] = [
    *(_protocols, _protocols, _sizes, _losses, _fan_outs, _other_settings)
]


@cache
def _shipped() -> dict[str, str]:
    """The text of each shipped experiment that has a protocol, which the simulator can run."""
    texts = {path.stem: path.read_text() for path in sorted(experiment_file.FOLDER.glob("*.toml"))}
    return {
        name: text
        for name, text in texts.items()
        if set(tomllib.loads(text)["grid"]["protocol"]) & set(registry.names())
        # These are `latency` and `core_load` with other settings.
        if not name.startswith(("limit_", "three_levels_scaling"))
    }


WORK = 4000
"""A shipped experiment is cut down to about so many pairs of a host and a round or a multicast."""


def _changed(rng: Random) -> Table:
    """A shipped experiment, made small, with one setting changed."""
    texts = _shipped()
    judged = [name for name, text in texts.items() if 'claims = ["C' in text]
    tables = tomllib.loads(texts[rng.choice([*texts, *judged])])
    for length in ("quick", "default", "full"):
        tables.pop(length, None)
    tables["experiment"] = {"claims": tables["experiment"].get("claims", [])}
    tables.setdefault("faults", [])
    _shrink(rng, tables)
    run = tables["run"]
    changes = ["size", "check", "timing", "horizon", "length", "targets"]
    change = rng.choice(["network"] * 5 + ["fault"] * 2 + changes)
    if change == "length":
        run |= {"linger_rounds": 0} | ({"messages": 2} if run.get("messages", 1) > 2 else {})
    elif change == "targets":
        for name in tables["grid"]["protocol"]:
            if hasattr(registry.load(name).protocol.Options, "replacement"):
                tables["protocol"].setdefault(name, {}).update(fan_out=3, replacement=False)
    elif change == "network":
        _impair(rng, tables)
    elif change == "fault":
        _add_fault(rng, tables, rng.choice([name for name in KINDS if name != "flip"]))
    elif change == "size" and "payloads" not in run:
        run["payload_bytes"] = rng.choice([2000, 5000])
    elif change == "check":
        run["check_ms"] = rng.choice([20, 700])
    elif change == "horizon":
        run["horizon_rounds"] = rng.choice([2, 4])
    else:
        tables["grid"]["timing"] = rng.choice(MODES)
    return tables


def _shrink(rng: Random, tables: Table) -> None:
    """Leaves at most two protocols, two values of each option, and small groups with few runs."""
    grid, run = tables["grid"], tables["run"]
    protocols = [name for name in grid["protocol"] if name in registry.names()]
    grid["protocol"] = sorted(rng.sample(protocols, min(2, len(protocols))), key=protocols.index)
    own = tables.get("protocol", {})
    tables["protocol"] = {name: own[name] for name in own if name in ("default", *grid["protocol"])}
    cells = len(grid["protocol"])
    for table in (grid, *tables["protocol"].values(), *tables.get("topology", {}).values()):
        for key, values in table.items():
            if isinstance(values, list) and key not in ("protocol", "nodes"):
                table[key] = values[:2] if cells < 3 else [rng.choice(values)]
                cells *= len(table[key])
    if "default" in tables["protocol"]:  # an option that none of the protocols has is refused
        plugins = [registry.load(name).protocol for name in grid["protocol"]]
        known = {option.name for plugin in plugins for option in describe(plugin.Options)}
        shared = tables["protocol"]["default"]
        tables["protocol"]["default"] = {key: shared[key] for key in shared if key in known}
    for key, value in run.items():
        by_size = (
            value.get("default", next(iter(value.values()))) if isinstance(value, dict) else value
        )
        run[key] = _first(by_size)
    saturated = run["kind"] == "saturated"
    sizes = [8, 12, 16, 24, 32] if saturated else [6, 8, 12, 16] if cells < 3 else [8, 16]
    grid["nodes"] = sizes if len(grid["nodes"]) > 2 else [9 if "grid" in grid["topology"] else 8]
    run |= {
        "concurrent": 1,
        "round_s": 0.5 if run.get("round_s") == "auto" else run.get("round_s", 0.5),
    }
    hosts = cells * sum(grid["nodes"])
    if saturated:
        run["rounds"] = max(10, WORK // hosts)
        return
    for key, most in (
        ("messages", 2 if run.get("sources") == "all" else 11),
        ("linger_rounds", 11),
    ):
        if key in run:
            run[key] = min(run[key], most)
    rounds = 8 + run.get("linger_rounds", 0) + 4 * run.get("messages", 0)
    run["repeats"] = max(2, min(20, WORK // (hosts * rounds)))
