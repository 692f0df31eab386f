"""Tests of testbed.emulator.lab.refusals: each known reason for having no lab is named with its
remedy."""

from __future__ import annotations

import errno

import pytest

from testbed.emulator.lab import refusals

KERNEL = "/proc/sys/kernel/"
UBUNTU = {f"{KERNEL}apparmor_restrict_unprivileged_userns": "1"}
ALLOW = "sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0, or run with sudo"
SECCOMP = {"/proc/self/status": "Name:\tpython\nSeccomp:\t2\n"}


@pytest.mark.parametrize(
    ("step", "number", "root", "files", "words"),
    [
        (
            "unshare",
            errno.EPERM,
            False,
            {f"{KERNEL}unprivileged_userns_clone": "0"},
            "sudo sysctl -w kernel.unprivileged_userns_clone=1, or run with sudo",
        ),
        ("unshare", errno.EPERM, False, UBUNTU, ALLOW),
        ("unshare", errno.EACCES, False, UBUNTU | SECCOMP, ALLOW),
        ("unshare", errno.EPERM, False, UBUNTU | SECCOMP, "seccomp=unconfined"),
        ("maps", errno.EACCES, False, UBUNTU, "Ubuntu's AppArmor"),
        # What Ubuntu 24.04 does: unshare succeeds, and the next step has no right to anything.
        *(
            (step, number, False, UBUNTU, ALLOW)
            for step in ("maps", "clone", "mounts", "loopback")
            for number in (errno.EPERM, errno.EACCES)
        ),
        ("mounts", errno.EPERM, False, UBUNTU | {"/.dockerenv": ""}, "--privileged"),
        ("mounts", errno.ENOENT, False, UBUNTU, "run it with sudo"),
        ("mounts", errno.EPERM, True, UBUNTU, "VM"),
        (
            "unshare",
            errno.ENOSPC,
            True,
            {"/proc/sys/user/max_user_namespaces": "0"},
            "user.max_user_namespaces = 0; sudo sysctl -w user.max_user_namespaces=15000",
        ),
        (
            "unshare",
            errno.ENOSPC,
            True,
            {"/proc/sys/user/max_net_namespaces": "0"},
            "user.max_net_namespaces = 0",
        ),
        ("unshare", errno.ENOSPC, True, {}, "stop other labs"),
        ("unshare", errno.EINVAL, False, {}, "CONFIG_USER_NS"),
        ("unshare", errno.EPERM, True, SECCOMP, "seccomp=unconfined"),
        ("unshare", errno.EPERM, True, {}, "chroot"),
        ("mounts", errno.EPERM, True, SECCOMP, "--privileged"),
        ("mounts", errno.EPERM, False, {}, "sudo"),
        ("loopback", errno.EIO, True, {}, "VM"),
    ],
)
def test_a_refusal_is_explained_on_one_line_with_its_remedy(
    step: str, number: int, root: bool, files: dict[str, str], words: str
) -> None:
    text = refusals.explain(step, number, "refused", root=root, read=files.get)
    assert words in text
    what = errno.errorcode[number] if step == "unshare" else "refused"
    assert text.startswith(f"cannot create private namespaces for the network ({step}: {what}): ")
    assert "\n" not in text


def test_root_is_not_sent_to_settings_that_hold_for_plain_users() -> None:
    files = {f"{KERNEL}unprivileged_userns_clone": "0"}
    text = refusals.explain("unshare", errno.EPERM, "refused", root=True, read=files.get)
    assert "sysctl" not in text
    assert "sudo" not in text
