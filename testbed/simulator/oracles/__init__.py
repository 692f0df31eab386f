"""References that share no code with the protocols or the event simulator.

`reference` draws epidemics with unsynchronised rounds, `srm_star` the requests for one lost packet
in SRM, and `srm_recovery` its requests and repairs if these are lost, too.
"""
