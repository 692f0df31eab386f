"""Reads stored verdicts, and converts those of an older format. See `testbed.records.upgrade`."""

from collections.abc import Callable
from pathlib import Path
from typing import Any

from testbed.records import schema_checks, upgrade
from testbed.verdicts.bounds.claim_scope import DURING_SPREAD
from testbed.verdicts.verdict import BOUND, INCONCLUSIVE, NOT_RUN, Verdict

FILE = "verdicts.json"


def _complete_format_2(row: dict[str, Any]) -> None:
    """Recovers the fields that early versions stored only as part of a text, or not at all."""
    reasons = row.get("reasons", [])
    is_untested = row["verdict"] == INCONCLUSIVE and row.get("p") == row.get("p_refute") == 1
    row.setdefault("blocked", is_untested and not any("not shown" in text for text in reasons))
    if row["verdict"] == NOT_RUN and reasons:
        skipped, assumption = reasons[0].removeprefix("not run: "), row.get("assumption")
        row.setdefault("skipped", skipped)
        row.setdefault("assumption_details", skipped.partition(assumption)[2] if assumption else "")
    for about in row.get("details", []) if row["claim"] == BOUND else []:
        if "law" in about and "claim" not in about:
            claim = {"metric": about["metric"], "hosts": about["hosts"], "grows": about["law"]}
            about |= {"claim": claim, "window": DURING_SPREAD if about["during_spread"] else ""}


STEPS: dict[int, Callable[[dict[str, Any]], None]] = {2: _complete_format_2}
"""By format, the function that converts a row to the next format, if verdicts changed then."""


def read_stored_verdicts(run_dir: Path) -> list[Verdict]:
    """Returns the verdicts that a run or validation stored; none if it tested no claim. Raises
    `RunError` if their file is damaged or has a newer format."""
    path = run_dir / FILE
    if not path.exists():
        return []
    document = schema_checks.read_document(path)
    # The file did not name its format in format 2.
    stored_format = upgrade.check_format(document.get("format", 2), path)
    schema_checks.check_verdicts(document, path)
    for number, convert in STEPS.items():
        if number >= stored_format:
            with upgrade.report_damage(path):
                for row in document["verdicts"]:
                    convert(row)
    return [Verdict.of_row(row) for row in document["verdicts"]]
