"""Collects the runs of one or more `Gossip` objects, labels them, and passes them to `writer`."""

import zlib
from collections.abc import Sequence
from dataclasses import replace
from typing import Any

from testbed.api import Result
from testbed.errors import UsageError
from testbed.live import interrupts, notices
from testbed.live.gossip_state import GossipState
from testbed.live.saving import saved_cells
lazy from testbed.live.saving import writer


def save_gossips(
    gossips: Sequence[GossipState], name: str, label: Any = None, **options: Any
) -> Result:
    """Implements `Gossip.save` and the prompt's `save`. The runs that have not been saved before
    get the `label`. `options` are passed to `writer.save`."""
    label_error = None
    try:
        label = saved_cells.check_label(label)
    except UsageError as error:
        # A placeholder label keeps these runs apart from the others.
        label = f"invalid label {zlib.crc32(repr(label).encode()):x}"
        label_error = error
    measurements = []
    labels = {gossip: {**gossip.saved_labels} for gossip in gossips}
    for gossip in gossips:
        # These checks void the runs in which links delayed packets for too long, or in which the
        # packets sent do not balance with those received and dropped.
        gossip.controller.check_link_lateness()
        if gossip.controller.monitor.running:
            gossip.controller.balance.check()
        collected = gossip.measurer.collect_measurements(gossip.list_runs())
        recording = gossip.controller.monitor.make_recording()
        for measured in collected:
            # A run keeps the label of its first save.
            run_label = labels[gossip].setdefault(measured.key, label)
            measurements.append(replace(measured, label=run_label, recording=recording))
    if not measurements:
        raise UsageError("nothing to save; multicast a rumor first")
    has_new_runs = any(gossip.saved_labels != labels[gossip] for gossip in gossips)
    write = writer.save  # the slow import happens here, where Ctrl-C still works
    with interrupts.postpone():
        result = write(name, measurements, error=label_error, **options)
        # Labels are kept only after a successful save, so that a retry can correct them.
        for gossip in gossips:
            gossip.saved_labels = labels[gossip]
    if label not in (None, measurements[-1].label) and not has_new_runs:
        notices.warn(
            f"label={label!r} is ignored, because all runs have already been saved; pass the label "
            "when you first save the runs"
        )
    return result
