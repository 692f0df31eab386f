"""The testbed as a Python library: the commands that run and read experiments, as functions.

    import testbed
    result = testbed.simulate("latency", nodes=[16, 64], loss_ratio=0.5, protocols=[Mine, "push"])
    result.cells, result.verdict_table, result.plot()

Call the functions from the main thread. pandas is loaded by the first call, not by the import.
"""

from testbed.api.functions import (
    compare,
    in_lab,
    load,
    output_folder,
    run,
    simulate,
    sweep,
    validate,
)
from testbed.api.result_classes import Comparison, Result, Sweep, Validation

__all__ = [
    "Comparison",
    "Result",
    "Sweep",
    "Validation",
    "compare",
    "in_lab",
    "load",
    "output_folder",
    "run",
    "simulate",
    "sweep",
    "validate",
]
