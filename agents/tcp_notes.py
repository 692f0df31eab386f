"""The names of the trace notes that count the packets on each host's link in a simulation over TCP.

Sends and receipts in a trace are messages, so they tell nothing of ACKs and retransmissions.
"""

SENT, RECEIVED, BACKLOG = "tx", "rx", "backlog"
UNITS = ("packets", "bytes")


def format_note_name(direction: str, unit: str, *, data: bool = False) -> str:
    """Returns the name of a TCP note, such as `tcp_tx_bytes`. With `data`, the note counts only the
    packets of messages with data."""
    return f"tcp_{direction}_{'data_' if data else ''}{unit}"
