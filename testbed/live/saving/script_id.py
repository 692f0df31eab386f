"""A random ID that tells the results saved by this user script from those of other scripts.

The package `testbed` imports this module eagerly, so that forked processes, such as those of
`testbed.in_lab`, inherit the same ID.
"""

import os

SCRIPT_ID = os.urandom(8).hex()
