"""Defines the names of the trace events ("notes") that are recorded for an external program."""

MEMORY = "memory_mb"
PROCESSOR = "processor"
"""Processor use: 1 is one core in full use."""

EXCHANGED = "exchanged"
"""Messages to other nodes that the testbed has carried for a node since the note before."""

BROADCASTS, ACKNOWLEDGED = "broadcasts", "acknowledged"
FAILED_READS, UNANSWERED_READS = "failed_reads", "unanswered_reads"
"""Requests to a Maelstrom node, and how they ended."""

FORGOTTEN = "forgotten"
"""Values that a Maelstrom node has stopped listing; negative if it lists them again."""

TRANSIT = "transit_s"
"""The time that a message took from one Maelstrom node's output to another's input."""

SENT_BYTES = "ip_bytes_sent"
"""The bytes that a host has sent during a stream, with IP headers."""

ONLY_DETECTS = "only_detects"
"""The program reports failures, and has never reported a delivery."""

UNKNOWN_HOST = "unknown_host"
"""The program has reported the failure of something that is no host's name or address."""

UNREPORTED = "unreported"
"""No host reported a multicast of this run. Its deliveries are only credited to the sources."""
