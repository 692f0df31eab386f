"""Readable labels for the units of the built-in claims.

Programs compare `Verdict.unit` in JSON and CSV files, so its short form never changes. The terminal
and the reports display these labels instead, also for results that older versions stored.
"""

from __future__ import annotations

import re

from testbed.analysis.metrics._display import spell_out
from testbed.analysis.verdicts.verdict import BOUND, Verdict

_REWRITES = (
    # Individual units. They use "over" for a division, which is spelled out below.
    ("^exponent of T in N", "growth exponent of the time to reach all nodes"),
    ("^exponent of (.+) in (N|the group's size)", r"growth exponent of \1"),
    ("^exponent in N of", "growth exponent of"),
    ("^power of N with which (.+) grow", r"growth exponent of \1"),
    ("transmissions a node over", "transmissions per node, as a power of"),
    ("^exponent of the peak's fall in", "exponent with which the peak falls with the size of"),
    ("^s by cycles", "s over the prediction for synchronous cycles"),
    ("^s over table 1", "s over the published value"),
    ("^over its formula, geometric mean over", "ratio to the prediction, geometric mean across"),
    ("^factor over the formula's", "load reduction over the prediction"),
    ("^how far the targets are", "deviation of the targets"),
    ("^share of the deliveries that took place", "delivery ratio"),
    ("^nodes wrongly cut off or not", "nodes cut off outside the subtree or reached inside it"),
    ("^nodes left out over the loss", "fraction of nodes missed over the loss ratio"),
    ("^members that hear one", "members that receive each request or repair"),
    ("^acknowledgements it hears", "acknowledgements the source receives"),
    (r"^fall of ln\(share", "change in ln(share"),
    (r"ln\(missing\)", "ln(missing nodes)"),
    ("^periods from (.+) ln 9 / b", r"rounds to spread from \1 (ln 9)/b"),
    ("^rounds less", "rounds minus"),
    (", less the loss", ", adjusted for loss"),
    ("in the missing", "in the number of missed nodes"),
    ("left any node out", "missed a node"),
    ("node that lives", "live node"),
    ("another one wrongly takes for", "are wrongly declared"),
    ("most messages of a host", "maximum messages per host"),
    ("^most requests", "peak requests"),
    ("from the second on", "from the second backoff onwards"),
    ("rounds to (half|all)", r"rounds to reach \1"),
    ("(sends|messages) to the last", "messages until the last"),
    ("without(?=$|, at )", "without loss"),
    ("the exact (chain|law)'s", "the exact mean"),
    ("the reference's", "that of the reference model"),
    ("the twin's", "the simulated mean"),
    ("the replays'", "that of the replays"),
    ("theory's factor", "the predicted factor"),
    # Terms that many units share.
    (r"\bT\b", "time"),
    (r"\bshare\b", "fraction"),
    ("^periods", "rounds"),
    ("^fall of", "decrease in"),
    (r"(?<!of)(?<!get) (?:for )?a (round|multicast)\b", r" per \1"),
    (" for each ", " per "),
    (",? over ", ", divided by "),
)
"""Patterns and their replacements, which are applied in this order."""


def label_unit(row: Verdict) -> str:
    """Returns the text to display for a verdict's unit."""
    label = row.unit
    if row.claim == BOUND:
        return spell_out(label).replace("share of the runs", "fraction of runs")
    for pattern, replacement in _REWRITES:
        label = re.sub(pattern, replacement, label)
    return label
