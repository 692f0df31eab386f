"""The counters of the IP stack in one network namespace: /proc/net/snmp and netstat (RFC 4113,
4293).

They are read through /proc/thread-self, which shows the namespace of the calling thread.
"""

from testbed.errors import TestbedError

Counts = dict[str, dict[str, int]]
"""By protocol ("Ip", "Udp", ...) and name."""


def read(*files: str) -> Counts:
    """Returns the IP stack's counters of the calling thread's namespace. `files` are names in
    /proc/net: "snmp" or "netstat"."""
    counts: Counts = {}
    for file in files:
        with open(f"/proc/thread-self/net/{file}") as opened:
            counts |= parse(opened.read())
    return counts


def read_protocols(*protocols: str) -> Counts:
    """Returns only these protocols' counters of /proc/net/snmp, twice as fast as `read`."""
    prefixes = tuple(f"{protocol}:" for protocol in protocols)
    with open("/proc/thread-self/net/snmp") as opened:
        return parse("".join(line for line in opened if line.startswith(prefixes)))


def parse(text: str) -> Counts:
    """Parses the pairs of lines "Udp: names", "Udp: numbers" of /proc/net/snmp and netstat."""
    counts: Counts = {}
    lines = text.splitlines()
    for names, numbers in zip(lines[::2], lines[1::2], strict=True):
        kind, _, rest = names.partition(":")
        same, _, values = numbers.partition(":")
        if kind != same:
            raise TestbedError(f"/proc/net/snmp: {kind} is followed by {same}; report this kernel")
        counts[kind] = dict(zip(rest.split(), map(int, values.split()), strict=True))
    return counts
