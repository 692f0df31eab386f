"""Tells this program's saves from those of other programs.

`testbed` imports this module at once, so the program's labs, which are forks, share its value.
"""

import os

SCRIPT_ID = os.urandom(8).hex()
