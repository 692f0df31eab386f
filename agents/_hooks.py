"""Tells the hooks that `Protocol` gained after its first release from users' members of that name.

A user's protocol may be older than a hook, and have a property, an attribute or a method with the
same name. A member counts as the hook only if it has the hook's form. So the testbed never reads
these names from a protocol directly, and each further hook gets a row here.
"""

from __future__ import annotations

from functools import cache
from types import FunctionType
from typing import Any

METHODS = {"is_gossiping": 0}
CLASS_METHODS = {"stops_by_itself": 1, "misfits": 2}
"""Each with the number of its arguments."""
CONSTANTS: dict[str, tuple[type, ...]] = {"FORGETS": (bool,), "KEPT_ROUNDS": (int, type(None))}
NAMES = (*METHODS, *CLASS_METHODS, *CONSTANTS)

_CO_VARARGS = 0x04
"""The flag of a function with `*args`, see the module `inspect`."""


def defines(cls: type, name: str) -> bool:
    """Returns whether the class itself, and not only a base class, defines the hook `name`."""
    if name not in vars(cls):
        return False
    member = vars(cls)[name]
    if name in CONSTANTS:
        return type(member) in CONSTANTS[name]
    if name in CLASS_METHODS and not isinstance(member, classmethod | staticmethod):
        return False
    return _accepts_arguments(
        member, (METHODS | CLASS_METHODS)[name] + (type(member) is not staticmethod)
    )


def _accepts_arguments(function: Any, arguments: int) -> bool:
    """Returns whether `function` is a function, perhaps a decorated one, that can be called with
    this number of positional arguments."""
    if not (callable(function) or isinstance(function, classmethod)):
        return False
    while hasattr(function, "__wrapped__"):
        function = function.__wrapped__
    if not isinstance(function, FunctionType):
        return False
    code = function.__code__
    required = code.co_argcount - len(function.__defaults__ or ())
    has_room = arguments <= code.co_argcount or bool(code.co_flags & _CO_VARARGS)
    needs_keyword = code.co_kwonlyargcount > len(function.__kwdefaults__ or ())
    return required <= arguments and has_room and not needs_keyword


def find_owner(protocol: type, name: str) -> type:
    """Returns the nearest class that defines the hook."""
    return _search_bases(protocol, name)


@cache  # drivers ask after each call of a protocol
def _search_bases(protocol: type, name: str) -> type:
    return next(cls for cls in protocol.__mro__ if defines(cls, name))


def get_hook(protocol: type, name: str) -> Any:
    """Returns a constant or a class method of the protocol."""
    member = vars(find_owner(protocol, name))[name]
    return member if name in CONSTANTS else member.__get__(None, protocol)


def is_gossiping(node: object) -> bool:
    """Calls the hook `is_gossiping` of a protocol object, and ignores other members of that
    name."""
    method = vars(find_owner(type(node), "is_gossiping"))["is_gossiping"]
    return bool(method.__get__(node, type(node))())


def uncover_mixins(protocol: type) -> None:
    """Copies to a protocol class the members of its mixins that the hooks of `Protocol` would hide,
    as in `class Mine(Protocol, Mixin)`."""
    for name in NAMES:
        owners = [cls for cls in protocol.__mro__ if name in vars(cls)]
        theirs = next((cls for cls in owners if not cls.__module__.startswith("agents.")), None)
        if theirs not in (None, owners[0]):
            setattr(protocol, name, vars(theirs)[name])
