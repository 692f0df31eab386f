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
    "catalog:builder": ":find_builder",
    "catalog:find_file": "_hooks:find_file",
    "catalog:own_size": ":find_fixed_size",
    "catalog:reading": ":get_cache_version",
    "formats.mininet_topo:wiring_of": ":extract_wiring",
    "formats.wiring:blocked": ":find_blocked_links",
    "formats.wiring:listed": ":abbreviate_distinct_names",
    "formats.wiring:of_kind": ":list_nodes_of_kind",
    "formats.wiring:usable": ":extract_usable_network",
    "parts.addresses:plan": ":assign_prefixes",
    "parts.addresses:power_of_two": ":round_up_to_power_of_two",
    "parts.elements:link_label": ":format_link_label",
    "parts.elements:near": ":suggest_names",
    "parts.errors:near": ":suggest_names",
    "parts.impairments:Impairment.spells": ":Impairment.transition_probabilities",
    "parts.impairments:OfLinks": "parts._precedence:OfLinks",
    "parts.impairments:field_value": ":parse_field_value",
    "parts.impairments:in_series": ":combine_in_series",
    "parts.impairments:of_links": "parts._precedence:of_links",
    "parts.impairments:of_tclink": ":convert_tclink_options",
    "parts.impairments:overlay": "parts._precedence:overlay",
    "parts.link_model:Medium": ":LinkModel",
    "parts.link_model:share_below": ":compute_normal_cdf",
    "parts.parameters:told_of_share": ":suggest_ratio_name",
}

add_old_names("topologies", MOVED)
