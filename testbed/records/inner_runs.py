"""Distinguishes the run directories that a validation created from the user's own results.

Both are in `results/<experiment>/`, where `latest` stays with the user's own newest result.
"""

from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from testbed.records import schema_checks

_MARK = ".of-validation"

_is_validating = False
"""A global, so that the threads and the forked workers of a validation see it."""


@contextmanager
def mark_runs_as_inner() -> Iterator[None]:
    """Within this context, finished experiments are marked as belonging to a validation."""
    global _is_validating
    before, _is_validating = _is_validating, True
    try:
        yield
    finally:
        _is_validating = before


def mark_if_inner(run_dir: Path) -> bool:
    """Marks a new run directory if it belongs to a validation, and returns whether it does."""
    if is_new_inner := _is_validating and run_dir.parent.name != "validation":
        (run_dir / _MARK).touch()
    return is_new_inner


def is_inner(run_dir: Path) -> bool:
    """Returns whether a validation made this run directory. Older versions left no mark, so the
    manifests of validations are searched too."""
    if (run_dir / _MARK).exists():
        return True
    name = run_dir.resolve().name
    for manifest in run_dir.parent.parent.glob("validation/*/manifest.json"):
        with suppress(schema_checks.RunError):
            if f"{run_dir.parent.name}/{name}" in str(
                schema_checks.read_document(manifest).get("runs")
            ):
                return True
    return False
