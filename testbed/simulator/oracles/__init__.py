"""Reference implementations that share no code with the protocols or the event simulator.

`epidemics` simulates push with unsynchronised rounds, and `reference` samples it on equal subnets.
`srm_star` models the requests for one lost packet in SRM, and `srm_recovery` models recovery when
requests and repairs can also be lost.
"""
