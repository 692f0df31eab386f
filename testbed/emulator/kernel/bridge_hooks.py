"""Hooks nftables rules to the ports of bridges, in the family that the kernel has.

The family bridge has hooks that all ports share. Microsoft builds the kernel of WSL 2 without it.
There, the ingress and egress hooks of each port (family netdev) see the same frames, after the
bridge has copied a multicast and before any queueing discipline. Linux has the egress hook since
5.16.
"""

import functools
import os
from collections.abc import Sequence
from contextlib import closing

from testbed.emulator.kernel import namespaces
from testbed.emulator.kernel.nft import Nft, NftError
from testbed.errors import UsageError

FAMILIES = ("bridge", "netdev")
VARIABLE = "TESTBED_NFT_FAMILY"
"""Names the only family to try."""

RESENT_MARK = 0x7E5E_0000
"""The mark of a frame that a queue process sends through a port for the second time. It does not
pass the bridge, so the egress hook must ignore it, too."""

_NETDEV_HOOKS = {"prerouting": "ingress", "postrouting": "egress"}
_DEVICES_A_CHAIN = 255  # the kernel refuses NFT_NETDEVICE_MAX, which is 256


@functools.cache
def detect_family() -> str:
    """Returns the first nftables family whose hooks at bridge ports the kernel accepts. Call it in
    a lab. Raises NftError if there is none, and UsageError if the environment names an unknown
    one."""
    forced = os.environ.get(VARIABLE)
    if forced and forced not in FAMILIES:
        raise UsageError(f"{VARIABLE}={forced}: unknown; use {' or '.join(FAMILIES)}, or unset it")
    refusals = {}
    with open(namespaces.new_netns(), "rb") as netns, closing(Nft(netns.fileno())) as nft:
        for name in [forced] if forced else FAMILIES:
            hooked = "".join(
                format_chains(name, hook, hook, 0, ["lo"], "") for hook in _NETDEV_HOOKS
            )
            try:
                nft.change(f"table {name} probe {{\n{hooked}}}\n")
            except NftError as error:
                refusals[name] = error
            else:
                return name
    *_, last = refusals.values()
    raise NftError(
        f"cannot attach rules to bridge ports in the nftables family {' or '.join(refusals)}: "
        f"{last}"
    )


def format_chains(
    family: str, name: str, hook: str, priority: int, devices: Sequence[str], rules: str
) -> str:
    """Returns the nft text of the base chains that pass packets through `rules`.

    `hook` has the name that it has in the families bridge and ip. Only the family netdev needs the
    `devices`, which must exist. In the others, the rules see the packets of all devices.
    """
    if family != "netdev":
        return f"chain {name} {{\ntype filter hook {hook} priority {priority};\n{rules}\n}}\n"
    text = ""
    for first in range(0, len(devices), _DEVICES_A_CHAIN):
        names = ", ".join(f'"{device}"' for device in devices[first : first + _DEVICES_A_CHAIN])
        text += (
            f"chain {name}_{first} {{\n"
            f"type filter hook {_NETDEV_HOOKS[hook]} devices = {{ {names} }} priority {priority};\n"
            f"meta mark {RESENT_MARK} accept\n{rules}\n}}\n"
        )
    return text
