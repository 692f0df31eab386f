"""Containers with the rights that Docker gives by default, made by runc. They may only write to one
folder.
"""

from __future__ import annotations

import json
import os
import subprocess
import tempfile
from collections.abc import Sequence
from pathlib import Path

from tests import packages

# What Docker grants a container unless told otherwise.
GRANTED = (
    "CHOWN DAC_OVERRIDE FSETID FOWNER MKNOD NET_RAW SETGID SETUID SETFCAP SETPCAP "
    "NET_BIND_SERVICE SYS_CHROOT KILL AUDIT_WRITE"
)

NEW_NAMESPACES = (0x00020000, *(1 << bit for bit in range(25, 31)))
"""The flags of clone(2) for mounts, cgroups, names, IPC, users, processes and networks."""

REFUSED = "SCMP_ACT_ERRNO"
NAMESPACES = "mount pivot_root setns umount2 unshare"
FILTER = {
    "defaultAction": "SCMP_ACT_ALLOW",
    "syscalls": [
        {"names": NAMESPACES.split(), "action": REFUSED},
        {"names": ["clone3"], "action": REFUSED, "errnoRet": 38},  # programs then try clone
        *(
            {
                "names": ["clone"],
                "action": REFUSED,
                "args": [{"index": 0, "value": flag, "valueTwo": flag, "op": "SCMP_CMP_MASKED_EQ"}],
            }
            for flag in NEW_NAMESPACES
        ),
    ],
}
"""What Docker's filter refuses that the testbed would need."""


def run(
    command: Sequence[str],
    folder: Path,
    place: Path,
    *,
    root: Path = Path("/"),
    filtered: bool = True,
    online: bool = False,
) -> subprocess.CompletedProcess[str]:
    """Runs a command in a new container, in the folder `place`.

    It sees the files below `root`, and may write to `folder`, and to no other. `filtered` says
    whether it has Docker's filter, and a /proc with parts that are hidden or read-only. `online`
    gives it this machine's network.
    """
    packages.need("runc", "runc")
    bundle = Path(tempfile.mkdtemp(dir=folder.parent))
    (bundle / "root").mkdir()
    subprocess.run(["runc", "spec"], cwd=bundle, check=True)
    spec = json.loads((bundle / "config.json").read_text())
    spec["root"] = {"path": "root", "readonly": True}
    granted = [f"CAP_{name}" for name in GRANTED.split()]
    kinds = ("bounding", "effective", "permitted", "inheritable")
    spec["process"] |= {
        "terminal": False,
        "args": list(command),
        "cwd": str(place),
        "capabilities": dict.fromkeys(kinds, granted),
    }
    spec["process"]["env"] = [
        *(f"{name}={value}" for name, value in os.environ.items()),
        f"HOME={folder}",
        f"TMPDIR={folder}",
    ]
    linux = spec["linux"]
    if filtered:
        linux["seccomp"] = FILTER
    else:
        linux |= {"maskedPaths": [], "readonlyPaths": []}
    if online:
        linux["namespaces"] = [each for each in linux["namespaces"] if each["type"] != "network"]
        # The sysfs of this network is mounted there already, and Linux refuses it a second time.
        sysfs = next(each for each in spec["mounts"] if each["type"] == "sysfs")
        sysfs |= {"type": "bind", "source": "/sys", "options": ["rbind", "ro"]}
    for kind in ("run", "dev/shm"):
        spec["mounts"].append({"destination": f"/{kind}", "type": "tmpfs", "source": "tmpfs"})
    spec["mounts"] = [each for each in spec["mounts"] if each["type"] != "cgroup"]
    writable = {"destination": str(folder), "source": str(folder), "options": ["rbind", "rw"]}
    spec["mounts"].append({"type": "bind", **writable})
    (bundle / "config.json").write_text(json.dumps(spec))
    started = f"mount --rbind {root} root && runc --root {bundle}/state run testbed-{os.getpid()}"
    return subprocess.run(
        ["unshare", "-m", "sh", "-c", started], cwd=bundle, capture_output=True, text=True
    )
