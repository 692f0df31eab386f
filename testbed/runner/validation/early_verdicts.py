"""Prints verdicts while a validation still runs, and corrects those that change later.

The first claim is judged before the rest of its family has run. Holm's procedure counts all
registered parts of the family, so the other findings can hardly change that verdict. But they may
enlarge the family, a check may fail at a second look, and later runs may disagree with real time.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from testbed.claims.limits import cases
from testbed.errors import UsageError, warn_plugin_failed
from testbed.evaluation import growth_rates
from testbed.progress import Progress
from testbed.records import atomic_files
from testbed.records.tables import RunTables
from testbed.reports import plots
from testbed.runner.validation.judging import Family, describe_status
from testbed.verdicts.verdict import Verdict


@dataclass
class EarlyVerdicts:
    """The verdicts that were printed. The first one says if hosts skip their idle time."""

    clock: str = "real"
    _printed: dict[str, list[str]] = field(default_factory=dict)

    def update(self, family: Family, decided: Sequence[str], progress: Progress) -> None:
        """Prints the verdicts that an interim analysis has reached or changed. `decided` has a
        sentence for each newly decided claim. The limits are left to their summary, because
        "holds" would read like a verdict on the lecture."""
        for claim in sorted({row.claim for row in family.rows.values()} - {cases.ID}):
            now, sentence = (
                describe_status(claim, family.rows.values()),
                family.describe_claim(claim),
            )
            printed = self._printed.get(claim)
            if not printed and sentence in decided:
                names_clock = self.clock == "skip" and not self._printed
                progress.say(f"{sentence} (virtual time)" if names_clock else sentence)
                self._printed[claim] = [now]
            elif printed and printed[-1] != now:
                progress.say(_format_correction(printed[-1], now))
                printed.append(now)

    def list_corrections(self, final: Sequence[Verdict]) -> Iterator[str]:
        """Yields a sentence for each printed verdict that differs from the `final` one."""
        for claim, printed in self._printed.items():
            now = describe_status(claim, final)
            yield from (
                _format_correction(each, now) for each in dict.fromkeys(printed) if each != now
            )


def _format_correction(before: str, now: str) -> str:
    return f'Further runs changed the early verdict "{before}": {now}.'


def draw_plot(family: Family, tables: RunTables, run_dir: Path, progress: Progress) -> None:
    """Draws the first plot of a family's verdicts into `run_dir`, and prints its path."""
    name = next((row.plot for row in family.rows.values() if row.plot and row.runs), None)
    if name is None:
        return
    folder = run_dir / "early"  # a page of the run would take `plots` for all its plots
    verdicts = [*family.rows.values()]
    try:
        with atomic_files.chown_new_files(folder), growth_rates.known_verdicts.set(verdicts):
            drawn = plots.draw([tables], folder, [name], formats=["png"])
    except UsageError:  # these runs have too few sizes for the plot
        return
    except Exception as error:  # the other verdicts matter more
        warn_plugin_failed(f"plot {name} is", error, plots.load(name).__file__)
        return
    progress.say(f"  Plot: {next(iter(drawn.values()))}")
