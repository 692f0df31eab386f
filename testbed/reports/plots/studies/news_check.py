"""Bytes through the core router for each news article, with and without CHECK, against N."""

from collections.abc import Sequence

from matplotlib.figure import Figure

from testbed.claims.studies.usenet import ASKING, BLIND, LOAD
from testbed.records.tables import RunTables
from testbed.reports.plots import general, selection

TITLE = "bytes through the core per article, with and without CHECK"
NEEDS = "it needs streams of nntp and nntp_blind, such as the experiment news_check"
CLAIMS = ("usenet",)
WORDS = {ASKING: "with CHECK", BLIND: "without CHECK"}


def draw(tables: Sequence[RunTables]) -> Figure | None:
    cells = [
        c for c in selection.select_cells(tables, lambda c: c.protocol in WORDS) if LOAD in c.row
    ]
    if not selection.is_varied(cells, "protocol"):
        return None
    note = " ".join(f"{protocol}: {words}." for protocol, words in WORDS.items())
    return general.draw(cells, general.View(y=(LOAD,)), title=TITLE, claim="usenet", note=note)
