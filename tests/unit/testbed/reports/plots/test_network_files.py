"""Plots of runs on networks from a user's files."""

import subprocess
import sys
from io import BytesIO

import pandas as pd
import pytest
from matplotlib.figure import Figure

import testbed

pytestmark = pytest.mark.long

LINE = "source,target,delay_ms\na,b,5\nb,c,5\n"


def test_names_stay_text_in_a_users_axes_and_the_users_formulas_stay(tmp_path):
    files = [tmp_path / f"{name}.csv" for name in ("plan_$5_$9", "plan_$1_$2")]
    for file in files:
        file.write_text(LINE)
    result = testbed.simulate(
        "latency", protocol="push", topology=files, nodes=6, repeats=3, seed=1, results=tmp_path
    )
    for roles, panels in (({"x": "topology"}, 1), ({"x": "nodes", "col": "topology"}, 2)):
        figure = Figure()
        axes = figure.subplots(3, sharey=True)
        formula = axes[0].text(0, 0, "$x^2$")
        result.plot(**roles, y="rounds_to_all", ax=axes[:panels])
        figure.savefig(BytesIO())
        assert formula.get_parse_math()


@pytest.mark.thorough
def test_the_numbers_have_no_column_for_a_network_that_only_follows_the_loss(tmp_path):
    (tmp_path / "line.csv").write_text(LINE)
    settings = ["--set", f"topology={tmp_path}/line.csv", "--set", "nodes=6"]
    settings += ["--set", "loss_ratio=0,0.2", "--repeats", "3", "--results", str(tmp_path)]
    command = [sys.executable, "-m", "testbed", "simulate", "latency", "--protocol", "push"]
    subprocess.run([*command, *settings, "--seed", "1"], check=True, capture_output=True)
    numbers = pd.read_csv(tmp_path / "latency/latest/plots/overview.csv")
    assert "loss_ratio" in numbers and "network" not in numbers
