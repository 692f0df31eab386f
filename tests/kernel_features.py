"""Asks the machine for its features with the system's own programs.

A test may be skipped only for an answer from here. If the testbed's probes decided, a fault in the
testbed would skip the tests that should find it.
"""

from __future__ import annotations

import gzip
import os
import re
import subprocess
from functools import cache
from pathlib import Path

UNSHARE = "unshare --map-root-user --mount --net --ipc --uts --pid --fork --mount-proc"
NFT_RULE = "nft 'add table t; add chain t c {{ type filter hook input priority 0; {}; }}'"
BACKEND_COMMANDS = {
    "netem": "tc qdisc add dev lo root netem loss 1%",
    "nftables": NFT_RULE.format("numgen random mod 2 == 0 drop"),
    "nfqueue": NFT_RULE.format("queue num 0"),
}
QUEUE_OF_IPTABLES = {"NETFILTER_NETLINK_QUEUE", "NFT_COMPAT", "NETFILTER_XT_TARGET_NFQUEUE"}
"""With these options a kernel has a queue that `nft` cannot ask for."""


@cache
def namespaces_problem() -> str | None:
    """Why this user can have no private namespaces with their own /proc and /sys; None if there is
    no obstacle."""
    return _error_of("mount -t sysfs -o ro,nosuid,nodev,noexec sysfs /sys")


@cache
def has_backend(name: str) -> bool:
    """Whether the kernel has the features that a backend for loss and delay needs."""
    if name == "nfqueue" and _built_in_options() >= QUEUE_OF_IPTABLES:
        return True
    return _error_of(BACKEND_COMMANDS[name]) is None


def _error_of(command: str) -> str | None:
    env = {**os.environ, "PATH": f"/usr/sbin:/usr/bin:/sbin:/bin:{os.environ['PATH']}"}
    done = subprocess.run(
        f"{UNSHARE} {command}", shell=True, env=env, capture_output=True, text=True
    )
    if done.returncode == 0:
        return None
    return done.stderr.partition("\n")[0] or f"unshare ended with status {done.returncode}"


def _built_in_options() -> set[str]:
    packed, plain = Path("/proc/config.gz"), Path(f"/boot/config-{os.uname().release}")
    try:
        config = gzip.decompress(packed.read_bytes()) if packed.exists() else plain.read_bytes()
    except OSError:
        return set()
    return {*re.findall(r"^CONFIG_(\w+)=y", config.decode(), re.MULTILINE)}
