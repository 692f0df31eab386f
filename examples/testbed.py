"""Not an example: it lets the system's Python run the scripts in this folder.

Their `import testbed` finds this file, which restarts the script with the clone's Python and then
loads the real package. A script must therefore import `testbed` before pandas or Mininet.
"""

import contextlib
import importlib
import os
import sys
from pathlib import Path

if "SUDO_UID" in os.environ:  # leaves no files of root in the clone
    sys.dont_write_bytecode = True
    with contextlib.suppress(OSError):
        os.remove(__spec__.cached)
        os.rmdir(Path(__spec__.cached).parent)

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))
if os.path.isfile(sys.argv[0]):
    from topologies.script import enter_environment

    enter_environment(Path(sys.argv[0]).name, sys.argv[0])
sys.modules.pop("testbed", None)
importlib.import_module("testbed")
