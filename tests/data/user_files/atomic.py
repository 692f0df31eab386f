"""Runs a shipped experiment that names its metrics on hosts."""

import testbed

testbed.run("atomicity", nodes=8, repeats=3, clock="skip", seed=1, plots=False).show()
