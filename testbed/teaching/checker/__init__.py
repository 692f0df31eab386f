"""Tests a protocol without a network: `testbed check FILE`.

`diagnosis` looks for mistakes, and names them. `examine` tests promises:
protocol objects run in memory under random schedules of loss, delay, reordering, duplication, late
timers and crashes. Then all faults end. The history must keep the promises: no multicast is
delivered twice, none is invented, and order and delivery hold if the protocol promises them.
"""
