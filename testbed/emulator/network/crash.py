"""Stops a node of a running network, so that its peers see a crash.

Its processes get SIGTERM and can write their files, but the datagrams that they send from then on
are dropped. The links stay up, so a TCP peer sees its connection close, as after SIGKILL.
"""

import signal
import subprocess
from collections.abc import Sequence
from contextlib import ExitStack, closing, suppress
from typing import Any

from testbed.emulator.kernel import bridge_hooks, rtnetlink
from testbed.emulator.kernel.nft import Nft, NftError
from testbed.emulator.network import stopping

_MARK = 0x7E5C_0000
"""Marks a packet that a stopping node has sent. No other rule of the testbed uses this value."""

# A drop in the output hook would make `sendto` fail, so the packet is only marked there.
_MARKING = f"""table inet testbed_crash {{
chain sent {{ type filter hook output priority 0;
meta l4proto != {{ tcp, icmp, icmpv6, igmp }} meta mark set {_MARK}
}}
}}
"""


def end_silently(node: Any, processes: Sequence[subprocess.Popen[bytes]]) -> None:
    """Ends processes of a node. They are killed at once if their datagrams cannot be dropped: in
    the caller's namespace, without nftables, and before Linux 5.16."""
    if all(process.poll() is not None for process in processes):
        return
    with ExitStack() as stack:
        first_signal = signal.SIGKILL
        if node.inNamespace:
            with suppress(NftError):
                nft = stack.enter_context(closing(Nft(node.netns)))
                nft.change(_MARKING + _format_dropping(node))
                # The dropping stays, because a marked packet may still wait for an ARP reply.
                stack.callback(nft.change, "flush table inet testbed_crash\n")
                first_signal = signal.SIGTERM
        stopping.end_processes(processes, first_signal)


def _format_dropping(node: Any) -> str:
    with node.channel() as channel:
        devices = [link.name for link in rtnetlink.list_links(channel) if link.name != "lo"]
    rule = f"meta mark {_MARK} drop"
    chains = bridge_hooks.format_chains("netdev", "leaving", "postrouting", 0, devices, rule)
    return f"table netdev testbed_crash {{\n{chains}}}\n"
