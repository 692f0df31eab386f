"""Which nodes receive the multicasts of a sender that is killed in mid-stream, by protocol.

The worst outcome for an application is a multicast that some survivors have and others never get.
It happens with a tree and with a central sender. It also happens with RMTP, where only the source
repairs the losses of its own subnet and of the other subnets' designated receivers. Gossip and SRM
finish without the sender, because every node that has a multicast can send it again. The last
multicast is the one that the sender was sending when it died.
"""

from collections.abc import Sequence

import pandas as pd
from matplotlib.figure import Figure

from testbed.analysis.queries import streams
from testbed.analysis.queries.protocols import cut_off_nodes
from testbed.evaluation.rows import row_settings, variant_names
from testbed.records.tables import RunTables
from testbed.reports.plots import selection
from testbed.reports.plots.style import captions, theme
from testbed.reports.plots.style.renaming import rename
from testbed.reports.plots.view import BLUE, ORANGE

TITLE = "Which hosts receive a failed sender's multicasts?"
NEEDS = "it needs streams whose source is killed, such as the experiment sender_dies_midway"
KIND = "stream"
CLAIMS: tuple[str, ...] = ()
FATES = {"all survivors": BLUE, "some of them": ORANGE, "nobody": "#bdbdbd"}


GROUP_BY = [*variant_names.VARIANT_COLUMNS, "nodes", "evidence"]


def draw(tables: Sequence[RunTables]) -> Figure | None:
    numbers = table(tables)
    if numbers.empty:
        return None
    sized = numbers["nodes"].nunique() > 1
    names = [
        row_settings.format_label(row["protocol"], row["variant"])
        + (f", N = {row['nodes']}" if sized else "")
        + theme.evidence_label(row["evidence"], numbers["evidence"])
        for _, row in numbers.iterrows()
    ]
    figure, axes = theme.make_canvas(
        width=max(8.6, 6.6 + 0.09 * max(map(len, names))), height=1.9 + 0.42 * len(names)
    )
    start = pd.Series(0.0, index=numbers.index)
    for fate, colour in FATES.items():
        axes.barh(names, numbers[fate], left=start, color=colour, label=fate, height=0.7)
        start += numbers[fate]
    rows = [*dict.fromkeys(names)]
    axes.set_yticks(range(len(rows)), [*map(rename, rows)])
    axes.invert_yaxis()
    axes.set_xlim(0, 1)
    axes.xaxis.set_major_formatter(theme.make_percent_formatter())
    axes.set_xlabel("multicasts, by the hosts that received them")
    for place, share in enumerate(numbers["last"]):
        axes.text(1.02, place, f"last: {share:.0%}", va="center")
    theme.set_title(figure, "", TITLE)
    runs = pd.concat(_select_runs(tables), ignore_index=True)
    theme.set_footnote(
        figure,
        f"{theme.join_distinct(numbers['runs'])} streams per bar, each with "
        f"{numbers['multicasts'].sum() / numbers['runs'].sum():.1f} multicasts sent before the "
        'sender was killed. "last" is the percentage of survivors that received the last '
        f"multicast. {captions.describe_conditions(runs['conditions'])}",
    )
    captions.add_legend(
        figure,
        axes,
        [
            (bars, fate)
            for bars, fate in theme.collect_legend_entries(axes, ())
            if numbers[fate].max() > 1e-9
        ],
    )
    return figure


def table(tables: Sequence[RunTables]) -> pd.DataFrame:
    """Returns a row for each group, with the fractions of the multicasts that reached all, some or
    none of the survivors. `last` is the mean share of the survivors that have the last multicast
    before the kill."""
    frames = [
        _tabulate_multicasts(*each) for each in zip(tables, _select_runs(tables), strict=True)
    ]
    sent = pd.concat([frame.assign(place=place) for place, frame in enumerate(frames)])
    names = list(dict.fromkeys(sent[GROUP_BY[:-1]].itertuples(index=False, name=None)))
    rows = []
    for group_key, group_runs in sorted(
        sent.groupby(GROUP_BY), key=lambda each: names.index(each[0][:-1])
    ):
        whole = float((group_runs["reached"] >= group_runs["hosts"]).mean())
        nobody = float((group_runs["reached"] == 0).mean())
        last = group_runs.sort_values("sequence").groupby(["place", "run"]).tail(1)
        rows.append(
            {
                **dict(zip(GROUP_BY, group_key, strict=True)),
                "runs": len(group_runs[["place", "run"]].drop_duplicates()),
                "multicasts": len(group_runs),
                "all survivors": whole,
                "some of them": 1 - whole - nobody,
                "nobody": nobody,
                "last": float((last["reached"] / last["hosts"]).mean()),
            }
        )
    return pd.DataFrame(rows)


def _tabulate_multicasts(tables: RunTables, runs: pd.DataFrame) -> pd.DataFrame:
    """Returns a row for each multicast of these runs, with its group, the number of hosts that
    should get it, and the number that did."""
    sent = streams.count_due_receivers(tables).set_index(streams.NAME)
    reached = streams.tabulate_first_deliveries(tables).groupby(streams.NAME).size()
    sent["reached"] = reached.reindex(sent.index, fill_value=0)
    return sent.reset_index().merge(runs[["run", *GROUP_BY]], on="run")


def _select_runs(tables: Sequence[RunTables]) -> list[pd.DataFrame]:
    """Returns, for each directory, the healthy streams in which the source is killed, with the
    columns in `GROUP_BY`."""
    frames = []
    for one in tables:
        runs = selection.add_conditions(streams.select_streams(one), one)
        frames.append(runs[cut_off_nodes.kills_source(one, runs) & ~runs["voided"].astype(bool)])
    return variant_names.add_variant_column(tables, frames, omitted_settings=("nodes",))
