"""The grade of one solution, as the table of a course and the student's page show it."""

from dataclasses import dataclass


@dataclass(frozen=True)
class Grade:
    """The grade of one solution. `feedback` has a line for each finding, the likely cause first."""

    file: str
    passed: bool
    points: float
    feedback: tuple[str, ...]
    kinds: tuple[str, ...] = ()
    on_hosts: str = ""
    """How it did on emulated hosts, if it ran there."""
    name: str = ""
    """Of the student, as the course system or the teacher's folder has it."""
    id: str = ""
    """The student's id in the course system."""
    late: bool | None = None
    """None if the export does not say."""
    submitted: str = ""
    """The time of the upload, if the export has it."""
