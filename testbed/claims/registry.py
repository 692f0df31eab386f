"""Finds the built-in claims by their files, and tests them on runs and on samples from models."""

import importlib
from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace
from functools import cache
from types import ModuleType

import numpy as np

from agents.options import suggest_names
from testbed.analysis.queries import host_clock, missed_hosts, program_runs
from testbed.claims.rules import one_size, target_check, three_levels
from testbed.claims.rules.model_samples import ModelSampler
from testbed.claims.rules.shared_faults import widen_for_shared_faults
from testbed.errors import UsageError, warn_plugin_failed
from testbed.experiment import plugin_modules
from testbed.records.tables import RunTables
from testbed.verdicts import larger_sizes, verdict
from testbed.verdicts.claim import WHOLE_CLAIM, Claim
from testbed.verdicts.claim_standing import Standing, decide_standing
from testbed.verdicts.user_protocols import list_failure_warnings, list_payload_problems
from testbed.verdicts.user_protocols import list_user_protocols as users
lazy from testbed.claims import program_claims

MODEL_S = 2.0
"""Roughly how many seconds the engines take for a claim, for the progress bar. All claims together
take 30 s."""


def names() -> list[str]:
    """Returns the names of the claims' files, in the order of the claims' numbers."""
    return sorted(
        plugin_modules.find_files("claims"),
        key=lambda name: (len(_get_claim_id(name)), _get_claim_id(name)),
    )


def load(name: str) -> ModuleType:
    """Returns the module of the claim with this file name or number (`C1`, `c1`). Raises
    `UsageError` for an unknown claim."""
    known = _index_claim_files()
    if name.lower() not in known:
        raise UsageError(
            f"unknown claim {name!r}; "
            f"{suggest_names(name, [*map(_get_claim_id, names()), *names()])}"
        )
    return _import_claim(known[name.lower()])


def is_main(claim: Claim) -> bool:
    """Returns whether a default validation tests the claim. The manual details only these."""
    return claim.id[1:].isdigit() or claim.id == three_levels.CLAIM


def registered() -> dict[str, int]:
    """Returns the number of tests of every claim, without checks, for Holm's procedure."""
    return {claim.id: claim.tests for claim in _load_all_claims()}


def expected_s(name: str, engines: ModelSampler) -> float:
    """Returns roughly how many seconds a claim's model samples take; 0 if it has no model."""
    return MODEL_S * engines.factor if hasattr(load(name), "model") else 0.0


def experiments(tables: Sequence[RunTables] = ()) -> dict[str, tuple[str, ...]]:
    """The experiments that each claim is judged from, in a validation with these runs."""
    return {claim.id: _list_judging_experiments(claim, tables) for claim in _load_all_claims()}


def _list_judging_experiments(claim: Claim, tables: Sequence[RunTables]) -> tuple[str, ...]:
    """Returns the experiments that judge a claim. Adds `larger_sizes` if it ran and applies, or
    else the claim's baseline experiment if only that has runs without loss and faults."""
    if claim.id in larger_sizes.PROTOCOLS and len(larger_sizes.drop_larger_sizes(tables)) < len(
        tables
    ):
        return (*claim.experiments, larger_sizes.EXPERIMENT)
    undisturbed = {
        _get_experiment_name(each)
        for each in tables
        if claim.baseline and _get_experiment_name(each) in (*claim.experiments, claim.baseline)
        if ((each.runs["loss_ratio"] == 0) & (each.runs["faults"] == "")).any()
    }
    if undisturbed == {claim.baseline} and {*map(_get_experiment_name, tables)} & {
        *claim.experiments
    }:
        return (*claim.experiments, claim.baseline)
    return claim.experiments


def families() -> dict[str, str]:
    """The family of each claim. Claims of a family share an error rate."""
    return {claim.id: claim.family for claim in _load_all_claims()}


def judge(
    chosen: Sequence[str],
    tables: Sequence[RunTables],
    replacements: Mapping[str, str] | None = None,
    engines: ModelSampler | None = None,
    *,
    left_out: Collection[str] = (),
    alphas: Mapping[str, float] | None = None,
) -> list[verdict.Verdict]:
    """Returns the verdicts of these claims on these runs. Without names, of all claims.

    `alphas` are the error rates of families that are judged more than once. The other arguments are
    those of `on_runs` and `on_samples`.
    """
    findings: list[verdict.Finding] = []
    for name in files(chosen):
        findings += on_runs(name, tables, replacements, left_out=left_out)
        findings += on_samples(name, engines, replacements)
    return decide_claims(findings, alphas)


def files(chosen: Sequence[str]) -> list[str]:
    """Returns the file names of these claims, each once. Without names, of all claims except
    `limits`, which is tested only if it is named."""
    chosen = chosen or [name for name in names() if name != "limits"]
    return list(dict.fromkeys(load(n).__name__.rpartition(".")[2] for n in chosen))


def on_runs(
    name: str,
    tables: Sequence[RunTables],
    replacements: Mapping[str, str] | None = None,
    *,
    left_out: Collection[str] = (),
    checks: int = 1,
) -> list[verdict.Finding]:
    """Returns the findings of a claim on runs. If some runs are from the claim's own experiments,
    the other runs are ignored.

    `replacements` maps a protocol of the claim to the one that takes its place, so that the claim
    can judge a user's own protocol. `left_out` are experiments that a short validation does not
    run. Parts that need them are "not run". `checks` is the number of checks of targets in the
    whole validation, which share one error rate.
    """
    module = load(name)
    if not hasattr(module, "judge"):
        return []
    claim: Claim = module.CLAIM
    missing = [name for name in claim.experiments if name in left_out]
    because = f"it needs longer emulated experiments: {', '.join(missing)}"
    if missing and len(missing) == len(claim.experiments):
        return [] if hasattr(module, "model") else claim.skipped(because=because)
    replacements = replacements or {}
    own = _select_judging_tables(claim, tables)
    program = next((new for new in replacements.values() if new in programs(own)), "")
    if program and not claim.about_programs:
        unfit = f"it does not apply to these runs of the program {program}"
        return _judge_programs(own, program, claim.id) or claim.skipped(because=unfit)
    try:
        with np.errstate(invalid="ignore"):  # a run that never finishes has infinite times
            findings: list[verdict.Finding] = module.judge(own, replacements)
    except Exception as error:
        return _report_claim_error(module, error)
    findings = [_add_missed_pattern(each, own) for each in _deduplicate_unmet_assumptions(findings)]
    if target_check.CHECK in claim.parts and any(each.runs for each in findings):
        checked = _check_targets(claim, findings, own, replacements, checks)
        findings = _add_target_checks(claim, findings, checked, users(own))
    findings = [_fill_in_clock(each, own) for each in findings]
    if mine := [each for each in findings if each.conditions.get("protocol") in users(own)]:
        return _attribute_to_user(claim, mine, own, tables)
    if missing:
        findings = [_skip_if_without_runs(each, because) for each in findings]
    return widen_for_shared_faults(_attribute_to_replacement(findings, replacements), own)


def _select_judging_tables(claim: Claim, tables: Sequence[RunTables]) -> Sequence[RunTables]:
    """Returns the run directories of the claim's own experiments, or all if there are none."""
    judging = _list_judging_experiments(claim, tables)
    return [t for t in tables if _get_experiment_name(t) in judging] or tables


def _check_targets(
    claim: Claim,
    findings: Sequence[verdict.Finding],
    tables: Sequence[RunTables],
    replacements: Mapping[str, str],
    among: int,
) -> list[verdict.Finding]:
    """Returns findings on whether nodes choose their targets as the claim assumes. If it assumes
    nothing, each protocol is checked against the distribution that it declares."""
    if claim.parts[target_check.CHECK].choices:
        return target_check.target_findings(claim, tables, replacements, among)
    protocols = [str(each.conditions["protocol"]) for each in findings if each.runs]
    return target_check.assess_declared_laws(claim, tables, protocols)


def _fill_in_clock(finding: verdict.Finding, tables: Sequence[RunTables]) -> verdict.Finding:
    """Adds the hosts' clock to a finding that lacks it, as one on several arms does."""
    if finding.runs and finding.evidence == "emulated" and not finding.clock:
        return replace(finding, clock=host_clock.name_run_clocks(tables))
    return finding


def _skip_if_without_runs(finding: verdict.Finding, because: str) -> verdict.Finding:
    if finding.runs or finding.assumption:
        return finding
    return replace(finding, no_verdict_reasons=(), skipped=because)


def _attribute_to_user(
    claim: Claim,
    findings: Sequence[verdict.Finding],
    judged: Sequence[RunTables],
    tables: Sequence[RunTables],
) -> list[verdict.Finding]:
    """Marks findings as being about a user's protocol, and adds reasons against a verdict or
    against support if that protocol skips the payload or has errors. Drops all checks but that of
    the targets."""
    # All other checks compare agents and network with a model of the claim's own protocol.
    asked = [each for each in findings if not each.check or each.part == target_check.CHECK]
    named = [replace(each, own=each.conditions["protocol"]) for each in asked]
    others = [each for each in tables if _get_experiment_name(each) not in claim.experiments]
    return [
        replace(
            each,
            no_verdict_reasons=(*list_payload_problems(judged, each.own), *each.no_verdict_reasons),
            no_support_reasons=(*list_failure_warnings(others, each.own), *each.no_support_reasons),
        )
        for each in widen_for_shared_faults(named, judged)
    ]


def _add_missed_pattern(finding: verdict.Finding, tables: Sequence[RunTables]) -> verdict.Finding:
    """Adds what the missed hosts have in common, at the two smallest sizes that show a pattern.
    Two sizes tell "h8" from "the last host"."""
    by_size: dict[int, dict[str, int | str]] = {}
    for each in tables if finding.unfinished_runs else ():
        runs = each.runs[each.runs["protocol"] == finding.conditions.get("protocol")]
        sizes = {
            cell: nodes
            for cell, seed, nodes in zip(runs["cell"], runs["seed"], runs["nodes"], strict=True)
            if (cell, seed) in finding.unfinished_runs
        }
        if sizes and each.evidence == finding.evidence:
            patterns = missed_hosts.describe_by_cell(each)
            by_size |= {sizes[cell]: patterns[cell] for cell in sizes if cell in patterns}
    sentences = (
        missed_hosts.describe_pattern(by_size[nodes], f" with {nodes:,} hosts")
        for nodes in sorted(by_size)[:2]
    )
    return replace(finding, missed_pattern="; ".join(sentences))


def _attribute_to_replacement(
    findings: list[verdict.Finding], replacements: Mapping[str, str]
) -> list[verdict.Finding]:
    """Sets `own` in the findings if a shipped protocol took the place of the claim's. They then
    neither support nor refute the claim itself."""
    judged = {each.conditions.get("protocol") for each in findings}
    replaced = (new for old, new in replacements.items() if new in judged and old not in judged)
    name = next(replaced, "")
    return [replace(each, own=name) for each in findings] if name else findings


def _add_target_checks(
    claim: Claim,
    findings: Sequence[verdict.Finding],
    checks: Sequence[verdict.Finding],
    own: Collection[str],
) -> list[verdict.Finding]:
    """Returns the findings, followed by the checks of targets. A check that is not passed adds a
    doubt to findings, except the findings on a user's protocol (`own`) that `Part.any_targets` or
    `Part.set_by_targets` exempts."""
    other_constant = {
        each.conditions.get("protocol")
        for each in findings
        if each.part in claim.parts and claim.parts[each.part].set_by_targets
        if each.p_refute <= verdict.ALPHA / target_check.SURE
    }
    doubted = target_check.with_target_checks(findings, checks)
    for place, each in enumerate(findings):
        protocol, part = each.conditions.get("protocol"), claim.parts.get(each.part)
        if protocol in own and (protocol in other_constant or (part and part.any_targets)):
            doubted[place] = each
    return doubted


def _deduplicate_unmet_assumptions(findings: list[verdict.Finding]) -> list[verdict.Finding]:
    """Keeps one finding for each part, protocol and unmet assumption. Drops the other findings
    without runs on such a part, because more runs would not decide it."""
    outside: dict[tuple[str, str, object], verdict.Finding] = {}
    for each in findings:
        if each.assumption:
            outside.setdefault((each.part, each.assumption, each.conditions.get("protocol")), each)
    parts = {each.part for each in outside.values()}
    return [
        *(
            each
            for each in findings
            if not each.assumption and (each.runs or parts.isdisjoint((each.part, WHOLE_CLAIM)))
        ),
        *outside.values(),
    ]


def on_experiment(name: str, tables: RunTables) -> list[verdict.Finding]:
    """Returns the findings of a claim on the runs of one experiment. If a claim is about one
    protocol, it also judges the protocols that a user wrote, whatever their names."""
    own = users([tables])
    about = load(name).CLAIM.protocols.get(_get_experiment_name(tables), ())
    findings = [] if {*about} & {*own} else on_runs(name, [tables])
    if len(about) == 1:
        findings += [each for new in own for each in on_runs(name, [tables], {about[0]: new})]
    return _drop_one_size_reach(findings)


def _drop_one_size_reach(findings: Sequence[verdict.Finding]) -> list[verdict.Finding]:
    """Drops the findings of the part "reach at one size", because the experiment's headline already
    says how many runs reached every host."""
    return [each for each in findings if each.part != one_size.REACH]


def programs(tables: Sequence[RunTables]) -> list[str]:
    """Returns the programs that were nodes in these runs."""
    return sorted({name for each in tables for name in program_runs.get_programs(each)})


def of_programs(tables: Sequence[RunTables]) -> list[verdict.Finding]:
    """Returns the findings of all applicable claims on each program in these runs, whichever claims
    the runs were made for."""
    findings = [each for name in programs(tables) for each in _judge_programs(tables, name)]
    return _drop_one_size_reach(findings)


def _judge_programs(
    tables: Sequence[RunTables], program: str, claim: str = ""
) -> list[verdict.Finding]:
    findings = program_claims.judge_program(tables, program, claim)
    named = [replace(_add_missed_pattern(each, tables), own=program) for each in findings]
    return widen_for_shared_faults(named, tables)


def on_samples(
    name: str, engines: ModelSampler | None, replacements: Mapping[str, str] | None = None
) -> list[verdict.Finding]:
    """Returns the findings of a claim on samples of the engines. Without `engines` none are
    drawn."""
    module = load(name)
    if not hasattr(module, "model"):
        return []
    claim: Claim = module.CLAIM
    if engines is None:
        return claim.skipped(because="it is tested on a model, not on runs; use `testbed validate`")
    if replacements:
        return claim.skipped(because=f"there is no model of {', '.join(replacements.values())}")
    try:
        findings: list[verdict.Finding] = module.model(engines)
    except Exception as error:
        return _report_claim_error(module, error)
    return [replace(each, from_model=True) for each in findings]


def _report_claim_error(module: ModuleType, error: Exception) -> list[verdict.Finding]:
    """Warns that a claim's file raised an exception, and returns a blocked finding for each part.
    It gets no verdict, and the other claims are not affected."""
    claim: Claim = module.CLAIM
    reason = warn_plugin_failed(f"claim {claim.id} is", error, module.__file__)
    return [
        claim.finding(part, no_verdict_reasons=(f"its claim file raised an error: {reason}",))
        for part in claim.parts
    ]


def decide_claims(
    found: Sequence[verdict.Finding], alphas: Mapping[str, float] | None = None, among: int = 1
) -> list[verdict.Verdict]:
    """Turns the findings of several claims into verdicts, see `verdict.decide`."""
    return verdict.decide(found, registered(), families(), alphas, among)


def standings(verdicts: Sequence[verdict.Verdict]) -> list[Standing]:
    """Returns the overall result of each claim in these verdicts, and of each user's protocol by a
    claim. A claim that has judged only a user's protocol has no result of its own."""
    rows = [row for row in verdicts if row.claim != verdict.BOUND]
    replaced = {row.claim for row in rows if row.own}
    groups: dict[tuple[str, str], list[verdict.Verdict]] = {}
    for row in rows:
        if row.own or row.claim not in replaced or row.verdict != verdict.NOT_RUN or row.assumption:
            groups.setdefault((row.claim, row.own), []).append(row)
    return [*map(standing, groups.values())]


def standing(rows: Sequence[verdict.Verdict]) -> Standing:
    """Returns the overall result of the one claim that these verdicts are about."""
    name = rows[0].claim
    is_known = name != verdict.BOUND and name.lower() in _index_claim_files()
    return decide_standing(load(name).CLAIM if is_known else None, rows)


def tables(verdicts: Sequence[verdict.Verdict]) -> dict[str, list[list[str]]]:
    """Returns the claims' additional tables, each a header and rows, by the claim's title."""
    shown = {}
    with_details = (row.claim for row in verdicts if row.details and row.claim != verdict.BOUND)
    for id in dict.fromkeys(with_details):
        module = load(id)
        if hasattr(module, "table"):
            shown[module.CLAIM.title] = module.table([row for row in verdicts if row.claim == id])
    return shown


def _get_experiment_name(tables: RunTables) -> str:
    return str(tables.manifest.get("experiment", {}).get("name", ""))


def _load_all_claims() -> list[Claim]:
    return [load(name).CLAIM for name in names()]


@cache
def _index_claim_files() -> dict[str, str]:
    """Returns each claim's file name, keyed by that name and by the claim's number in lower
    case."""
    return {n: n for n in plugin_modules.find_files("claims")} | {
        _get_claim_id(n).lower(): n for n in plugin_modules.find_files("claims")
    }


def _import_claim(name: str) -> ModuleType:
    return importlib.import_module(plugin_modules.name_module("claims", name))


def _get_claim_id(name: str) -> str:
    return str(_import_claim(name).CLAIM.id)
