"""Builds the network of a cell again from the manifest."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from topologies import catalog
from topologies.formats import manifest_json
from topologies.graph import Graph


def graph(cell: Mapping[str, Any]) -> Graph:
    """Raises `GraphError` for a topology that is not known here."""
    if network := cell.get("network"):
        return manifest_json.from_text(network)
    own: Mapping[str, Any] = cell["parameters"]
    return catalog.build(
        cell["topology"], hosts=cell["nodes"], loss_ratio=cell["loss_ratio"], **own
    )
