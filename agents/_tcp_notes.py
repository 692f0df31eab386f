"""The notes in which a simulated run over TCP records the packets of each host's link.

Sends and receipts in a trace are messages, so they tell nothing of ACKs and retransmissions.
"""

SENT, RECEIVED, BACKLOG = "tx", "rx", "backlog"
UNITS = ("packets", "bytes")


def name(direction: str, unit: str, *, data: bool = False) -> str:
    """For example `tcp_tx_bytes`. With `data`, only the packets of messages with data count."""
    return f"tcp_{direction}_{'data_' if data else ''}{unit}"
