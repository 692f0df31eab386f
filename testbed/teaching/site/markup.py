"""Converts text with `code` in backticks and formulas in dollar signs to HTML.

A formula is an expression of Python, such as $y == n / (1 + x)$. So a test can compute what readers
see. It becomes MathML, which browsers draw and screen readers read out.
"""

import ast
import re

from markupsafe import Markup, escape

PRECEDENCE: dict[type[ast.AST], int] = {
    ast.Compare: 0,
    ast.Add: 1,
    ast.Sub: 1,
    ast.USub: 2,
    ast.Mult: 2,
    ast.Pow: 3,
}
ATOM = 4
"""The precedence of names, numbers and fractions, which never need brackets."""


def render_markup(text: str) -> Markup:
    """Returns a text as HTML, with `code` and $formulas$ marked up, and all else escaped."""
    parts = re.split(r"(`[^`]+`|\$[^$]+\$)", text)
    return Markup("").join(_render_part(part) for part in parts)


def _render_part(text: str) -> Markup:
    if text[:1] == text[-1:] == "`":
        return Markup("<code>{}</code>").format(text[1:-1])
    if text[:1] == text[-1:] == "$":
        drawn = _render_operand(ast.parse(text[1:-1], mode="eval").body)
        return Markup('<math displaystyle="true">{}</math>').format(drawn)
    return escape(text)


def _render_operand(node: ast.expr, least: int = 0) -> Markup:
    """Returns an expression as MathML, in brackets if its precedence is below `least`."""
    inside = _render_expression(node)
    if _get_precedence(node) >= least:
        return inside
    return Markup("<mrow><mo>(</mo>{}<mo>)</mo></mrow>").format(inside)


def _get_precedence(node: ast.expr) -> int:
    kind = node.op if isinstance(node, ast.BinOp | ast.UnaryOp) else node
    return PRECEDENCE.get(type(kind), ATOM)


def _render_expression(node: ast.expr) -> Markup:
    own = _get_precedence(node)
    match node:
        case ast.Constant(int(value)):
            return Markup("<mn>{}</mn>").format(f"{value:,}")
        case ast.Name(name):
            return Markup("<mi>{}</mi>").format(name)
        case ast.Compare(left, [ast.Eq()], [right]):
            return _render_row(_render_operand(left), _render_operator("="), _render_operand(right))
        case ast.UnaryOp(ast.USub(), operand):
            return _render_row(_render_operator("-"), _render_operand(operand, own + 1))
        case ast.BinOp(left, ast.Div(), right):
            return Markup("<mfrac>{}{}</mfrac>").format(
                _render_operand(left), _render_operand(right)
            )
        case ast.BinOp(left, ast.Pow(), right):
            return Markup("<msup>{}{}</msup>").format(
                _render_operand(left, own + 1), _render_operand(right)
            )
        case ast.BinOp(left, ast.Mult(), right):
            return _render_row(
                _render_operand(left, own), _render_operator("·"), _render_operand(right, own)
            )
        case ast.BinOp(left, ast.Add() | ast.Sub() as sign, right):
            drawn = _render_operator("+" if isinstance(sign, ast.Add) else "-")
            return _render_row(
                _render_operand(left, own),
                drawn,
                _render_operand(right, own + isinstance(sign, ast.Sub)),
            )
        case ast.Call(ast.Name(name), [argument]):
            word, base = re.fullmatch(r"(\D+)(\d*)", name).groups()  # type: ignore[union-attr]
            function = Markup("<mi>{}</mi>").format(word)
            if base:
                function = Markup("<msub>{}<mn>{}</mn></msub>").format(function, base)
            return _render_row(
                function, Markup('<mspace width="0.17em"/>'), _render_operand(argument, ATOM)
            )
    raise ValueError(f"no formula: {ast.unparse(node)}")


def _render_row(*parts: Markup) -> Markup:
    return Markup("<mrow>{}</mrow>").format(Markup("").join(parts))


def _render_operator(sign: str) -> Markup:
    return Markup("<mo>{}</mo>").format(sign)
