"""Lets an interrupted validation continue.

The file `results/validation/unfinished-<seed>-<digest of the request>.jsonl` has a line for the
request, and one for each experiment whose run directory is complete. A validation may continue only
with the same request, code and kernel, because verdicts from runs of two versions would not
describe either of them. The file is locked while its validation runs, and is deleted at the end.

Lines are only added, and a rename puts the file with the first line into place. So a kill or a
power loss costs at most the experiment that was running.
"""

import fcntl
import hashlib
import json
import os
import platform
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from io import FileIO
from pathlib import Path
from typing import Any

from testbed import spelling
from testbed.errors import UsageError
from testbed.records import atomic_files, provenance, run_directory
from testbed.records.atomic_files import PARTIAL
from testbed.records.schema_checks import RunError

NAME = "validation"
PATTERN = "unfinished-*.jsonl"


@dataclass
class ResumeLog:
    """The finished experiments of one validation, by name. A context manager."""

    seed: int
    _path: Path
    _file: FileIO
    """The lock shows that the validation is running."""
    resumed: bool = False
    """Whether the validation was interrupted before."""
    run_dirs: dict[str, Path] = field(default_factory=dict)
    """The run directory of each finished experiment."""
    late_run_dirs: dict[str, Path] = field(default_factory=dict)
    """The first run directory of each experiment that was repeated because its runs were late."""

    def add(self, name: str, run_dir: Path, late_run_dir: Path | None = None) -> None:
        """Notes a finished experiment. The note is on the disk before the next experiment starts.

        `late_run_dir` is its first run directory, if the experiment was run twice because the first
        runs were late. Raises `ResultsError` if the disk is full.
        """
        self.run_dirs[name] = run_dir
        line = {"experiment": name, "run_dir": str(run_dir.resolve())}
        if late_run_dir is not None:
            self.late_run_dirs[name] = late_run_dir
            line["spoilt"] = str(late_run_dir.resolve())
        _append_line(self._path, self._file, line)

    def finish(self) -> None:
        """Deletes the resume log, once nothing is left to resume."""
        self._path.unlink(missing_ok=True)

    def __enter__(self) -> ResumeLog:
        return self

    def __exit__(self, _: object = None, error: object = None, __: object = None) -> None:
        if not self.run_dirs and not isinstance(error, KeyboardInterrupt):
            self.finish()
        self._file.close()


def begin(folder: Path, request: Mapping[str, Any], seed: int) -> ResumeLog:
    """Starts the resume log of a new validation. It replaces the log of an earlier one with the
    same request.

    Raises `UsageError` if the same validation, with the same seed, is running in that folder.
    """
    place = folder / NAME
    digest = hashlib.sha256(json.dumps(request, sort_keys=True).encode()).hexdigest()[:8]
    path = place / f"unfinished-{seed}-{digest}.jsonl"
    with _lock_folder(place):
        for other in place.glob(PATTERN):
            file = _try_lock(other)
            if file is not None:
                with file:
                    if _has_same_request(request, other, file):
                        other.unlink()
            elif other == path:
                option = spelling.spell_option("seed")
                raise UsageError(
                    f"{option} {seed}: the same validation is running in {folder}; wait for it, "
                    f"or choose another {option} or {spelling.spell_results_option()}"
                )
        # Left by a validation that was killed at this point.
        for rest in place.glob(f"{PARTIAL}*.jsonl"):
            rest.unlink()
        partial = path.with_name(f"{PARTIAL}{path.name}")
        new = FileIO(partial, "w")
        fcntl.flock(new, fcntl.LOCK_EX)
        _append_line(path, new, {"seed": seed, **request})
        atomic_files.durable_rename(partial, path)
        atomic_files.chown_to_sudo_user(path)
    return ResumeLog(seed, path, new)


def find_newest_seed(folder: Path) -> int | None:
    """Returns the seed of the newest resume log of any request; None if there is none."""
    try:
        newest = max((folder / NAME).glob(PATTERN), key=os.path.getmtime)
        return int(newest.name.split("-")[1])
    except OSError, ValueError:
        return None


def resume(folder: Path, request: Mapping[str, Any], seed: int | None) -> ResumeLog:
    """Reopens the newest resume log of the same request. Raises `UsageError` if there is none."""
    place = folder / NAME
    with _lock_folder(place), ExitStack() as files:
        taken = [(path, file) for path in place.glob(PATTERN) if (file := _try_lock(path))]
        for _, file in taken:
            files.enter_context(file)
        taken.sort(key=lambda each: os.fstat(each[1].fileno()).st_mtime_ns, reverse=True)
        others, damaged = [], []
        for path, file in taken:
            try:
                header, lines, end = _read_log(path, file)
            except RunError as error:
                damaged.append(error)
                continue
            if not _list_request_differences(header, request) and seed in (None, header["seed"]):
                file.truncate(end)  # a torn line would spoil the next one
                # The file now belongs to the resume log, with its lock.
                kept = FileIO(os.dup(file.fileno()), "a")
                return _restore_log(path, kept, header, lines)
            others.append((path, header))
    if damaged:
        raise damaged[0]
    resume = spelling.spell_option("resume", True)
    if not others:
        raise UsageError(f"{resume}: nothing is unfinished in {folder}; start without {resume}")
    path, header = others[0]
    other = ", ".join(_list_request_differences(header, request)) or f"seed {header['seed']}"
    raise UsageError(
        f"{resume}: {path} was started with a different configuration ({other}); use the original "
        f"values, or start without {resume}"
    )


def request_of(
    claims: Sequence[str], variant: str, settings: Sequence[str], replacements: Mapping[str, str]
) -> dict[str, Any]:
    """Returns a validation's request: the arguments and versions that must be equal for its runs to
    be judged together."""
    files = [Path(name) for name in replacements.values() if Path(name).is_file()]
    return {
        "claims": list(claims),
        "variant": variant,
        "settings": list(settings),
        "stand_ins": dict(replacements),
        "code": provenance.code_hash(files),
        "kernel": platform.release(),
        "python": platform.python_version(),
    }


def _list_request_differences(header: Mapping[str, Any], request: Mapping[str, Any]) -> list[str]:
    options = {
        "variant": spelling.choose_spelling("--quick or --full", "variant"),
        "settings": spelling.choose_spelling("--set", "settings"),
        "stand_ins": spelling.spell_option("replace"),
    }
    return [options.get(name, name) for name in request if header.get(name) != request[name]]


@contextmanager
def _lock_folder(place: Path) -> Iterator[None]:
    """Locks the folder, so that only one validation at a time looks for resume logs. Raises
    `ResultsError`."""
    with atomic_files.catch_write_errors(place):
        atomic_files.make_folder(place)
        lock = os.open(place, os.O_RDONLY | os.O_DIRECTORY)
        try:
            fcntl.flock(lock, fcntl.LOCK_EX)
            yield
        finally:
            os.close(lock)


def _try_lock(path: Path) -> FileIO | None:
    """Opens and locks a resume log. Returns None if a running validation holds it, or if it has
    just been deleted."""
    try:
        file = FileIO(path, "r+")
    except FileNotFoundError:
        return None
    try:
        fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        if os.fstat(file.fileno()).st_nlink:
            return file
    except BlockingIOError:
        pass
    file.close()
    return None


def _has_same_request(request: Mapping[str, Any], path: Path, file: FileIO) -> bool:
    try:
        return not _list_request_differences(_read_log(path, file)[0], request)
    except RunError:
        return False  # it has no valid request; --resume reports it


def _read_log(path: Path, file: FileIO) -> tuple[dict[str, Any], list[dict[str, str]], int]:
    """Reads a resume log. Returns its header, a line for each finished experiment, and the position
    after the last whole line.

    Raises a `RunError` that names the first damaged line.
    """
    data = file.readall()
    texts = data.split(b"\n")[:-1]  # a torn line has no line feed
    lines = []
    for number, text in enumerate(texts or [b""]):
        try:
            line = json.loads(text)
        except ValueError, RecursionError:
            line = None
        kinds = {"experiment": str, "run_dir": str, "spoilt": str} if number else {"seed": int}
        known = line if isinstance(line, dict) else {}
        if not all(
            isinstance(known.get(name, "" if name == "spoilt" else None), kind)
            for name, kind in kinds.items()
        ):
            raise RunError(
                f"{path}: line {number + 1} is damaged; restore it, or remove the file and start "
                f"without {spelling.spell_option('resume', True)}"
            )
        lines.append(known)
    return lines[0], lines[1:], data.rfind(b"\n") + 1


def _restore_log(
    path: Path, file: FileIO, header: Mapping[str, Any], lines: Sequence[Mapping[str, str]]
) -> ResumeLog:
    """Returns the `ResumeLog` of a validation that continues. Experiments whose run directory is
    gone are left out, so they run again."""
    resume_log = ResumeLog(int(header["seed"]), path, file, resumed=True)
    for line in lines:
        name = line["experiment"]
        resume_log.run_dirs.pop(name, None)
        resume_log.late_run_dirs.pop(name, None)
        run_dir = run_directory.relocated_run(line["run_dir"], path.parent.parent)
        if run_directory.is_complete_run(run_dir):
            resume_log.run_dirs[name] = run_dir
            if "spoilt" in line:
                resume_log.late_run_dirs[name] = run_directory.relocated_run(
                    line["spoilt"], path.parent.parent
                )
    return resume_log


def _append_line(path: Path, file: FileIO, line: Mapping[str, Any]) -> None:
    data = (json.dumps(line) + "\n").encode()
    with atomic_files.catch_write_errors(path):
        while data:
            data = data[file.write(data) :]
        os.fsync(file.fileno())
