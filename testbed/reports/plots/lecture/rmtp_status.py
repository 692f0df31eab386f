"""C15: RMTP's status messages for each multicast, in the whole network and at the source.

Every receiver reports once a period, so the network carries N-1 status messages, whatever the tree
of designated receivers looks like. The source only receives those of its own subnet and of the
designated receivers of the other subnets.
"""

from collections.abc import Sequence

from matplotlib.figure import Figure

from testbed.analysis import metrics
from testbed.analysis.queries.conditions import Conditions
from testbed.analysis.queries.protocols import rmtp_statuses
from testbed.records.tables import RunTables
from testbed.reports.plots import general
from testbed.reports.plots.general import by_size
from testbed.reports.plots.style import theme
from testbed.verdicts import assumptions as assume
from testbed.verdicts import selection

TITLE = "RMTP: status messages per multicast"
NEEDS = "it needs streams of rmtp with one source and several sizes, such as rmtp_status"
CLAIMS = ("C15",)
IN_NETWORK, AT_SOURCE = METRICS = "status_per_message", "source_status_per_message"
_COUNTED = (
    assume.NO_FAULTS,
    assume.UNIFORM_LOSS,
    assume.NO_DUPLICATES,
    assume.NO_QUEUES,
    assume.EQUAL_SUBNETS,
)
"""The assumptions of the predictions."""


def draw(tables: Sequence[RunTables]) -> Figure | None:
    arms = _select_arms(tables)
    if not arms or arms[0].valid_runs["nodes"].nunique() < 2:
        return None
    arm = arms[0]
    reports = _count_reports_per_multicast(arm.cells[0])
    note = f"Each host reports {'once' if reports == 1 else f'{reports:g} times'} per multicast."
    if arm.meets(*_COUNTED):
        note += (
            " Theory predicts reports from N-1 hosts in the whole network. The source receives "
            "those of its own subnet, plus one per other subnet."
        )
    chart = by_size.Chart(
        TITLE,
        METRICS,
        claim="C15",
        note=note + theme.describe_omitted_groups(len(arms) - 1),
        labels=dict.fromkeys(METRICS, "status messages per multicast"),
        yscale="log",
        predict=_predict_reports if arm.meets(*_COUNTED) else None,
        has_one_panel=True,
    )
    all_series = [
        by_size.make_series(tables, arm, "in the whole network", [IN_NETWORK]),
        by_size.make_series(tables, arm, "at the source", [AT_SOURCE]),
    ]
    return by_size.draw(all_series, chart)


def _predict_reports(cell: general.PlotCell, metric: str) -> float:
    nodes, subnets = cell.row["nodes"], cell.row["subnets"]
    reports = _count_reports_per_multicast(cell.conditions)
    if metric == IN_NETWORK:
        return (nodes - 1) * reports
    reporters = (nodes / subnets - 1) + (subnets - 1)
    return reporters * reports * (1 - cell.conditions.loss_ratio)


def _count_reports_per_multicast(cell: Conditions) -> float:
    """Returns how many status messages a node sends per multicast."""
    period_s = cell.options.get("t_ack_s")
    return cell.run.interval_s / period_s if period_s else 1.0


def _select_arms(tables: Sequence[RunTables]) -> list[selection.ComparableRuns]:
    frames = [selection.arm_rows(metrics.per_run(t), t, i) for i, t in enumerate(tables)]
    selected = [f[f[IN_NETWORK].notna() & (f["subnets"] > 1)] for f in frames]
    return selection.group_into_arms(selected, rmtp_statuses.PROTOCOL)
