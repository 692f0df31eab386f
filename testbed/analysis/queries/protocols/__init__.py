"""Queries that apply to some protocols only, such as repairs, membership and replicas."""
