"""Reads text files in UTF-8, UTF-16 or UTF-32, as Notepad and spreadsheets save them.

A file in the code page of one language is rejected, because a guess could be wrong.
Files may be packed by gzip or xz.
"""

import gzip
import io
import json
import zlib
from pathlib import Path

_GZIP, _XZ = b"\x1f\x8b", b"\xfd7zXZ\0"

MOST_BYTES = 20_000_000
"""The largest file, packed or unpacked. 100,000 rows of ten numbers have half as many bytes."""


def user_path(name: str | Path) -> Path:
    """Returns the path that a user typed. `~` is the home folder, even if no shell has replaced
    it, but `./~` is not."""
    if str(name).startswith("./~"):  # `Path` drops the dot
        return Path(name).absolute()
    try:
        return Path(name).expanduser()
    except RuntimeError:  # there is no such user, and so no such file
        return Path(name)


def read(path: Path) -> str:
    """Returns the text of a file, unpacked and without its byte-order mark. Raises `OSError`, or
    `ValueError` if it is not text."""
    with path.open("rb") as file:
        data = file.read(MOST_BYTES + 1)
    if len(data) <= MOST_BYTES and data.startswith((_GZIP, _XZ)):
        data = _unpack(data)
    if len(data) > MOST_BYTES:
        raise ValueError(
            f"is larger than {MOST_BYTES // 1000000} MB; remove any data that the run does not need"
        )
    return decode(data)


def unpacked_name(name: str | Path) -> Path:
    """Returns a path without the suffix `.gz` or `.xz`: `net.gml.gz` becomes `net.gml`."""
    path = Path(name)
    return path.with_suffix("") if path.suffix.lower() in (".gz", ".xz") else path


def _unpack(data: bytes) -> bytes:
    """Decompresses gzip or xz data. It stops one byte past the size limit, so that the caller can
    refuse a larger file."""
    import lzma  # a Python that was built without it can still read plain files

    opener = gzip.open if data.startswith(_GZIP) else lzma.open
    try:
        with opener(io.BytesIO(data), "rb") as file:
            return file.read(MOST_BYTES + 1)
    except (OSError, EOFError, zlib.error, lzma.LZMAError) as error:
        raise ValueError(f"cannot be unpacked: {error}; download or compress it again") from None


def decode(data: bytes) -> str:
    """Decodes Unicode text. Raises a `ValueError` that names the wrong line and the remedy."""
    try:
        text = data.decode(json.detect_encoding(data))
    except UnicodeDecodeError as error:
        line = error.object.count(b"\n", 0, error.start) + 1
        raise ValueError(
            f"byte {error.object[error.start]:#04x} in line {line} is not "
            f"{error.encoding.upper()}; save the file as UTF-8"
        ) from None
    if "\0" in text:
        raise ValueError("is not text; save it as UTF-8")
    return text
