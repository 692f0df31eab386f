"""Writes files and folders so that a kill, a power loss or a full disk never leaves half of one.

A file is first written beside its place, under a name that begins with `.partial-`. When it is on
the disk, one rename puts it into its place. A new folder must be on the disk before its files count
as written.

Some drives lack features of Linux: vfat has no owners and no symbolic links, and a network share
may have no fsync for folders. That is not an error as long as no data can get lost.
"""

import errno
import fcntl
import os
import re
import shutil
import stat
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from testbed import spelling
from testbed.errors import TestbedError
from testbed.records import lab_boundary

PARTIAL = ".partial-"

_ACCESS_LIST = "system.posix_acl_access"
"""The extended attribute in which Linux stores the permissions that `setfacl` grants."""

_ROOM = "free up disk space"

SHORTAGES = {
    errno.ENOSPC: _ROOM,
    errno.EDQUOT: _ROOM,
    errno.EMFILE: "allow more open files (ulimit -n)",
    errno.ENFILE: "close programs that have many files open",
    errno.ENOMEM: "close programs that use a lot of memory",
}
"""Resources that a machine may be short of, each with the remedy."""

_BAD_NAMES = (errno.EINVAL, errno.EILSEQ, errno.ENOENT)
"""The errors by which a file system refuses a folder's name. vfat, for example, refuses a colon."""

_NO_FSYNC = (errno.EINVAL, errno.ENOSYS, errno.EOPNOTSUPP)
"""The errors by which a file system says that it has no fsync for a file or a folder."""


class ResultsError(TestbedError):
    """Results cannot be written; the message names the file and the remedy."""

    def __init__(self, text: str, elsewhere: str = "") -> None:
        """`elsewhere` is the end of the message, which suggests another folder."""
        super().__init__(text, elsewhere)

    def __str__(self) -> str:
        return "".join(self.args)

    def with_hint(self, hint: str) -> ResultsError:
        """Returns a copy of this error that ends with `hint`, such as a remedy or a note on which
        results are kept, instead of suggesting another folder."""
        return ResultsError(f"{self.args[0]}; {hint}")


def describe_shortage(error: Exception) -> str:
    """Names the resource that an error shows to be exhausted, with the remedy. Returns "" for other
    errors."""
    number = errno.ENOMEM if isinstance(error, MemoryError) else getattr(error, "errno", None)
    if number not in SHORTAGES:
        return ""
    place = getattr(error, "filename", None)
    return f"{f'{place}: ' if place else ''}{os.strerror(number)}; {SHORTAGES[number]}"


@contextmanager
def catch_shortage(what: str) -> Iterator[None]:
    """Turns a lack of memory, file descriptors or disk space into a `TestbedError` with the remedy.
    The message names the error's file, or else `what`."""
    try:
        yield
    except (OSError, MemoryError) as error:
        words = describe_shortage(error)
        if not words:
            raise
        named = "" if getattr(error, "filename", None) else f"{what}: "
        raise TestbedError(f"{named}{words}, or ask for fewer nodes") from error


@contextmanager
def catch_write_errors(path: Path) -> Iterator[None]:
    """Turns an `OSError` in the body, which writes to `path`, into a `ResultsError`."""
    try:
        yield
    except OSError as error:
        number, reason = error.errno or 0, error.strerror or str(error)
        # `shutil.copytree` reports every file that it could not copy, and only as text.
        if isinstance(error, shutil.Error) and (first := re.search(r"\[Errno (\d+)\]", reason)):
            reason = os.strerror(number := int(first[1]))
        text, remedy = f"{path}: {reason}", SHORTAGES.get(number)
        other_folder = f"choose another folder with {spelling.spell_results_option()}"
        elsewhere = f"; {other_folder}"
        if remedy is not None:
            text = f"{text}; {remedy}"
            elsewhere = f", or {other_folder}" if remedy == _ROOM else ""
        raise ResultsError(text, elsewhere) from error


def make_folder(folder: Path) -> None:
    """Makes a folder and all missing folders above it, and waits until the disk has them.

    Under sudo, the new folders get the user who called sudo as their owner.
    """
    missing = [each for each in (folder, *folder.parents) if not each.exists()]
    try:
        folder.mkdir(parents=True, exist_ok=True)
    except OSError as error:
        if error.errno not in _BAD_NAMES:
            raise
        refused = "this drive does not allow a folder of that name"
        raise OSError(error.errno, refused, str(folder)) from error
    for each in missing:
        chown_to_sudo_user(each)
        # A user may be allowed to write into a folder but not to read it.
        with suppress(PermissionError):
            fsync(each.parent)


def durable_rename(partial: Path, path: Path) -> None:
    """Renames a file or folder, and waits until the disk has the new name."""
    partial.rename(path)
    with suppress(PermissionError):  # as in `make_folder`; the rename itself has worked
        fsync(path.parent)


def move_folder(partial: Path, path: Path, last: str) -> None:
    """Renames a folder, or copies it if the system refuses to rename it.

    Some network shares refuse that while a program has the folder open. So do some file systems
    that consist of layers. A reader regards the folder as complete if it has the file `last`, so
    that file is copied last.
    """
    try:
        durable_rename(partial, path)
    except OSError:
        if path.exists() or not partial.exists():
            raise
        try:
            shutil.copytree(partial, path, symlinks=True, ignore=shutil.ignore_patterns(last))
            for each in path.rglob("*"):
                if not each.is_symlink():
                    fsync(each)
            write_atomically_by(path / last, lambda beside: shutil.copyfile(partial / last, beside))
            fsync(path.parent)
        except OSError, ResultsError:
            shutil.rmtree(path, ignore_errors=True)
            raise


def chown_to_sudo_user(path: Path) -> None:
    """Makes the user who called sudo the owner of files that a command has made.

    Nothing happens on a drive without owners, or if a share refuses.
    """
    user, group = (os.environ.get(name, "") for name in ("SUDO_UID", "SUDO_GID"))
    if user.isdecimal() and group.isdecimal():
        with suppress(OSError):
            os.lchown(path, int(user), int(group))


@contextmanager
def chown_new_files(folder: Path) -> Iterator[None]:
    """Makes the user who called sudo the owner of the folder and of the files that the body makes
    there, but not of older files."""
    before = _list_inodes(folder)
    try:
        yield
    finally:
        for path, _ in _list_inodes(folder) - before:
            chown_to_sudo_user(path)


def _list_inodes(folder: Path) -> set[tuple[Path, int]]:
    """Returns the path and inode of a folder and of everything below it. A file that is replaced
    keeps its path and gets another inode."""
    entries = set()
    for path in (folder, *folder.rglob("*")):
        with suppress(FileNotFoundError):
            entries.add((path, path.lstat().st_ino))
    return entries


def write_atomically(path: Path, text: str) -> None:
    """Writes a text file. If that fails, the old file stays as it was."""
    write_atomically_by(path, lambda partial: partial.write_text(text, encoding="utf-8"))


def write_atomically_by(path: Path, write: Callable[[Path], object]) -> None:
    """Lets `write` fill a temporary file, and renames that to `path`. A symbolic link stays, and
    its target is written. An existing file keeps its permissions. Raises `ResultsError`."""
    with catch_write_errors(path):
        with suppress(FileNotFoundError):  # `stat` raises for a link that the kernel protects
            if stat.S_IFMT(path.stat().st_mode) in (stat.S_IFCHR, stat.S_IFIFO):
                write(path)  # a rename would replace /dev/null itself
                return
        path = path.resolve()
        partial = path.with_name(f"{PARTIAL}{path.name}")
        lock = _create_and_lock(partial)
        try:
            chown_to_sudo_user(partial)
            mode = _copy_permissions(path, lock)
            write(partial)
            fsync(partial)
            durable_rename(partial, path)
            if mode is not None:
                with suppress(OSError):
                    os.fchmod(lock, mode)
        except BaseException:
            partial.unlink(missing_ok=True)
            raise
        finally:
            os.close(lock)


def _copy_permissions(old: Path, descriptor: int) -> int | None:
    """Gives an open file the owner, group and permissions of `old`, as far as the drive allows.

    The owner can still read and write it, so the caller must finally set the returned mode.
    Returns None if `old` does not exist.
    """
    try:
        status = old.stat()
    except FileNotFoundError:
        return None
    mode = status.st_mode & 0o777
    if status.st_uid or status.st_gid:  # under sudo, the caller gets the files of root
        for user, group in (-1, status.st_gid), (status.st_uid, -1):
            with suppress(OSError):
                os.fchown(descriptor, user, group)
    if os.fstat(descriptor).st_gid != status.st_gid:
        mode &= ~stat.S_IRWXG | (mode & stat.S_IRWXO) << 3  # another group gains no access
    elif sys.platform == "linux":
        with suppress(OSError):
            os.setxattr(descriptor, _ACCESS_LIST, os.getxattr(old, _ACCESS_LIST))
    with suppress(OSError):
        os.fchmod(descriptor, mode | stat.S_IRUSR | stat.S_IWUSR)
    return mode


@contextmanager
def plots_lock(folder: Path) -> Iterator[None]:
    """Locks a folder of plots for the body, waiting until no other command draws into it."""
    file = folder / f"{PARTIAL}lock"
    with catch_write_errors(folder), chown_new_files(folder):
        folder.mkdir(exist_ok=True)
        lock = _create_and_lock(file)
        try:
            yield
        finally:
            file.unlink(missing_ok=True)
            with suppress(OSError):
                folder.rmdir()  # nothing was drawn
            os.close(lock)


def _create_and_lock(file: Path) -> int:
    """Creates a file and locks it. Returns the descriptor that holds the lock.

    Another command may rename or remove the file while this waits for the lock. Then it is made
    again.
    """
    while True:
        lock = os.open(file, os.O_RDWR | os.O_CREAT, 0o666)
        fcntl.flock(lock, fcntl.LOCK_EX)
        with suppress(FileNotFoundError):
            if os.path.samestat(os.fstat(lock), os.stat(file)):
                return lock
        os.close(lock)


def fsync(path: Path) -> None:
    """Waits until the disk has a file, or the names in a folder."""
    descriptor = os.open(path, os.O_RDONLY)
    try:
        fsync_descriptor(descriptor)
    finally:
        os.close(descriptor)


def fsync_descriptor(descriptor: int) -> None:
    """Waits until the disk has an open file. A file system without fsync is no error."""
    try:
        os.fsync(descriptor)
    except OSError as error:
        if error.errno not in _NO_FSYNC:
            raise


def make_spare_folders() -> Iterator[Path]:
    """Yields new temporary folders as fallbacks, possibly on other disks. /var/tmp comes before
    /tmp, because it survives a reboot."""
    for place in (os.environ.get("TMPDIR"), "/var/tmp", "/tmp", ".", os.path.expanduser("~")):
        if place and not lab_boundary.is_private_path(Path(place)):
            with suppress(OSError):
                folder = Path(tempfile.mkdtemp(prefix="gossip-testbed-", dir=place)).absolute()
                chown_to_sudo_user(folder)
                yield folder


def make_locked_folder(folder: Path) -> int:
    """Makes a folder and locks it, which shows that its run is alive. Returns the lock's
    descriptor.

    The lock ends with the process that holds it. Before the lock is taken, another run may take the
    folder for abandoned and remove it. Then it is made again.
    """
    while True:
        make_folder(folder)
        if (lock := lock_directory(folder)) >= 0:
            return lock


def is_locked(directory: Path) -> bool:
    """Returns whether a command holds a directory's lock. The test takes a shared lock, so that
    neither a command nor another test mistakes it for a command."""
    descriptor = os.open(directory, os.O_RDONLY | os.O_DIRECTORY)
    try:
        fcntl.flock(descriptor, fcntl.LOCK_SH | fcntl.LOCK_NB)
    except BlockingIOError:
        return True
    finally:
        os.close(descriptor)
    return False


def _take_lock(descriptor: int, flags: int) -> None:
    """Takes an exclusive lock. Whatever the `flags`, it waits for calls of `is_locked`."""
    while True:
        with suppress(BlockingIOError):
            return fcntl.flock(descriptor, fcntl.LOCK_EX | flags)
        fcntl.flock(descriptor, fcntl.LOCK_SH | flags)  # fails if a command has the lock
        fcntl.flock(descriptor, fcntl.LOCK_UN)
        time.sleep(0.001)


def lock_directory(directory: Path, flags: int = 0) -> int:
    """Locks a directory, and returns the lock's descriptor. Returns -1 if the directory is gone, or
    if it is locked and `flags` say not to wait.

    A directory that was removed while this waited for its lock is gone, even if a new one has the
    same name.
    """
    try:
        descriptor = os.open(directory, os.O_RDONLY | os.O_DIRECTORY)
    except FileNotFoundError, NotADirectoryError:
        return -1
    try:
        _take_lock(descriptor, flags)
        # The count of its links would show it too, but some shares have none for folders.
        if os.path.samestat(os.fstat(descriptor), os.stat(directory)):
            return descriptor
    except BlockingIOError, FileNotFoundError:
        pass
    os.close(descriptor)
    return -1
