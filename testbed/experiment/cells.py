"""Defines a loaded `Experiment` and its cells.

An experiment file lists values for settings such as the protocol and the number of hosts. Each
combination of these values is a `Cell`, and all combinations together are the grid.
"""

import re
from collections.abc import Mapping
from contextlib import nullcontext
from dataclasses import asdict, dataclass, field, replace
from functools import lru_cache
from typing import Any

from testbed.experiment.expect.bound import Bound, to_fields
from testbed.experiment.faults import Fault
from testbed.experiment.faults.weather import Weather
from testbed.experiment.probes.recurring_timers import Timer
from testbed.experiment.settings import RunSettings
from testbed.experiment.sources import Sources
from topologies import catalog
from topologies.formats import manifest_json
from topologies.graph import Graph, GraphError
from topologies.links import impairment_effects, rule_version

_NOT_IN_MANIFEST = (
    "by_size",
    "sources",
    "origin",
    "metrics",
    "fixed_size_topologies",
    "full_keys",
    "has_default_sizes",
)
"""The fields of `Experiment` that `Experiment.manifest` omits."""


@dataclass(frozen=True, slots=True)
class Cell:
    """One combination of settings. Its runs differ only in their seeds."""

    index: int
    protocol: str
    """The protocol's name. For a user's file, the file's name without `.py`."""
    protocol_source: str
    """The name or absolute path from which each host loads the protocol."""
    options: Mapping[str, Any]
    """The protocol's options, with defaults filled in."""
    topology: str
    parameters: Mapping[str, Any]
    """The topology's parameters, with defaults filled in."""
    nodes: int
    loss_ratio: float
    timing: str
    """How the hosts' rounds are aligned with each other; see `agents.timing`."""
    run: RunSettings
    """The settings from the experiment's table `[run]`."""
    faults: tuple[Fault, ...] = ()
    network: str = ""
    """The network as JSON, if the topology came from a user's file; see
    `topologies.formats.manifest_json`."""
    overlay: str = ""
    """The edge list that says which nodes are neighbours, from the file that `run.overlay` names;
    empty if there is none."""
    checked: bool = True
    """Whether the testbed checks that a node delivers only payloads that it has received; see
    `agents.receipts`. Claims are tested only on runs with this check."""
    impairment_rule: int = rule_version.LATEST
    """The version of the rule that combines several impairments (loss, delay, rate) of one link.
    The manifest records it."""
    left_out: tuple[str, ...] = ()
    """The features of a user's Mininet script that the experiment does not reproduce."""
    assumptions: tuple[str, ...] = ()
    """Notes on the file that the network was read from: which missing values were assumed, and
    which attributes were ignored."""
    first_repeat: int = 0
    """The index of the cell's first run, normally 0. A cell that adds runs to a stored result
    continues that result's numbering, so that the new runs get new seeds."""
    fixed_autos: tuple[str, ...] = ()
    """The settings of `run` that the user left on "auto", but whose values were copied from the
    stored result that this cell repeats or extends. The manifest still records them as "auto"."""
    dead_ratio: float | None = None
    """The fraction of hosts that are dead from the start; None if the user did not set it. Unless
    it is 0, one of `faults` kills these hosts."""
    timers: tuple[Timer, ...] = ()
    """The protocol's recurring timers, with the slowest first."""
    max_run_rounds: int | None = None
    """The limit on the length of a saturated run, in which all hosts gossip while the load is
    measured. Without a limit, the run is extended to cover the slowest of `timers`. It is the
    setting `rounds` if the user set that, and otherwise None."""
    may_share_faults: bool = False
    """Whether several runs may use the same randomly chosen faults, even in virtual time, which
    makes them faster. `testbed.experiment.faults.sampling` explains when that is safe."""
    early_loads: tuple[str, ...] = ()
    """The places ("core", "link" or "router") where the protocol causes extra load while a message
    is still spreading. Saturated runs miss that load, because every host starts with the
    message. It is empty for other kinds of run."""
    first_looks: tuple[tuple[str, int], ...] = ()
    """The user's claims that are tested repeatedly as runs are added (each test is a *look*), with
    the number of runs in each claim's first test. It is empty if the user has set the number of
    runs. In a saturated cell, the number is only a minimum: the first test uses all planned runs if
    there are more. See `testbed.verdicts.bounds.looks`."""
    label: str | float | None = None
    """The label that a script gave to these runs in `Gossip.save`."""

    def graph(self) -> Graph:
        """Returns the network of this cell. Cells with the same network share one object."""
        if self.network:
            return manifest_json.from_text(self.network)
        parameters = tuple(sorted(self.parameters.items()))
        return build_graph(self.topology, self.nodes, self.loss_ratio, parameters)

    def losses(self) -> set[float]:
        """Returns the distinct non-zero probabilities with which a link or a fault loses or
        corrupts a packet."""
        impairments = self.graph().impairments()
        for fault in self.faults:
            # A `weather` fault changes the links' impairments, one row of its `profile` at a time.
            if fault.profile is not None:
                weather = Weather(self.graph(), fault.profile)
                for row in range(len(fault.profile)):
                    impairments |= {*weather.take(row).values()}
        loss_ratios = set(map(impairment_effects.compute_loss_ratio, impairments))
        return (loss_ratios | {fault.loss_ratio or 0.0 for fault in self.faults}) - {0.0}


@dataclass(frozen=True, slots=True)
class Experiment:
    """A loaded experiment. Its cells are in the order of the grid, and `nodes` changes fastest."""

    name: str
    description: str
    claims: tuple[str, ...]
    variants: tuple[str, ...]
    """The modes of `testbed validate`, such as "quick", that emulate this experiment."""
    variant: str
    """The variant of the file that was loaded: "quick", "default" or "full"."""
    cells: tuple[Cell, ...]
    expect: tuple[Bound, ...] = ()
    """The user's claims, such as limits on metrics, from the table `[expect]` and `--expect`."""
    baseline: str = ""
    """The protocol that runs only for comparison with the user's programs. The claims in `expect`
    do not apply to it."""
    by_size: tuple[str, ...] = field(default=(), compare=False)
    """The names of the settings in `[run]` that have a separate value for each number of nodes."""
    sources: Sources = field(default_factory=Sources, compare=False, repr=False)
    """Copies of the user's files that were read to load the experiment."""
    origin: Mapping[str, Any] = field(default_factory=dict, compare=False, repr=False)
    """Entries for the manifest on where the experiment came from: the command's arguments, and the
    stored result to which it adds runs, if any."""
    metrics: tuple[str, ...] = field(default=(), compare=False)
    """The metrics that were chosen as the columns of the results table. They do not affect the
    runs, so `manifest` omits them."""
    fixed_size_topologies: tuple[str, ...] = field(default=(), compare=False)
    """The names of the topologies that have a fixed number of hosts, and so ignore `nodes`."""
    full_keys: Mapping[str, str] = field(default_factory=dict, compare=False, repr=False)
    """Maps each key that the user typed to its full form: `fan_out` to `protocol.fan_out`."""
    budget_s: float = field(default=0.0, compare=False)
    """The estimated time that the runner may spend on additional runs while a claim in `expect` is
    inconclusive; 0 if the user has set the number of runs."""
    has_default_sizes: bool = field(default=False, compare=False)
    """Whether the numbers of hosts are defaults, which neither the user nor a topology has set."""

    def manifest(self) -> dict[str, Any]:
        """Returns every parameter, with defaults filled in, as plain values for the manifest."""
        values = asdict(replace(self, sources=Sources(), origin={}))
        for cell in values["cells"]:
            del cell["first_repeat"], cell["may_share_faults"]
            for name in ("dead_ratio", "label"):
                if cell[name] is None:  # optional fields are stored only if they are set
                    del cell[name]
            if not cell["timers"]:
                del cell["timers"], cell["max_run_rounds"]
            for name in ("early_loads", "first_looks"):
                if not cell[name]:
                    del cell[name]
            for name in cell.pop("fixed_autos"):
                cell["run"][name] = None  # None means "auto"
        values["expect"] = tuple(map(to_fields, self.expect))
        for name in _NOT_IN_MANIFEST:
            del values[name]
        if not self.budget_s:
            del values["budget_s"]
        return values


def build_graph(
    topology: str, nodes: int, loss_ratio: float, parameters: tuple[tuple[str, Any], ...]
) -> Graph:
    """Builds the network of a topology. The result is cached, so calls with equal arguments return
    the same object."""
    return _build_cached(
        topology, catalog.get_cache_version(topology), nodes, loss_ratio, parameters
    )


@lru_cache(maxsize=64)
def _build_cached(
    topology: str,
    _file_version: int,
    nodes: int,
    loss_ratio: float,
    parameters: tuple[tuple[str, Any], ...],
) -> Graph:
    """Builds a topology. `_file_version` is only part of the cache key, so that an edited file is
    built again."""
    values = dict(parameters)
    # For a built-in topology, a stored cell must get the same core and host groups as when it ran.
    with nullcontext() if catalog.is_file(topology) else rule_version.use_stored_grouping(values):
        try:
            return catalog.build(topology, hosts=nodes, loss_ratio=loss_ratio, **values)
        except GraphError as error:  # an experiment calls the parameter `hosts` "nodes"
            error.args = (re.sub(r"^hosts = ", "nodes = ", str(error)),)
            raise
