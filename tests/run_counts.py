"""Checks the run counts of built-in claims against runs.parquet, without the claims' own code."""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path

import pandas as pd

from testbed import claims
from testbed.verdicts.verdict import Finding, Verdict

NO_LOSS = {"loss_ratio": 0}
NO_FAULTS = {"faults": "", "sizes": None}
FURTHER_RUNS = {
    ("C5", "same reliability"): [NO_LOSS],
    ("C5", "mean time"): [NO_LOSS],
    ("C5", "half the fan-out"): [NO_LOSS | {"fan_out": 2}],
    ("C5", "messages"): [NO_LOSS, {"fan_out": 4}, NO_LOSS | {"fan_out": 4}],
    ("C6", "half the group"): [NO_FAULTS | {"loss_ratio": 0.5}],
    ("C6", "same reliability"): [NO_FAULTS],
    ("C7", "loss alone"): [{"fan_out": 4}],
    ("C10", "faster than push"): [{"protocol": "push"}],
}
"""Parts that compare or pool several series state the conditions of the first. These are the
changed conditions of the others."""
POOLED_SERIES = {
    ("clearinghouse", "no certificate"): 3,
    ("clearinghouse", "certificates"): 3,
    ("refdbms", "one order"): 2,
    ("state_gossip", "no checksum"): 2,
    ("state_gossip", "checksum"): 4,
    ("membership", "deaths"): 2,
    ("radio", "broadcasts"): 2,
    ("radio", "awake"): 2,
}
"""The number of equally long series that these parts pool in test_simulated_claims.py."""


def assert_run_counts(findings: Iterable[Finding | Verdict], directories: Sequence[Path]) -> None:
    """Each count must equal the number of stored runs with the stated conditions: in all of the
    claim's experiments, in one of them, or on one of its networks."""
    stored = pd.concat(
        [pd.read_parquet(d / "runs.parquet").assign(experiment=d.parent.name) for d in directories],
        ignore_index=True,
    ).replace({"experiment": {"larger_sizes": "latency"}})
    wrong = []
    for each in (each for each in findings if each.runs):
        runs = stored[stored["experiment"].isin(claims.load(each.claim).CLAIM.experiments)]
        own = _select(runs, each.conditions)
        further = sum(
            len(_select(runs, {**each.conditions, "options": None, **change}))
            for change in FURTHER_RUNS.get((each.claim, each.part), ())
        )
        further += len(own) * (POOLED_SERIES.get((each.claim, each.part), 1) - 1)
        counts = {len(own)}
        for keys in (["experiment"], ["experiment", "parameters"]):
            counts.update(own.groupby(keys).size())
        # The check of targets omits the few runs in which no host drew a target.
        is_close = each.part == "check: targets" and 0.99 * len(own) < each.runs < len(own)
        if each.runs > len(runs) or not (each.runs - further in counts or is_close):
            wrong.append(f"{each.claim} {each.part}: {each.runs} runs, not {further} + {counts}")
    assert not wrong, "\n".join(wrong)


def _has_options(stored: Mapping, stated: Mapping) -> bool:
    """A part that pools the values of an option states them as a list or as None."""
    return all(
        value in (None, stored[name]) or (isinstance(value, list | tuple) and stored[name] in value)
        for name, value in stated.items()
    )


def _select(runs: pd.DataFrame, conditions: Mapping) -> pd.DataFrame:
    for name, value in conditions.items():
        if value is None or name == "parameters":
            continue
        if name == "sizes":
            runs = runs[runs["nodes"].isin(value)]
        elif name == "options":
            runs = runs.loc[[_has_options(json.loads(text), value) for text in runs["options"]]]
        elif name in runs:
            runs = runs[runs[name] == value]
    return runs
