"""Checks before any run that an experiment can decide the user's claims.

A claim on cells that the experiment lacks is rejected, and so is a growth rate with too few sizes.
Other claims that cannot hold get a notice, because the runs may still refute them or decide others.
"""

import math
import shlex
import warnings
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import fields, replace
from itertools import chain

from agents.options import suggest_names
from testbed import spelling
from testbed.analysis.queries import cell_choice, cell_conditions
from testbed.analysis.queries.conditions import Conditions
from testbed.errors import Notice, UsageError
from testbed.evaluation.effects.axes import group_by
from testbed.evaluation.expect import unequal_sides
from testbed.evaluation.rows.measurement_checks import depends_on_stopping
from testbed.evaluation.rows.row_settings import format_value
from testbed.experiment import Experiment
from testbed.experiment.cells import Cell
from testbed.experiment.expect import formulas, growth_laws
from testbed.experiment.expect.bound import (
    Bound,
    count_needed_runs,
    format_expect_argument,
    get_limit_in_rounds,
    has_numeric_limit,
)
from testbed.experiment.expect.fitted_defaults import count_looks
from testbed.experiment.expect.metric_traits import PERCENTILES
from testbed.experiment.probes.protocol_traits import runs_until_quiet
from testbed.experiment.programs import catalog as programs
from testbed.experiment.settings import RunSettings
from testbed.runner.stored.repetition import Arguments, format_arguments
from testbed.verdicts.advice.remedy_text import format_settings
from testbed.verdicts.bounds.cell_obstacles import find_missing_metric
from topologies.graph import GraphError

_SETTINGS_WITHOUT_DEFAULT = ("dead_ratio", "branches")
"""Cells have these settings only if they were given."""


def check_claims(
    trials: Sequence[Experiment],
    verb: str = "",
    arguments: Arguments | None = None,
    *,
    warn: bool = True,
) -> None:
    """Raises `UsageError` or warns if the planned runs cannot decide the user's claims. `trials`
    has one experiment, or the experiments of a sweep. Given the subcommand (`verb`) and its
    `arguments`, the error suggests a corrected command. Only the warnings execute the protocols'
    code; `warn=False` skips them."""
    if not any(trial.expect for trial in trials):
        return
    planned = [
        [*map(cell_conditions.parse_conditions, each.manifest()["cells"])] for each in trials
    ]
    all_cells = [cell for cells in planned for cell in cells]
    bounds = dict.fromkeys(bound for trial in trials for bound in trial.expect)
    notices: list[str] = []
    lacking_runs: dict[int, list[str]] = {}
    # The advice for O(log N) has the most hosts, and so serves all growth rates.
    for bound in sorted(bounds, key=lambda each: each.grows != growth_laws.LOG):
        _check_named_cells(bound, all_cells, verb, arguments)
        tested = _check_tested_cells(bound, planned, trials[0])
        if not warn:
            continue
        baselines = [cell for cell in all_cells if cell_choice.is_baseline(bound, cell)]
        cells = [*tested, *baselines]
        notices += _describe_missing_metric(bound, cells)
        notices += _describe_small_sizes(bound, tested, trials[0].fixed_size_topologies)
        if bound.baseline and depends_on_stopping(bound.metric):
            notices += _describe_endless_baseline(bound, trials, planned, verb, arguments)
        looks = count_looks(trials[0].cells)
        if (needed := count_needed_runs(bound, looks)) <= _count_fewest_runs(cells):
            continue
        has_betting_test = bound.applies_to_mean and not bound.baseline
        if looks > 1 or (trials[0].budget_s and has_betting_test):
            notices.append(
                f"confirming {_name_bound(bound)} takes at least {needed:,} runs per "
                "configuration; they are added if the budget allows"
            )
        else:
            lacking_runs.setdefault(needed, []).append(_name_bound(bound))
    for needed, names in lacking_runs.items():
        notices.append(
            f"there are too few runs to confirm {spelling.join_words(names)}, although they can "
            f"refute {'them' if names[1:] else 'it'}; use "
            f"{spelling.spell_option('repeats', needed)}"
        )
    for notice in dict.fromkeys(notices):
        warnings.warn(notice, Notice, stacklevel=1)


def _check_tested_cells(
    bound: Bound, planned: Sequence[Sequence[Conditions]], experiment: Experiment
) -> list[Conditions]:
    """Returns the cells on which a claim will be tested. Raises `UsageError` if they cannot decide
    it. `planned` has the cells of each trial, and `experiment` is the first trial."""
    by_trial = []
    for cells in planned:
        if own := [c for c in cells if cell_choice.is_about(bound, c, experiment.baseline)]:
            by_trial.append(own)
    if (bound.cells or bound.baseline) and not by_trial:
        remedy = "add a protocol or a value to compare" if bound.baseline else "select other cells"
        raise UsageError(f"{format_expect_argument(bound)}: no cell is left to test; {remedy}")
    tested = [*chain(*by_trial)]
    for cell in tested:
        _check_formula(bound, cell)
    if bound.grows:
        _check_sizes(bound, by_trial, experiment.fixed_size_topologies)
    return tested


def _name_bound(bound: Bound) -> str:
    """Returns a claim in words. A percentile gets its unit, which its name does not tell."""
    if rounds := get_limit_in_rounds(bound):
        return f"{replace(bound, formula=rounds)} rounds"
    return f"{bound} s" if bound.metric in PERCENTILES and has_numeric_limit(bound) else str(bound)


def _check_formula(bound: Bound, cell: Conditions) -> None:
    """Raises `FormulaError` if the claim's formula gives no limit for a cell."""
    try:
        cell_choice.apply_formula(bound, cell)
    except formulas.FormulaError as error:
        settings = cell_choice.list_settings(cell.settings)
        numeric = [name for name, value in settings.items() if type(value) in (int, float)]
        remedy = f"change the formula, or select cells as in {bound.metric}(nodes=16)"
        for name in formulas.list_names(bound.formula):
            if cell_choice.get_setting(cell, name) is None:
                remedy = f"{suggest_names(name, numeric, most=3)}; to test only the protocols that "
                remedy += f"have it, write {bound.metric}(PROTOCOL)"
        raise formulas.FormulaError(
            f"{format_expect_argument(bound)}: for {cell.protocol}, {error}; {remedy}"
        ) from None


def _count_fewest_runs(cells: Sequence[Conditions]) -> float:
    """Returns the smallest number of repeats among the cells. Saturated cells do not count, because
    their repeats are only a lower limit."""
    return min((c.run.repeats for c in cells if c.run.kind != "saturated"), default=math.inf)


def _describe_missing_metric(bound: Bound, cells: Sequence[Conditions]) -> Iterator[str]:
    """Yields a notice for each cell that cannot have the metric of a claim."""
    for flaw in filter(None, (find_missing_metric(bound, cell) for cell in cells)):
        change, remedies = flaw.remedy, []
        if change and change.experiment:
            remedies.append(f"use the experiment {change.experiment}")
        elif change and change.claim:
            remedies.append(f'claim "{change.claim}"')
        if change and change.settings:
            remedies.append(f"add {format_settings(change.settings)}")
        remedy = f"; {' and '.join(remedies)}" if remedies else ""
        yield f"{_name_bound(bound)} will stay open: {flaw.reason}{remedy}"


def _describe_endless_baseline(
    bound: Bound,
    trials: Sequence[Experiment],
    planned: Sequence[Sequence[Conditions]],
    verb: str,
    arguments: Arguments | None,
) -> Iterator[str]:
    """Yields a notice if a protocol that stops is compared with one that needs a stopping rule."""
    rules: dict[str, dict[str, str]] = {}
    tested: dict[str, Cell] = {}
    for cell, own in zip(chain(*(each.cells for each in trials)), chain(*planned), strict=True):
        if cell_choice.is_baseline(bound, own):
            rules[own.protocol] = unequal_sides.find_stopping_rule(own.protocol, own.options)
        elif cell_choice.is_about(bound, own) and not find_missing_metric(bound, own):
            tested.setdefault(own.protocol, cell)
    for name, rule in rules.items():
        if rule and name not in tested and any(map(_has_total_costs, tested.values())):
            command = _suggest_addition([], {k: [v] for k, v in rule.items()}, verb, arguments)
            advice = spelling.choose_spelling(command, f"add {format_settings(rule)}")
            yield (
                f"{name} never stops, so it has no total cost or load to compare with; "
                f"to give it a stopping rule, {advice}"
            )


def _has_total_costs(cell: Cell) -> bool:
    """Returns whether the runs last until the protocol has stopped, or a program is idle again."""
    is_program = programs.find(cell.protocol_source) is not None
    return cell.run.kind == "dissemination" if is_program else runs_until_quiet(cell)


def _check_named_cells(
    bound: Bound, cells: Sequence[Conditions], verb: str, arguments: Arguments | None
) -> None:
    """Raises `UsageError` if the experiment lacks a protocol or a value that the claim names."""
    additions: dict[str, list[str]] = {}
    for text in (bound.baseline, bound.cells):
        for key, values in cell_choice.parse_choice(text).items():
            lacking = [
                v for v in values if not any(cell_choice.has_value(c, key, v) for c in cells)
            ]
            additions[key] = [*dict.fromkeys([*additions.get(key, ()), *lacking])]
    if not (additions := {key: values for key, values in additions.items() if values}):
        if bound.baseline and not any(cell_choice.is_baseline(bound, cell) for cell in cells):
            raise UsageError(
                f"{format_expect_argument(bound)}: no cell matches all of {bound.baseline}; "
                "specify fewer conditions"
            )
        return
    protocols = additions.pop(cell_choice.PROTOCOL, [])
    known = sorted({*programs.list_known_names(), *(cell.protocol for cell in cells)})
    for name in protocols:
        if name not in known and not name.endswith((".py", ".toml")):
            option = spelling.spell_option("protocol")
            remedy = f"{suggest_names(name, known, most=3)}; or add your file with {option}"
            if any(cell_choice.get_setting(cell, name) is not None for cell in cells):
                raise formulas.FormulaError(
                    f"{format_expect_argument(bound)}: there is no protocol {name}; to use that "
                    f"setting in a formula, write ({name})"
                )
            raise UsageError(
                f"{format_expect_argument(bound)}: there is no protocol {name}; {remedy}"
            )
    settings = {key: _list_values(bound, key, values, cells) for key, values in additions.items()}
    missing = [*protocols, *(f"{k}={v}" for k, values in additions.items() for v in values)]
    if protocols:
        typed = (arguments or {}).get("protocols") or [cell.protocol_source for cell in cells]
        protocols = [*dict.fromkeys([*typed, *protocols])]
    raise UsageError(
        f"{format_expect_argument(bound)}: the experiment has no {spelling.join_words(missing)}; "
        + _suggest_addition(protocols, settings, verb, arguments)
    )


def _list_values(
    bound: Bound, key: str, lacking: Sequence[str], cells: Sequence[Conditions]
) -> list[str]:
    """Returns the values that the cells have for a setting, and then the `lacking` ones."""
    present = [value for cell in cells if (value := cell_choice.get_setting(cell, key)) is not None]
    known = {name for cell in cells for name in cell_choice.list_settings(cell.settings)}
    if not (present or "." in key or key in known or key in _SETTINGS_WITHOUT_DEFAULT):
        hint = suggest_names(key, sorted(known), most=3)
        raise UsageError(f"{format_expect_argument(bound)}: there is no setting {key}; {hint}")
    return [*dict.fromkeys([*map(format_value, present), *lacking])]


def _suggest_addition(
    protocols: Sequence[str],
    values: Mapping[str, Sequence[str]],
    verb: str,
    arguments: Arguments | None,
) -> str:
    """Returns advice on how to add these protocols and values of settings to an experiment."""
    settings = [f"{key}={','.join(each)}" for key, each in values.items()]
    of_run = {each.name for each in fields(RunSettings)}
    if swept := [setting for setting in settings if setting.partition("=")[0] in of_run]:
        option = spelling.spell_option("over", swept[0])
        return f"only {spelling.spell_subcommand('sweep')} can vary that setting: {option}"
    keywords = [f"protocols={[*protocols]}"] if protocols else []
    keywords += (f"{key}=[{', '.join(each)}]" for key, each in values.items())
    if not arguments:
        arguments, verb = {"name": "", "repeats": None}, ""
    kept = [each for each in arguments.get("settings", ()) if each.partition("=")[0] not in values]
    whole = {"variant": "default", "repeats": None, **arguments, "settings": [*kept, *settings]}
    words = format_arguments(whole | {"protocols": protocols or arguments.get("protocols", ())})
    command = f"run: testbed {verb} {shlex.join(words)}" if verb else f"add {shlex.join(words)}"
    return spelling.choose_spelling(command, f"add {', '.join(keywords)}")


def _check_sizes(
    bound: Bound, trials: Sequence[Sequence[Conditions]], fixed_size: Collection[str]
) -> None:
    """Raises `UsageError` if a protocol has too few group sizes to test a claimed growth rate, or
    if a sweep puts them into different trials. `fixed_size` names the topologies that take no
    `nodes`."""
    sizes_by_trial = [{cell.nodes for cell in cells} for cells in trials]
    if any(len(own) == 1 and own != sizes_by_trial[0] for own in sizes_by_trial):
        advice = _advise_sizes(bound, [cell for cells in trials for cell in cells], fixed_size)
        raise UsageError(
            f"{bound}: in a sweep over the group size, each trial has only one size; sweep "
            f"another setting with {advice}, or use {spelling.spell_subcommand('run')} or "
            f"{spelling.spell_subcommand('simulate')}"
        )
    for own in (own for cells in trials for own in group_by(cells, lambda cell: cell.protocol)):
        sizes = sorted({cell.nodes for cell in own})
        if lack := growth_laws.explain_too_few_sizes(sizes):
            raise UsageError(
                f"{bound}: {lack}, but {own[0].protocol} has only "
                f"{spelling.join_words(map(str, sizes))} hosts; "
                f"use {_advise_sizes(bound, own, fixed_size)}"
            )


def _describe_small_sizes(
    bound: Bound, cells: Sequence[Conditions], fixed_size: Collection[str]
) -> Iterator[str]:
    """Yields a notice if the networks are too small to confirm logarithmic growth."""
    if bound.grows != growth_laws.LOG:
        return
    for own in group_by(cells, lambda cell: cell.protocol):
        if max(cell.nodes for cell in own) < growth_laws.MIN_LOG_HOSTS:
            yield (
                f"with fewer than {growth_laws.MIN_LOG_HOSTS:,} hosts, {bound} can hold only if "
                f"the mean is constant; use {_advise_sizes(bound, own, fixed_size)}"
            )


def _advise_sizes(bound: Bound, cells: Sequence[Conditions], fixed_size: Collection[str]) -> str:
    """Returns, as text for the user, enough group sizes to test a growth rate. It is a setting only
    if `nodes` sets the size, because a parameter of the topology may scale it in any way."""
    subnets = max(map(_count_subnets, cells))
    fan_outs = [n for cell in cells if isinstance(n := cell.options.get("fan_out"), int)]
    given = {cell.nodes for cell in cells}
    sizes = growth_laws.complete_sizes(given, bound.grows, subnets, max(fan_outs, default=0))
    if any(c.topology in fixed_size or c.parameters.get("hosts_per_subnet") for c in cells):
        hosts = spelling.join_words(map(str, sizes))
        return f"a list of values for a parameter of the topology that gives about {hosts} hosts"
    return format_settings({"nodes": sizes})


def _count_subnets(cell: Conditions) -> int:
    try:
        return len(cell.subnet_sizes)
    except GraphError:  # too large to build, or a stored topology that is not known here
        return 0
