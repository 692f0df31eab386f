"""Writes the line that says what the faults of a result did to which hosts, and when.

    faults:  the hosts of s1 are cut off from the rest, from the start for 10 rounds

Each kind of fault has a sentence template, `fault.record.words`, and this module fills in its
placeholders. Values that differ between cells are joined by "or".

The setting `dead_ratio` kills a fraction of the hosts at the start. A *weather* fault changes link
impairments over time, according to the rows of its `profile`. A cell `is_live` if it comes from a
script or the prompt.
"""

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from typing import Any, NamedTuple

from testbed.analysis.queries import cell_conditions
from testbed.analysis.queries.conditions import Conditions
from testbed.evaluation.rows.fault_names import (
    MAX_VALUES,
    format_numbers,
    join_alternatives,
    list_host_ranges,
)
from testbed.experiment import dead_ratio_fault
from testbed.experiment.faults.kinds import DOMAINS, SLOW_PERIOD_S, Fault, Selector, after_source
from testbed.records.tables import RunTables
from testbed.spelling import join_words

_LABEL = "faults:  "
_MAX_FAULTS = 8
"""The maximum number of lines. A script may cause hundreds of faults, which would push the table
off the screen."""
_FRACTIONS = ("at_infected", "each_round", "share", "loss_ratio", "leave_ratio")
"""The fields of a fault that are shown as percentages. For example, `at_infected` starts a fault
when that fraction of the hosts has the multicast, and `each_round` is the fraction of the
remaining hosts that the fault hits in each round."""


class _Variant(NamedTuple):
    """A fault with the values that it has in one cell. It may recur at several start `times`."""

    cell: Conditions
    fault: Fault
    times: tuple[float, ...]
    is_dead_ratio: bool = False

    @property
    def spares_dead_hosts(self) -> bool:
        """Whether the fault selects only among the hosts that `dead_ratio` has not killed."""
        may_hit_dead = self.is_dead_ratio or self.fault.kind == "restart"
        return bool(self.cell.dead_ratio) and not may_hit_dead


def describe_runs(tables: Iterable[RunTables]) -> list[str]:
    """Returns a list with the `faults:` line that describes the faults of these run directories;
    empty without faults."""
    return describe_cells(
        [cell for each in tables for cell in cell_conditions.read_conditions(each).values()]
    )


def describe_cells(cells: Sequence[Conditions]) -> list[str]:
    """Returns a list with the `faults:` line of some cells; empty without faults. The text has a
    line break between faults."""
    texts = list_fault_sentences(cells, partial="in some rows, ")
    if len(texts) > _MAX_FAULTS:
        texts[_MAX_FAULTS - 1 :] = [f"manifest.json lists {len(texts) - _MAX_FAULTS + 1:,} more"]
    return [_LABEL + f";\n{' ' * len(_LABEL)}".join(texts)] if texts else []


def list_fault_sentences(cells: Sequence[Conditions], partial: str) -> list[str]:
    """Returns a sentence for each fault of some cells. It begins with `partial` if not all cells
    have that fault."""
    by_fault: defaultdict[object, list[_Variant]] = defaultdict(list)
    for cell in cells:
        seen: Counter[object] = Counter()
        for variant in _merge_repeats(cell):
            fault = variant.fault
            # The keys of `field_texts` are the names of the fields that are set.
            form = fault.kind, type(fault.nodes), len(variant.times), *fault.field_texts
            key = form, variant.is_dead_ratio
            seen[key] += 1
            by_fault[key, seen[key]].append(variant)
    # Cells without `dead_ratio` count as having 0% dead hosts, so one sentence covers all cells.
    for variants in (group for group in by_fault.values() if group[0].is_dead_ratio):
        without_dead_hosts = variants[0]._replace(fault=replace(variants[0].fault, nodes=0.0))
        variants += [without_dead_hosts for cell in cells if not cell.dead_ratio]
    return [
        (partial if len(variants) < len(cells) else "") + _describe_fault(variants)
        for variants in sorted(by_fault.values(), key=lambda group: not group[0].is_dead_ratio)
        if any(each.fault.nodes != 0 for each in variants)
    ]


def _merge_repeats(cell: Conditions) -> Iterator[_Variant]:
    """Yields the faults of a cell. Faults that differ only in their start are merged."""
    repeats: defaultdict[object, list[Fault]] = defaultdict(list)
    if cell.dead_ratio:
        yield _Variant(cell, dead_ratio_fault.find_fault(cell.faults), (0,), is_dead_ratio=True)
    for index, fault in enumerate(dead_ratio_fault.list_other_faults(cell.faults, cell.dead_ratio)):
        has_start = fault.at_s is not None or fault.at_round is not None
        key = replace(fault, at_s=None, at_round=None), fault.at_s is None, type(fault.nodes)
        repeats[key if has_start else index].append(fault)
    for faults in repeats.values():
        yield _Variant(cell, faults[0], tuple(sorted(f.at_s or f.at_round or 0 for f in faults)))


def _describe_fault(variants: Sequence[_Variant]) -> str:
    first = variants[0].fault
    if not first.field_texts:  # tables without a manifest have only the kind
        return first.kind
    # `DOMAINS` lists the numeric fields of a fault.
    values = {
        name: format_numbers([getattr(each.fault, name) for each in variants], name in _FRACTIONS)
        for name in DOMAINS
        if getattr(first, name) is not None
    }
    template = first.record.words
    if first.kind == "weather" and all(each.cell.is_live for each in variants):
        template = "the script changes {changes}, {during}"  # stored as a weather fault
    text = template.format_map(_fill_placeholders(variants, values) | values)
    if first.reroute_s is not None:
        text += f", with new routes after {values['reroute_s']} s"
    return text


def _fill_placeholders(variants: Sequence[_Variant], values: dict[str, str]) -> dict[str, str]:
    """Returns the text for each placeholder in a fault's sentence template. `values` has the
    fault's formatted numbers."""
    first = variants[0].fault
    hosts, is_single = _name_targets(variants)
    if first.each_round is not None:
        remaining = "the remaining hosts" if first.nodes == "all" else f"the rest of {hosts}"
        hosts, is_single = f"{values['each_round']} of {remaining}", False
    duration = _describe_duration(variants, values)
    at, since = _describe_start(variants, values.get("at_infected", ""))
    router = join_alternatives(each.fault.router or "" for each in variants)
    link = join_alternatives(each.fault.link or "" for each in variants)
    links = f"the {'link' if is_single else 'links'} of {hosts}"
    if link or router:
        links, is_single = f"the link {link or f'above {router}'}", True
    verb_ending = "s" if is_single else ""
    each_time = " each time" if len(variants[0].times) > 1 else ""
    return {
        "hosts": hosts,
        "links": links,
        "packets": f"packets at {router}" if router else f"packets to {hosts}",
        "is": "is" if is_single else "are",
        "s": verb_ending,
        "es": "es" if is_single else "",
        "at": at,
        "during": f"{since} for {duration}{each_time}" if duration else since,
        "restart": f", and restart{verb_ending} {duration} later" if duration else "",
        "period_s": f"{SLOW_PERIOD_S:g}",
        "changes": _describe_weather(variants),
    }


def _describe_duration(variants: Sequence[_Variant], values: dict[str, str]) -> str:
    """Returns how long a fault lasts, as in "3 rounds"; "" if it has no duration."""
    first = variants[0].fault
    if first.for_rounds:
        is_one = all(each.fault.for_rounds == 1 for each in variants)
        return f"{values['for_rounds']} {'round' if is_one else 'rounds'}"
    return f"{values['for_s']} s" if first.for_s else ""


def _describe_start(variants: Sequence[_Variant], infected: str) -> tuple[str, str]:
    """Returns the start of a fault as a moment and as the beginning of a state: "at round 3" and
    "from round 3". `infected` is the formatted value of `at_infected`."""
    first = variants[0].fault
    if first.at_infected is not None:
        moment = f"when {infected} of the hosts have the multicast"
        return moment, f"from {moment}"
    if first.each_round is not None:
        return "in each round", "chosen again in each round"
    if first.between_rounds and all(each.cell.is_live for each in variants):  # the script chose it
        number = format_numbers((each.fault.between_rounds or (0, 0))[1] for each in variants)
        return f"in round {number}", f"from round {number}"
    if first.between_rounds:
        spans = ("{:g} and {:g}".format(*each.fault.between_rounds or ()) for each in variants)
        moment = f"a random time between rounds {join_alternatives(spans)}"
        return f"at {moment}", f"from {moment}"
    if all(each.times == (0,) for each in variants):
        return "at the start", "from the start"
    unit = "round {}" if first.at_s is None else "{} s"
    repeats = zip(*(each.times for each in variants), strict=True)
    moments = [unit.format(format_numbers(times)) for times in repeats]
    if len(moments) > MAX_VALUES or len({*moments}) < len(moments):
        summary = f"{len(moments)} times between {moments[0]} and {moments[-1]}"
        return summary, summary
    return f"at {join_words(moments)}", f"from {join_words(moments)}"


def _name_targets(variants: Sequence[_Variant]) -> tuple[str, bool]:
    """Returns the hosts that a fault hits, and whether their verb is in the singular."""
    first = variants[0].fault
    if first.sets:  # the sides of a partition
        sides = [[_name_hosts(side, v) for side in v.fault.sets or ()] for v in variants]
        text = join_alternatives(", and ".join(side_names) for side_names in sides)
        is_single = all(len(side_names) == 1 for side_names in sides) and _is_single(first.sets[0])
        text += " each" if len(first.sets) > 1 else ""
    else:
        selectors: list[Any] = [each.fault.nodes for each in variants]
        is_single = all(map(_is_single, selectors))
        if isinstance(first.nodes, int | float):
            text = _describe_host_count(
                selectors, of_live=any(v.spares_dead_hosts for v in variants)
            )
        else:
            names = dict.fromkeys(_name_hosts(each.fault.nodes, each) for each in variants)
            text = join_alternatives(
                f"({n})" if " and " in n and len(names) > 1 else n for n in names
            )
    if first.within:  # the part of the network from which the hosts are chosen
        text += f" of {join_alternatives(each.fault.within or '' for each in variants)}"
    # `policy` says whether the fault may hit the source. A fault `follows_source` if it selects
    # hosts by their position relative to the source.
    if not first.follows_source and all(each.fault.policy == "included" for each in variants):
        text += " (including the source)"
    return text, is_single


def _is_single(selector: Selector | None) -> bool:
    """Returns whether a selector names exactly one host. `after_source` recognizes the selectors
    "source" and "source+N"."""
    if isinstance(selector, tuple):
        return len(selector) == 1
    if isinstance(selector, str):
        return after_source(selector) is not None
    return isinstance(selector, int) and selector == 1


def _describe_host_count(amounts: Sequence[float], *, of_live: bool = False) -> str:
    """Returns "3 random hosts" for whole numbers, and "50% of the hosts" for fractions."""
    if isinstance(amounts[0], float):
        hosts = "live hosts" if of_live else "hosts"
        return f"{format_numbers(amounts, as_percent=True)} of the {hosts}"
    return f"{format_numbers(amounts)} random {'host' if {*amounts} == {1} else 'hosts'}"


def _name_hosts(selector: Selector | None, variant: _Variant) -> str:
    if isinstance(selector, int | float):
        return _describe_host_count([selector])
    if isinstance(selector, tuple):
        spans = list_host_ranges(selector, variant.cell)
        is_short = 0 < len(spans) <= MAX_VALUES
        return join_words(spans) if is_short else f"{len(selector):,} chosen hosts"
    if (distance := after_source(selector)) is not None:
        named = {0: "the source", 1: "the host after the source"}
        return named.get(distance, f"the host {distance} after the source")
    return "all hosts" if selector in (None, "all") else f"the hosts of {selector}"


def _describe_weather(variants: Sequence[_Variant]) -> str:
    """Returns what a weather fault changes, as in "delay_ms and loss_ratio of the links core"."""
    rows = [row for each in variants for row in each.fault.profile or () if row.fields]
    if not rows:
        return "nothing"
    links = [*dict.fromkeys(row.link for row in rows)]
    places = f"the links {join_words(links)}" if len(links) <= MAX_VALUES else f"{len(links)} links"
    return f"{join_words(name for row in rows for name, _ in row.fields)} of {places}"
