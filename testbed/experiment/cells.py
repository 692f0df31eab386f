"""A loaded experiment: its cells, one for each point of the grid."""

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


@dataclass(frozen=True, slots=True)
class Cell:
    """One point of the grid: everything that its runs have in common."""

    index: int
    protocol: str
    """The protocol's name. For a user's file, the file's name without `.py`."""
    protocol_source: str
    """The name or absolute path by which agents load the protocol."""
    options: Mapping[str, Any]
    """The protocol's options, with defaults filled in."""
    topology: str
    parameters: Mapping[str, Any]
    """The topology's parameters, with defaults filled in."""
    nodes: int
    loss_ratio: float
    timing: str
    run: RunSettings
    """The settings from the experiment's table `[run]`."""
    faults: tuple[Fault, ...] = ()
    network: str = ""
    """The network as a text, if the topology came from a user's file; see
    `topologies.formats.manifest_json`."""
    overlay: str = ""
    """The edge list that says which nodes are neighbours, from the file that `run.overlay` names;
    empty if there is none."""
    checked: bool = True
    """Whether the testbed checks that a node delivers only payloads that it has received, see
    `agents.receipts`. Runs without this check cannot support a claim."""
    impairment_rule: int = rule_version.LATEST
    """The version of the rule that combines several impairments (loss, delay, rate) of one link.
    The manifest records it."""
    left_out: tuple[str, ...] = ()
    """The features of a user's Mininet script that the experiment does not reproduce."""
    assumptions: tuple[str, ...] = ()
    """The assumed values and ignored attributes of the network's data file."""
    first_repeat: int = 0
    """The number of the cell's first repeat, normally 0. A cell that adds runs to a stored result
    continues that result's numbers, so that the new runs get new seeds."""
    fixed_autos: tuple[str, ...] = ()
    """The settings of `run` that were given as "auto", and have the values of a stored result which
    this cell repeats or extends."""
    dead_ratio: float | None = None
    """The setting `dead_ratio`, if it was given. Unless it is 0, one of `faults` has this share."""
    timers: tuple[Timer, ...] = ()
    """The protocol's recurring timers, with the slowest first."""
    max_run_rounds: int | None = None
    """The user's own `rounds`, if the cell is saturated and has timers. A timer that needs more
    does not lengthen the runs."""
    may_share_faults: bool = False
    """Whether many runs may share one draw of random faults to save time, even in virtual time.
    `testbed.experiment.faults.sampling` says when that is harmless."""
    early_loads: tuple[str, ...] = ()
    """For a saturated cell, the places ("core", "link", "router") that a spreading multicast loads
    with first copies or in its first rounds. The runs do not count these packets."""
    label: str | float | None = None
    """The name that a script has given to its conditions, with `Gossip.save`."""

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
    """The variants of `testbed validate`, such as "quick", that run this experiment on hosts."""
    variant: str
    """The variant that was loaded, such as "default" or "quick"."""
    cells: tuple[Cell, ...]
    expect: tuple[Bound, ...] = ()
    """The bounds on metrics, from the experiment's table `[expect]`."""
    baseline: str = ""
    """The protocol that runs only for comparison with the user's programs. The bounds in `expect`
    do not apply to it."""
    by_size: tuple[str, ...] = field(default=(), compare=False)
    """The names of the settings in `[run]` that have a separate value for each number of nodes."""
    sources: Sources = field(default_factory=Sources, compare=False, repr=False)
    """Copies of the user's files that were read to load the experiment."""
    origin: Mapping[str, Any] = field(default_factory=dict, compare=False, repr=False)
    """Entries for the manifest on where the experiment came from: the command's arguments, and the
    stored result to which it adds runs, if any."""
    metrics: tuple[str, ...] = field(default=(), compare=False)
    """The metrics that were chosen as the columns of the table. They change no run, so `manifest`
    leaves them out."""
    fixed_size_topologies: tuple[str, ...] = field(default=(), compare=False)
    """The names of the topologies that have a number of hosts of their own, and take no `nodes`."""
    full_keys: Mapping[str, str] = field(default_factory=dict, compare=False, repr=False)
    """What each key that the user typed stands for, such as `protocol.fan_out` for `fan_out`."""
    budget_s: float = field(default=0.0, compare=False)
    """The estimated work that may be spent on further runs to decide `expect`; 0 if the user has
    set the number of runs."""
    has_default_sizes: bool = field(default=False, compare=False)
    """Whether neither the user nor a topology has set the numbers of hosts."""

    def manifest(self) -> dict[str, Any]:
        """Returns every parameter, with defaults filled in, as plain values for the manifest."""
        values = asdict(replace(self, sources=Sources(), origin={}))
        for cell in values["cells"]:
            del cell["first_repeat"], cell["may_share_faults"]
            for name in ("dead_ratio", "label"):
                if cell[name] is None:  # such cells must equal the cells of older manifests
                    del cell[name]
            if not cell["timers"]:
                del cell["timers"], cell["max_run_rounds"]
            if not cell["early_loads"]:
                del cell["early_loads"]
            cell["run"] |= dict.fromkeys(cell.pop("fixed_autos"))
        values["expect"] = tuple(map(to_fields, self.expect))
        left_out = {"by_size", "sources", "origin", "metrics", "fixed_size_topologies", "full_keys"}
        left_out |= {"has_default_sizes"} if self.budget_s else {"has_default_sizes", "budget_s"}
        return {key: values[key] for key in values if key not in left_out}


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
    with nullcontext() if catalog.is_file(topology) else rule_version.use_stored_grouping(values):
        try:
            return catalog.build(topology, hosts=nodes, loss_ratio=loss_ratio, **values)
        except GraphError as error:  # in an experiment, the user sets `nodes`
            error.args = (re.sub(r"^hosts = ", "nodes = ", str(error)),)
            raise
