"""Remembers the accounts where only OpenSSH's ssh could log in.

A failed attempt of paramiko in every command would get the user's address blocked: by sshd 9.8 and
later (`PerSourcePenalties`), or by fail2ban. The file is apart from the list of machines, which
older versions read, too.
"""

from contextlib import suppress
from pathlib import Path

import click

from testbed.errors import TestbedError
from testbed.records import atomic_files


def needs_ssh(account: str) -> bool:
    return account in _read_accounts()


def remember_client(account: str, *, by_ssh: bool) -> None:
    """Stores whether OpenSSH's ssh (`by_ssh`) or paramiko has logged in to an account. Write errors
    are ignored."""
    before = _read_accounts()
    after = before | {account} if by_ssh else before - {account}
    if after != before:
        with suppress(OSError, UnicodeError, TestbedError):
            atomic_files.make_folder(_get_file_path().parent)
            atomic_files.write_atomically(
                _get_file_path(), "".join(f"{a}\n" for a in sorted(after))
            )


def _read_accounts() -> set[str]:
    try:
        return set(_get_file_path().read_text("utf-8", "replace").splitlines())
    except OSError:
        return set()


def _get_file_path() -> Path:
    return Path(click.get_app_dir("gossip-testbed")) / "needs_ssh.txt"
