"""Queries on packet counts: the load of the core, routers and links, and the cost of a run."""
