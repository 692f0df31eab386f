"""The results that released versions stored, in `tests/data/released/`, and their figures.

`python -m tests.released VERSION FOLDER` adds an archive. tests/data/README.md describes them.
"""

import json
import sys
import tarfile
from pathlib import Path

import pandas as pd

import testbed

ARCHIVES = Path(__file__).parent / "data" / "released"
FIGURES = "figures.json"
STATISTICS = ("_mean", "_low", "_high")
VERDICT_FIELDS = ("claim", "part", "verdict", "measured", "low", "high", "runs", "voided")


def list_versions():
    return sorted(path.name.removesuffix(".tar.xz") for path in ARCHIVES.glob("*.tar.xz"))


def unpack(version, folder):
    """Unpacks the results folders of a version into `folder`. Returns the recorded figures of each
    result, by its path relative to `folder`."""
    with tarfile.open(ARCHIVES / f"{version}.tar.xz") as archive:
        archive.extraction_filter = lambda member, path: member  # our own files
        archive.extractall(folder)
    return json.loads((folder / FIGURES).read_text())


def find_results(folder):
    """Returns the directory of each run, unfinished run, validation and sweep in the results
    folders below `folder`."""
    marks = ("manifest.json", "parts.jsonl", "sweep.json")
    found = [path.parent for mark in marks for path in folder.glob(f"*/*/*/{mark}")]
    return sorted(path for path in found if not path.is_symlink())


def collect_figures(result):
    """Returns the statistics of a result's cells, and its verdicts, as one flat dictionary. Missing
    values are left out."""
    figures = {}
    if not isinstance(result, testbed.Validation):
        for row, cell in enumerate(result.cells.to_dict("records")):
            for column, value in cell.items():
                if column in ("runs", "voided") or column.endswith(STATISTICS):
                    figures[f"cell {row} {column}"] = value
    for row, verdict in enumerate(result.verdicts):
        for field in VERDICT_FIELDS:
            figures[f"verdict {row} {field}"] = getattr(verdict, field)
    return {name: value for name, value in figures.items() if not pd.isna(value)}


def pack(version, folder):
    """Records the figures of the results below `folder`, and writes the version's archive."""
    figures = {}
    for path in find_results(folder):
        figures[str(path.relative_to(folder))] = collect_figures(testbed.load(path))
    (folder / FIGURES).write_text(json.dumps(figures, indent=0))
    with tarfile.open(ARCHIVES / f"{version}.tar.xz", "x:xz") as archive:
        for path in sorted(folder.iterdir()):
            archive.add(path, path.name, filter=_select_member)


def _select_member(member):
    """Leaves out the files that can be drawn again, and the names of the owners."""
    if Path(member.name).name in ("plots", "report.html", "__pycache__"):
        return None
    member.uid = member.gid = 0
    member.uname = member.gname = ""
    return member


if __name__ == "__main__":
    pack(sys.argv[1], Path(sys.argv[2]))
