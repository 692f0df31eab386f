"""The effect of one flipped bit on servers that gossip their states, with and without checksums.

The upper panels show the share of the servers with a wrong state, and the lower ones the datagrams
with data that they send. Each column is for one flipped bit.
"""

from collections.abc import Sequence

import numpy as np
from matplotlib.figure import Figure

from testbed.analysis.queries.played_faults import count_started_hosts
from testbed.analysis.queries.protocols import bit_flips, replica_agreement
from testbed.analysis.queries.streams import is_data_event
from testbed.claims.rules import proportions
from testbed.claims.studies.state_gossip import NAME_BITS, PROTOCOL
from testbed.records.tables import RunTables
from testbed.reports.plots import selection
from testbed.reports.plots.style import captions, mean_intervals, named_lines, theme
from testbed.reports.plots.style.named_lines import NamedLine
from testbed.verdicts.selection import ComparableRuns

TITLE = "wrong states and traffic after one bit has flipped"
NEEDS = "it needs runs of state_gossip in which a bit flips, such as the experiment flipped_bit"
CLAIMS = ("state_gossip",)
WORDS = {"off": "no checksum", "crc32": "CRC-32", "sha256": "SHA-256"}
STYLES = {(kind, ""): theme.nth_style(place) for place, kind in enumerate(WORDS)}


def draw(tables: Sequence[RunTables]) -> Figure | None:
    columns: dict[int, list[ComparableRuns]] = {}
    flipped = [
        arm
        for arm in proportions.select_arms_with_fault(tables, PROTOCOL, "flip")
        if len(arm.faults) == 1 and arm.valid_runs["misled"].notna().all()
    ]
    every, _ = selection.select_comparable(flipped, ["checksum", "flip bit"])
    for arm in every:
        columns.setdefault(int(arm.faults[0].bit or 0), []).append(arm)
    if not columns:
        return None
    size = max(7.4, 4.8 * len(columns))
    figure, panels = theme.make_canvas(len(columns), rows=2, width=size, height=7.0)
    wrong, sent = panels[: len(columns)], panels[len(columns) :]
    lines = {
        bit: [_make_lines(tables, arm) for arm in sorted(arms, key=_get_checksum_index)]
        for bit, arms in sorted(columns.items())
    }
    most = max(max(line.y) for pairs in lines.values() for _, line in pairs)
    for place, (bit, pairs) in enumerate(lines.items()):
        for panel, own, top in ((wrong[place], 0, 1.0), (sent[place], 1, most)):
            panel.set_ylim(-0.04 * top, 1.04 * top)
            named_lines.draw(
                *(panel, [pair[own] for pair in pairs], STYLES),
                called=lambda kind, _: WORDS[kind],
                markers=False,
                names=False,
            )
            panel.axvline(0, color=theme.GREY, ls=":")
        part = "name" if bit < NAME_BITS else "version" if bit < 2 * NAME_BITS else "value"
        for panel in (wrong[place], sent[place]):
            panel.set_title(f"a bit of the {part} flips")
        wrong[place].yaxis.set_major_formatter(theme.make_percent_formatter())
        sent[place].set_xlabel("rounds since the flip")
    wrong[0].set_ylabel("servers with\na wrong state")
    sent[0].set_ylabel("data packets per\nserver per round")
    theme.set_title(figure, "state_gossip", TITLE)
    counts = mean_intervals.describe_run_counts(len(arm.valid_runs) for arm in every)
    limit = theme.join_distinct(arm.options["news_limit"] for arm in every)
    theme.set_footnote(
        figure,
        f"{counts}. A link carries up to {limit} packets with new states per round. "
        f"{captions.describe_conditions(every)}"
        f"{selection.describe_omitted_cells(tables, (a.cells[0] for a in every))}",
    )
    captions.add_legend(figure, panels, theme.collect_legend_entries(panels[0], ()))
    return figure


def _get_checksum_index(arm: ComparableRuns) -> int:
    return [*WORDS].index(arm.options["checksum"])


def _make_lines(tables: Sequence[RunTables], arm: ComparableRuns) -> tuple[NamedLine, NamedLine]:
    """Returns two lines over the rounds around the flip: the mean share of servers with a wrong
    state, and the mean data datagrams per server."""
    wrong, sent, rounds = [], [], np.arange(0)
    for _, run in arm.valid_runs.iterrows():
        of = tables[run["directory"]]
        round_ns, flip_ns = run["round_s"] * 1e9, bit_flips.find_flip_times_ns(of)[run["run"]]
        rounds = np.arange(-5, (run["stop_ns"] - run["start_ns"] - flip_ns) // round_ns)
        times_ns = flip_ns + rounds * round_ns
        wrong.append(
            replica_agreement.compute_wrong_share_curve(
                of, run["run"], times_ns, bit_flips.find_right_state(of, run["run"])
            )
        )
        events = of.events[(of.events["run"] == run["run"]) & (of.events["event"] == "send")]
        data_ns = events[is_data_event(of, events)]["time_ns"]
        counts, _ = np.histogram(data_ns, [*times_ns, times_ns[-1] + round_ns])
        sent.append(counts / count_started_hosts(of)[run["run"]])
    name, evidence = (arm.options["checksum"], ""), str(arm.conditions["evidence"])
    return (
        NamedLine(name, evidence, list(rounds), list(np.mean(wrong, axis=0))),
        NamedLine(name, evidence, list(rounds + 0.5), list(np.mean(sent, axis=0))),
    )
