"""Makes small edits to each model answer, and checks that the grader takes points for them.

    python benchmarks/edited_answers.py [--edits 40] [--seed 1] [--verbose] [ASSIGNMENT ...]

An edit changes a constant, an operator or a condition, drops a line, cuts a loop short, or shares
state. Edits of the methods that students write come first, then those of the skeleton. An edit must
keep all points if `edited_answers.toml` says why the text allows it, and lose points otherwise.
Right solutions in other styles must keep all points, too.
"""

from __future__ import annotations

import argparse
import ast
import sys
import tempfile
import tomllib
from collections import Counter
from collections.abc import Iterator
from pathlib import Path
from random import Random
from typing import NamedTuple

sys.path.insert(0, str(Path(__file__).resolve().parent.parent))

from agents import registry
from testbed.teaching.checker import diagnosis, verdict
from testbed.teaching.checker.task import Task
from testbed.teaching.grading import assignment

ALLOWED = tomllib.loads(Path(__file__).with_suffix(".toml").read_text(encoding="utf-8"))
STYLES = Path(__file__).parent.parent / "tests/unit/testbed/teaching/checker/other_styles.toml"
RIGHT = tomllib.loads(STYLES.read_text(encoding="utf-8"))
OPERATORS = (
    (ast.Eq, ast.NotEq, ast.Lt, ast.LtE, ast.Gt, ast.GtE),
    (ast.In, ast.NotIn),
    (ast.Add, ast.Sub, ast.Mult, ast.Div),
    (ast.And, ast.Or),
)


class Edit(NamedTuple):
    name: str
    source: str


def others(operator: ast.AST) -> list[ast.AST]:
    kind = type(operator)
    return [other() for group in OPERATORS if kind in group for other in group if other is not kind]


def replacements(node: ast.AST) -> Iterator[tuple[ast.AST, str]]:
    """The node or a part of it, and other code for its place."""
    code = ast.unparse
    match node:
        case ast.Constant(int(value)):
            yield from ((node, str(value + step)) for step in (-1, 1, 2))
        case ast.Compare(left, [operator], right):
            yield from ((node, code(ast.Compare(left, [op], right))) for op in others(operator))
            yield from ((node, truth) for truth in ("True", "False"))
        case ast.BinOp(left, operator, right):
            yield from ((node, code(ast.BinOp(left, op, right))) for op in others(operator))
        case ast.BoolOp(operator, values):
            yield from ((node, code(ast.BoolOp(op, values))) for op in others(operator))
            yield from ((node, code(value)) for value in values)
        case ast.Call(ast.Name("len")) | ast.Attribute(attr="me"):
            yield from ((node, f"({code(node)} {step})") for step in ("+ 1", "- 1"))
        case (
            ast.For(iter=items)
            | ast.comprehension(iter=items)
            | ast.Call(ast.Attribute(attr="choice"), [items])
        ):
            yield from ((items, f"list({code(items)})[{cut}]") for cut in ("1:", ":-1", ":3"))
        case ast.Assign([ast.Attribute(attr=name)], ast.Dict() | ast.Call(ast.Name("set")) as new):
            yield new, f"globals().setdefault({name!r}, {code(new)})"  # one for all hosts
        case ast.Subscript(slice=ast.Name() as key):
            yield key, "0"  # one entry for all keys
        case ast.Return(value) if value and code(value) != "[]":
            yield value, f"({code(value)}) * 2"
    if isinstance(node, (ast.Assign, ast.Expr, ast.Delete)):
        yield node, "pass"


def edits(name: str, seed: int) -> list[Edit]:
    """All edits of a model answer, in a seeded order."""
    source = ast.unparse(
        ast.parse(assignment.make_model_answer(assignment.load(name)))
    )  # a line a statement
    written = (assignment.ANSWERS / f"{name}.py").read_text(encoding="utf-8")
    found: dict[Edit, bool] = {}
    for method in ast.walk(ast.parse(source)):
        for node in ast.walk(method) if isinstance(method, ast.FunctionDef) else ():
            for old, new in replacements(node):
                lines = source.splitlines()
                line = lines[old.lineno - 1]
                lines[old.lineno - 1] = line[: old.col_offset] + new + line[old.end_col_offset :]
                said = f"without {line.strip()}" if new == "pass" else lines[old.lineno - 1].strip()
                if said in ("if True:", "if False:"):  # a method may have several conditions
                    said += f" (was {ast.unparse(old)})"
                edit = Edit(f"{method.name}: {said}", "\n".join(lines))
                found[edit] = f"def {method.name}(" not in written
    return sorted(Random(seed).sample([*found], len(found)), key=found.__getitem__)


def first_loss(name: str, source: str) -> str:
    """The kind of the first finding that costs a solution points; empty if it keeps all."""
    chosen = assignment.load(name)
    with tempfile.TemporaryDirectory() as folder:
        file = Path(folder, "mine.py")
        file.write_text(source, encoding="utf-8")
        return _first_loss(chosen, Task(registry.load(str(file)), chosen.question))


def _first_loss(chosen: assignment.Assignment, task: Task) -> str:
    try:
        for finding in diagnosis.collect_findings(task):
            if chosen.graded([finding.kind]) < chosen.graded([]):
                return finding.kind
    except AttributeError, NameError:  # in the constructor
        return "crash"
    report = verdict.judge(task)
    return "impure" if report.impurities else "promise" if report.failure else ""


def measure(name: str, count: int, seed: int, verbose: bool = False) -> Counter[str]:
    """Counts the outcomes of so many edits, and prints the wrong grades."""
    allowed = {edit for some in ALLOWED.get(name, {}).values() for edit in some}
    outcomes: Counter[str] = Counter()
    for edit in edits(name, seed)[:count]:
        kind = first_loss(name, edit.source)
        if bool(kind) == (edit.name in allowed):
            outcome = "graded wrongly"
        elif kind in diagnosis.FATAL:
            outcome = "do not run"
        elif kind.endswith("differently") or kind == "rare crash":
            outcome = "differ from the model answer"
        else:
            outcome = "have a named mistake" if kind else "are allowed"
        outcomes[outcome] += 1
        if verbose or outcome == "graded wrongly":
            print(f"  {kind or 'all points':<21}{edit.name}", flush=True)
    return outcomes


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("assignments", nargs="*", default=assignment.names())
    parser.add_argument("--edits", type=int, default=40, help="the most for each assignment")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--verbose", action="store_true", help="print every edit")
    given, wrong = parser.parse_args(), 0
    for name in given.assignments:
        outcomes = measure(name, given.edits, given.seed, given.verbose)
        counts = ", ".join(f"{count} {outcome}" for outcome, count in sorted(outcomes.items()))
        print(f"{name}: {outcomes.total()} edits: {counts}", flush=True)
        right = [
            assignment.complete_skeleton(assignment.load(name), each["code"])
            for each in RIGHT[name]
        ]
        failed = sum(bool(first_loss(name, source)) for source in right)
        print(f"{name}: {len(right) - failed} of {len(right)} right solutions pass", flush=True)
        wrong += outcomes["graded wrongly"] + failed
    return int(wrong > 0)


if __name__ == "__main__":
    sys.exit(main())
