"""Measures live gossip while it runs.

The monitor takes `samples` of the routers' counters, reads the agents' `traces`, and adds both to
the `runs`. `detector_reports` extracts a failure detector's findings, and `recorder` keeps the load
of the whole gossip. `core_load` chooses the intervals of a load measurement, and `measurer` turns
runs and intervals into the measurements that a script saves.
"""
