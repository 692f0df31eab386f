"""The answer to the question for which a run was made, as one text.

It is made from the rows of a summary, so the terminal, `--json` and the pages say the same. Each
main comparison of the effects is a sentence in one fixed wording:

    Push from 0% to 30% loss: the time to reach all hosts rose from 4.6 to 6.9 rounds (1.5 times),
    the core's load went from 17 to 16 packets a round (unclear), and the cost rose from ...
"""

from collections.abc import Sequence

from testbed.evaluation.effects import contrasts
from testbed.evaluation.rows.cell_row import Row
from testbed.summary.answer import assembly
from testbed.verdicts.verdict import Verdict


def make_headline(
    rows: Sequence[Row],
    verdicts: Sequence[Verdict] = (),
    swept: Sequence[str] = (),
    gaps: contrasts.Gaps | None = None,
) -> str:
    """Returns the findings of a result as one text. If the experiment has bounds, they begin with
    whether these are kept. Without rows, they sum up the verdicts.

    Rows of a sweep also have the `swept` settings. `gaps` are differences between two rivals that
    the caller has already judged, by metric and size. They replace the headline's own tests.
    """
    return assembly.make_answer(rows, verdicts, swept, gaps).headline
