"""Pages about the experiment file, and about the experiments, topologies and metrics that ship."""

from __future__ import annotations

import inspect
from collections.abc import Iterable, Mapping
from dataclasses import asdict
from typing import Any

from agents import timing
from agents.options import describe
from testbed.experiment import expectations, experiment_file, loader, plugin_index
from testbed.experiment.files import networks
from testbed.experiment.settings import ENGINE_DESCRIPTIONS, Grid, RunSettings
from testbed.reports.docs import interfaces
from testbed.reports.docs.markdown import format_header, format_table
from topologies.graph import Impairment


def make_pages() -> dict[str, str]:
    """Returns the text of each page, by the name of its file."""
    return {
        "experiment-file.md": _make_experiment_file_page(),
        "experiments.md": _make_experiments_page(),
        "topologies.md": _make_topologies_page(),
        "metrics.md": _make_metrics_page(),
    }


def _make_experiment_file_page() -> str:
    heading = format_table(
        ("Key", "Meaning"), ((f"`{k}`", v) for k, v in experiment_file.ABOUT.items())
    )
    bound = [
        (f"`{name}`", about) for name, _, _, about in interfaces.list_fields(expectations.Bound)
    ]
    header = format_header(
        "The experiment file", "testbed/experiment/settings.py and its neighbours"
    )
    return f"""{header}
An experiment is a TOML file; the [tutorial](../tutorial.md#4-write-an-experiment) has an example.
Every table is optional. A list in `[grid]`, `[protocol]`, `[topology]` or `[[faults]]` is an axis,
and the experiment has a cell for each combination, up to {loader.MOST_CELLS:,}.

`--set KEY=VALUE` changes one value. A key has dots, as in `run.repeats`, `protocol.push.fan_out` or
`faults.0.share`. Its last word is enough if only one table has it: `--set nodes=16,64`.
A key can also name [one field of an impairment](topologies.md#levels), as `access.delay_ms` does.
A ratio of the grid, a network or a fault may be a percentage: `loss_ratio=20%`.

## `[experiment]`

{heading}
## `[grid]`

{_tabulate_settings(Grid)}
{inspect.getdoc(timing)}

## `[protocol.NAME]` and `[topology.NAME]`

The options of a [protocol](protocols.md), and the parameters of a [topology](topologies.md). The
name `default` stands for all that have the option, and `mine` for the file `./mine.py`.

## `[run]`

A value can be a list with one value for each of `nodes`, or a table by protocol, in which `default`
and `program` stand for all others and for all programs. `repeats = 0` leaves a cell out.

A horizon that you give is kept. If you give none, or a table of horizons leaves a protocol out, it
doubles from 40 up to 640 rounds while the multicast still spreads: if a further node got everything
in the second half of the time so far, if nodes gossip forever under loss or among randomly killed
hosts, or if a protocol that stops by itself has not stopped yet. `max_horizon_rounds` sets another
limit. Dead hosts alone let it double until it is 40 / (share of living hosts)² rounds: 160 if half
are dead. The horizon does not grow under faults that continue past it, such as churn. A run that is
stopped at its horizon is `censored`.

{_tabulate_settings(RunSettings)}
Some settings are not for every engine. If you change one, the others refuse it or warn.

{_tabulate_unsupported_settings()}
| `kind` | A run is |
| --- | --- |
| `dissemination` | one multicast, until it has reached every host |
| `saturated` | one multicast that every host has from the start and sends on: it measures load |
| `stream` | `messages` multicasts from each of the `sources`, until all are delivered or lost |

## `[[faults]]`

What goes wrong in every run: see the [guide](../guides/faults.md), and the
[fields](../guides/faults.md#kinds-of-faults) there.

## `[expect]`

[Bounds](../guides/experiments.md#claims-and-bounds) for [metrics](metrics.md), such as
`seconds_to_all = {expectations.EXAMPLE}`.

{format_table(("Key", "Meaning"), bound[1:])}
## `[quick]`, `[default]` and `[full]`

Changes of single values, with the keys of `--set`. `[quick]` applies with `--quick`, `[default]`
without it, and `[full]` with `--full`, after `[default]`.
"""


def _make_experiments_page() -> str:
    experiments = (
        (f"`{each['name']}`", each["about"], ", ".join(each["claims"]))
        for each in plugin_index.list_entries("experiments")
    )
    programs = (
        (f"`{each['name']}`", each["about"]) for each in plugin_index.list_entries("programs")
    )
    return f"""{format_header("Shipped experiments", "testbed/experiment/shipped/")}
`testbed run NAME` runs an experiment on hosts, and `testbed simulate NAME` in virtual time. To
change one, use `--set`, or copy its file from `testbed/experiment/shipped/`.

{format_table(("Name", "Measures", "Claims"), experiments)}
## Programs

`--protocol NAME` runs one of these [programs](../guides/programs.md) on every host.

{format_table(("Name", "Program (package)"), programs)}"""


def _make_topologies_page() -> str:
    listed = plugin_index.list_entries("topologies")
    common = [o for o in listed[0]["options"] if all(o in each["options"] for each in listed)]
    sections = "".join(
        f"## {each['name']}\n\n{each['about']}.\n\n"
        + (f"{_tabulate_options(own)}\n" if own else "")
        for each in listed
        for own in [[option for option in each["options"] if option not in common]]
    )
    shared = {option["name"] for option in common}
    of_files = (
        {name: getattr(each, name) for name in common[0]}
        for each in networks.parameters()
        if each.name not in shared
    )
    impairments = (
        (f"`{name}`", default, about)
        for name, _, default, about in interfaces.list_fields(Impairment)
    )
    return f"""{format_header("Topologies", "topologies/")}
Choose a topology with `--set topology=NAME`, and set a parameter with `--set topology.KEY=VALUE`.
As a script, `sudo python3 topologies/NAME.py --help` lists the same parameters as flags.
[Networks](../guides/networks.md) says how to bring your own.

{sections}## Networks from files

A [CSV, GML or GraphML file](#formats-of-network-files), or a networkx graph. With
delays between regions, `routing` is `direct` by default.

{_tabulate_options(of_files)}
## Parameters of all topologies

An experiment sets `hosts` and `loss_ratio` from `nodes` and `loss_ratio` of its grid.

{_tabulate_options(common)}
## Impairments

Texts such as `core = "delay_ms=20,jitter_ms=2"` have these fields. Ratios are 0..1.

{format_table(("Field", "Default", "Meaning"), impairments)}"""


def _make_metrics_page() -> str:
    metrics = (
        (f"`{each['name']}`", each["unit"], each["about"])
        for each in plugin_index.list_entries("metrics")
    )
    plots = ((f"`{each['name']}`", each["about"]) for each in plugin_index.list_entries("plots"))
    header = format_header(
        "Metrics and plots", "testbed/analysis/metrics/ and testbed/reports/plots/"
    )
    return f"""{header}
A metric is one number for each run. The terminal shows the main ones, and `--json` all that the
runs have. A value that a run cannot give is missing, not 0.
[Load](#load) says which figure of the load answers which question.

{format_table(("Metric", "Unit", "Meaning"), metrics)}
## Plots

A command draws the plots that fit its runs. `testbed plot` draws them again from the stored tables.

{format_table(("Plot", "Shows"), plots)}"""


def _tabulate_settings(kind: type) -> str:
    return _tabulate_options({**asdict(info), "domain": info.domain} for info in describe(kind))


def _tabulate_unsupported_settings() -> str:
    infos = describe(RunSettings)
    rows = (
        (words, ", ".join(f"`{info.name}`" for info in infos if engine not in info.honoured_by))
        for engine, words in ENGINE_DESCRIPTIONS.items()
    )
    return format_table(("Engine", "Settings that it lacks"), rows)


def _tabulate_options(options: Iterable[Mapping[str, Any]]) -> str:
    rows = (
        (
            f"`{each['name']}`",
            "" if each["default"] in (None, "") else each["default"],
            each["domain"].replace("|", ", "),
            each["unit"],
            each["help"],
        )
        for each in options
    )
    return format_table(("Key", "Default", "Values", "Unit", "Meaning"), rows)
