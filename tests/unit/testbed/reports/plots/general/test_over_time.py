"""`--x time` draws the core's mean load in each interval, and shades the faults."""

from __future__ import annotations

import pytest
import scipy

from testbed.errors import UsageError
from testbed.reports.plots import plotted_values
from tests.unit.testbed.records.test_load_series import OUTAGE, STREAM, simulate

pytestmark = pytest.mark.long


def read_shades(figure) -> list[tuple[str, float, float]]:
    patches = figure.axes[0].patches
    return [(p.get_gid(), *(round(x, 6) for x in p.get_bbox().intervalx)) for p in patches]


def test_the_line_and_the_band_are_the_mean_and_its_interval(tmp_path) -> None:
    result = simulate(tmp_path, STREAM, OUTAGE)
    figure = result.plot(x="time", y=["core_packets_per_round", "core_mbit_per_second"])
    table = plotted_values.read_table(figure).round({"time_s": 6}).set_index(["metric", "time_s"])
    runs = result.timeline.query("round == 13")
    packets = runs["core_packets"]
    low, high = scipy.stats.t.interval(0.95, 2, packets.mean(), packets.sem())
    drawn = table.loc["core_packets_per_round", 2.6][["runs", "mean", "low", "high"]]
    assert [*drawn] == pytest.approx([3, packets.mean(), max(0, low), high])
    mbit = 8e-6 * runs["core_bytes"].mean() / 0.2
    assert table.loc["core_mbit_per_second", 2.6]["mean"] == pytest.approx(mbit)
    assert not table.loc["core_packets_per_round"]["mean"].loc[1.0:1.8].any()
    assert read_shades(figure) == [("link down", 1, 2)]
    with pytest.raises(UsageError, match="applies only to the core's load"):
        result.plot(x="time", y="rounds_to_all")
    with pytest.raises(UsageError, match="only the whole core"):
        result.plot(x="time", hue="router")


@pytest.mark.ci_cases(4)
@pytest.mark.parametrize(
    ("faults", "shades"),
    [
        (
            ['kind = "partition"\nsets = ["s1"]\nat_s = 0', 'kind = "heal"\nat_s = 1.5'],
            [("partition", 0, 1.5)],
        ),
        (
            ['kind = "loss"\nnodes = "all"\nloss_ratio = 0.5\nat_round = 2\nfor_rounds = 3'],
            [("50% loss", 0.4, 1)],
        ),
        (
            ['kind = "flap"\nrouter = "r2"\nshare = 0.5\nperiod_s = 0.4\nat_s = 1\nfor_s = 1'],
            [("flap", 1, 2)],
        ),
        (
            ['kind = "weather"\nprofile = "weather.csv"\nat_s = 0'],
            [("loss changed", 0.5, 1), ("loss changed", 1, 2)],
        ),
        (['kind = "kill"\nnodes = 2\nat_s = 0'], []),
    ],
    ids=["healed", "loss", "flap", "weather", "constant"],
)
def test_a_fault_is_shaded_while_it_is_in_force(tmp_path, faults, shades) -> None:
    rows = "time_s,link,loss_ratio\n0.5,core,0.3\n1,core,0.6\n2,core,0\n"
    (tmp_path / "weather.csv").write_text(rows)
    result = simulate(tmp_path, STREAM, "".join(f"[[faults]]\n{each}\n" for each in faults))
    assert read_shades(result.plot(x="time")) == shades
