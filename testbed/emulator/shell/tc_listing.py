"""Adds the emulated netem queues of links to the output of `tc qdisc show`, as text or JSON.

The format is that of iproute2 6.1 (tc/q_netem.c). Left out: the counters of classes, the `seed`
that later versions print, and the rounding of some backlogs to `Kb`.
"""

import json
import re
from collections.abc import Sequence
from typing import Any, NamedTuple

from testbed.emulator.network.impaired_links import QueueCounts
from topologies.links.impairments import Impairment

_HEAD = re.compile(
    r"qdisc (?P<kind>\S+) (?P<handle>\S+) (?:dev (?P<dev>\S+) )?"
    r"(?:root(?: refcnt (?P<refcnt>\d+))?|parent (?P<parent>\S+))"
)
_COUNTS = re.compile(
    r" Sent \d+ bytes \d+ pkt \(dropped (?P<drops>\d+), overlimits (?P<overlimits>\d+) (.*)\n"
    r" backlog (?P<backlog>[\d.]+)(?P<unit>[KM]?)b (?P<qlen>\d+)p"
)
_BYTES = {"": 1, "K": 1 << 10, "M": 1 << 20}

Entry = dict[str, Any]
"""A queue with the keys of tc's JSON. In a listing that is text, "text" has its lines."""


class Netem(NamedTuple):
    handle: str
    parent: str | None
    """None at the root."""
    impairment: Impairment
    limit: int


class Interface(NamedTuple):
    name: str
    netems: Sequence[Netem]
    above: set[str]
    """The handles of the queues above the lowest netem. As in the kernel, their counters include
    those of the queues below them."""
    counts: QueueCounts


def insert_netems(listing: str, interface: Interface) -> str:
    """Returns the output of `tc qdisc show` with an interface's emulated netem queues and their
    counts."""
    is_json = listing.startswith("[")
    blocks = re.findall(r"^qdisc .*\n(?:[ \t].*\n)*", listing, re.MULTILINE)
    entries: list[Entry] = json.loads(listing) if is_json else [*map(_parse_entry, blocks)]
    if not entries:
        return listing
    for netem in interface.netems:
        _insert_netem(entries, interface.name, netem)
    counted = interface.above | {netem.handle for netem in interface.netems}
    for entry in _select_device_entries(entries, interface.name):
        if entry["handle"] in counted and "drops" in entry:
            _add_counts(entry, interface.counts)
    if not is_json:
        return "".join(entry["text"] for entry in entries)
    if "\n" in listing.strip():  # -pretty
        return json.dumps(entries, indent=4) + "\n"
    return json.dumps(entries, separators=(",", ":")) + "\n"


def _parse_entry(block: str) -> Entry:
    head, counts = _HEAD.match(block), _COUNTS.search(block)
    entry: Entry = {"text": block, "handle": "", **(head.groupdict() if head else {"parent": ""})}
    if counts:
        entry |= {key: int(counts[key]) for key in ("drops", "overlimits", "qlen")}
        entry["backlog"] = round(float(counts["backlog"]) * _BYTES[counts["unit"]])
    return entry


def _select_device_entries(entries: list[Entry], name: str) -> list[Entry]:
    """Returns the entries of one device. The listing of a single device does not name it."""
    return [entry for entry in entries if entry.get("dev") in (None, name)]


def _insert_netem(entries: list[Entry], device: str, netem: Netem) -> None:
    """Turns the listed queue at a netem's position into that netem, or adds an entry for it. A new
    entry copies its parent's counters."""
    own = _select_device_entries(entries, device)
    entry = next((each for each in own if each.get("parent") == netem.parent), None)
    if entry is None:
        upper = f"{(netem.parent or '').partition(':')[0]}:"
        parent = next((each for each in own if each["handle"] == upper), None)
        if parent is None:  # the command asks for other queues
            return
        entry = {key: parent[key] for key in parent if key not in ("root", "refcnt")}
        entry["parent"] = netem.parent
        entries.insert(entries.index(parent) + 1, entry)
    words, options = _format_options(netem)
    entry |= {"kind": "netem", "handle": netem.handle, "options": options}
    if "overlimits" in entry:
        entry["overlimits"] = 0
    if "text" in entry:
        place = [f"dev {device}"] if entry["dev"] else []
        place += [f"parent {netem.parent}" if netem.parent else "root"]
        place += [f"refcnt {entry['refcnt']}"] if entry.get("refcnt") else []
        counters = entry["text"].splitlines(keepends=True)[1:3]
        entry["text"] = f"qdisc netem {netem.handle} {' '.join(place)} {words}\n{''.join(counters)}"


def _add_counts(entry: Entry, counts: QueueCounts) -> None:
    entry |= {"bytes": counts.sent_bytes, "packets": counts.sent}
    entry["drops"] += counts.dropped
    entry["backlog"] += counts.held_bytes
    entry["qlen"] += counts.held
    if "text" in entry:
        lines = (
            r" Sent {bytes} bytes {packets} pkt (dropped {drops}, overlimits {overlimits} \3\n"
            " backlog {backlog}b {qlen}p"
        )
        entry["text"] = _COUNTS.sub(lines.format_map(entry), entry["text"])


def _format_options(netem: Netem) -> tuple[str, dict[str, Any]]:
    """Returns the options of a netem queue as `tc` prints them: as text, and for JSON."""
    what = netem.impairment
    text = f"limit {netem.limit}"
    options: dict[str, Any] = {"limit": netem.limit}
    if what.delay_ms:
        text += " delay " + "  ".join(
            _format_time(ms) for ms in (what.delay_ms, what.jitter_ms) if ms
        )
        seconds = {"delay": what.delay_ms / 1e3, "jitter": what.jitter_ms / 1e3}
        options["delay"] = {**seconds, "correlation": 0}
    ratios = {name: getattr(what, f"{name}_ratio") for name in ("loss", "duplicate", "reorder")}
    if what.burst_packets is not None:
        del ratios["loss"]
        chances = (*what.transition_probabilities, what.bad_loss_ratio, what.good_loss_ratio)
        model = options["loss-gemodel"] = dict(zip(("p", "r", "1-h", "1-k"), chances, strict=True))
        text += " loss gemodel" + "".join(f" {name} {100 * model[name]:g}%" for name in model)
    for name, ratio in ratios.items():
        if ratio:
            text += f" {name} {100 * ratio:g}%"
            options["loss-random" if name == "loss" else name] = {name: ratio, "correlation": 0}
    if what.rate_mbit:
        bytes_per_s = round(what.rate_mbit * 1e6) // 8
        text += f" rate {_format_rate(8 * bytes_per_s)}"
        overheads = dict.fromkeys(("packetoverhead", "cellsize", "celloverhead"), 0)
        options["rate"] = {"rate": bytes_per_s, **overheads}
    gap = int(what.reorder_ratio > 0)
    return text + (" gap 1" if gap else ""), options | {"ecn": False, "gap": gap}


def _format_time(ms: float) -> str:
    if ms < 1:
        return f"{ms * 1e3:.0f}us"
    return f"{ms:.3g}ms" if ms < 1e3 else f"{ms / 1e3:.3g}s"


def _format_rate(bits: int) -> str:
    """Formats a rate as `tc` does: 1,500,000 becomes "1500Kbit"."""
    for prefix in ("", "K", "M", "G"):
        if bits < 1000 or (bits % 1000 and bits < 1_000_000):
            return f"{bits}{prefix}bit"
        bits //= 1000
    return f"{bits}Tbit"
