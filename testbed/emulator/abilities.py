"""Tests which kernel features this machine has, and names a remedy for each missing one.

Each ability is tried out in a lab (`testbed.emulator.hosts.self_test`), so nothing changes on the
machine.
"""

import shutil
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial

from testbed.emulator import lab
from testbed.emulator.kernel import nft
from testbed.emulator.kernel.netlink import NetlinkError
from testbed.emulator.kernel.nft import NftError
from testbed.errors import TestbedError
lazy from testbed.emulator.hosts import self_test
lazy from testbed.emulator.shaping import backend_choice

NO_HOSTS = "emulation; `testbed simulate` and `testbed check` work without it"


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


def obstacle() -> str | None:
    """Returns why no hosts can be emulated here, with the remedy; None if they can."""
    if problem := lab.problem():
        return problem
    missing = [check for check in lab.call(_check_required_features) if not check.ok]
    return f"{missing[0].name}: {missing[0].found}; {missing[0].remedy}" if missing else None


MODULE = "load the kernel module {0}: sudo modprobe {0}".format

BY_LOSS, BY_DELAY = "loss", "delay"


NFTABLES = "sudo apt-get install nftables, or use a kernel with {}".format


def _suggest_nftables_remedy(options: str) -> str:
    """Returns the remedy for refused nftables rules that need these kernel options."""
    if nft.problem() or not shutil.which("nft"):
        return NFTABLES(options)
    return f"use nftables 1.0.2 or newer, and a kernel with {options}"


def _check_required_features() -> list[Check]:
    """Tries the features of the kernel that every run needs. It runs inside a lab."""
    needed = [
        ("veth", "links", self_test.veth, MODULE("veth")),
        ("bridge", "subnets", self_test.bridge, MODULE("bridge")),
        (
            "nft counters",
            "counting packets at routers",
            self_test.router_counters,
            _suggest_nftables_remedy("CONFIG_NF_TABLES and CONFIG_NF_TABLES_IPV4"),
        ),
        (
            "nft at bridges",
            "counting packets to hosts",
            self_test.bridge_counters,
            _suggest_nftables_remedy(
                "CONFIG_NF_TABLES_BRIDGE, or with CONFIG_NF_TABLES_NETDEV and "
                "CONFIG_NETFILTER_EGRESS (Linux 5.16 or newer, in WSL: wsl --update)"
            ),
        ),
    ]
    return [_run_check(*each, cost=NO_HOSTS, needed=True) for each in needed]


def of_kernel() -> list[Check]:
    """Tries every kernel feature that runs use, and returns a check for each. It runs inside a
    lab."""
    return [
        *_check_required_features(),
        _run_check(
            "run",
            "sending a test multicast",
            self_test.run,
            "fix the other problems first, or use the virtual machine: vagrant up",
            cost=NO_HOSTS,
            needed=True,
        ),
        *_check_shaping_backends(),
        _run_check(
            "faults",
            "partitions, temporary loss",
            self_test.faults,
            _suggest_nftables_remedy("CONFIG_NFT_NUMGEN"),
            cost="experiments with partitions or temporary loss",
        ),
        _run_check(
            "IP multicast",
            "srm, rmtp, pbcast",
            self_test.multicast,
            _suggest_nftables_remedy("CONFIG_NFT_DUP_IPV4"),
            cost="emulating srm, rmtp and pbcast",
        ),
        *(
            _run_check(
                f"sch_{kind}",
                "TCLink bandwidth",
                partial(self_test.run_command, f"tc qdisc replace dev lo root {options}"),
                MODULE(f"sch_{kind}"),
                cost="Mininet's TCLink(bw=...)",
            )
            for kind, options in (
                ("htb", "handle 1: htb"),
                ("tbf", "tbf rate 1mbit burst 10kb latency 10ms"),
            )
        ),
    ]


def _check_shaping_backends() -> list[Check]:
    """Probes the shaping backends, and returns checks for loss, delay, netem and nfqueue."""
    problems = {}
    for backend in backend_choice.BACKENDS:
        problems[backend.name], _ = split_remedy(backend_choice.probe_backend(backend) or "")
    delaying = [backend.name for backend in backend_choice.BACKENDS if "delay_ms" in backend.can]

    def make_check(
        name: str, purpose: str, backends: Sequence[str], remedy: str, cost: str
    ) -> Check:
        able = [each for each in backends if not problems[each]]
        if able:
            detail = f"using {' or '.join(able)}"
        elif len(backends) == 1:
            detail = problems[backends[0]]
        else:
            detail = "; ".join(f"{each}: {problems[each]}" for each in backends)
        return Check(name, purpose, name == BY_LOSS, bool(able), detail, remedy, cost)

    queue = "sudo modprobe nfnetlink_queue nft_queue (or xt_NFQUEUE, with CONFIG_NFT_COMPAT)"
    netem = "load it with: sudo modprobe sch_netem"
    return [
        make_check(
            BY_LOSS,
            "loss_ratio above 0",
            [*problems],
            "sudo modprobe sch_netem, or use a kernel with CONFIG_NFT_NUMGEN",
            "experiments with loss, and emulated validations",
        ),
        make_check(
            BY_DELAY,
            "delay, jitter, rate, ...",
            delaying,
            f"sudo modprobe sch_netem, or {queue}",
            "experiments with delay",
        ),
        make_check(
            "sch_netem",
            "delay at high packet rates",
            ["netem"],
            netem,
            "delay at high packet rates",
        ),
        make_check(
            "nfqueue", "delay without netem", ["nfqueue"], queue, "delay on kernels without netem"
        ),
    ]


def _run_check(
    name: str,
    purpose: str,
    trial: Callable[[], None],
    remedy: str,
    *,
    cost: str,
    needed: bool = False,
) -> Check:
    """Runs a trial, and returns its outcome as a check. `remedy` is used if an error names none."""
    try:
        trial()
    except (NetlinkError, NftError, OSError) as error:
        return Check(name, purpose, needed, False, str(error), remedy, cost)
    except TestbedError as error:
        problem, own = split_remedy(str(error))
        return Check(name, purpose, needed, False, problem, own or remedy, cost)
    except Exception as error:  # the doctor must report unexpected errors too
        problem = f"{type(error).__name__}: {error}"
        return Check(name, purpose, needed, False, problem, remedy, cost)
    return Check(name, purpose, needed, True, "works", cost=cost)


def split_remedy(problem: str) -> tuple[str, str]:
    """Splits an error message at its last semicolon into the cause and the remedy."""
    cause, _, remedy = problem.rpartition("; ")
    return (cause, remedy) if cause else (remedy, "")
