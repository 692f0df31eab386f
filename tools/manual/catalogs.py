"""Pages about the experiment file, and about the built-in experiments, topologies and metrics."""

from __future__ import annotations

import inspect
import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import asdict
from typing import Any

from agents import timing
from agents.options import describe
from testbed.experiment import file_reader, grid_expansion, plugin_index
from testbed.experiment.expect import expectations
from testbed.experiment.expect.bound import Bound
from testbed.experiment.files import networks
from testbed.experiment.settings import ENGINE_DESCRIPTIONS, Grid, RunSettings
from tools.manual import interfaces
from tools.manual.markdown import format_header, format_table
from topologies.graph import Impairment

_SHORT_HELP_CHARACTERS = 80
"""A help text of up to one line is quicker to read again than to look up."""
_MAIN_EXPERIMENTS = ("core_load", "latency")
"""The guides use these experiments, so the page describes them although they belong to claims."""
_PERCENTILES = {
    "p": "That percentile of the latencies of all deliveries in all runs",
    "seconds_to_p": "Time until that percentage of the correct nodes have a multicast in one run",
}
"""The meanings of the percentile metrics, by their names without the rank."""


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
        ("Key", "Meaning"), ((f"`{k}`", v) for k, v in file_reader.EXPERIMENT_KEYS.items())
    )
    bound = [
        (f"`{name}`", about)
        for name, _, _, about in interfaces.list_fields(Bound)
        if name not in ("formula", "per_run")
    ]
    header = format_header(
        "The experiment file", "testbed/experiment/settings.py and its neighbours"
    )
    return f"""{header}
An experiment is a TOML file; the [tutorial](../tutorial.md#4-write-an-experiment) has an example.
Every table is optional. To vary a setting in `[grid]`, `[protocol]`, `[topology]` or `[[faults]]`,
give it a list of values. The experiment runs one configuration (a *cell*) for each combination of
values, up to a limit of {grid_expansion.MAX_CELLS:,}.

Use `--set KEY=VALUE` to override a setting. A key is a dotted path, such as `run.repeats`,
`protocol.push.fan_out` or `faults.0.share`. The last component is enough if it is unambiguous, as
in `--set nodes=16,64`. Alone, `fan_out` means the protocol's option, not `topology.fan_out`.
A key can also select [one field of an impairment](topologies.md#levels),
such as `access.delay_ms`. Ratios in the grid, the network and faults can be written as percentages,
as in `loss_ratio=20%`.

## `[experiment]`

{heading}
## `[grid]`

{_tabulate_settings(Grid)}
{inspect.getdoc(timing)}

## `[protocol.NAME]` and `[topology.NAME]`

These tables set the options of a [protocol](protocols.md) and the parameters of a
[topology](topologies.md). Use the name `default` to set an option wherever it exists. For your own
file, use its name without the extension, such as `mine` for `./mine.py`.

## `[run]`

There are three kinds of run:

| `kind` | What happens in a run |
| --- | --- |
| `dissemination` | One multicast spreads until it has reached every host. |
| `saturated` | Every host starts with the multicast and gossips it, to measure steady-state load. |
| `stream` | Each source sends `messages` multicasts, until all are delivered or lost. |

{_tabulate_settings(RunSettings)}
To vary one of these settings by network size, give a list with one value per entry of `nodes`.
To vary it by protocol, give a table keyed by protocol name, in which `program` matches all external
programs and `default` matches everything else. Set `repeats = 0` to skip a configuration.

The *horizon* is a run's time limit, and a run that is cut short by it is marked `censored`.
If you do not set `horizon_rounds` for a protocol, the horizon starts at 40 rounds. It then doubles,
up to 640 rounds or `max_horizon_rounds`, as long as one of the following is true:

- Another node completed its deliveries during the second half of the run so far.
- Nodes gossip forever, and there is packet loss or hosts are killed at random. If dead hosts are
  the only reason, the doubling stops once the horizon reaches 40 / (fraction of live hosts)²
  rounds, which is 160 rounds if half are dead.
- The protocol stops by itself, but has not stopped yet.
- A simulated TCP transfer is still in progress.

The horizon does not grow if a fault, such as churn, continues beyond it.

Not every engine supports every setting. Changing an unsupported setting causes an error or a
warning.

{_tabulate_unsupported_settings()}
## `[[faults]]`

Each entry injects a fault into every run. The guide to faults lists the
[kinds and their fields](../guides/faults.md#kinds-of-faults).

## `[expect]`

This table states [claims](../guides/experiments.md#claims-and-bounds) about [metrics](metrics.md),
such as `seconds_to_all = {expectations.EXAMPLE}`.

{format_table(("Key", "Meaning"), bound[1:])}
## `[quick]`, `[default]` and `[full]`

These tables override individual settings, using the same keys as `--set`. `[quick]` applies if you
pass `--quick`, and `[default]` applies otherwise. With `--full`, `[full]` is applied on top of
`[default]`.
"""


def _make_experiments_page() -> str:
    described, of_claims = [], []
    for each in plugin_index.list_entries("experiments"):
        name = each["name"]
        if name.startswith("limit_"):
            continue
        if name in _MAIN_EXPERIMENTS or not each["claims"]:
            described.append((f"`{name}`", each["about"]))
        else:
            of_claims.append(f"`{name}` ({', '.join(each['claims'])})")
    programs = (
        (f"`{each['name']}`", each["about"]) for each in plugin_index.list_entries("programs")
    )
    return f"""{format_header("Built-in experiments", "testbed/experiment/shipped/")}
Use `testbed run NAME` to emulate an experiment, or `testbed simulate NAME` to simulate it. To
modify one, use `--set` or copy its file from `testbed/experiment/shipped/`.

{format_table(("Name", "Description"), described)}
## Experiments of the built-in claims

`testbed list experiments` describes the following experiments, which supply the runs for the
[claims](claims.md) in parentheses. The experiments `limit_*` show
[where the claims stop holding](verdicts.md#where-the-claims-stop-holding).

{", ".join(of_claims)}.

## Programs

`--protocol NAME` runs one of these [programs](../guides/programs.md) on every host.

{format_table(("Name", "Program (what to install)"), programs)}"""


def _make_topologies_page() -> str:
    listed = plugin_index.list_entries("topologies")
    common = [o for o in listed[0]["options"] if all(o in each["options"] for each in listed)]
    explained: dict[tuple[str, str], str] = {}
    sections = ""
    for each in listed:
        sections += f"## {each['name']}\n\n{each['about']}.\n\n"
        if own := [option for option in each["options"] if option not in common]:
            sections += _list_options(_link_repeated_help(own, each["name"], explained)) + "\n"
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
Each topology is also a script that takes the same parameters as flags; see
`sudo python3 topologies/NAME.py --help`. To define your own, see [Networks](../guides/networks.md).

{sections}## Networks from files

You can load a network from a [CSV, GML or GraphML file](#formats-of-network-files) or a networkx
graph. If the file gives delays between regions, `routing` defaults to `direct`.

{_list_options(_link_repeated_help(of_files, "networks-from-files", explained))}
## Parameters of all topologies

In an experiment, `hosts` and `loss_ratio` come from `nodes` and `loss_ratio` in `[grid]`.

{_tabulate_options(common)}
## Impairments

An impairment string, such as `core = "delay_ms=20,jitter_ms=2"`, can contain the following fields.
Ratios range from 0 to 1.

{format_table(("Field", "Default", "Meaning"), impairments)}"""


def _link_repeated_help(
    options: Iterable[Mapping[str, Any]], section: str, explained: dict[tuple[str, str], str]
) -> Iterator[Mapping[str, Any]]:
    """Yields the options of a section, with a link instead of a long help text that an earlier
    section gives. `explained` records the first section for each name and help text."""
    for option in options:
        first = explained.setdefault((option["name"], option["help"]), section)
        if first != section and len(option["help"]) > _SHORT_HELP_CHARACTERS:
            yield {**option, "help": f"as for [{first}](#{first})"}
        else:
            yield option


def _make_metrics_page() -> str:
    plots = {f"`{each['name']}`": each["about"] for each in plugin_index.list_entries("plots")}
    experiments = {f"`{each['name']}`" for each in plugin_index.list_entries("experiments")}
    others = (row for row in plots.items() if row[0] not in experiments)
    header = format_header(
        "Metrics and plots", "testbed/analysis/metrics/ and testbed/reports/plots/"
    )
    return f"""{header}
A metric has one value per run, except for the [percentiles](#percentiles), and for the loads of an
external program, which have one per [batch](programs.md#batches-of-runs).
The terminal shows the main metrics, and `--json` shows all that are available.
A metric that cannot be computed for a run is reported as missing, never as 0.

A [*correct* node](../guides/faults.md#correct-nodes-and-the-end-of-a-run) is one that is up and
reachable from the source at the end of the run. A *period* is the length of one round, and a
*stream* is a run with `kind = "stream"`. *Data* messages carry a payload, and *control* messages do
not. A *conviction* is one node's report that another has failed.

{format_table(("Metric", "Unit", "Meaning"), _list_metrics())}
## Plots

Each command draws the plots that apply to its runs. Use `testbed plot` to redraw them from stored
results, and `testbed list plots` to see what each one shows.

These plots show the result of the [experiment](experiments.md) with the same name:
{", ".join(name for name in plots if name in experiments)}.

{format_table(("Other plot", "Shows"), others)}"""


def _list_metrics() -> list[tuple[str, str, str]]:
    """Returns the name, unit and meaning of each metric. Percentiles that differ only in their rank
    share a row."""
    names: dict[tuple[str, str, str], list[str]] = {}
    for each in plugin_index.list_entries("metrics"):
        stem = re.sub(r"p[\d.]+$", "p", each["name"])
        about = _PERCENTILES.get(stem, each["about"])
        names.setdefault((stem, each["unit"], about), []).append(f"`{each['name']}`")
    return [(", ".join(group), unit, about) for (_, unit, about), group in names.items()]


def _tabulate_settings(kind: type) -> str:
    return _tabulate_options({**asdict(info), "domain": info.domain} for info in describe(kind))


def _tabulate_unsupported_settings() -> str:
    infos = describe(RunSettings)
    rows = (
        (words, ", ".join(f"`{info.name}`" for info in infos if engine not in info.honoured_by))
        for engine, words in ENGINE_DESCRIPTIONS.items()
    )
    return format_table(("Engine", "Unsupported settings"), rows)


def _list_options(options: Iterable[Mapping[str, Any]]) -> str:
    """Returns a list item for each option, where there are too few for a table."""
    text = ""
    for each in options:
        default = f"; default {each['default']}" if each["default"] else ""
        text += f"- `{each['name']}` ({each['domain']}{default}): {each['help']}.\n"
    return text


def _tabulate_options(options: Iterable[Mapping[str, Any]]) -> str:
    rows = (
        (
            f"`{each['name']}`",
            "" if each["default"] in (None, "") else each["default"],
            each["domain"].replace("|", ", ") + (f" ({each['unit']})" if each["unit"] else ""),
            each["help"],
        )
        for each in options
    )
    return format_table(("Key", "Default", "Values", "Meaning"), rows)
