"""Random edits of shipped protocols, drawn from a seed.

python -m tests.mutants.edits PROTOCOL SEED

An edit changes one place of a method: it negates a condition, moves a number by one, turns a
comparison or a sum around, or leaves out a statement. Most such edits break the protocol at once;
some are the mistakes that nobody thinks of.
"""

from __future__ import annotations

import ast
import re
import sys
from collections.abc import Callable, Iterator
from random import Random

from agents.registry import FOLDER

Change = Callable[[], str]
"""Makes an edit, and says what it does if that does not show in the edited place."""

TURNED: dict[type[ast.AST], type[ast.AST]] = {
    ast.Lt: ast.LtE,
    ast.LtE: ast.Lt,
    ast.Gt: ast.GtE,
    ast.GtE: ast.Gt,
    ast.Eq: ast.NotEq,
    ast.NotEq: ast.Eq,
    ast.In: ast.NotIn,
    ast.NotIn: ast.In,
    ast.Is: ast.IsNot,
    ast.IsNot: ast.Is,
    ast.Add: ast.Sub,
    ast.Sub: ast.Add,
    ast.And: ast.Or,
    ast.Or: ast.And,
}
INSIDE = {
    "push": ("rumor_set",),
    "topology_aware": ("rumor_set",),
    "tree": ("tree_messages", "tree_acks", "tree_naks"),
}
"""The parts that hold most of a protocol, or its messages. A copy has them in its own file."""
KEPT = ("check", "promised", "agrees", "warm_up_s")
"""Methods that only describe the protocol."""


def edited(protocol: str, seed: int) -> tuple[str, str]:
    """The source of a protocol with one edit, and what was edited."""
    code = (FOLDER / f"{protocol}.py").read_text(encoding="utf-8")
    tree = ast.parse(whole(protocol, code))
    node, change = Random(f"{protocol} {seed}").choice([*_places(tree)])
    before = _short(ast.unparse(node))
    what = change()
    return ast.unparse(tree), f"`{before}` {what or f'became `{_short(ast.unparse(node))}`'}"


def whole(protocol: str, code: str) -> str:
    """The code of a protocol, with the parts that it rests on."""
    parts = INSIDE.get(protocol, ())
    files = [FOLDER.parent / "parts" / f"{part}.py" for part in parts]
    together = "\n".join([*(file.read_text(encoding="utf-8") for file in files), code])
    named = "|".join(parts) or "-"
    inner = rf"from agents\.parts\.({named}) import (\([^)]*\)|.*)\n"
    future = "from __future__ import annotations\n"
    return future + re.sub(inner, "", together.replace(future, ""))


def _places(tree: ast.Module) -> Iterator[tuple[ast.AST, Change]]:
    """All places that can be edited, each with its change."""
    for function in ast.walk(tree):
        if not isinstance(function, ast.FunctionDef) or function.name in KEPT:
            continue
        for node in ast.walk(function):
            if isinstance(node, ast.Compare) and type(node.ops[0]) in TURNED:
                yield node, _turn(node.ops, 0)
            elif isinstance(node, ast.BinOp | ast.BoolOp) and type(node.op) in TURNED:
                yield node, _replace(node, "op", TURNED[type(node.op)]())
            elif isinstance(node, ast.If | ast.IfExp):
                yield (
                    node.test,
                    _replace(node, "test", ast.UnaryOp(ast.Not(), node.test), "is negated"),
                )
            elif isinstance(node, ast.Constant) and type(node.value) is int:
                yield node, _replace(node, "value", node.value + 1)
            body = getattr(node, "body", None)
            for place, each in enumerate(body if isinstance(body, list) else ()):
                if isinstance(each, ast.Expr | ast.AugAssign) and _acts(each):
                    yield each, _leave_out(body, place)


def _turn(operators: list[ast.cmpop], place: int) -> Change:
    def change() -> str:
        operators[place] = TURNED[type(operators[place])]()  # type: ignore[call-overload]
        return ""

    return change


def _replace(node: ast.AST, name: str, value: object, what: str = "") -> Change:
    def change() -> str:
        setattr(node, name, value)
        return what

    return change


def _leave_out(body: list[ast.stmt], place: int) -> Change:
    def change() -> str:
        body[place] = ast.Pass()
        return "is left out"

    return change


def _acts(statement: ast.stmt) -> bool:
    """Whether a statement is neither a docstring nor a call of the base class."""
    text = isinstance(statement, ast.Expr) and isinstance(statement.value, ast.Constant)
    return not text and "super()" not in ast.unparse(statement)


def _short(code: str) -> str:
    line = " ".join(code.split()).replace("|", "\\|")
    return line if len(line) <= 60 else line[:57] + "..."


if __name__ == "__main__":
    code, what = edited(sys.argv[1], int(sys.argv[2]))
    print(f"# {what}\n{code}")
