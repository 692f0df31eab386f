"""Finds out why the kernel refused a lab, and what the user can do about it.

It knows these reasons: Debian's kernel.unprivileged_userns_clone, the limits user.max_*_namespaces,
the AppArmor restriction of Ubuntu 23.10 and later, the seccomp filter and the masked /proc of
containers, chroots, and kernels without user namespaces.

Ubuntu 24.04 lets a plain user make namespaces, but denies all privileges in them. So `unshare`
succeeds, and the next step is refused.
"""

import errno
import os
from collections.abc import Callable
from pathlib import Path

Reader = Callable[[str], str | None]
"""Returns the text of a file under /proc; None if it does not exist."""

_RESTRICTION = "kernel.apparmor_restrict_unprivileged_userns"
APPARMOR = (
    f"Ubuntu's AppArmor allows it only for root and programs with a profile ({_RESTRICTION} = 1); "
    f"sudo sysctl -w {_RESTRICTION}=0, or run with sudo"
)

_LIMITED = ("user", "mnt", "pid", "net", "ipc", "uts")


def read(path: str) -> str | None:
    """Returns the stripped text of a file; None if it cannot be read."""
    try:
        return Path(path).read_text().strip()
    except OSError:
        return None


def explain(
    step: str, number: int, text: str, *, root: bool | None = None, read: Reader = read
) -> str:
    """Returns one line that says why the kernel refused a lab, with the remedy.

    `step` and `text` say what failed with the error `number`. `root` says whether the user is root;
    by default the system is asked.
    """
    if root is None:
        root = os.geteuid() == 0
    forbidden = number in (errno.EPERM, errno.EACCES)
    reason = None
    if step in ("unshare", "maps"):
        reason = _explain_unshare_error(number, root, read)
    elif forbidden and not root and _is_restricted_by_apparmor(read) and not _is_in_container(read):
        reason = APPARMOR
    elif forbidden and step == "mounts" and (_has_seccomp_filter(read) or _is_in_container(read)):
        reason = (
            "this container hides parts of /proc or forbids mounts; start it with --privileged, "
            "or run outside the container"
        )
    if reason is None:
        remedy = "run it with sudo" if not root else "run it on a dedicated machine or VM"
        reason = f"the kernel denied the request; {remedy}"
    # For unshare, ENOSPC means a limit of namespaces, not "No space left on device".
    what = errno.errorcode.get(number, text) if step == "unshare" else text
    return f"cannot create private namespaces for the network ({step}: {what}): {reason}"


def _explain_unshare_error(number: int, root: bool, read: Reader) -> str | None:
    sudo = "" if root else ", or run with sudo"
    if number in (errno.EINVAL, errno.ENOSYS):
        return "this kernel has no user namespaces (CONFIG_USER_NS); boot another kernel"
    if number in (errno.ENOSPC, errno.EUSERS):
        for kind in _LIMITED:
            name = f"user.max_{kind}_namespaces"
            value = read(f"/proc/sys/user/max_{kind}_namespaces")
            if value == "0":
                return f"{name} = 0; sudo sysctl -w {name}=15000"
        return (
            "a user.max_*_namespaces limit or the limit of 32 nested namespaces has been reached; "
            "stop other labs and containers, or raise the limit with sysctl"
        )
    if number not in (errno.EPERM, errno.EACCES):
        return None
    if not root and read("/proc/sys/kernel/unprivileged_userns_clone") == "0":
        name = "kernel.unprivileged_userns_clone"
        return f"{name} = 0 allows it only for root; sudo sysctl -w {name}=1{sudo}"
    by_apparmor = not root and _is_restricted_by_apparmor(read)
    # AppArmor refuses with EACCES. The filters of containers refuse with EPERM, also on Ubuntu.
    if _has_seccomp_filter(read) and not (by_apparmor and number == errno.EACCES):
        return (
            "a seccomp filter (common in containers) forbids unshare; start the container with "
            "--privileged, or with --security-opt seccomp=unconfined --security-opt "
            "apparmor=unconfined --security-opt systempaths=unconfined"
        )
    if by_apparmor:
        return APPARMOR
    return "not permitted, probably because of a chroot or a security module; run outside it" + sudo


def _has_seccomp_filter(read: Reader) -> bool:
    return "Seccomp:\t2" in (read("/proc/self/status") or "")


def _is_in_container(read: Reader) -> bool:
    return read("/.dockerenv") is not None or read("/run/.containerenv") is not None


def _is_restricted_by_apparmor(read: Reader) -> bool:
    """Returns whether AppArmor restricts the namespaces of plain users."""
    value = read("/proc/sys/kernel/apparmor_restrict_unprivileged_userns")
    return value not in (None, "0")
