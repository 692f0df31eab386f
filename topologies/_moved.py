"""The old names of `topologies`, which still work. `agents._imports` explains the rows."""

from __future__ import annotations

from agents._imports import add_old_names

MOVED: dict[str, str] = {
    # Modules
    "addresses": "parts.addresses",
    "checks": "parts.checks",
    "elements": "parts.elements",
    "errors": "parts.errors",
    "impairments": "parts.impairments",
    "layout": "parts.layout",
    "parameters": "parts.parameters",
    "radio": "parts.radio",
    "routes": "parts.routes",
    "stored": "formats.manifest_json",
    "topo": "formats.mininet_topo",
    # Names in modules
    "catalog:find_file": "_hooks:find_file",
    "parts.elements:near": ":suggest_names",
    "parts.errors:near": ":suggest_names",
    "parts.impairments:Impairment.spells": ":Impairment.transition_probabilities",
    "parts.impairments:OfLinks": "parts._precedence:OfLinks",
    "parts.impairments:of_links": "parts._precedence:of_links",
    "parts.impairments:overlay": "parts._precedence:overlay",
    "parts.link_model:Medium": ":LinkModel",
    "parts.parameters:told_of_share": ":suggest_ratio_name",
}

add_old_names("topologies", MOVED)
