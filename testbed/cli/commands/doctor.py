"""`testbed doctor`: tests what this machine can do, and names the remedy for what it cannot do.

Each ability is tried out in a lab (`testbed.emulator.hosts.self_test`), so nothing changes on the
machine. An ability is *needed* if `testbed validate --quick` does not work without it.
"""

from __future__ import annotations

import os
import platform
import shutil
import sys
from collections.abc import Callable, Sequence
from dataclasses import asdict, dataclass, replace
from functools import partial
from typing import Any

import click

from testbed.cli.exits import print_json
from testbed.cli.options import as_json
from testbed.emulator import lab
from testbed.emulator.kernel.netlink import NetlinkError
from testbed.emulator.kernel.nft import NftError
from testbed.errors import TestbedError

HOST_KB = 2_300
"""Memory for one host: 270 kB in the kernel, and up to 2 MB for an agent in its own process."""

HOSTS_PER_CORE = 512
"""Agents for each processor, with a round of 0.5 s and a fan-out of 2. 1,024 agents on two
processors were on time."""

FORMER = {"IP multicast": "IP_MROUTE"}
"""The former name of each renamed check. Programs may look for it in the JSON document."""

NO_HOSTS = "all runs on hosts; `testbed simulate` and `testbed check` work"


@dataclass(frozen=True, slots=True)
class Check:
    """One ability: its purpose, whether it works, details, and the remedy if it does not."""

    name: str
    purpose: str
    needed: bool
    ok: bool
    found: str
    remedy: str = ""
    cost: str = ""
    """The commands or features that do not work without it."""


@click.command()
@as_json
def doctor(as_json: bool) -> int:
    """Says what this machine can do, and how to get what is missing."""
    checks = examine()
    if as_json:
        print_json(document(checks))
    else:
        show(checks)
    return 0 if works(checks) else 1


def examine() -> list[Check]:
    """Tries all abilities. It takes some two seconds and never raises an exception."""
    checks = [_linux(), _python()]
    problem = lab.problem()
    checks.append(_private_world(problem))
    if problem is None:
        checks += lab.call(_kernel)
    checks += [_program(*program) for program in PROGRAMS]
    checks.append(_capacity())
    return [replace(check, remedy="") if check.ok else check for check in checks]


def obstacle() -> str | None:
    """Why no hosts can be emulated here, with the remedy; None if they can."""
    if problem := lab.problem():
        return problem
    missing = [check for check in lab.call(_features) if not check.ok]
    return f"{missing[0].name}: {missing[0].found}; {missing[0].remedy}" if missing else None


def works(checks: Sequence[Check]) -> bool:
    """Whether everything that is needed is there."""
    return all(check.ok for check in checks if check.needed)


def document(checks: Sequence[Check]) -> dict[str, Any]:
    former = [replace(each, name=FORMER[each.name]) for each in checks if each.name in FORMER]
    listed = [asdict(check) for check in (*checks, *former)]
    return {"schema": 1, "ok": works(checks), "checks": listed}


def show(checks: Sequence[Check]) -> None:
    """Prints a table. Below it are the missing abilities, what does not work without them, and the
    remedies."""
    from rich.table import Table
    from rich.text import Text

    from testbed.reports.terminal import Terminal

    table = Table("", "ability", "for", "found", box=None)
    for check in checks:
        mark = Text("yes", "green") if check.ok else Text("no", "red" if check.needed else "yellow")
        table.add_row(mark, check.name, check.purpose, check.found if check.ok else "")
    console = Terminal()
    console.print(table)
    for check in checks:
        if not check.ok:
            line = f"{check.name}: {check.found}; {check.remedy}"
            cost = f" (without it you lose {check.cost})" if check.cost else ""
            console.unbroken(line + cost)
    console.unbroken(f"\n{summary(checks)}")


def summary(checks: Sequence[Check]) -> str:
    """Which validations work here."""
    if not works(checks):
        return "The main job, testbed validate, does not work here."
    missing = [check.name for check in checks if check.name in WHOLE and not check.ok]
    if missing:
        return (
            "The main job, testbed validate --quick, works here; "
            f"a longer one, without --quick, needs {' and '.join(missing)} too."
        )
    return "The main job, testbed validate, works here."


def _private_world(problem: str | None) -> Check:
    found, remedy = "root" if os.geteuid() == 0 else "user namespaces", ""
    if problem is not None:
        found, remedy = _parted(problem)
    return Check("private world", "every run", True, problem is None, found, remedy, NO_HOSTS)


def _linux() -> Check:
    found = f"{platform.system()} {platform.release()}"
    ok = sys.platform == "linux"
    remedy = "use the virtual machine: vagrant up"
    return Check("Linux", "every run", True, ok, found, remedy, NO_HOSTS)


def _python() -> Check:
    ok = sys.version_info >= (3, 11)
    remedy = "install Python 3.11 or newer and run sh setup.sh again"
    return Check("Python", "every run", True, ok, platform.python_version(), remedy)


def _capacity() -> Check:
    cores = len(os.sched_getaffinity(0))
    memory_kb = _available_kb()
    hosts = min(memory_kb // HOST_KB, cores * HOSTS_PER_CORE)
    found = f"{cores} cores, {memory_kb // 2**20} GiB free: about {hosts} hosts at 0.5 s a round"
    remedy = "use smaller sizes (--set nodes=...) or a longer round (--set run.round_s=...)"
    return Check("256 hosts", "validate --quick", False, hosts >= 256, found, remedy)


def _available_kb() -> int:
    with open("/proc/meminfo", encoding="ascii") as lines:
        return next(int(line.split()[1]) for line in lines if line.startswith("MemAvailable:"))


# A program, its Debian package, and its purpose.
PROGRAMS = (
    ("mnexec", "mininet", "commands inside hosts"),
    ("mn", "mininet", "stock Mininet on the same topologies"),
    ("brctl", "bridge-utils", "mn --switch lxbr"),
    ("ifconfig", "net-tools", "stock Mininet nodes"),
    ("ping", "iputils-ping", "pingAll"),
    ("iperf", "iperf", "net.iperf()"),
    ("tcpdump", "tcpdump", "captures"),
)


def _program(name: str, package: str, purpose: str) -> Check:
    # The PATH of a lab, which has folders that a plain user's may lack.
    path = shutil.which(name, path=f"{os.environ.get('PATH', os.defpath)}:/usr/sbin:/sbin")
    remedy = f"sudo apt-get install --no-install-recommends {package}"
    return Check(name, purpose, False, path is not None, path or "missing", remedy)


MODULE = "load the kernel module {0}: sudo modprobe {0}".format

BY_LOSS, BY_DELAY = "loss", "delay"
WHOLE = (BY_LOSS, BY_DELAY, "faults", "IP multicast")
"""Abilities that `testbed validate` needs without `--quick`."""


NFTABLES = "sudo apt-get install nftables, or use a kernel with {}".format


def _features() -> list[Check]:
    """Tries the features of the kernel that every run needs. It runs inside a lab."""
    from testbed.emulator.hosts import self_test

    needed = [
        ("veth", "links", self_test.veth, MODULE("veth")),
        ("bridge", "subnets", self_test.bridge, MODULE("bridge")),
        (
            "nft counters",
            "counts at routers",
            self_test.router_counters,
            NFTABLES("CONFIG_NF_TABLES and CONFIG_NF_TABLES_IPV4"),
        ),
        (
            "nft at bridges",
            "counts on the way to hosts",
            self_test.bridge_counters,
            NFTABLES("CONFIG_NF_TABLES_BRIDGE"),
        ),
    ]
    return [_tried(*each, cost=NO_HOSTS, needed=True) for each in needed]


def _kernel() -> list[Check]:
    """Tries all that runs need of the kernel. It runs inside a lab."""
    from testbed.emulator.hosts import self_test

    return [
        *_features(),
        _tried(
            "run",
            "a multicast to a host",
            self_test.run,
            "first get the other missing things, or use the virtual machine: vagrant up",
            cost=NO_HOSTS,
            needed=True,
        ),
        *_shaping(),
        _tried(
            "faults",
            "partitions, loss for a time",
            self_test.faults,
            NFTABLES("CONFIG_NF_TABLES_BRIDGE and CONFIG_NFT_NUMGEN"),
            cost="experiments with such faults",
        ),
        _tried(
            "IP multicast",
            "srm, rmtp, pbcast",
            self_test.multicast,
            NFTABLES("CONFIG_NFT_DUP_IPV4"),
            cost="these protocols on hosts",
        ),
        *(
            _tried(
                f"sch_{kind}",
                "TCLink bandwidth",
                partial(self_test.program, f"tc qdisc replace dev lo root {options}"),
                MODULE(f"sch_{kind}"),
                cost="Mininet's TCLink(bw=...)",
            )
            for kind, options in (
                ("htb", "handle 1: htb"),
                ("tbf", "tbf rate 1mbit burst 10kb latency 10ms"),
            )
        ),
    ]


def _shaping() -> list[Check]:
    """The shaping backends that work here."""
    from testbed.emulator.shaping import backend_choice

    problems = {}
    for backend in backend_choice.BACKENDS:
        problem, _ = _parted(backend_choice.probed(backend) or "")
        problems[backend.name] = problem and f"{backend.name}: {problem}"
    delaying = [backend.name for backend in backend_choice.BACKENDS if "delay_ms" in backend.can]

    def by(name: str, purpose: str, backends: Sequence[str], remedy: str, cost: str) -> Check:
        able = [each for each in backends if not problems[each]]
        found = f"by {' or '.join(able)}"
        if not able:
            found = "; ".join(problems[each] for each in backends)
        return Check(name, purpose, name == BY_LOSS, bool(able), found, remedy, cost)

    queue = "sudo modprobe nfnetlink_queue nft_queue (or xt_NFQUEUE, with CONFIG_NFT_COMPAT)"
    netem = MODULE("sch_netem")
    return [
        by(
            BY_LOSS,
            "loss_ratio above 0",
            [*problems],
            f"{netem}, or use a kernel with CONFIG_NFT_NUMGEN",
            "experiments with loss, and validations on hosts",
        ),
        by(
            BY_DELAY,
            "delay, jitter, bursts, rate, ...",
            delaying,
            f"{netem}, or {queue}",
            "experiments with delay",
        ),
        by("sch_netem", "delay of many packets", ["netem"], netem, "delay at over 5,000 packets/s"),
        by("nfqueue", "delay without netem", ["nfqueue"], queue, "delay, where netem is missing"),
    ]


def _tried(
    name: str,
    purpose: str,
    trial: Callable[[], None],
    remedy: str,
    *,
    cost: str,
    needed: bool = False,
) -> Check:
    """`remedy` is used if an error names none."""
    try:
        trial()
    except (NetlinkError, NftError, OSError) as error:
        return Check(name, purpose, needed, False, str(error), remedy, cost)
    except TestbedError as error:
        found, own = _parted(str(error))
        return Check(name, purpose, needed, False, found, own or remedy, cost)
    except Exception as error:  # the doctor must report unexpected errors too
        found = f"{type(error).__name__}: {error}"
        return Check(name, purpose, needed, False, found, remedy, cost)
    return Check(name, purpose, needed, True, "works", cost=cost)


def _parted(problem: str) -> tuple[str, str]:
    """The details and the remedy in the text of an error."""
    found, _, remedy = problem.rpartition("; ")
    return (found, remedy) if found else (remedy, "")
