"""Summarizes a result in one text, the headline.

It is made from the rows of a summary, so the terminal, `--json` and the pages agree. Each main
comparison becomes a sentence in one fixed wording:

    Push from 0% to 30% loss: the time to reach all hosts rose from 4.6 to 6.9 rounds (1.5 times),
    the core load went from 17 to 16 packets per round (unclear), and the cost rose from ...
"""

from collections.abc import Sequence

from testbed.evaluation.rows.cell_row import Row
from testbed.summary.answer import assembly
from testbed.verdicts.verdict import Verdict


def make_headline(
    rows: Sequence[Row],
    verdicts: Sequence[Verdict] = (),
    swept: Sequence[str] = (),
) -> str:
    """Returns the findings of a result as one text. If the experiment has thresholds, it begins
    with their verdicts. Without rows, it summarizes the verdicts. Rows of a sweep also have the
    `swept` settings."""
    return assembly.make_answer(rows, verdicts, swept).headline
