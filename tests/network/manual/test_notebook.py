"""The notebook of the manual runs in a Jupyter kernel."""

from __future__ import annotations

from pathlib import Path

import nbformat
import pytest
from nbclient import NotebookClient

pytestmark = [pytest.mark.long, pytest.mark.network]

NOTEBOOK = Path(__file__).parents[3] / "docs" / "guides" / "notebook.ipynb"


def test_the_notebook_runs_and_shows_its_results(tmp_path: Path) -> None:
    notebook = nbformat.read(NOTEBOOK, 4)
    notebook.cells.append(nbformat.v4.new_code_cell("testbed.in_lab(lambda: print('in a lab'))"))
    NotebookClient(notebook, resources={"metadata": {"path": tmp_path}}).execute()
    outputs = [output for cell in notebook.cells for output in cell.get("outputs", ())]
    shown = [output.get("data", {}) for output in outputs]
    pages = [each.get("text/html", "") for each in shown]
    simulated, on_hosts = (page for page in pages if "data:image/png" in page and "Ring" in page)
    assert "<td>Ring" in simulated and "Ring reached" in on_hosts
    assert sum("image/png" in each for each in shown) == 1
    assert not any("<progress" in page for page in pages)
    assert [each.text for each in outputs if each.output_type == "stream"] == ["in a lab\n"]
    assert len([*tmp_path.glob("results/latency/2*/sources/Ring.py")]) == 2
