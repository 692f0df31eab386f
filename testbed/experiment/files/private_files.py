"""Decides which files may be copied into a run directory or to another machine.

Both are made to be passed on. The rules hold for the files that the testbed finds by itself, not
for a protocol, network or experiment that the user names.
"""

import os
import re
import stat
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path

HIDDEN, OUTSIDE = "hidden", "outside your folder"
UNREADABLE = "others may not read it"
SECRET = "a key or credentials"

URL_PASSWORD = re.compile(r"""(://[\w.%+@-]*:)(?![$*<{]|%[s(])[^\s/@"'{]+(?=@)""")
"""As in RFC 3986, but not a placeholder. The group is what precedes the password."""

STAMP = "modified "
"""Begins what a manifest has in place of a private file's hash."""

_SECRET_NAME = re.compile(
    r"(^|[-_.])(credentials?|secrets?|passw(or)?ds?|kubeconfig|(api|auth|access)[-_]?(key|token)s?)"
    r"(\.\w+)?$|(^|[-_.])token(\.json|\.txt)?$|.\.(key|env|p12|pfx|jks|keystore|kdbx|ppk)$",
    re.IGNORECASE,
)
"""Only the end of a name counts, so that `secret_sharing.py` and `token_ring.csv` are copied."""

_PRIVATE_KEY = re.compile(
    rb"-----BEGIN [A-Z ]*PRIVATE KEY[A-Z ]*-----(\s|\\[rn])+([\w+/]{20}|[\w-]+: )"
)
"""PEM (RFC 7468), also inside a JSON string. Code that only parses keys has no data after it."""

_ISSUED_TOKEN = re.compile(
    rb"""
    \b(xox[abpr]- | gh[opsu]_ | github_pat_ | glpat- | sk-(proj|ant)- | sk_live_)[\w-]{20}
    | \b(sk-|hf_)[A-Za-z0-9]{30} | \bAKIA[A-Z0-9]{16}\b
    | \bBearer[ ](?=[\w.+/-]*\d)[\w.+/-]{20}
    | (hooks\.slack\.com/services | discord\.com/api/webhooks)/[\w/-]{20}
    """,
    re.VERBOSE,
)
"""Tokens that their form reveals under any name: those with the prefix of Slack, GitHub, GitLab,
OpenAI, Anthropic, Stripe, Hugging Face or AWS, those in an HTTP header, and webhooks."""

_NAME = rb"""
    (passw(or)?d | passphrase | secret | (api|auth|access|refresh|secret|private)[-_]?(key|token))
"""
_ASSIGNMENT = _NAME + rb"""["']?[ \t]*[:=][ \t]*"""
_SECRET_LITERAL = re.compile(
    rb"""
    (   %b ["']?\]?[ \t]* (:[\w |\[\]]{1,40}= | [:=])  # also an item, or with a type
      | (get|getenv|setdefault)\(["']\w{0,40} %b ["'],  # a default value
    )   [ \t]*b?["'](?!\$?\{)[^\s"'),]
    | =[\w.-]{1,80}[ ;&]password=\w  # in a connection string
    | token ["']?\]?[ \t]* (:[\w |\[\]]{1,40}= | [:=,]) [ \t]*b?["']  # not a word, nor a number
      (?=[\w.:+/=-]*\d) (?=[\w.:+/=-]*[a-z]) [\w.:+/=-]{20}
    """
    % (_NAME, _NAME),
    re.IGNORECASE | re.VERBOSE,
)
"""Code has such names for ordinary variables too, so only a string counts there."""
_SECRET_SETTING = re.compile(
    _ASSIGNMENT
    + rb"""
    (["'](?!\$\{)[^\s"'] | (?!null|true|false)\w)  # not empty, and not a placeholder
    | token["']?[ \t]*[:=][ \t]*["']?[a-z][\w.-]{19}  # the tokens of a ring are numbers, or short
    """,
    re.IGNORECASE | re.VERBOSE,
)
_COMMENT = re.compile(rb"(^|\s)#.*")
_SETTINGS_SUFFIXES = (
    ".json",
    ".yaml",
    ".yml",
    ".toml",
    ".ini",
    ".cfg",
    ".conf",
    ".properties",
    ".txt",
)

_EXAMINED_BYTES = 65_536
"""Files of keys and settings are smaller, and data files need not be read completely."""

_SYSTEM = ("/usr/", "/bin/", "/sbin/", "/etc/")


def explain_private(file: Path, folders: Iterable[Path]) -> str:
    """Returns why a file must not be copied; "" if it may be copied from one of the user's
    `folders`. A symbolic link is judged by its own path and by its target."""
    reasons = [_explain_private_in_folder(folder, file) for folder in folders]
    return min(reasons, key=lambda reason: (bool(reason), reason == OUTSIDE))


def _explain_private_in_folder(folder: Path, file: Path) -> str:
    real_folder, target = folder.resolve(), file.resolve()
    if not (file.is_relative_to(folder) and target.is_relative_to(real_folder)):
        return OUTSIDE
    below = target.relative_to(real_folder)
    if any(part[0] == "." for part in (*file.relative_to(folder).parts, *below.parts)):
        return HIDDEN
    can_enter = all((real_folder / up).stat().st_mode & stat.S_IXOTH for up in below.parents[:-1])
    if not (can_enter and target.stat().st_mode & stat.S_IROTH):
        return UNREADABLE
    names = (*file.relative_to(folder).parts, *below.parts)
    return SECRET if any(map(_SECRET_NAME.search, names)) or is_secret(target) else ""


def is_secret(file: Path) -> bool:
    """Returns whether a file's own name or its content suggests a key or credentials."""
    with file.open("rb") as stream:
        start = stream.read(_EXAMINED_BYTES)
    pattern = _SECRET_SETTING if file.suffix.lower() in _SETTINGS_SUFFIXES else _SECRET_LITERAL
    return bool(
        _SECRET_NAME.search(file.name)
        or pattern.search(_COMMENT.sub(b"", start))
        or _PRIVATE_KEY.search(start)
        or _ISSUED_TOKEN.search(start)
        or URL_PASSWORD.search(os.fsdecode(start))
    )


def stamp_file(file: Path) -> str:
    """Returns a file's modification time; "" if it is missing. Like a hash it reveals an edit, but
    it cannot confirm a guessed password."""
    with suppress(OSError):
        return f"{STAMP}{file.stat().st_mtime:.6f}"
    return ""


def hide_passwords(command: str) -> str:
    """Returns a command with asterisks for the passwords of its URLs."""
    return URL_PASSWORD.sub(r"\1***", command)


def is_user_file(file: Path) -> bool:
    """Returns whether a file is the user's own, and not part of the system."""
    return not str(file).startswith(_SYSTEM)


def find_environment(file: Path) -> Path | None:
    """Returns the Python or conda environment that contains this path; None if none does."""
    marks = ("pyvenv.cfg", "conda-meta")
    folders = (file, *file.parents)
    return next((up for up in folders if any(os.path.exists(up / mark) for mark in marks)), None)
