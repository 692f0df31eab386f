"""The answer to the question for which a run was made, in at most three lines of 80 columns.

It is made from the rows of a summary, so the terminal, `--json` and the pages say the same.
`_answer` chooses the sentences, of these kinds:

    a result    Push reached all 64 hosts in a mean of 4.7 rounds (95% interval 4.3 to 5.1).
    a trend     From 16 to 1,024 hosts, the core's load grew like N for push (17 to 1,026 ...
    two rivals  Push was 1.2 times as fast as topology_aware, but put 8.5 times as much load ...
    a ranking   Among the 5 protocols, tree was the cheapest (1 message a host), and ...
"""

from __future__ import annotations

from collections.abc import Sequence

from testbed.analysis.summaries import _answer, _measures, wording
from testbed.analysis.summaries.figures import Row
from testbed.analysis.verdicts.verdict import Verdict

ALIKE = _measures.ALIKE


def of(
    rows: Sequence[Row],
    verdicts: Sequence[Verdict] = (),
    swept: Sequence[str] = (),
    gaps: _answer.Gaps | None = None,
) -> str:
    """The first lines of a result. If the experiment has bounds, they begin with whether these are
    kept. Without rows, they sum up the verdicts.

    Rows of a sweep also have the `swept` settings. `gaps` are differences between two rivals that
    the caller has already judged, by metric and size. They replace the headline's own tests.
    """
    if not rows:
        return wording.count_up(verdicts) if verdicts else "No run can be judged."
    return _answer.of(rows, verdicts, swept, gaps).headline
