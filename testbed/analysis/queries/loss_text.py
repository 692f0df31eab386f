"""Describes in words how the network of some cells loses packets."""

from collections.abc import Sequence

from testbed.analysis.queries.conditions import Conditions


def describe_loss(cells: Sequence[Conditions], *, name_faults: bool = True) -> str:
    """Returns a phrase for a footnote, such as "loss 10%", "loss 0% to 36% between hosts, in
    bursts" or "packets lost by the fault partition". Without `name_faults`, the last one is
    "packets lost by faults"."""
    low = min(cell.path_loss[0] for cell in cells)
    high = max(cell.path_loss[1] for cell in cells)
    phrases = []
    if high:
        loss_range = " to ".join(dict.fromkeys(f"{100 * end:.3g}%" for end in (low, high)))
        # The figure needs qualifying if the end-to-end loss differs from the setting `loss_ratio`.
        if any(cell.uniform_loss != cell.loss_ratio for cell in cells):
            loss_range += " between hosts"
        phrases.append(f"loss {loss_range}")
        if any(cell.has_bursts for cell in cells):
            phrases.append("in bursts")
    if causes := list_other_losses(cells, name_faults=name_faults):
        phrases.append(f"{'more ' if high else ''}packets lost by {' and '.join(causes)}")
    return ", ".join(phrases) or "no loss"


def list_other_losses(cells: Sequence[Conditions], *, name_faults: bool = True) -> list[str]:
    """Returns a phrase for each cause of loss that is not included in `Conditions.path_loss`, the
    lowest and highest loss ratio between two hosts."""
    causes = [*dict.fromkeys(cause for cell in cells for cause in cell.other_link_losses)]
    if any(cell.may_lose_in_queues for cell in cells):
        causes.append("any full queue")
    kinds = dict.fromkeys(fault.kind for cell in cells for fault in cell.lossy_faults)
    if kinds and name_faults:
        causes.append(f"the fault{'s' if len(kinds) > 1 else ''} {' and '.join(kinds)}")
    elif kinds:
        causes.append("faults")
    return causes
