"""Tells whether a script that has reached its time limit would go on to change a link.

It reads the source from where each thread stands to where the network would have been recorded,
and follows the calls of the script's own functions and modules. Nothing is executed. Both branches
of a condition count, unless it depends only on values that the script never changes.

Left out: worker processes and programs that are running already, and `eval`.
"""

import argparse
import ast
import inspect
import os
import re
import sched
import sys
import threading
from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path
from types import FrameType
from typing import Any

from mininet.net import Mininet
from mininet.node import Switch

from testbed.emulator import script_files
from testbed.emulator.network import tclinks
from testbed.experiment.files import python_source

_COMMAND = re.compile(
    r"\b(qdisc|class|filter)\s+(add|change|replace|del|delete)\s.*\bdev\b"
    r"|\b(tc|root|parent)\s[^;&|\n]*\bnetem\s+(loss|delay|rate)\b|\btc(set|del)\s"
    r"|\b(ifconfig|ip\s+link\s+(set|del\w*))\s+(?!lo\b)[^;&|\n.]*\b(up|down)\b"
    r"|\bip\s+link\s+del|\bovs-\w+\s.*\b(mod|del)-port\b|\broute\s+(change|replace|del|delete)\b"
    r"|-j\s+(DROP|REJECT)\b"
)
"""Commands that change a link's queues or state, or divert or drop its packets."""
_METHODS = ("configLinkStatus", "addLink", "delLink", "delLinkBetween", "detach", "set_loss")
_LAST_CALLS = ("CLI", "interact", "Mininet", "Network", "exit", "quit")
"""After these calls, the network has been recorded, or the script is finished with it."""
_PRINTING = ("print", "info", "output", "debug", "warn", "warning", "error")
_MOST_BYTES = 1 << 20
"""A longer file is data, not a shell script."""

_FUNCTIONS = ast.FunctionDef | ast.AsyncFunctionDef
_LOOPS = ast.For | ast.AsyncFor | ast.While
_CONDITION_PARTS = (
    *(ast.Name, ast.Attribute, ast.Constant, ast.Tuple, ast.Compare, ast.BoolOp, ast.UnaryOp),
    *(ast.expr_context, ast.cmpop, ast.boolop, ast.unaryop),
)
_UNKNOWN = object()

type _Position = tuple[int, int]
"""A line and a column."""
type _Values = dict[str, Any]
"""The variables whose values are known."""


class _Finished(Exception):
    """Ends the search in a thread. `place` is where a link changes; "" if none does."""

    def __init__(self, place: str = "") -> None:
        self.place = place


def find_link_change(script: Path) -> str:
    """Returns the place of a call that is still to change a link, as `star.py: line 9`; "" if there
    is none. Call it in the script's process, from any thread."""
    frames = sys._current_frames()
    sources = _Sources(script)
    for thread in threading.enumerate():
        frame: FrameType | None = frames.get(thread.ident or 0)
        search = _Search(sources)
        try:
            while frame:
                search.resume(frame)
                frame = frame.f_back
        except _Finished as end:
            if end.place:
                return end.place
    return ""


class _Sources:
    """The syntax trees of a script and of the modules that it has imported from its folder."""

    def __init__(self, script: Path) -> None:
        self.folder = script.parent
        self.trees: dict[str, ast.Module] = {}
        self.globals: dict[str, _Values] = {}
        self.functions: defaultdict[str, list[tuple[str, Any]]] = defaultdict(list)
        """The definitions of each name, with their files."""
        self.methods: set[ast.AST] = set()
        self.assignments: Counter[str] = Counter()
        """How often each name or attribute is assigned. A loop counts as several times."""
        starts = str(script), str(script.resolve().parent)
        for module in [*sys.modules.values()]:
            file = str(getattr(module, "__dict__", {}).get("__file__"))
            if file.startswith(starts) and script_files.belongs_to_script(Path(file), script):
                with suppress(OSError, SyntaxError, ValueError):  # such as a compiled module
                    self.trees[file] = python_source.parse(Path(file).read_bytes())
                    self.globals[file] = vars(module)
        for file, tree in self.trees.items():
            self._index(file, tree, False)

    def _index(self, file: str, node: ast.AST, repeats: bool) -> None:
        match node:
            case ast.FunctionDef(name) | ast.AsyncFunctionDef(name):
                self.functions[name].append((file, node))
            case ast.ClassDef(name, body=body):
                self.methods.update(body)
                for each in body:
                    if isinstance(each, _FUNCTIONS) and each.name in ("__init__", "run"):
                        self.functions[name].append((file, each))
            case ast.Name(name, ast.Store()) | ast.arg(name):
                self.assignments[name] += 2 if repeats else 1
            case ast.Attribute(_, name, ast.Store()):
                self.assignments[name] += 2
        for child in ast.iter_child_nodes(node):
            self._index(file, child, repeats or isinstance(node, _LOOPS))


class _Search:
    """Follows one thread. Its methods raise `_Finished`."""

    def __init__(self, sources: _Sources) -> None:
        self._sources = sources
        self._followed: set[ast.AST] = set()
        self._is_innermost = True

    def resume(self, frame: FrameType) -> None:
        """Searches the rest of a running function. Call it for the innermost frame first."""
        code = frame.f_code
        if code.co_filename not in self._sources.trees:
            for function in _list_scheduled_functions(frame):
                self._follow_object(function)
            return
        _, line, _, column = [*code.co_positions()][frame.f_lasti // 2]  # two bytes per instruction
        position = line or frame.f_lineno or 0, column or 0
        scope: Any = self._sources.trees[code.co_filename]
        for node in ast.walk(scope):
            if isinstance(node, _FUNCTIONS) and _contains(node.body, position):
                scope = node
        values = {**frame.f_globals, **frame.f_locals}
        self._search_block(scope.body, code.co_filename, values, position)
        self._is_innermost = False

    def _search_block(
        self, block: Sequence[ast.stmt], file: str, values: _Values, start: _Position | None = None
    ) -> bool:
        """Searches statements, from `start` if that is given. Returns whether they can reach their
        end."""
        for statement in block:
            if start and _get_end(statement) < start:
                continue
            if not self._search_statement(statement, file, values, start):
                return False
            start = None
        return True

    def _search_optional_block(self, block: Sequence[ast.stmt], file: str, values: _Values) -> None:
        """Searches statements that may not run, so that they cannot end the search."""
        try:
            self._search_block(block, file, values)
        except _Finished as end:
            if end.place:
                raise

    def _search_statement(
        self, node: ast.stmt, file: str, values: _Values, start: _Position | None
    ) -> bool:
        match node:
            case ast.FunctionDef() | ast.AsyncFunctionDef() | ast.ClassDef():
                return True
            case ast.Expr(ast.Constant()):
                return True
        blocks = _list_blocks(node)
        running = next((each for each in blocks if start and _contains(each, start)), None)
        goes_on = True
        if running:
            goes_on = self._search_block(running, file, values, start)
        else:
            for part in reversed([*ast.iter_child_nodes(node)]):  # a value before its target
                if isinstance(part, ast.expr | ast.withitem):
                    self._search_expression(part, file, values, start)
        match node:
            case ast.For() | ast.AsyncFor() | ast.While() if running is not node.orelse:
                self._search_loop(node, file, values)
                return True
            case ast.Try() | ast.TryStar() if running is not node.finalbody:
                if not running:
                    goes_on = self._search_block(node.body, file, values)
                if not running or running is node.body:
                    for handler in node.handlers:
                        if not (handler.type and ast.unparse(handler.type) == "KeyboardInterrupt"):
                            self._search_optional_block(handler.body, file, values)
                    self._search_block(node.orelse, file, values)
                return self._search_block(node.finalbody, file, values) and goes_on
            case _ if running:
                return goes_on
            case ast.If() if (holds := self._evaluate(node.test, values)) is not None:
                return self._search_block(node.body if holds else node.orelse, file, values)
            case ast.With() | ast.AsyncWith():
                return self._search_block(node.body, file, values)
            case ast.Expr(ast.Call(ast.Name("input"))):  # a pause for Enter
                raise _Finished
        for block in blocks:
            self._search_optional_block(block, file, values)
        return not isinstance(node, ast.Return | ast.Raise | ast.Break | ast.Continue)

    def _search_loop(
        self, node: ast.For | ast.AsyncFor | ast.While, file: str, values: _Values
    ) -> None:
        """Searches the body of a loop. An endless loop ends the whole search."""
        self._search_optional_block(node.body, file, values)
        is_endless = isinstance(node, ast.While) and self._evaluate(node.test, values)
        exits = ast.Break | ast.Return | ast.Raise
        if is_endless and not any(isinstance(each, exits) for each in ast.walk(node)):
            raise _Finished
        self._search_optional_block(node.orelse, file, values)

    def _search_expression(
        self, node: ast.AST, file: str, values: _Values, start: _Position | None
    ) -> None:
        """Searches an expression. The parts that end before `start` have been evaluated, and the
        call that ends there is running."""
        if start and isinstance(node, ast.expr) and _get_end(node) <= start:
            # A running command may be a script that sleeps before it calls `tc`.
            if _get_end(node) == start and self._is_innermost:
                self._check_commands(node, file, values)
            return
        if isinstance(node, ast.ListComp | ast.GeneratorExp):
            start = None
        is_printed = _get_name(node) in _PRINTING
        for part in ast.iter_child_nodes(node):
            if not is_printed or any(map(_get_name, ast.walk(part))):
                self._search_expression(part, file, values, start)
        match node:
            case ast.Name(_, ast.Load()) | ast.Attribute(_, _, ast.Load()):
                self._follow_name(node, file, values)
            case ast.Call() if _is_last_call(node, values):
                raise _Finished
            case ast.Call() if _changes_link(node, values):
                raise _Finished(_format_place(file, node))
            case ast.Name(name, ast.Store()):
                values.pop(name, None)  # its value will be another one
        if isinstance(node, ast.expr) and not is_printed:
            self._check_commands(node, file, values)

    def _check_commands(self, node: ast.expr, file: str, values: _Values) -> None:
        """Checks the text that an expression is made of, and the shell scripts that it names."""
        texts = [" ".join(_list_strings(node, values))]
        for word in texts[0].split():
            for path in (Path(word), self._sources.folder / word):
                if word.endswith(".sh") and os.path.isfile(path):
                    with suppress(OSError), path.open(errors="replace") as script:
                        texts.append(re.sub(r"(?m)^\s*#.*", "", script.read(_MOST_BYTES)))
        if any(map(_COMMAND.search, texts)):
            raise _Finished(_format_place(file, node))

    def _follow_name(self, node: ast.Name | ast.Attribute, file: str, values: _Values) -> None:
        """Searches the functions that a name may stand for, whether it is called or passed on."""
        found = _look_up(node, values)
        if found is not _UNKNOWN and not isinstance(found, type):
            for each in _list_items(found):
                self._follow_object(each)
            # A decorator may have replaced the function of this name.
            if not (isinstance(node, ast.Name) and inspect.isfunction(found)):
                return
        name = node.id if isinstance(node, ast.Name) else node.attr
        for place, function in self._sources.functions.get(name, ()):
            is_member = function in self._sources.methods and function.name == name
            if isinstance(node, ast.Attribute) == is_member or place != file:
                self._follow(place, function, values if place == file else {})

    def _follow_object(self, found: Any) -> None:
        """Searches the source of a value, if it is one of the script's functions."""
        if isinstance(found, partial):
            found = found.func
        if not inspect.isroutine(found):
            return
        code = getattr(inspect.unwrap(found), "__code__", None)
        if not code or code.co_filename not in self._sources.trees:
            return
        for node in ast.walk(self._sources.trees[code.co_filename]):
            if isinstance(node, _FUNCTIONS | ast.Lambda):
                first = [*getattr(node, "decorator_list", ()), node][0]
                if first.lineno == code.co_firstlineno:
                    self._follow(code.co_filename, node, {})

    def _follow(self, file: str, function: Any, outer: _Values) -> None:
        """Searches a function once. `outer` has the caller's variables, which it may enclose."""
        if function in self._followed:
            return
        self._followed.add(function)
        values = {**outer, **self._sources.globals[file]}
        for node in ast.walk(function):
            match node:
                case ast.Name(name, ast.Store()) | ast.arg(name):
                    values.pop(name, None)
        if isinstance(function, ast.Lambda):
            self._search_expression(function.body, file, values, None)
        else:
            self._search_block(function.body, file, values)

    def _evaluate(self, test: ast.expr, values: _Values) -> bool | None:
        """Returns the value of a condition; None unless it depends only on constants, and on the
        script's arguments."""
        for node in ast.walk(test):
            if not isinstance(node, _CONDITION_PARTS):
                return None
            if isinstance(node, ast.Name | ast.Attribute):
                name = node.id if isinstance(node, ast.Name) else node.attr
                kinds = str | int | float | argparse.Namespace | None
                owner = _look_up(node.value, values) if isinstance(node, ast.Attribute) else None
                if not (isinstance(_look_up(node, values), kinds) and isinstance(owner, kinds)):
                    return None
                if self._sources.assignments[name] > 1:
                    return None
        with suppress(TypeError):
            return bool(eval(compile(ast.Expression(test), "", "eval"), dict(values)))
        return None


def _list_scheduled_functions(frame: FrameType) -> list[Any]:
    """Returns the functions that a timer or a scheduler in this frame is waiting to call."""
    if frame.f_code is threading.Timer.run.__code__:
        timer = frame.f_locals["self"]
        return [] if timer.finished.is_set() else [timer.function]
    if frame.f_code is sched.scheduler.run.__code__:
        return [event.action for event in frame.f_locals["self"].queue]
    return []


def _changes_link(call: ast.Call, values: _Values) -> bool:
    match call:
        case ast.Call(ast.Attribute(attr="config"), _, keywords):
            return any(each.arg is None or each.arg in tclinks.OPTIONS for each in keywords)
        case ast.Call(ast.Attribute(attr="ifconfig"), [ast.Constant("up" | "down")]):
            return True
        case ast.Call(ast.Attribute(owner, "stop")):
            return isinstance(_look_up(owner, values), Switch)
        case ast.Call(ast.Attribute(ast.Name("self"), "addLink")):  # of a Topo
            return False
        case ast.Call(ast.Attribute(attr="detach"), [], []):  # of a tensor or a socket
            return False
    return _get_name(call) in _METHODS


def _is_last_call(call: ast.Call, values: _Values) -> bool:
    match call:
        case ast.Call(ast.Attribute(owner, "stop")):
            found = _look_up(owner, values)
            if found is _UNKNOWN:
                return ast.unparse(owner).endswith(("net", "network"))
            return isinstance(found, Mininet)
    has_commands = any(each.arg == "script" for each in call.keywords)
    return _get_name(call) in _LAST_CALLS and not has_commands


def _get_name(node: ast.AST) -> str:
    """Returns the name of the function or method that is called; "" for any other node."""
    match node:
        case ast.Call(ast.Name(name) | ast.Attribute(attr=name)):
            return name
    return ""


def _look_up(node: ast.AST, values: _Values) -> Any:
    """Returns the current value of a name such as `self.net`, or `_UNKNOWN`."""
    match node:
        case ast.Name(name):
            return values.get(name, _UNKNOWN)
        case ast.Attribute(owner, name) if (found := _look_up(owner, values)) is not _UNKNOWN:
            return inspect.getattr_static(found, name, _UNKNOWN)
    return _UNKNOWN


def _list_strings(node: ast.AST, values: _Values) -> Iterator[str]:
    """Yields the strings in an expression and in its variables, in their order."""
    found = node.value if isinstance(node, ast.Constant) else _look_up(node, values)
    for each in _list_items(found):
        if isinstance(each, str):
            yield each
    if found is _UNKNOWN or (isinstance(node, ast.Attribute) and callable(found)):
        for part in ast.iter_child_nodes(node):
            yield from _list_strings(part, values)


def _list_items(value: Any, depth: int = 2) -> list[Any]:
    """Returns the items of a table, such as a list of pairs of a time and a command. Any other
    value is its own only item."""
    if isinstance(value, dict):
        value = [*value.values()]
    if not (depth and isinstance(value, list | tuple)):
        return [value]
    return [item for each in value for item in _list_items(each, depth - 1)]


def _list_blocks(node: ast.stmt) -> list[list[ast.stmt]]:
    owners = [node, *getattr(node, "handlers", ()), *getattr(node, "cases", ())]
    blocks = []
    for owner in owners:
        blocks += [getattr(owner, name, []) for name in ("body", "orelse", "finalbody")]
    return [block for block in blocks if block]


def _contains(block: Sequence[ast.stmt], position: _Position) -> bool:
    return (block[0].lineno, block[0].col_offset) < position <= _get_end(block[-1])


def _get_end(node: ast.stmt | ast.expr) -> _Position:
    return node.end_lineno or node.lineno, node.end_col_offset or 0


def _format_place(file: str, node: ast.expr) -> str:
    return f"{Path(file).name}: line {node.lineno}"
