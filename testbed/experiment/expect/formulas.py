"""Limits that depend on the configuration, such as `2*log2(N)` or `1/N^2`.

A formula is parsed with `ast`, and its tree is interpreted here. It is never evaluated as Python.
"""

import ast
import math
import operator
import re
import warnings
from collections.abc import Callable

from testbed.errors import UsageError

_MAX_LENGTH = 2000
"""In characters. It leaves room for the standard spelling, which is longer than the typed one."""
_MAX_OPERATIONS = 100
"""It keeps the tree shallow enough for recursion."""
_FUNCTIONS = {"log2": math.log2, "ln": math.log, "log10": math.log10, "sqrt": math.sqrt}
_OPERATORS: dict[type, Callable[..., float]] = {
    ast.Add: operator.add,
    ast.Sub: operator.sub,
    ast.Mult: operator.mul,
    ast.Div: operator.truediv,
    ast.Pow: math.pow,
    ast.USub: operator.neg,
}
_SYNTAX = "use numbers, N, numeric settings, + - * / ^, and the functions log2, ln, log10 and sqrt"
_FUNCTION = r"(?:log2|log10|log|ln|sqrt)"
_SIGNS = str.maketrans({"^": "**", "²": "**2", "×": "*", "·": "*", "√": " sqrt "})
_TELLTALE = re.compile(
    rf"(?<![A-Za-z_./])(?:{_FUNCTION}[ (]|(?:protocol|topology)\.)|√"
    r"|(?<![A-Za-z_])(?:N|nodes|fan_out|loss_ratio)(?![A-Za-z_0-9])"
)


class FormulaError(UsageError):
    """A formula cannot be parsed, or has no value. This module's messages omit the claim."""


def is_formula(text: str) -> bool:
    """Returns whether a limit can only be a formula, and not a comparison such as `2 * push`."""
    return "=" not in text and not text.endswith((".py", ".toml")) and bool(_TELLTALE.search(text))


def normalize(text: str) -> str:
    """Returns a formula in its standard spelling: `2 * log2(N)` for `2 log2 N`."""
    return ast.unparse(_parse(text)).replace(" ** ", "^")


def divide_by_setting(text: str, name: str) -> str:
    """Returns `2 * N` for `2 * N * name`; "" unless the formula is such a product."""
    match _parse(text):
        case ast.BinOp(left, ast.Mult(), ast.Name(last)) if last == name:
            return normalize(ast.unparse(left))
    return ""


def list_names(text: str) -> list[str]:
    """Returns the settings that a formula uses. The number of hosts is `nodes`."""
    return _collect_names(_parse(text))


def evaluate(text: str, get_setting: Callable[[str], object]) -> float:
    """Returns the finite value of a formula. `get_setting` returns None for an unknown name."""
    values = {}
    for name in list_names(text):
        value = get_setting(name)
        if value is None:
            raise FormulaError(f"there is no setting {name}")
        if isinstance(value, bool) or not isinstance(value, int | float):
            raise FormulaError(f"{name} is {value!r}, which is not a number")
        values[name] = float(value)
    try:
        limit = _compute(_parse(text), values)
    except ArithmeticError, ValueError:
        limit = math.nan
    if not math.isfinite(limit):
        settings = " and ".join(f"{name} = {value:g}" for name, value in values.items())
        raise FormulaError(f"{text} has no finite value{f' with {settings}' if values else ''}")
    return limit


def _parse(text: str) -> ast.expr:
    """Returns the checked tree of a formula. As in print, `2 N` is a product, and `ln N` a call."""
    if len(text) > _MAX_LENGTH:
        raise FormulaError(f"the formula has over {_MAX_LENGTH:,} characters; shorten it")
    code = text.translate(_SIGNS).strip()
    if re.search(r"(?<![A-Za-z_.])(log|lg)\b", code):
        raise FormulaError("log is ambiguous; write log2, ln or log10")
    code = re.sub(rf"({_FUNCTION}) +([Nn])\b(?! *\*\*)", r"\1(\2)", code)
    if re.search(rf"/ *(?:[\d.]+ *|[Nn] +|\w+\(\w+\) +)(?:[Nn]\b|{_FUNCTION}\()", code):
        raise FormulaError(f"the divisor in {text} is ambiguous; write 1/(2*N) or (1/2)*N")
    code = re.sub(rf"(?<![\w.])([\d.]+) *(?=[Nn]\b|{_FUNCTION}\()", r"\1*", code)
    code = re.sub(rf"(\b[Nn]|\)) +(?={_FUNCTION}\()", r"\1*", code)
    try:
        with warnings.catch_warnings(action="ignore"):
            tree = ast.parse(code, mode="eval").body
    except SyntaxError, ValueError, RecursionError:
        raise FormulaError(f"{text!r} is not a formula; {_SYNTAX}") from None
    leaves = (ast.Constant, ast.Name)
    operations = sum(isinstance(n, ast.expr) and not isinstance(n, leaves) for n in ast.walk(tree))
    if operations > _MAX_OPERATIONS:
        raise FormulaError(f"the formula has over {_MAX_OPERATIONS} operations; shorten it")
    _collect_names(tree)
    return tree


def _collect_names(node: ast.expr) -> list[str]:
    """Returns the settings in a tree. Raises `FormulaError` for anything but arithmetic."""
    match node:
        case ast.Constant(value) if type(value) in (int, float):
            return []
        case ast.Name() | ast.Attribute() if re.fullmatch(r"[\w.]+", ast.unparse(node)):
            return [_name_setting(node)]
        case ast.UnaryOp(op, operand) if type(op) in _OPERATORS:
            return _collect_names(operand)
        case ast.BinOp(left, op, right) if type(op) in _OPERATORS:
            return _collect_names(left) + _collect_names(right)
        case ast.Call(ast.Name(name), [argument], []) if name in _FUNCTIONS:
            return _collect_names(argument)
    raise FormulaError(f"a formula cannot contain {ast.unparse(node)}; {_SYNTAX}")


def _name_setting(node: ast.expr) -> str:
    name = ast.unparse(node)
    return "nodes" if name in ("N", "n") else name


def _compute(node: ast.expr, values: dict[str, float]) -> float:
    match node:
        case ast.Constant(int() | float() as value):
            return float(value)
        case ast.UnaryOp(op, operand):
            return _OPERATORS[type(op)](_compute(operand, values))
        case ast.BinOp(left, op, right):
            return _OPERATORS[type(op)](_compute(left, values), _compute(right, values))
        case ast.Call(ast.Name(name), [argument]):
            return _FUNCTIONS[name](_compute(argument, values))
    return values[_name_setting(node)]
