"""Opens Mininet's command line on a network, in a lab, or runs a script that does.

`mininet_cli` is the command line, and `scripts` runs files that were written for Mininet.
"""

from testbed.emulator.shell.launch import main, open_on

__all__ = ["main", "open_on"]
