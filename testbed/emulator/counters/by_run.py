"""Counts the agents' datagrams at every router, separately for each run number in their header.

The key of the set is (device in, device out, mark). nftables 1.0.2 takes no raw bytes of a packet
in a key, so the mark holds the run and the message type while the packet is counted. The run
is added bit by bit, because a rule cannot join two fields, and a test of one bit has no byte order.

The sets are emptied after each group of runs. A plain counter of the same datagrams checks
every reading, because a full set drops keys silently.
"""

from array import array
from collections.abc import Mapping, Sequence
from contextlib import ExitStack, closing
from functools import cached_property
from itertools import batched, chain

from agents.address_table import PORT
from testbed.emulator.counters import copies
from testbed.emulator.counters.routers import FORWARD_PRIORITY, MARK_TYPE_RULE, CountersError
from testbed.emulator.kernel.netlink import NetlinkError
from testbed.emulator.kernel.nft import Nft, NftError
from testbed.emulator.kernel.nft_counters import CounterReader
from testbed.emulator.kernel.nftset import SetSwitch
from testbed.emulator.shaping.backend import Nodes
from testbed.records.fidelity import multicast_reach
from testbed.records.fidelity.packet_counts import Count
from topologies.graph import Graph

TABLE = "testbed_runs"

MOST_KEYS = 1 << 20
"""The size of a router's set. Only keys that occur take memory."""
PLANNED_KEYS = 1 << 17
"""A group of runs should not need more, because the time of a listing grows with their square."""

_RUN_BYTES = (7, 6, 5)
"""The bytes of the envelope (`agents.wire`) that hold the lowest 24 bits of the run, lowest first.
In the mark they stand above the type, which is byte 0 of the envelope."""
_UDP_HEADER_BYTES = 8


class RouterReading:
    """One reading of a router's counters by run. It is compact, and is converted into counts only
    on demand, because that takes longer than the reading."""

    def __init__(
        self,
        router: str,
        names: Mapping[str, str],
        time_ns: int,
        elements: Mapping[bytes, tuple[int, int]],
    ) -> None:
        self.time_ns = time_ns
        """The monotonic time of the reading."""
        self._router, self._names = router, names
        self._keys = b"".join(elements)
        self._traffic = array("q", chain.from_iterable(elements.values()))

    @property
    def packets(self) -> int:
        return sum(self._traffic[::2])

    @cached_property
    def counts(self) -> dict[int, list[Count]]:
        """The counts of each run."""
        rows: dict[int, list[tuple[str, str, int, int, int]]] = {}
        keys, traffic = copies.parse_keys(self._keys), batched(self._traffic, 2, strict=True)
        for (came, went, mark), (packets, size) in zip(keys, traffic, strict=True):
            run, kind = divmod(mark, 256)
            rows.setdefault(run, []).append((came, went, kind, packets, size))
        return {
            run: copies.make_counts(self._router, self._names, rows[run]) for run in sorted(rows)
        }


class RunCounters:
    """The counters by run of every router of one network. Raises `CountersError`."""

    def __init__(
        self,
        net: Nodes,
        graph: Graph,
        *,
        sides: Mapping[str, Mapping[str, str]] | None = None,
        multicast: bool = False,
        size: int = MOST_KEYS,
    ) -> None:
        """Installs the counters. `sides` maps each router's devices to where they lead; by default
        the graph says that. With `multicast`, routers' copies of multicasts count, too. `size` is
        the maximum number of counters per router."""
        own = {each.name: multicast_reach.device_names(graph, each.name) for each in graph.routers}
        self._names = own if sides is None else sides
        self._readers: dict[str, CounterReader] = {}
        self._switches: dict[str, SetSwitch] = {}
        self._cleared = dict.fromkeys(self._names, 0)
        """The plain counter of each router when its set was emptied."""
        self._errors: dict[str, str] = {}
        with ExitStack() as stack:
            for router, names in self._names.items():
                netns = net.get(router).netns
                try:
                    with closing(Nft(netns)) as nft:
                        nft.change(format_table(size, [*names] if multicast else []))
                except NftError as error:
                    raise CountersError(
                        f"{router}: cannot count packets by run: {error}; run `testbed doctor`"
                    ) from error
                reader = stack.enter_context(closing(CounterReader(netns, router, TABLE)))
                self._readers[router] = reader
                self._switches[router] = stack.enter_context(closing(SetSwitch(netns, router)))
            self._sockets = stack.pop_all()

    def compute_max_runs(self, types: int) -> int:
        """Returns how many runs, each with `types` message types, can be counted at once before the
        counters become slow to read."""
        return PLANNED_KEYS // max(1, max(map(len, self._names.values())) ** 2 * types)

    def take_reading(self, router: str) -> RouterReading:
        """Reads a router's counts since `clear`, without converting them."""
        try:
            due = self._readers[router].read_packets("datagrams") - self._cleared[router]
            time_ns, elements = self._readers[router].read_set("traffic")
        except NetlinkError as error:
            raise CountersError(
                f"{router}: the packet counters have disappeared; did another program flush the "
                "nftables rules?"
            ) from error
        reading = RouterReading(router, self._names[router], time_ns, elements)
        if (keyed := reading.packets) < due:
            self._errors[router] = (
                f"{router}: counted {due} datagrams, but the per-run counters add up to {keyed}; "
                "the counter set is full or was changed during the run; lower run.concurrent"
            )
        return reading

    @property
    def miscounted(self) -> list[str]:
        """The routers whose counts by run have missed datagrams since `clear`."""
        return [*self._errors]

    def clear(self) -> list[str]:
        """Resets the counts. Returns an error for each router that has missed datagrams since the
        last reset."""
        for router, reader in self._readers.items():
            self._switches[router].flush("ip", TABLE, "traffic")
            self._cleared[router] = reader.read_packets("datagrams")
        errors, self._errors = [*self._errors.values()], {}
        return errors

    def close(self) -> None:
        """Closes the sockets. The counters end with the namespaces."""
        self._sockets.close()


def format_table(keys: int, devices: Sequence[str] = ()) -> str:
    """Returns the nft commands that create one router's counters by run. `keys` is the maximum
    number of counters. To count copies of multicasts too, give all the router's `devices`."""
    bits = [
        f"@th,{8 * (_UDP_HEADER_BYTES + byte)},8 & {1 << bit} != 0 "
        f"meta mark set meta mark | {1 << (8 * place + bit)}\n"
        for place, byte in enumerate(_RUN_BYTES, 1)
        for bit in range(8)
    ]
    # The numbers of most runs are below 256, which saves two thirds of the rules.
    bits.insert(8, f"@th,{8 * (_UDP_HEADER_BYTES + _RUN_BYTES[-1])},16 == 0 return\n")
    marks = multicast_reach.assign_marks(devices)
    inputs = {0: "iifname"} | {mark: f'"{copies.name_input(mark)}"' for mark in marks.values()}
    chains = "".join(
        f"""chain from_{mark} {{
jump marked
update @traffic {{ {device} . oifname . meta mark }}
counter name datagrams meta mark set {mark}
}}
"""
        for mark, device in inputs.items()
    )
    ways = ", ".join(f"{mark} : goto from_{mark}" for mark in marks.values())
    return f"""table ip {TABLE}
delete table ip {TABLE}
table ip {TABLE} {{
counter datagrams {{ }}
set traffic {{ type ifname . ifname . mark; size {keys}; flags dynamic; counter; }}
chain marked {{
meta mark set 0
{MARK_TYPE_RULE}
{"".join(bits)}}}
{chains}chain forward {{
type filter hook forward priority {FORWARD_PRIORITY};
udp dport {PORT} goto from_0
}}
chain copies {{
type filter hook output priority {FORWARD_PRIORITY};
{f"udp dport {PORT} meta mark vmap {{ {ways} }}" if ways else ""}
}}
}}
"""
