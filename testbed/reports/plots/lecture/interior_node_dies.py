"""What each survivor delivers, when an interior node of the tree is killed in mid-stream.

Each protocol has a panel, each survivor a row, and each delivery a dot. Survivors below the dead
node are on top. In a tree that nobody repairs, their rows end. In one that repairs itself, they are
empty until the orphans have a new parent, which then sends what they missed. Gossip has no such
rows. One run of the largest group is drawn, and the text above the panels is about all its runs.
"""

import json
from collections.abc import Sequence
from typing import Any

import pandas as pd
from matplotlib.axes import Axes
from matplotlib.figure import Figure

from testbed.analysis import metrics
from testbed.analysis.queries import streams
from testbed.analysis.queries.protocols import cut_off_nodes
from testbed.evaluation.rows import row_settings, variant_names
from testbed.records.tables import RunTables
from testbed.reports.plots import selection
from testbed.reports.plots.style import captions, theme
from testbed.reports.plots.style.renaming import rename
from testbed.reports.plots.view import BLUE, INK, RED

TITLE = "deliveries when a host of the tree dies"
NEEDS = (
    "it needs streams of a tree in which a host is killed, such as the experiment "
    "interior_node_dies"
)
KIND = "stream"
CLAIMS = ("C14",)
BELOW, OTHERS = RED, BLUE
WORDS = {"none": "tree, not mended", "ack": "tree that mends itself (ACK)", "nak": "tree (NAK)"}
_PANEL_NAMES = {WORDS["none"]: "tree without repair", WORDS["ack"]: "self-repairing tree (ACK)"}
"""The displayed names of some `WORDS`, which are values in the CSV file."""


GROUP_BY = ["way", "variant", "evidence"]
TITLE_COLUMNS = 36
"""Characters above a panel."""


def fits(tables: Sequence[RunTables]) -> bool:
    """Returns whether the largest size has at most six cells, because more panels side by side
    could not be read."""
    return selection.count_largest_cells(tables) <= 6


def draw(tables: Sequence[RunTables]) -> Figure | None:
    runs = _select_runs(tables)
    if runs.empty:
        return None
    nodes = int(runs.loc[runs["tree"], "nodes"].max())
    numbers = table(tables)
    of_size = numbers[numbers["nodes"] == nodes]
    figure, axes = theme.make_canvas(len(of_size), width=1.6 + 3.1 * len(of_size), height=4.9)
    panels = axes if isinstance(axes, list) else [axes]
    shown = []
    for panel, (_, row) in zip(panels, of_size.iterrows(), strict=True):
        alike = (runs[[*GROUP_BY, "nodes"]] == row[[*GROUP_BY, "nodes"]]).all(axis=1)
        run = runs[alike].iloc[0]
        shown.append(run)
        name = row_settings.format_label(_PANEL_NAMES.get(row["way"], row["way"]), row["variant"])
        name += theme.evidence_label(row["evidence"], of_size["evidence"])
        _draw_panel(panel, tables[run["place"]], run)
        panel.set_title(f"{theme.wrap(rename(name), TITLE_COLUMNS)}\n{_make_subtitle(row)}")
    limits = [panel.get_xlim() for panel in panels]
    for panel in panels:
        panel.set_xlim(min(low for low, _ in limits), max(high for _, high in limits))
    panels[0].set_ylabel("survivors (one per row)")
    panels[0].set_yticks([])
    theme.set_title(figure, "C14", TITLE)
    theme.set_footnote(figure, _make_footnote(pd.DataFrame(shown), of_size))
    return figure


def _make_footnote(shown: pd.DataFrame, numbers: pd.DataFrame) -> str:
    trees = shown[shown["tree"]]
    return (
        "Each dot is a delivery; orange marks hosts below the dead host in the tree. N = "
        f"{theme.join_distinct(shown['nodes'])}, K = {theme.join_distinct(trees['k'])}, one of "
        f"{theme.join_distinct(numbers['runs'])} runs each; predicted: "
        f"{theme.join_distinct(f'{n:.0f}' for n in trees['below'])} hosts cut off. One source, "
        f"a multicast every {theme.join_distinct(f'{s:g}' for s in shown['interval_s'])} s, "
        f"heartbeats every {theme.join_distinct(f'{s:g}' for s in trees['heartbeat_s'])} s. "
        f"{captions.describe_conditions(shown['conditions'], ['nodes'], in_seconds=True)}"
    )


def _draw_panel(panel: Axes, tables: RunTables, run: pd.Series[Any]) -> None:
    at_ns, victims = cut_off_nodes.find_first_kills(tables)[run["run"]]
    sent = streams.tabulate_multicasts(tables)
    sent = sent[sent["run"] == run["run"]]
    pairs = streams.tabulate_first_deliveries(tables)
    pairs = pairs[pairs["run"] == run["run"]]
    origin, nodes = int(sent["origin"].iloc[0]), int(run["nodes"])
    below = cut_off_nodes.find_nodes_below_victims(nodes, int(run["k"]), origin, victims)
    others = sorted(set(range(nodes)) - below - set(victims) - {origin})
    place = {host: y for y, host in enumerate([*others, *sorted(below)])}
    at_s = (pairs["sent_ns"] - at_ns) / 1e9 + pairs["delay_s"]
    colours = pairs["host"].isin(below).map({True: BELOW, False: OTHERS})
    panel.scatter(at_s, pairs["host"].map(place), c=list(colours), s=7, linewidths=0)
    panel.axvline(0, color=INK, linewidth=1.2)
    panel.set_xlabel("seconds since the failure")
    panel.grid(False, axis="y")
    panel.set_ylim(-1, len(place))


def _make_subtitle(row: pd.Series[Any]) -> str:
    of = f"of {row['survivors']:.0f} survivors"
    if row["cut off"] == 0:
        return "no host cut off"
    if pd.isna(row["until_s"]):
        return f"{row['cut off']:.0f} {of} stay cut off"
    return f"{row['cut off']:.0f} {of} cut off, for {row['until_s']:.2f} s"


def table(tables: Sequence[RunTables]) -> pd.DataFrame:
    """Returns a row for each group and size: the measured and predicted survivors that were cut
    off, for how long, and the share delivered. `cut off` are survivors that delivered nothing sent
    after the kill until the tree began to mend itself, in gossip: at all. `until_s` is missing
    where it never did, or had no need to."""
    return pd.DataFrame(
        [
            {
                **dict(zip([*GROUP_BY, "nodes"], group_key, strict=True)),
                "runs": len(group_runs),
                "survivors": group_runs["survivors"].mean() - 1,
                "cut off": group_runs["cut"].mean(),
                "predicted": group_runs["below"].mean(),
                "until_s": group_runs["until_s"].replace(float("inf"), float("nan")).mean(),
                "longest_silence_s": group_runs["longest_silence"].mean(),
                "delivery_ratio": group_runs["delivery_ratio"].mean(),
                "data_per_message": group_runs["data_per_message"].mean(),
            }
            for group_key, group_runs in _select_runs(tables).groupby(
                [*GROUP_BY, "nodes"], sort=False
            )
        ]
    )


def _select_runs(tables: Sequence[RunTables]) -> pd.DataFrame:
    """Returns the healthy single-source streams of all directories in which a host other than the
    source is killed, with the columns in `GROUP_BY`.

    Runs of trees have the survivors that were cut off. Without runs of trees the result is empty.
    """
    frames = variant_names.add_variant_column(
        tables, [*map(_read_runs, tables)], group_column="way", omitted_settings=("nodes",)
    )
    placed = [frame.assign(place=place) for place, frame in enumerate(frames)]
    runs = pd.concat(placed, ignore_index=True)
    if not runs["tree"].any():
        return runs.iloc[:0]
    arity = runs["k"].max()  # gossip's rows stand as the tree's do
    return runs.fillna({"k": arity}).astype({"k": int})


def _read_runs(tables: RunTables) -> pd.DataFrame:
    """Returns one directory's healthy single-source streams in which another host is killed, with
    the number of survivors that were cut off. `k` is NaN unless the protocol has a tree."""
    runs = selection.add_conditions(metrics.per_run(tables), tables)
    runs = runs[(runs["kind"] == "stream") & runs["sources"].isin(["one", "1"])]
    runs = runs[~runs["voided"].astype(bool) & ~cut_off_nodes.kills_source(tables, runs)]
    runs = runs[runs["run"].isin(cut_off_nodes.find_first_kills(tables).keys())]
    options = [json.loads(text) for text in runs["options"]]
    runs = runs.assign(
        k=pd.Series([each.get("k") for each in options], index=runs.index, dtype=float),
        heartbeat_s=[each.get("heartbeat_s", 0.0) for each in options],
        way=[
            WORDS[each["repair"]] if "tree" in each else protocol
            for each, protocol in zip(options, runs["protocol"], strict=True)
        ],
    )
    kary = [each.get("tree", "kary") == "kary" for each in options]
    runs = runs[pd.Series(kary, index=runs.index, dtype=bool)]  # others have no prediction
    runs = runs.merge(cut_off_nodes.tabulate_tree_cuts(tables), on="run", how="left")
    tree, missed = runs["below"].notna(), runs["run"].map(_count_cut_off_survivors(tables))
    return runs.assign(
        tree=tree,
        k=runs["k"].where(tree),
        cut=runs["cut"].where(tree, missed),
        below=runs["below"].where(tree, 0),
    )


def _count_cut_off_survivors(tables: RunTables) -> dict[int, int]:
    """Counts, by run, the survivors that delivered none of the multicasts sent after the kill."""
    pairs = streams.tabulate_first_deliveries(tables)
    survivors = tables.runs.set_index("run")["survivors"]
    return {
        run: int(survivors[run])
        - 1
        - pairs[(pairs["run"] == run) & (pairs["sent_ns"] >= at_ns)]["host"].nunique()
        for run, (at_ns, _) in cut_off_nodes.find_first_kills(tables).items()
    }
