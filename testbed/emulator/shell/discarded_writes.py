"""Keeps the processes of a lab from changing the machine's files, while a script is being read.

All mounts become read-only. Then each folder gets an overlay whose upper layer is in the lab's
memory, so the script and its programs read what they have written. See the kernel's
Documentation/filesystems/overlayfs.rst.

Where the kernel refuses an overlay, a write fails instead: for a plain user before Linux 5.11, and
directly in a folder that has another mount below it, except /tmp.
"""

import os
import re
import shutil
import tempfile
from collections.abc import Collection, Iterator
from contextlib import suppress
from pathlib import Path

from testbed.emulator.kernel import namespaces

_LAYERS = Path("/run/testbed/discarded")
_TMP = Path("/tmp")
"""Scripts write their logs there, and WSL mounts /tmp/.X11-unix below it."""
_MOST_COPIED_BYTES = 1_000_000
_MS_REMOUNT = 0x20
_LOCKED = namespaces.MS_NOSUID | namespaces.MS_NODEV | namespaces.MS_NOEXEC
"""A lab must repeat these flags when it remounts. statvfs(3) has them at the same bits."""

_upper_layers: dict[Path, Path] = {}
"""The changes below each folder that has an overlay."""


def begin(script: Path) -> None:
    """Makes all later changes to files temporary, so that they end with the lab. The lab must not
    have opened a file yet."""
    here, places = Path.cwd(), _read_mount_points()
    mounts = {*places.values()}
    folders = [
        *_find_mount_free_folders(Path("/"), mounts),
        *_find_mount_free_folders(Path("/dev/shm"), mounts),
    ]
    for usual in (here, script.parent, os.environ.get("HOME"), tempfile.gettempdir(), "/var/tmp"):
        with suppress(OSError):
            if usual and _needs_own_overlay(folder := Path(usual).resolve(), folders):
                folders += _find_mount_free_folders(folder, mounts)
    # The folders are opened first, because an overlay hides the folders below it.
    lower = {}
    for folder in sorted({*folders}):
        with suppress(FileNotFoundError):  # another program has just removed its temporary folder
            lower[folder] = os.open(folder, os.O_PATH)
    for mount, place in places.items():
        if _has_files(place):
            _make_read_only(mount, place)
    for number, (folder, descriptor) in enumerate(lower.items()):
        _mount_overlay(folder, descriptor, _LAYERS / str(number))
        os.close(descriptor)
    if any(_TMP in mount.parents for mount in mounts):
        _cover_with_writable_copy(_TMP, _LAYERS / "tmp")
    with suppress(OSError):  # the old working directory stays read-only
        os.chdir(here)
    if not os.access(tempfile.gettempdir(), os.W_OK):
        tempfile.tempdir = os.environ["TMPDIR"] = tempfile.mkdtemp(dir="/run")


def list_changed_files() -> list[str]:
    """Returns the files that were written or deleted so far, but for temporary ones."""
    here, temporary = Path.cwd(), Path(tempfile.gettempdir())
    files = sorted(
        folder / Path(parent, name).relative_to(upper)
        for folder, upper in _upper_layers.items()
        for parent, _, names in os.walk(upper)
        for name in names
        if not name.endswith(".pyc")
    )
    return [
        str(file.relative_to(here) if file.is_relative_to(here) else file)
        for file in files
        if file.is_relative_to(here) or not file.is_relative_to(temporary)
    ]


def _read_mount_points() -> dict[bytes, Path]:
    """Returns the path of each mount point, by its mount id."""
    mounts = {}
    for line in Path("/proc/self/mountinfo").read_bytes().splitlines():
        number, _, _, _, escaped, *_ = line.split()
        place = re.sub(rb"\\(\d{3})", lambda code: bytes([int(code[1], 8)]), escaped)
        mounts[number] = Path(os.fsdecode(place))
    return mounts


def _make_read_only(number: bytes, place: Path) -> None:
    try:
        descriptor = os.open(place, os.O_PATH)
        flags = os.statvfs(descriptor).f_flag & _LOCKED | namespaces.MS_RDONLY
    except OSError:  # the script cannot get there either
        return
    about = Path(f"/proc/self/fdinfo/{descriptor}").read_bytes()
    os.close(descriptor)
    if about.partition(b"mnt_id:")[2].split()[0] == number:  # or a later mount hides this one
        namespaces.mount("", str(place), "", _MS_REMOUNT | namespaces.MS_BIND | flags)


def _has_files(path: Path) -> bool:
    """Returns whether a path holds ordinary files. False for the kernel's interfaces, and for the
    lab's own /run."""
    of_kernel = path.parts[1:2] in (("proc",), ("sys",), ("dev",))
    return path.is_relative_to("/dev/shm") or not (of_kernel or path == Path("/run"))


def _find_mount_free_folders(folder: Path, mounts: Collection[Path]) -> Iterator[Path]:
    """Yields the topmost folders at or below `folder` that contain no mount point. Only these can
    get an overlay."""
    with suppress(OSError):
        if not _has_files(folder) or folder.is_symlink() or not folder.is_dir():
            return
        if not any(folder in mount.parents for mount in mounts):
            yield folder
            return
        for child in folder.iterdir():
            yield from _find_mount_free_folders(child, mounts)


def _needs_own_overlay(folder: Path, layers: Collection[Path]) -> bool:
    """Returns whether the folder needs an overlay of its own. A write copies all folders up to the
    layer's root, and a plain user's lab cannot copy the folders of other users."""
    for each in (folder, *folder.parents):
        if each in layers:
            return False
        if (about := each.stat()).st_uid or about.st_gid:
            break
    return True


def _cover_with_writable_copy(folder: Path, copy: Path) -> None:
    """Covers a folder by a writable one with the same entries. Large files stay read-only."""
    recursive = namespaces.MS_BIND | namespaces.MS_REC
    copy.mkdir(parents=True)
    shutil.copymode(folder, copy)
    for entry in folder.iterdir():
        with suppress(OSError):  # of another user, or gone by now
            place = copy / entry.name
            if entry.is_symlink() or (
                entry.is_file() and entry.stat().st_size < _MOST_COPIED_BYTES
            ):
                shutil.copy2(entry, place, follow_symlinks=False)
            else:
                (place.mkdir if entry.is_dir() else place.touch)()
                namespaces.mount(str(entry), str(place), "", recursive)
    namespaces.mount(str(copy), str(folder), "", recursive)


def _mount_overlay(folder: Path, lower: int, scratch: Path) -> None:
    upper, work = scratch / "upper", scratch / "work"
    upper.mkdir(parents=True)
    work.mkdir()
    upper.chmod(os.fstat(lower).st_mode)
    layers = f"lowerdir=/proc/self/fd/{lower},upperdir={upper},workdir={work}"
    for options in (f"{layers},userxattr", layers):
        with suppress(OSError):
            namespaces.mount("overlay", str(folder), "overlay", 0, options)
            _upper_layers[folder] = upper
            return
