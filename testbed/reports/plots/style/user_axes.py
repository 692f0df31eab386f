"""Writes the notes on a user's choice of axes: a replaced label, or a logarithmic axis that cannot
show every value."""

import warnings

from testbed.errors import Notice
from testbed.spelling import spell_option


def describe_replaced_label(axis_name: str, label: str) -> str:
    """Returns a sentence for the footnote with the usual label of the axis "x" or "y". It keeps the
    unit, the scale and any warning that the user's label may omit."""
    return f"The {axis_name} axis shows: {' '.join(label.split())}."


def report_zero(axis_name: str, quantity: str, consequence: str) -> str:
    """Warns that a logarithmic axis cannot show 0, and returns a sentence for the footnote. The
    warning is needed because a figure for a paper or in a user's axes has no footnote."""
    text = f"logarithmic axis cannot show 0, so the axis of {quantity} {consequence}"
    warnings.warn(f"{spell_option(f'{axis_name}scale', 'log')}: a {text}", Notice, stacklevel=1)
    return f"A {text}."
