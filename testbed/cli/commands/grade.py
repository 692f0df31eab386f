"""`testbed grade` and `testbed assignment`: programming assignments for a class."""

from pathlib import Path
lazy from collections.abc import Sequence
lazy from datetime import datetime

import click
lazy from rich.box import SIMPLE_HEAD
lazy from rich.table import Table

from testbed.cli.exits import in_lab, print_json
from testbed.cli.options import UserPathType, as_json
from testbed.errors import LabRefused, UsageError
lazy from testbed import progress
lazy from testbed.reports.terminal.console import Terminal
lazy from testbed.teaching.grading import assignment as assignments
lazy from testbed.teaching.grading.grade import Grade


@click.command()
@click.argument("folder", type=UserPathType(path_type=Path))
@click.option(
    "--assignment",
    "name",
    help="A name listed by `testbed assignment`, or ./mine.toml. The default is the assignment "
    "named in most solutions, or else push.",
)
@click.option(
    "--output",
    type=UserPathType(path_type=Path),
    default=Path("grades"),
    show_default=True,
    help="Folder for grades.csv and a page of feedback for each solution.",
)
@click.option(
    "--hosts",
    type=click.IntRange(0),
    default=0,
    metavar="N",
    help="Also run the N best solutions on emulated hosts (20 s each).",
)
@click.option(
    "--due",
    type=click.DateTime(["%Y-%m-%d %H:%M", "%Y-%m-%d %H:%M:%S", "%Y-%m-%d %H:%M%z"]),
    metavar="TIME",
    help="Mark submissions after this time (such as '2026-10-01 18:00') as late. Applies to "
    "Blackboard and Gradescope exports.",
)
@click.option(
    "--no-isolation",
    is_flag=True,
    help="Grade without Linux namespaces. Solutions can then read all your files.",
)
@as_json
def grade(
    folder: Path,
    name: str | None,
    output: Path,
    hosts: int,
    as_json: bool,
    due: datetime | None = None,
    no_isolation: bool = False,
) -> int:
    """Grades students' solutions, and writes feedback for each.

    FOLDER is an export from Canvas, Moodle, Blackboard, Gradescope or GitHub Classroom, as a .zip
    file or unpacked. It can also contain one .py file, or one subfolder with such a file, per
    student. Repeating the command resumes after an interruption, and grades only new and changed
    solutions.
    """
    from testbed.teaching.grading import grade_class

    chosen = grade_class.choose_assignment(folder, name)
    if hosts and "notices" in chosen.points:
        raise UsageError(
            f"--hosts: {name or chosen.name} is not a multicast assignment; remove --hosts"
        )
    if hosts and no_isolation:
        raise UsageError("--hosts: emulation needs namespaces; remove --hosts or --no-isolation")

    def grade_and_print() -> int:
        with progress.progress_bar() as bar:
            grades = grade_class.grade(
                folder, chosen, output, bar, on_hosts=hosts, due=due, isolated=not no_isolation
            )
        if as_json:
            print_json(grade_class.make_json_document(grades))
        else:
            _show_grades(grades, sum(chosen.points.values()))
            click.echo(f"assignment: {chosen.name}")
            click.echo(f"feedback: {output}")
            for table in output.glob("import-into-*.csv"):
                click.echo(f"to import: {table}")
        return 0

    if no_isolation:
        return grade_and_print()
    try:
        return in_lab(grade_and_print)  # no solution's process outlives the command
    except LabRefused as error:
        raise LabRefused(f"{error}; {grade_class.NO_ISOLATION}") from error


@click.command()
@click.argument("name", required=False)
@click.argument("folder", type=UserPathType(path_type=Path), default=Path("."))
@click.option(
    "--answer", is_flag=True, help="Write the reference solution instead, for the instructor."
)
def assignment(name: str | None, folder: Path, answer: bool) -> int:
    """Writes an assignment for students: instructions and starter code.

    Without NAME, lists the assignments.
    """
    if name is None:
        for each in assignments.names():
            click.echo(f"{each:<18}{assignments.load(each).title}")
        return 0
    chosen = assignments.load(name)
    files = {f"{name}.md": f"# {chosen.title}\n\n{chosen.text}"}
    files[f"{name}.py"] = assignments.read_skeleton(chosen)
    if answer:
        files = {f"{name}_answer.py": assignments.make_model_answer(chosen)}
    if there := [file for file in files if (folder / file).exists()]:
        raise UsageError(
            f"{folder / there[0]}: already exists; choose another folder, or remove it"
        )
    folder.mkdir(parents=True, exist_ok=True)
    for file, text in files.items():
        (folder / file).write_text(text, encoding="utf-8")
        click.echo(folder / file)
    return 0


def _show_grades(grades: Sequence[Grade], most: float) -> None:
    """Prints a table of the grades, with only the first line of each feedback."""
    who = "student" if any(each.id for each in grades) else "file"
    table = Table(who, "points", "feedback", box=SIMPLE_HEAD, padding=(0, 1, 0, 0))
    for each in grades:
        first = each.feedback[0] if each.feedback else "no mistakes found"
        remarks = "; ".join(filter(None, [first, each.on_hosts]))
        name = (each.name if each.id else each.file) + (" (late)" if each.late else "")
        table.add_row(name, f"{each.points:g} of {most:g}", remarks)
    Terminal().print(table)
