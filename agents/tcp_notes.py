"""The notes in which a simulated run over TCP records the packets of each host's link.

Sends and receipts in a trace are messages, so they tell nothing of ACKs and retransmissions.
"""

SENT, RECEIVED, BACKLOG = "tx", "rx", "backlog"
UNITS = ("packets", "bytes")


def format_note_name(direction: str, unit: str, *, data: bool = False) -> str:
    """Returns the name of a TCP note, such as `tcp_tx_bytes`. With `data`, the note counts only the
    packets of messages with data."""
    return f"tcp_{direction}_{'data_' if data else ''}{unit}"
