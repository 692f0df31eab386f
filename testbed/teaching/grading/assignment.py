"""Reads an assignment: its text, a skeleton for students, a rubric and a model answer.

`push` means `testbed/teaching/grading/assignments/push.toml`, with the skeleton `push.py` beside
it. The methods that students complete are in `testbed/teaching/grading/answers/push.py`. Teachers
may write a TOML file of their own:

    title = "Push gossip"
    like = "push"             the shipped protocol that a solution should behave like
    model = "push"            the shipped assignment whose model answer a solution must match
    text = "..."              for students
    [options]                 of that protocol
    [points]                  what each of the `diagnosis.CRITERIA` is worth
    runs = 3
"""

import ast
from collections.abc import Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from textwrap import indent
from typing import Any

from agents import registry
from agents.options import OptionError, make, suggest_names
from testbed.errors import UsageError
from testbed.experiment.files import text, toml
from testbed.teaching.checker.diagnosis import CRITERIA, FATAL
from testbed.teaching.checker.task import Requirements

FOLDER = Path(__file__).parent / "assignments"
ANSWERS = Path(__file__).parent / "answers"

COMPARED = {"chooses", "stops", "spreads"}
"""Criteria that compare a solution with a shipped protocol."""

KEYS = {"title": str, "like": str, "model": str, "text": str, "options": dict, "points": dict}


@dataclass(frozen=True)
class Assignment:
    """One assignment. `points` has the points for each of its criteria."""

    name: str
    title: str
    like: str = ""
    text: str = ""
    options: Mapping[str, Any] = field(default_factory=dict)
    points: Mapping[str, float] = field(
        default_factory=lambda: dict.fromkeys(("runs", "delivers", "chooses", "spreads"), 1)
    )
    model: str = ""

    @property
    def question(self) -> Requirements:
        """The requirements that the checker tests a solution against."""
        source = make_model_answer(load(self.model)) if self.model else ""
        return Requirements((*self.points,), self.like, self.options, self.model, source)

    def graded(self, kinds: Iterable[str]) -> float:
        """Returns the points of a solution with findings of these kinds. One that does not run has
        none."""
        found = {*kinds}
        met = [name for name in self.points if found.isdisjoint(CRITERIA[name])]
        return sum(self.points[name] for name in met) if found.isdisjoint(FATAL) else 0


def names() -> list[str]:
    """Lists the assignments shipped, sorted."""
    return sorted(path.stem for path in FOLDER.glob("*.toml"))


def load(name: str) -> Assignment:
    """Returns the assignment of that name or path. Raises `UsageError`."""
    path = text.user_path(name) if name.lower().endswith(".toml") else FOLDER / f"{name}.toml"
    if path.parent == FOLDER and path.stem not in names():
        raise UsageError(f"unknown assignment {name}; {suggest_names(name, names())}")
    try:
        table = toml.loads(text.read(path))
    except OSError as error:
        raise UsageError(f"{name}: {error.strerror}; specify a readable file") from error
    except ValueError as error:
        raise UsageError(f"{name}: invalid TOML: {error}; fix the syntax") from error
    _check_table(name, table)
    return Assignment(path.stem, **{"title": path.stem, **table})


def find_requirements(file: str, name: str | None = None) -> Requirements:
    """Returns the requirements of the assignment `name`, by default of the shipped one that the
    file names in its line `ASSIGNMENT = ...`. Without either, returns the general requirements."""
    name = read_assignment_name(Path(file)) if name is None else name
    return load(name).question if name else Requirements()


def read_assignment_name(file: Path) -> str | None:
    """Returns the shipped assignment that a file names in its line `ASSIGNMENT = ...`, if there is
    one."""
    name = None
    # Python's parser raises the last two for code that is nested too deeply.
    with suppress(OSError, SyntaxError, ValueError, RecursionError, MemoryError):
        for node in ast.parse(file.expanduser().read_bytes()).body:
            match node:
                case ast.Assign([ast.Name("ASSIGNMENT")], ast.Constant(str(named))):
                    name = named if named in names() else None
    return name


def read_skeleton(assignment: Assignment) -> str:
    """Returns the file that students begin with; empty if the assignment has none."""
    path = FOLDER / f"{assignment.model or assignment.name}.py"
    return path.read_text(encoding="utf-8") if path.is_file() else ""


def make_model_answer(assignment: Assignment) -> str:
    """Returns the skeleton with the methods of the model answer; empty if the assignment has
    none."""
    path = ANSWERS / f"{assignment.model or assignment.name}.py"
    return complete_skeleton(assignment, path.read_text(encoding="utf-8")) if path.is_file() else ""


def complete_skeleton(assignment: Assignment, methods: str) -> str:
    """Returns the skeleton with the methods in the source `methods` in place of its own. The
    docstring of that source comes first, as a comment."""
    lines = read_skeleton(assignment).splitlines()
    solved = ast.parse(methods)
    blanks = {
        node.name: node
        for node in ast.walk(ast.parse(read_skeleton(assignment)))
        if isinstance(node, ast.FunctionDef)
    }
    written = [node for node in solved.body if isinstance(node, ast.FunctionDef)]
    # From the last method to the first, so that the line numbers stay right.
    for method in sorted(written, key=lambda each: -blanks[each.name].lineno):
        blank, source = blanks[method.name], ast.get_source_segment(methods, method) or ""
        lines[blank.lineno - 1 : blank.end_lineno] = indent(source, " " * 4).splitlines()
    explained = (ast.get_docstring(solved) or "").splitlines()
    return "\n".join([*(f"# {line}" for line in explained), *lines, ""])


def _check_table(name: str, table: Mapping[str, Any]) -> None:
    for key, value in table.items():
        if key not in KEYS:
            raise UsageError(f"{name}: unknown key {key}; {suggest_names(key, KEYS)}")
        if not isinstance(value, KEYS[key]):
            raise UsageError(f"{name}: {key} = {value!r}: write a {KEYS[key].__name__}")
    if "model" in table and table["model"] not in names():
        model = table["model"]
        raise UsageError(f"{name}: model = {model!r}: not found; {suggest_names(model, names())}")
    points, like = table.get("points", dict.fromkeys(COMPARED)), table.get("like")
    if like not in registry.names() and (like is not None or COMPARED & points.keys()):
        raise UsageError(f"{name}: like = {like!r}: name a built-in protocol")
    if like is not None:
        try:
            make(registry.load(like).protocol.Options, table.get("options", {}))
        except OptionError as error:
            raise UsageError(f"{name}: [options] {error}") from error
        if "model" in table:
            _check_model(name, table["model"], like, table.get("options", {}))
    for criterion, worth in table.get("points", {}).items():
        if criterion not in CRITERIA:
            raise UsageError(
                f"{name}: [points] unknown key {criterion}; {suggest_names(criterion, CRITERIA)}"
            )
        if type(worth) not in (int, float) or worth < 0:
            raise UsageError(f"{name}: [points] {criterion} = {worth!r}: write a number")


def _check_model(name: str, model: str, like: str, options: Mapping[str, Any]) -> None:
    """Raises `UsageError` if `like` or an option has another value in the `model` assignment. No
    solution could match both."""
    shipped = toml.loads(text.read(FOLDER / f"{model}.toml"))
    problem = f"this is incompatible with model = {model!r}; remove the `model` key, or"
    if like != shipped.get("like"):
        remedy = (
            f"write like = {shipped['like']!r}" if "like" in shipped else ("remove the `like` key")
        )
        raise UsageError(f"{name}: like = {like!r}: {problem} {remedy}")
    kind, its_options = registry.load(like).protocol.Options, shipped.get("options", {})
    own, wanted = make(kind, options), make(kind, its_options)
    for key in (*options, *its_options):
        if (value := getattr(own, key)) != (right := getattr(wanted, key)):
            remedy = f"remove the key {key}" if right is None else f"write {key} = {right!r}"
            raise UsageError(f"{name}: [options] {key} = {value!r}: {problem} {remedy}")
