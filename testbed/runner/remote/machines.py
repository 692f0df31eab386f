"""The machines that the user has added with `testbed remote add`. One file in the user's folder
lists them.

The file has no secrets, because ssh and its agent keep the keys.
"""

import json
import re
from dataclasses import asdict, dataclass
from pathlib import Path

import click

from agents.options import suggest_names
from testbed.errors import UsageError
from testbed.records import atomic_files, schema_checks

FILE = "machines.json"
_NAME = re.compile(r"[A-Za-z0-9][\w.-]*")
_ADDRESS = re.compile(
    r"(?:(?P<user>[^\s@:-][^\s@:]*)@)?"  # ssh would take a word with a dash for an option
    r"(?P<host>\[[^\s\]]+\]|[^\s@:\[-][^\s@:]*)"
    r"(?::(?P<port>\d+))?"
)


@dataclass(frozen=True, slots=True)
class Machine:
    """How ssh reaches a machine. For empty fields, ~/.ssh/config decides."""

    name: str
    host: str = ""
    user: str = ""
    port: int = 0
    vagrant: str = ""
    """The folder of a Vagrantfile, if the machine is the one that `vagrant up` makes in that
    folder."""

    def __str__(self) -> str:
        if self.vagrant:
            return f"vagrant, {self.vagrant}"
        port = f":{self.port}" if self.port else ""
        return f"{self.user}@{self.host}{port}" if self.user else f"{self.host}{port}"


def parse(name: str, address: str) -> Machine:
    """Makes a machine from an address `[USER@]HOST[:PORT]`. Write an IPv6 address in brackets."""
    if not _NAME.fullmatch(name):
        raise UsageError(f"name {name!r}: use only letters, digits, dots and dashes")
    match = _ADDRESS.fullmatch(address)
    port = int(match["port"] or 0) if match else 0
    if match is None or port > 65535:
        raise UsageError(f"address {address!r}: write USER@HOST or USER@HOST:PORT")
    return Machine(name, match["host"].strip("[]"), match["user"] or "", port)


def read_machines() -> dict[str, Machine]:
    """Returns the machines that the user has added, by name."""
    path = _get_file_path()
    if not path.exists():
        return {}
    try:
        return {
            name: Machine(name, **each) for name, each in schema_checks.read_document(path).items()
        }
    except TypeError as error:
        raise UsageError(f"{path}: is damaged; remove it, and add the machines again") from error


def find(name: str) -> Machine:
    machines = read_machines()
    if name not in machines:
        add = f"testbed remote add {name} USER@HOST"
        raise UsageError(
            f"unknown machine {name}; {suggest_names(name, machines)}; to add it: {add}"
        )
    return machines[name]


def save_machine(machine: Machine) -> None:
    """Adds a machine, or replaces the one of that name."""
    _write_machines({**read_machines(), machine.name: machine})


def remove(name: str) -> None:
    machines = read_machines()
    del machines[find(name).name]
    _write_machines(machines)


def _write_machines(machines: dict[str, Machine]) -> None:
    tables = {name: asdict(machine) for name, machine in sorted(machines.items())}
    for table in tables.values():
        del table["name"]
    path = _get_file_path()
    with atomic_files.catch_write_errors(path.parent):
        atomic_files.make_folder(path.parent)
    atomic_files.write_atomically(path, json.dumps(tables, indent=2) + "\n")


def _get_file_path() -> Path:
    return Path(click.get_app_dir("gossip-testbed")) / FILE
