"""References that share no code with the protocols or the event simulator.

`reference` draws epidemics with unsynchronised rounds, and `srm_star` the requests for one lost
packet in SRM.
"""
