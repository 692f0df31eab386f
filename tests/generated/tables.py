"""Checks the page's table of all metrics against the recount."""

from __future__ import annotations

import math
import re
from collections.abc import Callable, Sequence
from contextlib import suppress
from itertools import combinations
from statistics import fmean, stdev
from typing import Any

from scipy.optimize import brentq
from scipy.special import betaincinv, stdtrit

from tests.generated.recount import OF_RUN, Cell, Run
from tests.generated.screen import NUMBER, Screen, Untrue, number, require, shows

PLAIN = """rounds_to_half rounds_to_all rounds_to_agreement residue traffic outdated misled noticed
    different_states delivery_ratio delivery_while_up data_per_message control_per_message
    duplicate_share msgs_per_op seconds_to_last_notice seconds_to_return false_convictions
    traffic_to_last core_packets_per_round hosts_reached hosts_missed hosts_dead hosts_cut_off
    pause_convictions reach maelstrom_valid"""
HEADS = {name.replace("_", " "): (name, 1.0) for name in PLAIN.split()} | {
    "false per host-hour": ("false_conviction_rate", 1),
    "rounds to last": ("t_last", 1),
    "ms to half": ("seconds_to_half", 1e3),
    "mean ms to 50%": ("seconds_to_p50", 1e3),
    "mean ms to 95%": ("seconds_to_p95", 1e3),
    "ms to all": ("seconds_to_all", 1e3),
    "mean ms to last": ("seconds_to_last", 1e3),
    "median ms to last": ("median_to_last", 1e3),
    "max ms to last": ("longest_to_last", 1e3),
    "median stable ms": ("median_stable_latency", 1e3),
    "max stable ms": ("max_stable_latency", 1e3),
    "kB sent per host": ("sent_bytes", 1e-3),
    "core packets per multicast": ("core_packets_per_multicast", 1),
    "core Mbit/s": ("core_mbit_per_second", 1),
    "core load per round": ("core_crossings_per_round", 1),
    "sent between subnets per round": ("core_crossings_per_round", 1),
    "peak Mbit/s sent": ("core_peak_mbit_per_second", 1),
    "between groups per round": ("between_groups_packets_per_round", 1),
    "between groups per multicast": ("between_groups_packets_per_multicast", 1),
    "Mbit/s between groups": ("between_groups_mbit_per_second", 1),
    "at busiest router": ("busiest_router_packets_per_round", 1),
    "at busiest switch": ("busiest_router_packets_per_round", 1),
    "on busiest link": ("busiest_link_packets_per_round", 1),
}
"""The metric of each column, and the factor from its unit."""
COSTS = """traffic sent_bytes duplicate_share data_per_message control_per_message msgs_per_op
    core_packets_per_multicast"""
SHARES = """residue reach delivery_ratio delivery_while_up duplicate_share outdated misled noticed
    maelstrom_valid"""
UNTIL = (
    r"until (?:the runs ended|the last delivery|(?:\d+ rounds? after )?the last host received it)"
)
GRID = ("topology", "nodes", "loss_ratio", "timing")
EFFORT = ("repeats", "rounds", "concurrent", "datagrams_per_s", "max_horizon_rounds")
"""These settings say how much is simulated. All others are conditions."""
EFFECTS = {"dead": "kill", "paused": "pause", "dropping": "drop"}
DEAD = r"(?:dead|paused|dropping)(?: or (?:paused|dropping))*"

GoesOn = Callable[[Run], bool]
"""Whether a run reaches one of its missed hosts if it gets more time."""


def half_width(values: Sequence[float]) -> float:
    """Of Student's 95% interval of the mean."""
    return float(stdtrit(len(values) - 1, 0.975) * stdev(values) / math.sqrt(len(values)))


def interval(metric: str, values: Sequence[float], cell: Cell) -> tuple[float, float]:
    """The 95% interval of the mean, by the rules of the manual."""
    mean, half, runs, sd = fmean(values), half_width(values), len(values), stdev(values)
    if metric == "maelstrom_valid":
        return _binomial(mean, runs)
    ends = [mean - half, mean + half]
    if runs >= 10 and sd > 1e-8 * abs(mean):
        skew = fmean(((value - mean) / sd) ** 3 for value in values)

        def transform(t: float, z: float) -> float:
            return t + skew * t**2 / 3 + skew**2 * t**3 / 27 + skew / (6 * runs) - z / runs**0.5

        ends += [mean - sd * brentq(transform, -99, 99, args=z) for z in (-1.959964, 1.959964)]
    ceiling = 1 if metric in SHARES.split() else math.inf
    return max(0, min(ends)), min(cell.nodes if metric.startswith("hosts_") else ceiling, max(ends))


def _binomial(share: float, trials: int) -> tuple[float, float]:
    hits = round(share * trials)
    low = betaincinv(hits, trials - hits + 1, 0.025) if hits else 0
    return low, betaincinv(hits + 1, trials - hits, 0.975) if hits < trials else 1


def names(screen: Screen, cells: Sequence[Cell]) -> list[str]:
    """The name that the table gives each cell."""
    require(len(screen.rows) == len(cells), f"{len(screen.rows)} rows for {len(cells)} cells")
    found = [row["protocol"] for row in screen.rows]
    for name, cell in zip(found, cells, strict=True):
        require(describes(name, cell), f"{cell} is not {name!r}")
    return found


def check_cells(screen: Screen, cells: Sequence[Cell], goes_on: GoesOn) -> None:
    keys, texts = set(), []
    for name, printed, cell in zip(names(screen, cells), screen.rows, cells, strict=True):
        row = dict(printed)
        del row["protocol"]
        paired = [head for head in row if head in cell.run]
        texts.append(" ".join([name, "nodes loss_ratio", *paired, *fixed_settings(screen, cell)]))
        for head in paired:
            require(has(cell, f"{head} = {row.pop(head)}"), f"{cell} has another {head}")
            require(
                re.search(
                    rf"{head}\b[\w ]* varied together with the number of hosts", screen.legend
                ),
                "no line pairs it",
            )
        keys.add((name, row["nodes"], row["loss"]))
        for head, text in row.items():
            try:
                _check_terms(head, text, cell, screen.legend)
                _check_column(head.rstrip("*"), text.rstrip("*"), cell, goes_on)
            except Untrue as error:
                raise Untrue(f"column {head!r}: {text!r} for {cell}: {error}") from None
        counts = [number(text) for head, text in row.items() if head.startswith("hosts ") and text]
        require(not counts or abs(sum(counts) - cell.nodes) < 0.2, f"hosts do not add up: {row}")
        unreached = any(run.hosts["dead"] | run.hosts["cut_off"] for run in cell.runs if run.sent)
        require(counts or not unreached, f"the table hides hosts that are dead or cut off: {cell}")
    require(len(keys) == len(cells), "two rows have the same name, size and loss")
    check_differences_named(cells, texts)
    _check_further_loss(cells, screen.legend)


def _check_further_loss(cells: Sequence[Cell], legend: str) -> None:
    """A note says so if packets are lost by more than the loss of links."""
    ways = [way for cell in cells for way in cell.graph.impairments()]
    kinds = {fault["kind"] for cell in cells for fault in cell.faults}
    lossy = any(way.corrupt_ratio for way in ways)
    lossy |= bool(kinds & {"loss", "drop", "partition", "link_down", "flap"})
    # A queue counts only if the runs may have filled it.
    may_lose = lossy or "weather" in kinds or any(way.queue_packets for way in ways)
    require(
        lossy <= ("additional packets are dropped by" in legend) <= may_lose,
        f"further loss: {lossy}",
    )


def fixed_settings(screen: Screen, cell: Cell) -> list[str]:
    """What a line such as `settings: fan_out = 2 for push, 1 for pull` says of a cell."""
    found = []
    for part in screen.fixed.split("; ") if screen.fixed else ():
        key, _, values = part.partition(" = ")
        for value, owners in re.findall(r"(\S+) for (.+?)(?:, (?=\S+ for )|$)", values):
            if {cell.protocol, cell.stated["topology"]} & {*re.split(", | and ", owners)}:
                found.append(f"{key} = {value}")
                is_implied = key == "grouping" and key not in cell.stated["parameters"]
                require(is_implied or has(cell, found[-1]), f"{cell} has another {key}")
    return found


def describes(name: str, cell: Cell) -> bool:
    """Whether a name such as `push (fan_out = 2, forever)` is true of a cell."""
    protocol, _, told = name.removesuffix(")").partition(" (")
    return protocol == cell.protocol and all(has(cell, each) for each in told.split(", ") if each)


def has(cell: Cell, setting: str) -> bool:
    """Whether a cell has a setting: `key = value`, a value that is a text, or words of a fault."""
    key, equals, value = setting.partition(" = ")
    if setting == "no faults":
        return not cell.faults
    if equals:
        texts = (
            str(each).lower().removesuffix(".0").replace(" ", "") for each in _values(cell, key)
        )
        return value.strip('"').lower().removesuffix(".0") in texts
    faults = cell.all_runs[0].row.faults.replace(";", "").split()
    remaining = iter(faults)  # the words must come in this order
    in_faults = all(word in remaining for word in setting.replace(";", "").split())
    return in_faults or any(setting in (mine, f"{name} {mine}") for name, mine in cell.settings)


def _values(cell: Cell, key: str) -> list[Any]:
    """The values that a key may mean: `fan_out`, `topology.fan_out`, `kill at_s`, or a field of an
    impairment such as `access rate_mbit`."""
    if key == "loss":  # verdicts shorten this key
        return [cell.stated["loss_ratio"], *(v for name, v in cell.settings if name == key)]
    first, *_, last = re.split(r"[. ]", key) * 2
    if of_faults := [f[last] for f in cell.faults if f["kind"] == first and last in f]:
        return of_faults
    first = first if " " in key or "." in key else last
    options, parameters = cell.stated["options"], cell.stated["parameters"]
    if first != last and isinstance(parameters.get(first), str):
        return [*map(float, re.findall(rf"\b{last}=([\d.]+)", parameters[first]))]
    own = parameters if first == "topology" != last else options if key in options else None
    return [value for name, value in (own.items() if own else cell.settings) if name in (key, last)]


def number_of(cell: Cell, key: str) -> float:
    """The value of a numeric setting; NaN if the cell lacks it."""
    kinds = {fault["kind"] for fault in cell.faults}
    values = _values(cell, key)
    if (kind := key.split()[0]) in kinds:
        values = [fault[key.split()[-1]] for fault in cell.faults if fault["kind"] == kind]
        values = values[int(key.split()[1]) - 1 :] if key.count(" ") > 1 else values
    return float(next((each for each in values if isinstance(each, int | float)), math.nan))


def _as_given(fault: dict[str, Any]) -> dict[str, Any]:
    """A stored weather also has the loss that it adds to the cell's own, which is no setting."""
    return fault | {"profile": [row | {"added_loss": None} for row in fault.get("profile") or ()]}


def differences(one: Cell, other: Cell) -> dict[str, tuple[Any, Any]]:
    """The settings that two cells both have, with different values."""
    tables = [
        [cell.stated["options"], cell.stated["parameters"], cell.run] for cell in (one, other)
    ]
    pairs = [
        *zip(*tables, strict=True),
        *zip(*(map(_as_given, cell.faults) for cell in (one, other)), strict=False),
    ]
    pairs.append(tuple({key: cell.stated[key] for key in GRID} for cell in (one, other)))
    return {
        name: (mine[name], theirs[name])
        for mine, theirs in pairs
        for name in mine.keys() & theirs.keys()
        if mine[name] != theirs[name] and name not in EFFORT
    }


def check_differences_named(cells: Sequence[Cell], texts: Sequence[str]) -> None:
    """Each setting in which two cells differ is in the text of both: by its name, or as a word."""
    for (one, mine), (other, theirs) in combinations(zip(cells, texts, strict=True), 2):
        for name, values in differences(one, other).items():
            for text, value in zip((mine, theirs), values, strict=True):
                is_named = name in text or (isinstance(value, str) and value and value in text)
                require(is_named, f"{text!r} hides that it has {name} = {value!r}")


def check_dead(words: str, cells: Sequence[Cell]) -> None:
    """Hosts that are called dead, paused or dropping are that."""
    effects = [EFFECTS[word] for word in words.split(" or ")]
    for run in (run for cell in cells for run in cell.runs):
        hit = {spell.host for spell in run.spells if spell.effect in effects}
        require(run.hosts["dead"] <= hit, f"hosts {run.hosts['dead'] - hit} were not {words}")


def check_until(words: str, cell: Cell) -> None:
    """The runs ended when these words say."""
    if "last host" in words:
        require(not any(run.hosts["missed"] for run in cell.sending), "a run missed a host")
        rounds = int([*re.findall(r"\d+", words), 0][0])
        for run in (run for run in cell.runs if run.deliveries):
            last_s = max(
                run.sent[m] + max([*each.values(), *run.kept[m].values()])
                for m, each in run.arrivals.items()
            )
            after = (run.seconds - last_s) / run.row.round_s
            require(
                abs(after - rounds) <= 0.5 + 1e-9, f"run {run.row.run} went on for {after} rounds"
            )


def _check_terms(head: str, text: str, cell: Cell, legend: str) -> None:
    """Just the partial costs are marked, and times in seconds come with their round."""
    metric, _ = HEADS.get(head.rstrip("*"), ("", 1))
    if text and metric in COSTS.split():
        require(("*" in head + text) != cell.has_totals, f"totals: {cell.has_totals}")
        if not cell.has_totals:
            words = re.findall(rf"\* marks a partial cost, counted ({UNTIL})", legend)
            require(words, "the legend does not explain the mark")
            check_until(max(words), cell)
    if re.search(r"\b(ms|seconds)\b", head):
        stated = f"a round lasts {cell.runs[0].row.round_s:g} s", "round lengths differ"
        require(any(each in legend for each in stated), "the round is not stated")


def _check_column(head: str, text: str, cell: Cell, goes_on: GoesOn) -> None:
    if head == "nodes":
        require(text == str(cell.nodes), f"it has {cell.nodes}")
    elif head == "loss":
        ends = text.split("-")
        pairs = zip((ends[0], ends[-1]), cell.path_loss, strict=True)
        require(all(shows(end, loss, 5e-4) for end, loss in pairs), f"it has {cell.path_loss}")
    elif head == "runs":
        counts = len(cell.runs), len(cell.all_runs)
        require(text == " of ".join(map(str, dict.fromkeys(counts))), f"it has {counts}")
    elif head == "runs stopped":
        check_stopped(int(text), 0, cell.runs, goes_on)
    elif re.fullmatch(f"hosts {DEAD}", head):
        check_dead(head.removeprefix("hosts "), [cell])
        check_mean(text, "hosts_dead", 1, cell)
    elif head not in HEADS:
        raise Untrue("the head is not understood")
    elif "busiest" in head:
        for label in cell.busiest("link" if head.endswith("link") else "router")[1:]:
            with suppress(Untrue):
                return check_mean(text, *HEADS[head], cell, label)
        check_mean(text, *HEADS[head], cell)
    elif math.inf in cell.values(HEADS[head][0]):
        check_unfinished(text, *HEADS[head], cell, goes_on)
    else:
        check_mean(text, *HEADS[head], cell)


def check_stopped(count: int, rounds: float, runs: Sequence[Run], goes_on: GoesOn) -> None:
    """So many runs were stopped after these rounds or more. All other runs had ended."""
    short = [run for run in runs if run.sent and run.hosts["missed"]]
    long = [run for run in short if run.watched_s / run.row.round_s >= rounds - 1e-6]
    require(count <= len(long), f"only {len(long)} runs missed a host after {rounds} rounds")
    if count < len(short):
        going = [run.row.run for run in short if goes_on(run)]
        require(len(going) <= count, f"{count} runs are called stopped, but the runs {going} go on")


def check_mean(text: str, metric: str, factor: float, cell: Cell, label: str = "") -> None:
    values = [factor * value for value in cell.values(metric, label)]
    hosts = fmean(len(run.hosts["reached"] | run.hosts["missed"]) for run in cell.sending)
    is_spread = re.fullmatch(r"(rounds|seconds)_to_(half|all|p\d+)", metric)
    if not values or (is_spread and hosts <= 1 and not any(values)):
        require(not text, "no run has a value")
        return
    value = fmean(values)
    spread = rf"±({NUMBER})| \[({NUMBER}), ({NUMBER})\]"
    found = re.fullmatch(rf"(>?)({NUMBER})(?:{spread})?(?: \(n=(\d+)\))?", text)
    if not found:
        raise Untrue(f"not understood; the mean is {value:.5g}")
    about, mean, half, *ends, count = found.groups()
    if metric in OF_RUN and not metric.startswith("hosts"):
        require(int(count or len(cell.runs)) == len(values), f"{len(values)} runs have a value")
    if about == ">":
        cut = (r.hosts["missed"] or (r.row.until_quiet and not r.is_quiet) for r in cell.runs)
        is_queued = any(run.carried_bytes < run.handed_bytes for run in cell.runs)
        require(any(cut) or (is_queued and metric == "sent_bytes"), "no run was cut short")
    if about:
        right = abs(number(mean) - value) <= 0.05 * value + 1e-9
    elif half or all(ends):
        require(len(values) > 1, "a single run has no interval")
        low, high = interval(metric, values, cell)
        margin = max(value - low, high - value)
        is_spread_right = shows(half, margin) if half else all(map(shows, ends, (low, high)))
        right = shows(mean, value) and is_spread_right
    else:
        right = shows(mean, value, 0.05 if metric.startswith("hosts") else 0.005 * value)
    require(right, f"the mean is {value:.5g}, of {[round(each, 4) for each in values]}")


def check_unfinished(text: str, metric: str, factor: float, cell: Cell, goes_on: GoesOn) -> None:
    runs = [run for run in cell.runs if OF_RUN[metric](run) == math.inf]
    counts = str(len(runs)), str(len(cell.values(metric)))
    if some := re.fullmatch(r"(\d+) of (\d+) runs", text):
        text = f"not yet in {int(some[2]) - int(some[1])}/{some[2]}"
    found = re.fullmatch(rf"(never|not yet|>{NUMBER})(?: in (\d+)/(\d+))?", text)
    if not found:
        raise Untrue(f"not understood; it did not happen in {len(runs)} runs")
    word = found[1]
    told = found.groups()[1:] if found[2] else (counts[1], counts[1])
    require(told == counts, f"it did not happen in {' of '.join(counts)} runs")
    if word == "never":
        going = [run.row.run for run in runs if goes_on(run)]
        require(not going, f"the runs {going} go on with a later horizon")
    elif word != "not yet":
        unit_s = cell.runs[0].row.round_s if metric.startswith("rounds") else 1 / factor
        early = [run for run in runs if run.seconds < number(word[1:]) * unit_s - 1e-6]
        require(not any(map(goes_on, early)), "a run was stopped before that time")
