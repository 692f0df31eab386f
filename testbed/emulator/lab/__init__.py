"""A lab is a set of private namespaces for one run. They are all removed when the run ends.

`run` forks a function into user, mount, PID and network namespaces of its own, as root or as an
unprivileged user, and returns its exit status. The calling command holds the only write end of a
pipe. When the command ends, even by SIGKILL, the pipe closes and the lab ends. The lab also ends
with the `sudo`, `make` or `sh -c` that started the command (testbed.emulator.lab.parent_watch).
So an emulation needs no privileges, can run alongside others, and leaves nothing behind.

testbed.emulator.lab.supervisor runs in the calling command, and testbed.emulator.lab.init_process
runs inside the lab.
"""

from testbed.emulator.lab.launch import GRACE_S, call, problem, run
from testbed.records.lab_boundary import inside

__all__ = ["GRACE_S", "call", "inside", "problem", "run"]
